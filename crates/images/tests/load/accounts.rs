//! The account with which an image runs.

use std::path::PathBuf;

use expect_test::expect;
use images::Image;
use serde_json::json;

use crate::Sandbox;
use crate::build::{Files, Layer, layer};

fn base() -> Layer {
    layer()
        .file("lib/passwd", "root:x:0:0::/root:/bin/sh\n# comment\nstore:x:999:998::/var/lib/store:/bin/sh\n")
        .symlink("etc/passwd", "/lib/passwd")
        .file("etc/group", "root:x:0:\nstaff:x:50:store\n")
        .owned_folder("var/lib/store", 999, 0)
        .symlink("data", "/var/lib/store")
        .owned_folder("unlisted", 70, 71)
        .owned_folder("returned", 70, 71)
}

fn account(image: &Image, user: Option<&str>, volumes: &[&str]) -> String {
    match image.account(user, &Vec::from_iter(volumes.iter().map(PathBuf::from))) {
        Ok(account) => format!("{}:{} {}", account.uid, account.gid, account.home.display()),
        Err(message) => message,
    }
}

#[test]
fn stated_user_is_looked_up_inside_the_image() {
    let sandbox = Sandbox::new();
    let image = sandbox.load_files(&Files::saved(&json!({"User": "store:staff"}), &[base()])).unwrap();
    let users = [None, Some("store"), Some("999"), Some("5"), Some("5:6"), Some("daemon"), Some("0:wheel")];
    expect![[r#"
        999:50 /var/lib/store
        999:998 /var/lib/store
        999:998 /var/lib/store
        5:0 /
        5:6 /
        /etc/passwd of the image has no user `daemon`; set `user` to a name from that file, or to a number
        /etc/group of the image has no group `wheel`; set `user` to a name from that file, or to a number"#]]
    .assert_eq(&users.map(|user| account(&image, user, &["/unlisted"])).join("\n"));
}

#[test]
fn default_user_is_the_first_owner_of_a_volume() {
    let sandbox = Sandbox::new();
    let image = sandbox.unpack(&[base(), layer().folder("returned").file("data/new", "")]).unwrap();
    assert_eq!(account(&image, None, &["/etc", "/data", "/unlisted"]), "999:998 /var/lib/store");
    assert_eq!(account(&image, None, &["/data/absent/too"]), "999:998 /var/lib/store");
    assert_eq!(account(&image, None, &["/unlisted"]), "70:71 /");
    assert_eq!(account(&image, None, &["/returned", "/absent"]), "0:0 /root");
}

#[test]
fn image_without_tables_runs_as_root() {
    let sandbox = Sandbox::new();
    let image = sandbox.unpack(&[layer()]).unwrap();
    assert_eq!(account(&image, None, &[]), "0:0 /");
    assert_eq!(account(&image, Some("root:root"), &[]), "0:0 /");
}
