//! `shakedown doctor` with names, as in a CI job: the exit code says whether such a run is possible.

use std::os::unix::fs::symlink;
use std::path::Path;

use crate::common::{Folder, assert_has, ended, stdout};

/// Runs the doctor with a search path that contains its own tools, and no server.
fn ask(code: i32, names: &str) -> String {
    let dir = Folder::new();
    for program in ["sh", "sleep"] {
        symlink(Path::new("/bin").join(program), dir.join(program)).unwrap();
    }
    println!("$ doctor {names}");
    ended(code, &dir.command(&format!("doctor {names}")).env("PATH", dir.path()).output().unwrap())
}

#[test]
fn exit_code_is_0_only_if_everything_that_was_named_works() {
    for names in ["", "raft", "raft kill pause", "kill:became-leader"] {
        ask(0, names);
    }
    ask(5, "etcd");
    ask(5, "raft etcd");
    ask(2, "etdc");
}

#[test]
fn only_named_targets_and_faults_are_shown() {
    let shown = stdout(&ask(5, "etcd clock"));
    assert_has(&shown, &["no   etcd", "install etcd-server", "  clock  "]);
    assert!(!shown.contains("disks (FUSE)") && !shown.contains("  raft  "), "{shown}");
}
