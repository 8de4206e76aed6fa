//! What the entries of layers do.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use expect_test::expect;
use tar::EntryType;

use crate::build::{Layer, MODIFIED_S, layer};
use crate::{Sandbox, listing, mode};

fn flattened(layers: &[Layer]) -> String {
    listing(&Sandbox::new().unpack(layers).unwrap().root).join(" ")
}

#[test]
fn upper_entries_replace_lower_ones_and_folders_are_merged() {
    let lower = layer().file("a/x", "1").file("b/x", "1").file("c", "1").symlink("d", "a").file("e", "1");
    let upper = layer().folder("a").file("a/y", "2").file("b", "2").folder("c").folder("d").symlink("e", "b");
    assert_eq!(flattened(&[lower, upper]), "a/ a/x=1 a/y=2 b=2 c/ d/ e->b");
}

#[test]
fn whiteouts_apply_to_lower_layers_only() {
    let lower = layer().file("a/old", "1").file("a/sub/old", "1").file("b/old", "1").file("c", "1");
    let additions = |layer: Layer| layer.file("a/sub/new", "2").file("b/new", "2").file("d", "2");
    let whiteouts = |layer: Layer| {
        let names = ["a/.wh..wh..opq", ".wh.b", ".wh.c", ".wh.d", ".wh.absent", "absent/.wh.x"];
        names.iter().fold(layer, |layer, name| layer.file(name, ""))
    };

    for upper in [whiteouts(additions(layer())), additions(whiteouts(layer()))] {
        assert_eq!(flattened(&[lower.clone(), upper]), "a/ a/sub/ a/sub/new=2 b/ b/new=2 d=2");
    }
}

#[test]
fn paths_lead_through_links_inside_the_image() {
    let lower = layer().symlink("var/run", "/run").symlink("up", "../../..").file("old", "1");
    let upper =
        layer().file("var/run/pid", "2").file("up/x", "2").file("../../y", "2").file("up/.wh.old", "");
    assert_eq!(flattened(&[lower, upper]), "run/ run/pid=2 up->../../.. var/ var/run->/run x=2 y=2");
}

#[test]
fn link_that_changes_within_a_layer_leads_to_its_new_target() {
    let only = layer().symlink("link", "a").file("link/x", "1").symlink("link", "b").file("link/x", "2");
    assert_eq!(flattened(&[only]), "a/ a/x=1 b/ b/x=2 link->b");
}

#[test]
fn replacing_a_file_leaves_its_hard_links() {
    let lower = layer().file("a", "1").hard_link("b", "/a").hard_link("a", "a");
    let upper = layer().hard_link("c", "b").file("a", "2");
    assert_eq!(flattened(&[lower, upper]), "a=2 b=1 c=1");
}

#[test]
fn devices_and_pipes_are_left_out() {
    let lower = layer().file("null", "1");
    let upper = layer().with_mode(EntryType::Char, "null", 0o666).with_mode(EntryType::Fifo, "pipe", 0o666);
    let upper = upper.hard_link("other", "null").file(".wh..wh.plnk/1", "").file("kept", "2");
    assert_eq!(flattened(&[lower, upper]), "kept=2");
}

#[test]
fn owner_keeps_access_and_setuid_is_dropped() {
    let modes = [
        (EntryType::Directory, "closed", 0o000, 0o700),
        (EntryType::Directory, "usr", 0o2555, 0o755),
        (EntryType::Directory, "tmp", 0o1777, 0o1777),
        (EntryType::Regular, "closed/shadow", 0o000, 0o400),
        (EntryType::Regular, "usr/su", 0o6755, 0o755),
    ];
    let lower =
        modes.iter().fold(layer(), |layer, (kind, path, mode, _)| layer.with_mode(*kind, path, *mode));

    let sandbox = Sandbox::new();
    let image = sandbox.unpack(&[lower, layer().file("closed/later", "").file("implied/x", "")]).unwrap();
    for (_, path, _, expected) in modes {
        assert_eq!(mode(&image.root.join(path)), expected, "{path}");
    }
    assert_eq!(mode(&image.root.join("implied")), 0o755);
}

#[test]
fn times_are_kept() {
    let sandbox = Sandbox::new();
    let image = sandbox.unpack(&[layer().folder("a").file("a/file", "1").symlink("a/link", "file")]).unwrap();
    for path in ["a", "a/file", "a/link"] {
        assert_eq!(image.root.join(path).symlink_metadata().unwrap().mtime(), MODIFIED_S as i64, "{path}");
    }
}

#[test]
fn sparse_file_keeps_its_holes() {
    const SIZE_BYTES: u64 = 8 << 20;
    let sparse = layer().entry(EntryType::GNUSparse, "sparse", &[7; 512], |header| {
        let gnu = header.as_gnu_mut().unwrap();
        gnu.set_real_size(SIZE_BYTES);
        for (block, (offset, length)) in gnu.sparse.iter_mut().zip([(1 << 20, 512), (SIZE_BYTES, 0)]) {
            block.set_offset(offset);
            block.set_length(length);
        }
    });

    let sandbox = Sandbox::new();
    let path = sandbox.unpack(&[sparse]).unwrap().root.join("sparse");
    let mut expected = vec![0; SIZE_BYTES as usize];
    expected[1 << 20..][..512].fill(7);
    assert!(fs::read(&path).unwrap() == expected);
    assert!(path.metadata().unwrap().blocks() * 512 < SIZE_BYTES / 2);
}

#[test]
fn layer_may_end_without_padding() {
    let mut cut = layer().file("a", "12345");
    cut.0.truncate(cut.0.len() - 512 + 5);
    assert_eq!(flattened(&[layer(), cut]), "a=12345");
}

#[test]
fn impossible_entries_are_refused() {
    let layers = [
        layer().file("a/.wh.", ""),
        layer().file("a/.wh..", ""),
        layer().file("a/.wh...", ""),
        layer().symlink(".", "/tmp"),
        layer().file("a", "").file("a/b", ""),
        layer().symlink("a", "a").file("a/b", ""),
        layer().hard_link("a", "/etc/passwd"),
        layer().folder("a").hard_link("b", "a"),
        layer().file("a\0b", ""),
        layer().file(&"a/".repeat(130), ""),
        layer().entry(EntryType::Regular, "huge", b"", |header| header.set_size(33 << 30)),
        layer().file(&"a".repeat(2 << 20), ""),
        layer().block(EntryType::XHeader, b"22 GNU.sparse.major=1\n", |_| {}).file("a", ""),
    ];

    let sandbox = Sandbox::new();
    let failures = layers.map(|layer| sandbox.failure(sandbox.unpack(&[layer])));
    let text = failures.join("\n").replace("refused: cannot use the image image.tar: layer 1 of 1: ", "");
    expect![[r#"
        /a/.wh.: the whiteout names no file; save or build the image again
        /a/.wh..: the whiteout names no file; save or build the image again
        /a/.wh...: the whiteout names no file; save or build the image again
        /: the root is not a folder; save or build the image again
        /a/b: /a is not a folder; save or build the image again
        /a/b: Too many levels of symbolic links (os error 40); save or build the image again
        /a: the hard link leads to no file: /etc/passwd; save or build the image again
        /b: the hard link leads to no file: /a; save or build the image again
        /a�b: a path has a zero byte; save or build the image again
        /…a/a: the path has more than 128 folders, which is the limit; use a smaller image
        the files have more than 32768 MiB, which is the limit; use a smaller image
        a tar header has more than 1 MiB; save or build the image again
        /a: sparse files in the PAX format are not supported; write the layer without `tar --sparse`"#]]
    .assert_eq(&text.replace(&"a/".repeat(128), "…"));
    assert_eq!(sandbox.cache.entries(), []);
}

#[test]
fn resolved_paths_stay_inside_the_image() {
    let links =
        layer().symlink("bin", "/usr/bin").symlink("out", "../../../../../../etc").symlink("loop", "loop");
    let files = layer().with_mode(EntryType::Regular, "usr/bin/dash", 0o755).symlink("usr/bin/sh", "dash");

    let sandbox = Sandbox::new();
    let image = sandbox.unpack(&[links, files.file("opt/sh", "").folder("sbin/sh")]).unwrap();
    assert_eq!(image.resolve(Path::new("/../bin/sh")), Some(image.root.join("usr/bin/dash")));
    assert_eq!(image.resolve(Path::new("/out/passwd")), None);
    assert_eq!(image.resolve(Path::new("/loop")), None);
    assert_eq!(image.canonical(Path::new("/bin/new")), Some("/usr/bin/new".into()));
    assert_eq!(image.find_program("sh", "/opt:/sbin:/bin"), Some("/bin/sh".into()));
}
