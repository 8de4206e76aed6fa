//! Entries of the cache: their reuse, their removal, and processes that are interrupted or concurrent.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant, SystemTime};

use serde_json::json;

use crate::build::{Files, gzip, layer};
use crate::{Sandbox, listing, mode};

fn files(content: &str) -> Files {
    Files::saved(&json!({}), &[layer().file("a", content)])
}

/// A process that another test starts holds copies of all locks until it executes its program.
fn eventually(condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(10));
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn cached_image_is_private_and_needs_no_layers() {
    let sandbox = Sandbox::new();
    let mut files = files("1");
    let image = sandbox.load_files(&files).unwrap();
    assert_eq!(mode(image.root.parent().unwrap()), 0o700);

    files.0.remove("0/layer.tar");
    assert_eq!(sandbox.load_files(&files).unwrap().root, image.root);
    assert_eq!(sandbox.load(&image.id).unwrap().root, image.root);
}

#[test]
fn compressed_archive_is_read_again_only_after_a_change() {
    let sandbox = Sandbox::new();
    sandbox.write("image.tgz", gzip(&files("1").tar()));
    sandbox.load("image.tgz").unwrap();

    // Decompressing needs the lock, which cannot be opened like this.
    fs::remove_file(sandbox.path("cache/lock")).unwrap();
    fs::create_dir(sandbox.path("cache/lock")).unwrap();
    sandbox.load("image.tgz").unwrap();
    fs::remove_dir(sandbox.path("cache/lock")).unwrap();

    sandbox.write("image.tgz", gzip(&files("another size").tar()));
    assert_eq!(listing(&sandbox.load("image.tgz").unwrap().root), ["a=another size"]);
}

#[test]
fn remains_of_a_killed_process_are_removed_by_the_next_load() {
    let sandbox = Sandbox::new();
    sandbox.write("cache/partial/new/root/stale", "");
    assert_eq!(listing(&sandbox.load_files(&files("1")).unwrap().root), ["a=1"]);

    sandbox.write("cache/partial/new/root/stale", "");
    let writer = File::open(sandbox.path("cache/lock")).unwrap();
    writer.lock().unwrap();
    sandbox.load("image.tar").unwrap();
    assert!(sandbox.path("cache/partial/new").exists(), "its process still runs");

    drop(writer);
    eventually(|| sandbox.load("image.tar").is_ok() && !sandbox.path("cache/partial").exists());
}

#[test]
fn entry_of_another_format_is_replaced() {
    let sandbox = Sandbox::new();
    let root = sandbox.load_files(&files("1")).unwrap().root;
    let metadata = root.with_file_name("image.json");
    fs::write(&metadata, fs::read_to_string(&metadata).unwrap().replace(r#""format":"#, r#""format":9"#))
        .unwrap();
    fs::write(root.join("stale"), "").unwrap();

    eventually(|| sandbox.load("image.tar").is_ok());
    assert_eq!(listing(&root), ["a=1"]);
}

#[test]
fn concurrent_loads_unpack_once() {
    let sandbox = Sandbox::new();
    sandbox.write("image.tar", files("1").tar());
    sandbox.write("image.tgz", gzip(&files("1").tar()));

    let inode = |name| sandbox.load(name).unwrap().root.join("a").metadata().unwrap().ino();
    let inodes: Vec<u64> = std::thread::scope(|scope| {
        let names = ["image.tar", "image.tgz"].repeat(4);
        let threads: Vec<_> = names.into_iter().map(|name| scope.spawn(move || inode(name))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    assert_eq!(inodes, [inodes[0]; 8]);
}

#[test]
fn image_is_removed_only_when_it_is_not_in_use() {
    let sandbox = Sandbox::new();
    sandbox.write("image.tgz", gzip(&files("12345").tar()));
    let root = sandbox.load("image.tgz").unwrap().root;
    File::open(root.with_file_name("image.json")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(sandbox.cache.entries()[0].last_use, SystemTime::UNIX_EPOCH);

    let image = sandbox.load("image.tgz").unwrap();
    let [entry] = &sandbox.cache.entries()[..] else { panic!("the cache has one image") };
    assert_eq!(entry.id, image.id);
    assert_eq!(entry.size_bytes, 5);
    assert!(entry.is_in_use && entry.last_use > SystemTime::UNIX_EPOCH);
    assert!(!sandbox.cache.remove(entry).unwrap());

    drop(image);
    eventually(|| sandbox.cache.remove(entry).unwrap());
    assert_eq!(listing(&sandbox.path("cache")), ["aliases/", "lock="]);
}
