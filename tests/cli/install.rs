//! The lines of `install` and `reproduce` on machines that lack a tool. No line is run.

use crate::common::{Folder, assert_has, said};

/// What a command says on a machine that has only these programs, each of which prints one line.
fn said_with(programs: &[(&str, &str)], line: &str) -> String {
    let dir = Folder::new();
    for (name, output) in programs {
        dir.save(name, &["#!/bin/sh", &format!("echo {output}")]);
    }

    let mut command = dir.command(line);
    command.env("PATH", dir.path()).env("XDG_DATA_HOME", dir.path()).stdin(std::process::Stdio::null());
    said(&command.output().unwrap())
}

#[test]
fn module_needs_a_go_that_fetches_toolchains() {
    let advice = "to do: put Go 1.21 or later in PATH";
    let old = [("go", "go version go1.19.8 linux/amd64")];
    let new = [("go", "go version go1.22rc1 linux/amd64")];

    assert_has(&said_with(&[], "install nats"), &[advice, "then: GOBIN="]);
    assert_has(&said_with(&old, "install nats"), &[advice, "then: GOBIN="]);
    assert_has(&said_with(&old, "reproduce etcd-15247"), &[advice, "then: mkdir"]);
    assert_has(&said_with(&new, "install nats"), &["to run: GOBIN="]);
}

#[test]
fn missing_package_manager_comes_first() {
    for line in ["install mongodb", "reproduce redis-10737"] {
        assert_has(&said_with(&[], line), &["to do: put micromamba in PATH", "then: micromamba create"]);
    }

    assert_has(&said_with(&[], "install kafka"), &["apt-get install -y maven"]);
    assert!(!said_with(&[("mvn", "")], "install kafka").contains("maven"));
}

#[test]
fn build_needs_no_root_when_its_libraries_are_installed() {
    let go = ("go", "go version go1.27.5 linux/amd64");
    assert_has(&said_with(&[go, ("dpkg-query", "not-installed")], "install dqlite"), &["libsqlite3-dev\n"]);

    let text = said_with(&[go, ("dpkg-query", "installed")], "install dqlite");
    assert!(text.contains("to run: cd ") && !text.contains("apt-get"), "{text}");
}

#[test]
fn server_in_sbin_is_found_without_it_in_the_path() {
    let dir = Folder::new();
    // Every distribution has this program.
    let keys = "name = 'kv'\nserver = 'nologin'\ncommand = ['{server}']\nport = 8001";
    dir.save("kv.toml", &[keys, "[client.redis]", "read = 'GET {key}'", "write = 'SET {key} {value}'"]);

    dir.bash(0, "PATH=$PWD $0 install ./kv.toml");
}
