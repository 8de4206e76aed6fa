//! `shakedown new`.

use std::fs;

use expect_test::expect;

use crate::common::{Folder, assert_has};

#[test]
fn files_of_a_new_system_are_complete_and_never_overwritten() {
    let dir = Folder::new();
    assert_has(&dir.run(0, "new demo"), &["shakedown try demo/demo.toml"]);
    // This starts the client program.
    dir.run(0, "list workloads demo/demo.toml");

    fs::write(dir.join("demo/client.py"), "my own").unwrap();
    fs::remove_file(dir.join("demo/demo.toml")).unwrap();
    expect![[r#"
        2> error: demo/client.py exists and is not overwritten; choose another name
    "#]]
    .assert_eq(&dir.run(2, "new demo"));
    assert_eq!(dir.read("demo/client.py"), "my own");
    assert!(!dir.join("demo/demo.toml").exists());
}

#[test]
fn name_that_is_a_path_or_a_target_is_rejected() {
    let dir = Folder::new();
    for name in ["../demo", "Demo", "raft", ""] {
        dir.run(2, &format!("new {name}"));
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}
