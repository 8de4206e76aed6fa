//! Files without sites, and the cache.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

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
fn cache_removes_the_entries_that_were_used_least_recently() {
    const ENTRY_BYTES: u64 = 100 << 20;

    let Some(built) = Built::new("gcc -std=c2x", "server.c") else { return };
    let Some(other) = Built::new("gcc -std=c2x -O2", "server.c") else { return };
    let cache = built.folder.path().join("cache");
    let date = |path: &Path, seconds| {
        File::open(path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
    };

    Sites::of_file(&built.path, Some(&cache)).unwrap();
    let used = fs::read_dir(&cache).unwrap().next().unwrap().unwrap().path();
    date(&used, 0);

    let names = ["notes", "a-2.sites", "b-3.sites", "c-3.sites"];
    for (seconds, name) in (1..).zip(names) {
        File::create(cache.join(name)).unwrap().set_len(ENTRY_BYTES).unwrap();
        date(&cache.join(name), seconds);
    }

    Sites::of_file(&built.path, Some(&cache)).unwrap();
    Sites::of_file(&other.path, Some(&cache)).unwrap();
    assert_eq!(names.map(|name| cache.join(name).exists()), [true, false, true, true]);
    assert!(used.exists());
}

#[test]
fn search_ends_when_its_result_is_not_wanted_and_caches_nothing() {
    for command in ["gcc -std=c2x", "gcc -std=c2x -s"] {
        let Some(built) = Built::new(command, "server.c") else { return };
        let cache = built.folder.path().join("cache");

        assert_eq!(Sites::of_file_while(&built.path, Some(&cache), &|| false), Err(NoSites::Unwanted));
        assert!(!cache.exists());
    }
}

#[test]
fn program_with_more_debug_data_than_memory_has_sites() {
    let Some(built) = Built::new("gcc -std=c2x", "server.c") else { return };
    let sites = built.sites();

    File::options().write(true).open(&built.path).unwrap().set_len(64 << 30).unwrap();
    assert_eq!(Sites::of_file(&built.path, None), Ok(sites));
}

#[test]
fn cache_that_cannot_be_written_is_ignored() {
    let Some(built) = Built::new("gcc -std=c2x", "server.c") else { return };

    assert_eq!(Sites::of_file(&built.path, Some(&built.path.join("below-a-file"))), Ok(built.sites()));
}
