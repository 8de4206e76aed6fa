//! Names, with scripts in the place of Docker, Podman and skopeo.

use std::fs;

use expect_test::expect;
use serde_json::json;

use crate::build::{Files, layer};
use crate::{Sandbox, listing};

const ABSENT: &str = "echo 'no such image' >&2; exit 1";

/// The script runs in the sandbox, which has `saved.tar`, and its arguments are logged.
fn install(sandbox: &Sandbox, tool: &str, script: &str) {
    let folder = sandbox.folder.path().display();
    sandbox.write("saved.tar", Files::saved(&json!({}), &[layer().file("a", "1")]).tar());

    let text = format!("#!/bin/sh\ncd '{folder}'\necho {tool} \"$@\" >> calls\n{script}\n");
    fs::create_dir_all(sandbox.path("bin")).unwrap();
    internal::executables::write(&sandbox.path("bin").join(tool), text).unwrap();
}

fn engine(id: &str) -> String {
    format!("case $1 in image) echo {id};; save) cat saved.tar;; esac")
}

fn calls(sandbox: &Sandbox) -> String {
    fs::read_to_string(sandbox.path("calls")).unwrap().replace(&"0".repeat(63), "")
}

#[test]
fn image_is_saved_once_for_each_id_of_the_engine() {
    let sandbox = Sandbox::new();
    for id in [1, 1, 2] {
        install(&sandbox, "docker", &engine(&format!("sha256:{id:064}")));
        assert_eq!(listing(&sandbox.load("kv:1").unwrap().root), ["a=1"]);
    }
    expect![[r#"
        docker image inspect --format {{.Id}} kv:1
        docker save 1
        docker image inspect --format {{.Id}} kv:1
        docker image inspect --format {{.Id}} kv:1
        docker save 2
    "#]]
    .assert_eq(&calls(&sandbox));
}

#[test]
fn image_that_came_from_a_file_is_not_saved() {
    let sandbox = Sandbox::new();
    let id = sandbox.unpack(&[]).unwrap().id;
    install(&sandbox, "docker", ABSENT);
    install(&sandbox, "podman", &engine(id.trim_start_matches("sha256:")));

    assert_eq!(sandbox.load("kv").unwrap().id, id);
    expect![[r#"
        docker image inspect --format {{.Id}} kv
        podman image inspect --format {{.Id}} kv
    "#]]
    .assert_eq(&calls(&sandbox));
}

#[test]
fn skopeo_is_asked_only_about_local_storage() {
    let sandbox = Sandbox::new();
    let script = "case $* in *storage:*) exit 1;; inspect*) echo {};; copy*) cat saved.tar;; esac";
    install(&sandbox, "skopeo", script);

    assert_eq!(listing(&sandbox.load("kv").unwrap().root), ["a=1"]);
    expect![[r#"
        skopeo inspect --config --raw containers-storage:kv:latest
        skopeo inspect --config --raw docker-daemon:kv:latest
        skopeo copy --quiet docker-daemon:kv:latest docker-archive:/dev/stdout
    "#]]
    .assert_eq(&calls(&sandbox));
}

#[test]
fn failures_name_the_tools_and_the_next_step() {
    let sandbox = Sandbox::new();
    install(&sandbox, "podman", ABSENT);
    let names = ["kv:1", &format!("sha256:{:064}", 1), "--help"];
    expect![[r#"
        not found: cannot use the image kv:1: it is not on this machine; run `docker pull kv:1`, or save the image to a file and give its path
          docker: not in PATH
          podman: `no such image`
          skopeo: not in PATH
        not found: cannot use the image sha256:HEX: it is not on this machine; give the file or the name of the image instead
          docker: not in PATH
          podman: `no such image`
          skopeo: not in PATH
        refused: cannot use the image --help: it is not the name of an image; write NAME:TAG, or a path"#]].assert_eq(&names.map(|name| sandbox.failure(sandbox.load(name))).join("\n"));

    install(
        &sandbox,
        "docker",
        &format!("[ $1 = image ] && echo {:064} && exit; echo 'disk full' >&2; exit 1", 1),
    );
    expect!["io: cannot use the image kv:1: `bin/docker save HEX` failed: `disk full`; save the image to a file and give its path"].assert_eq(&sandbox.failure(sandbox.load("kv:1")));
}
