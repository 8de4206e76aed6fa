//! Files without sites, and the cache.

use std::fs;

use sites::{NoSites, Sites};

use crate::built::Built;

#[test]
fn program_that_starts_an_interpreter_has_no_sites() {
    let Some(built) = Built::new("gcc -std=c2x -s -rdynamic -Dput=Py_BytesMain", "server.c") else { return };

    assert_eq!(Sites::find(&built.bytes()), Err(NoSites::Interpreter("python".to_owned())));
    assert_eq!(Sites::of_file(&built.path, None).unwrap_err().to_string(), "`server` is an interpreter");
}

#[test]
fn program_that_embeds_lua_has_sites() {
    let Some(built) = Built::new("gcc -std=c2x -s -rdynamic -Dput=luaL_newstate", "server.c") else { return };

    assert!(built.sites().select("luaL_newstate").is_ok());
}

#[test]
fn other_files_say_why_they_have_no_sites() {
    const MACHINE_POSITION: usize = 18;
    const AARCH64: u8 = 183;

    assert_eq!(Sites::find(b"#!/bin/sh\n"), Err(NoSites::Script));
    assert!(matches!(Sites::of_file("/nonexistent".as_ref(), None), Err(NoSites::Unreadable(_))));

    let Some(built) = Built::new("gcc -std=c2x -s", "server.c") else { return };
    let mut bytes = built.bytes();

    let name = bytes.windows(10).position(|window| window == b".eh_frame\0").unwrap();
    bytes[name] = b'_';
    assert_eq!(Sites::find(&bytes), Err(NoSites::NoFunctions));

    bytes[MACHINE_POSITION] = AARCH64;
    assert_eq!(Sites::find(&bytes), Err(NoSites::OtherProcessor));
}

#[test]
fn cache_keeps_a_sound_entry_and_replaces_a_damaged_one() {
    use std::os::unix::fs::MetadataExt;

    let Some(built) = Built::new("gcc -std=c2x", "server.c") else { return };
    let cache = built.folder.path().join("missing/cache");
    let assert_found = || assert_eq!(Sites::of_file(&built.path, Some(&cache)), Ok(built.sites()));

    assert_found();
    let entry = fs::read_dir(&cache).unwrap().next().unwrap().unwrap().path();
    let text = fs::read_to_string(&entry).unwrap();
    let inode = fs::metadata(&entry).unwrap().ino();

    assert_found();
    assert_eq!(fs::metadata(&entry).unwrap().ino(), inode);

    for damaged in [&text.replace("\"offset\":", "\"offset\":1"), &text[..text.len() / 2], ""] {
        fs::write(&entry, damaged).unwrap();
        assert_found();
        assert_eq!(fs::read_to_string(&entry).unwrap(), text);
    }
}

#[test]
fn cache_that_cannot_be_written_is_ignored() {
    let Some(built) = Built::new("gcc -std=c2x", "server.c") else { return };

    assert_eq!(Sites::of_file(&built.path, Some(&built.path.join("below-a-file"))), Ok(built.sites()));
}
