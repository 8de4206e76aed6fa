//! Archives that the real skopeo writes.

use std::process::Command;

use crate::build::{self, ARCHITECTURE, Files, layer, tagged};
use crate::{Sandbox, listing};

#[test]
fn archives_of_skopeo_are_read() {
    if !internal::skip::is_available(Command::new("skopeo").output().is_ok(), "skopeo is not installed") {
        return;
    }

    let mut files = Files::default();
    let layers = [layer().file("a", "1").file("b", "1"), layer().file(".wh.a", "").symlink("c", "b")];
    let manifest = files.image(ARCHITECTURE, &layers, build::plain);
    let source = Sandbox::new();
    source.write("source.tar", files.with_index(&[tagged(manifest, "1")]).tar());

    let forms =
        [("docker-archive:copy:kv:1", "gzip"), ("oci-archive:copy:1", "gzip"), ("oci:copy:1", "zstd")];
    for (destination, compression) in forms {
        let sandbox = Sandbox::new();
        let mut skopeo = Command::new("timeout");
        skopeo.args(["60s", "skopeo", "--insecure-policy", "copy", "--dest-compress-format", compression]);
        skopeo.arg(format!("oci-archive:{}", source.path("source.tar").display())).arg(destination);
        let output = skopeo.current_dir(sandbox.folder.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

        assert_eq!(
            listing(&sandbox.load("copy:1").unwrap().root),
            ["b=1", "c->b"],
            "{destination} {compression}"
        );
    }
}
