//! A machine that has neither a server nor its driver: commands say what is missing, and `shakedown reproduce` installs it.

use std::process::Command;

use crate::common::{SHAKEDOWN, said, script};

/// Reproduces a bug where all installers only say that they were called, and fail. Returns the exit code and the output.
fn reproduce(arguments: &[&str]) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    for installer in ["apt-get", "go", "mvn", "python3"] {
        // `python3 -c` only asks what Python can do.
        let text = format!("#!/bin/sh\n[ $1 = -c ] && exit\necho called {installer} $1\nexit 1\n");
        script(&dir.path().join(installer), &text);
    }
    std::os::unix::fs::symlink("/bin/sh", dir.path().join("sh")).unwrap();
    let mut command = Command::new(SHAKEDOWN);
    command.arg("reproduce").args(arguments).env("PATH", dir.path()).env("XDG_DATA_HOME", dir.path());
    let output = command.current_dir(&dir).output().unwrap();
    (output.status.code(), said(&output))
}

#[test]
fn server_that_is_no_old_release_is_installed_if_that_is_wanted() {
    let (code, said) = reproduce(&["--yes", "nats-7564"]);
    assert!(code == Some(5) && said.contains("called go install"), "{said}");
    let (code, said) = reproduce(&["nats-7564"]);
    assert!(code == Some(5) && said.contains("To install:") && !said.contains("called"), "{said}");
}

#[test]
fn only_the_driver_is_installed_for_a_build_of_the_user() {
    let (code, said) = reproduce(&["--yes", "nats-7564", "--binary", "/bin/sh"]);
    assert!(code == Some(5) && said.contains("called python3 -m") && !said.contains("go install"), "{said}");
    let (code, said) = reproduce(&["--yes", "etcd-20418", "--binary", "/bin/sh", "--dry-run"]);
    assert!(code == Some(0) && !said.contains("called"), "{said}");
}

#[test]
fn every_shipped_system_says_what_a_new_machine_lacks() {
    for shipped in targets::shipped::Shipped::all() {
        for arguments in [&["install", "--yes"][..], &["run"], &["try"]] {
            let dir = tempfile::tempdir().unwrap();
            let mut command = Command::new(SHAKEDOWN);
            command.args(arguments).arg(shipped.name).current_dir(&dir);
            let output = command.env("PATH", dir.path()).env("XDG_DATA_HOME", dir.path()).output().unwrap();
            let said = said(&output);
            assert!(said.contains("not found: "), "{arguments:?} {}: {said}", shipped.name);
        }
    }
}
