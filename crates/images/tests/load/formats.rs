//! Sources, the formats of archives, and the choice of an image.

use std::fs;

use expect_test::expect;
use images::Source;
use serde_json::{Value, json};

use crate::build::{self, ARCHITECTURE, Files, Layer, blob_name, gzip, layer, plain, tagged, zstd};
use crate::{Sandbox, listing};

fn marked(mark: &str) -> [Layer; 1] {
    [layer().file("mark", mark)]
}

fn mark(sandbox: &Sandbox, text: &str) -> String {
    fs::read_to_string(sandbox.load(text).unwrap().root.join("mark")).unwrap()
}

fn for_platform(mut descriptor: Value, os: &str, architecture: &str) -> Value {
    descriptor["platform"] = json!({"os": os, "architecture": architecture});
    descriptor
}

#[test]
fn paths_are_told_from_names() {
    let sandbox = Sandbox::new();
    sandbox.write("layout/oci-layout", "{}");
    sandbox.write("saved", layer().file("a", "").0);
    sandbox.write("redis/redis.conf", "");
    sandbox.write("mykv", "#!/bin/sh");

    let id = format!("sha256:{}", "0".repeat(64));
    let texts =
        "layout layout:a saved:mykv:1 ./absent absent.tgz absent.tar:a:b redis redis:7 mykv:1 host:5000/a";
    let sources = texts.split(' ').map(|text| format!("{:?}\n", Source::of(text, sandbox.folder.path())));
    expect![[r#"
        File { path: "/layout", tag: None }
        File { path: "/layout", tag: Some("a") }
        File { path: "/saved", tag: Some("mykv:1") }
        File { path: "/./absent", tag: None }
        File { path: "/absent.tgz", tag: None }
        File { path: "/absent.tar", tag: Some("a:b") }
        Name("redis")
        Name("redis:7")
        Name("mykv:1")
        Name("host:5000/a")
    "#]]
    .assert_eq(&String::from_iter(sources).replace(sandbox.folder.path().to_str().unwrap(), ""));
    assert_eq!(Source::of(&id, sandbox.folder.path()), Source::Id(id));
}

#[test]
fn configuration_is_read() {
    let execution = json!({
        "Entrypoint": ["entrypoint"], "Cmd": null, "Env": ["A=b=c", "BARE"], "WorkingDir": "app", "User": "",
        "Volumes": {"/var/lib/b/": {}, "/a": {}}, "ExposedPorts": {"80/tcp": {}, "53/udp": {}, "443": {}},
        "StopSignal": "SIGINT", "Healthcheck": {"Test": ["CMD-SHELL", "true"], "Interval": 2_000_000_000},
    });
    let sandbox = Sandbox::new();
    let image = sandbox.load_files(&Files::saved(&execution, &[])).unwrap();

    let digest = build::hex(build::config(ARCHITECTURE, &execution, &[]).to_string().as_bytes());
    assert_eq!(image.id, format!("sha256:{digest}"));
    expect![[r#"
        Config {
            entrypoint: [
                "entrypoint",
            ],
            command: [],
            environment: [
                (
                    "A",
                    "b=c",
                ),
            ],
            working_dir: Some(
                "/app",
            ),
            user: None,
            volumes: [
                "/a",
                "/var/lib/b",
            ],
            exposed_ports: [
                80,
                443,
            ],
            stop_signal: Some(
                "SIGINT",
            ),
            health: HealthSettings {
                interval: Some(
                    2s,
                ),
                timeout: None,
                start_period: None,
                retries: None,
                ..
            },
            shell: [],
        }
    "#]]
    .assert_debug_eq(&image.config);
}

#[test]
fn repeated_layer_can_be_a_link() {
    let repeated = layer().file("a", "1");
    let mut files = Files::saved(&json!({}), &[repeated.clone(), layer().file("a", "2"), repeated]);
    files.0.remove("2/layer.tar");

    let sandbox = Sandbox::new();
    sandbox.write("image.tar", Layer(files.tar()).symlink("./2/layer.tar", "../0/layer.tar").0);
    assert_eq!(listing(&sandbox.load("image.tar").unwrap().root), ["a=1"]);
}

#[test]
fn layers_and_archives_can_be_compressed_in_pieces() {
    fn gzip_members(bytes: &[u8]) -> Vec<u8> {
        bytes.chunks(700).flat_map(gzip).collect()
    }
    fn zstd_frames(bytes: &[u8]) -> Vec<u8> {
        let skippable = vec![0x50, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 9, 9];
        let frames = bytes.chunks(700).flat_map(|piece| [zstd(piece), skippable.clone()].concat());
        skippable.iter().copied().chain(frames).collect()
    }

    for pack in [plain, gzip, gzip_members, zstd, zstd_frames] {
        let mut files = Files::default();
        let manifest = files.image(ARCHITECTURE, &marked("packed"), pack);

        let sandbox = Sandbox::new();
        sandbox.write("image", pack(&files.with_index(&[manifest]).tar()));
        assert_eq!(mark(&sandbox, "image"), "packed");
    }
}

#[test]
fn tag_chooses_an_image_of_a_layout() {
    let mut files = Files::default();
    let tags = ["host/team/kv:latest", "host/team/kv:2", "2", "other:latest"];
    let manifests = tags.map(|tag| tagged(files.image(ARCHITECTURE, &marked(tag), gzip), tag));

    let sandbox = Sandbox::new();
    for (name, bytes) in files.with_index(&manifests).0 {
        sandbox.write(&format!("layout/{name}"), bytes);
    }
    assert_eq!(mark(&sandbox, "layout:kv"), "host/team/kv:latest");
    assert_eq!(mark(&sandbox, "layout:team/kv:2"), "host/team/kv:2");
    assert_eq!(mark(&sandbox, "layout:2"), "2");

    let failures = ["layout", "layout:latest", "layout:v"].map(|text| sandbox.failure(sandbox.load(text)));
    expect![[r#"
        refused: cannot use the image layout: it has several images; write PATH:TAG with one of 2, host/team/kv:2, host/team/kv:latest, other:latest
        refused: cannot use the image layout:latest: it has several images; write PATH:TAG with one of 2, host/team/kv:2, host/team/kv:latest, other:latest
        not found: cannot use the image layout:v: it has no image with the tag `v`; write PATH:TAG with one of 2, host/team/kv:2, host/team/kv:latest, other:latest"#]].assert_eq(&failures.join("\n"));
}

/// As Docker with the containerd store saves an image of which one platform was pulled.
#[test]
fn signature_with_the_configuration_of_an_image_is_skipped() {
    let mut files = Files::default();
    let image = files.image(ARCHITECTURE, &marked("signed"), gzip);
    let other = files.image(ARCHITECTURE, &marked("signature"), plain);
    let mut manifest: Value = serde_json::from_slice(&files.0[&blob_name(&other)]).unwrap();
    manifest["layers"][0]["mediaType"] = "application/vnd.dev.cosign.simplesigning.v1+json".into();
    let signature = files.blob(manifest.to_string());

    let sandbox = Sandbox::new();
    sandbox.write("oci.tar", files.with_index(&[image, signature]).tar());
    assert_eq!(mark(&sandbox, "oci.tar"), "signed");
}

#[test]
fn native_platform_is_chosen_among_absent_ones_and_attestations() {
    let mut files = Files::default();
    let absent = Files::default().image("s390x", &marked("absent"), gzip);
    let foreign = files.image("riscv64", &marked("foreign"), gzip);
    let attestation = files.image("unknown", &marked("attestation"), plain);
    let native = files.image(ARCHITECTURE, &marked("native"), gzip);
    let manifest: Value = serde_json::from_slice(&files.0[&blob_name(&native)]).unwrap();

    let platforms = [
        for_platform(absent, "linux", "s390x"),
        foreign,
        for_platform(attestation, "unknown", "unknown"),
        for_platform(native, "linux", ARCHITECTURE),
    ];
    let index = files.blob(json!({"manifests": platforms}).to_string());
    let mut files = files.with_index(&[tagged(index, "1")]);

    let sandbox = Sandbox::new();
    sandbox.write("oci.tar", files.tar());
    assert_eq!(mark(&sandbox, "oci.tar"), "native");

    let layers = [blob_name(&manifest["layers"][0])];
    files.set(
        "manifest.json",
        &json!([{"Config": blob_name(&manifest["config"]), "RepoTags": ["kv:1"], "Layers": layers}]),
    );
    let sandbox = Sandbox::new();
    sandbox.write("both.tar", files.tar());
    assert_eq!(mark(&sandbox, "both.tar"), "native");
    assert_eq!(mark(&sandbox, "both.tar:kv:1"), "native");
}

#[test]
fn unusable_archives_are_refused() {
    let good = Files::saved(&json!({}), &marked("good"));
    let config = good.0.keys().find(|name| name.len() > 64).unwrap();
    let changed = |name: &str, bytes: Option<Vec<u8>>| {
        let mut files = good.clone();
        files.0.remove(name);
        files.0.extend(bytes.map(|bytes| (name.into(), bytes)));
        files.tar()
    };
    let mut foreign = Files::default();
    let manifest = foreign.image("s390x", &[], plain);

    let archives = [
        changed("0/layer.tar", Some(marked("evil")[0].0.clone())),
        changed("0/layer.tar", Some(gzip(&marked("good")[0].0)[..40].into())),
        changed("0/layer.tar", Some(b"\xfd7zXZ\0".into())),
        changed("0/layer.tar", None),
        changed(config, Some(b"{}".into())),
        changed(config, None),
        changed("manifest.json", Some(vec![b' '; 9 << 20])),
        changed("manifest.json", None),
        good.tar()[..2000].into(),
        b"text".into(),
        foreign.with_index(&[manifest]).tar(),
        Files::default().with_index(&[json!({"digest": "sha256:../../x"})]).tar(),
    ];

    let sandbox = Sandbox::new();
    let failures = archives.map(|archive| {
        sandbox.write("image.tar", archive);
        sandbox.failure(sandbox.load("image.tar")).replace("refused: cannot use the image image.tar: ", "")
    });
    expect![[r#"
        layer 1 of 1: its digest is sha256:HEX instead of sha256:HEX; save or build the image again
        layer 1 of 1: incomplete deflate stream; save or build the image again
        layer 1 of 1: xz is not supported; use gzip, zstd or no compression
        layer 1 of 1: 0/layer.tar is missing; save or build the image again
        HEX.json: its digest is sha256:HEX instead of sha256:HEX; save or build the image again
        HEX.json is missing; save or build the image again
        manifest.json has more than 8 MiB, which is the limit; use a smaller image
        it has neither manifest.json nor index.json; write it with `docker save`, not `docker export`
        the archive is truncated; save or build the image again
        it is not a tar file; write one with `docker save -o FILE NAME`
        it is for linux/s390x, but this machine is linux/NATIVE; pull or build it with `--platform linux/NATIVE`
        `sha256:../../x` is not a SHA-256 digest; save or build the image again"#]].assert_eq(&failures.join("\n").replace(ARCHITECTURE, "NATIVE"));
    expect!["not found: cannot use the image absent.tar: there is no such file; write it with `docker save -o FILE NAME`"].assert_eq(&sandbox.failure(sandbox.load("absent.tar")));
    assert_eq!(sandbox.cache.entries(), []);
}

#[test]
fn indexes_that_multiply_are_refused() {
    let mut files = Files::default();
    let mut index = files.blob("{}");
    for _ in 0..40 {
        index = files.blob(json!({"manifests": [index, index]}).to_string());
    }

    let sandbox = Sandbox::new();
    expect!["refused: cannot use the image image.tar: it has more than 1000 manifests, which is the limit; use a smaller image"].assert_eq(&sandbox.failure(sandbox.load_files(&files.with_index(&[index]))));
}
