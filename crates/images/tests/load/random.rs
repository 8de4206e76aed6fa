//! Random layers and damaged archives, with the same cases every time.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use images::ImageError;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use tar::EntryType;

use crate::build::{self, ARCHITECTURE, Files, Layer, layer};
use crate::{Sandbox, listing};

/// `PROPTEST_CASES` and `PROPTEST_RNG_SEED` try others.
fn settings() -> ProptestConfig {
    let default = ProptestConfig::default();
    let rng_seed = if default.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { default.rng_seed };
    ProptestConfig { rng_seed, failure_persistence: None, ..default }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    File,
    Folder,
    Symlink,
    HardLink,
    Whiteout,
    Opaque,
}

fn add(layer: Layer, kind: Kind, path: &str, value: &str) -> Layer {
    let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
    match kind {
        Kind::File => layer.file(path, value),
        Kind::Folder => layer.with_mode(EntryType::Directory, path, 0o777),
        Kind::Symlink => layer.symlink(path, value),
        Kind::HardLink => layer.hard_link(path, value),
        Kind::Whiteout => layer.file(&format!("{parent}/.wh.{name}"), ""),
        Kind::Opaque => layer.file(&format!("{path}/.wh..wh..opq"), ""),
    }
}

/// Paths to the canary, which is `outside/canary` in the sandbox. The root is four folders below the sandbox while it is
/// written.
fn hostile_path() -> impl Strategy<Value = String> {
    let start = select(vec!["a", "a", "a", "b", "b", ".", "OUTSIDE", "../../../../outside"]);
    let rest = select(vec!["", "", "", "/canary", "/canary", "/new", "/a", "/b/canary", "/."]);
    (start, rest).prop_map(|(start, rest)| format!("{start}{rest}"))
}

fn hostile_entry() -> impl Strategy<Value = (Kind, String, String)> {
    use Kind::{File, Folder, HardLink, Opaque, Symlink, Whiteout};
    (
        select(vec![File, Folder, Symlink, Symlink, Symlink, HardLink, Whiteout, Opaque]),
        hostile_path(),
        hostile_path(),
    )
}

/// Any change of a file changes one of these.
fn state(outside: &Path) -> impl PartialEq + std::fmt::Debug + use<> {
    let attributes = [outside.into(), outside.join("canary")].map(|path| {
        let file = fs::symlink_metadata(path).unwrap();
        (file.mode(), file.nlink(), file.modified().unwrap(), file.ctime(), file.ctime_nsec())
    });
    (listing(outside), attributes)
}

/// Files by their path, with `None` for a folder.
type Model = BTreeMap<String, Option<String>>;

/// The specification's order: all whiteouts of a layer first, and then its other entries.
fn apply_to_model(model: &mut Model, entries: &[(Kind, String)], content: &str) {
    let remove_below =
        |model: &mut Model, path: &str| model.retain(|other, _| !other.starts_with(&format!("{path}/")));
    for (kind, path) in entries.iter().filter(|(kind, _)| matches!(kind, Kind::Whiteout | Kind::Opaque)) {
        remove_below(model, path);
        if *kind == Kind::Whiteout {
            model.remove(path);
        }
    }

    for (kind, path) in entries.iter().filter(|(kind, _)| matches!(kind, Kind::File | Kind::Folder)) {
        model.extend(parents(path).map(|parent| (parent.into(), None)));
        if *kind == Kind::File {
            remove_below(model, path);
        }
        model.insert(path.clone(), (*kind == Kind::File).then(|| content.into()));
    }
}

fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(at, _)| &path[..at])
}

fn plain_entry() -> impl Strategy<Value = (Kind, String)> {
    let kind = select(vec![Kind::File, Kind::File, Kind::Folder, Kind::Whiteout, Kind::Opaque]);
    (kind, vec(select(vec!["a", "b"]), 1..4).prop_map(|names| names.join("/")))
}

/// Replaces one of all the values in a document.
fn replace_value(document: &mut Value, choice: Index, replacement: &Value) {
    fn pointers(value: &Value, pointer: String) -> Vec<String> {
        let children: Vec<(String, &Value)> = match value {
            Value::Array(items) => {
                items.iter().enumerate().map(|(at, item)| (at.to_string(), item)).collect()
            }
            Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), field)).collect(),
            _ => Vec::new(),
        };
        let below =
            children.into_iter().flat_map(|(name, child)| pointers(child, format!("{pointer}/{name}")));
        below.chain([pointer.clone()]).collect()
    }

    let pointers = pointers(document, String::new());
    *document.pointer_mut(choice.get::<String>(&pointers)).unwrap() = replacement.clone();
}

fn odd_value() -> impl Strategy<Value = Value> {
    let values =
        json!([null, [], {}, "", "/", "..", "sha256:", "é\u{0}", -1, u32::MAX, u64::MAX, [[]], [""]]);
    select(values.as_array().unwrap().clone())
}

proptest! {
    #![proptest_config(settings())]

    #[test]
    fn hostile_layers_change_nothing_outside(layers in vec(vec(hostile_entry(), 1..5), 1..3)) {
        let sandbox = Sandbox::new();
        sandbox.write("outside/canary", "unchanged");
        let outside = sandbox.path("outside");
        let before = state(&outside);

        // Most random entries would end the unpacking before they meet a link that leads outside.
        let absolute = |path: &str| path.replace("OUTSIDE", outside.to_str().unwrap());
        let mut all = vec![layer().symlink("a", &absolute("OUTSIDE")).symlink("b", "../../../../outside")];
        all.extend(layers.iter().map(|entries| {
            entries.iter().fold(layer(), |layer, (kind, path, value)| add(layer, *kind, &absolute(path), &absolute(value)))
        }));

        let result = sandbox.unpack(&all);
        prop_assert!(matches!(result, Ok(_) | Err(ImageError::Refused(_))), "{result:?}");
        prop_assert_eq!(state(&outside), before);
    }

    #[test]
    fn layers_agree_with_a_model(layers in vec(vec(plain_entry(), 0..6), 1..5)) {
        let mut model = Model::new();
        let mut written = Vec::new();
        for (number, entries) in layers.iter().enumerate() {
            let content = number.to_string();
            let mut visible = model.clone();
            let mut listed = Vec::new();
            for (kind, path) in entries {
                // A layer may leave out parents, unless they replace files.
                let replaced = parents(path).filter(|parent| matches!(visible.get(*parent), Some(Some(_))));
                listed.extend(replaced.map(|parent| (Kind::Folder, parent.to_owned())));
                listed.push((*kind, path.clone()));
                visible.clone_from(&model);
                apply_to_model(&mut visible, &listed, &content);
            }
            model = visible;
            written.push(listed.iter().fold(layer(), |layer, (kind, path)| add(layer, *kind, path, &content)));
        }

        let line = |(path, content): (&String, &Option<String>)| match content {
            Some(content) => format!("{path}={content}"),
            None => format!("{path}/"),
        };
        let sandbox = Sandbox::new();
        prop_assert_eq!(listing(&sandbox.unpack(&written).unwrap().root), internal::lists::distinct(model.iter().map(line)));
    }

    #[test]
    fn odd_manifests_never_panic(document in 0..4, choice: Index, replacement in odd_value()) {
        let mutated = |number, mut value: Value| {
            if number == document {
                replace_value(&mut value, choice, &replacement);
            }
            value
        };

        let layers = [layer().file("a", "1")];
        let health = json!({"Test": ["CMD", "x"], "Interval": u64::MAX, "StartPeriod": 1, "Retries": 1});
        let execution = json!({"Env": ["A=b"], "User": "1:1", "WorkingDir": "/", "Healthcheck": health});
        let mut files = Files::default();
        let blob = files.blob(layers[0].0.clone());
        let config = files.blob(mutated(0, build::config(ARCHITECTURE, &execution, &layers)).to_string());
        let manifest = files.blob(mutated(1, json!({"config": config, "layers": [blob]})).to_string());
        let saved = json!([{"Config": build::blob_name(&config), "RepoTags": ["1"], "Layers": [build::blob_name(&blob)]}]);
        files.set("index.json", &mutated(2, json!({"manifests": [build::tagged(manifest, "1")]})));
        files.set("manifest.json", &mutated(3, saved));

        let sandbox = Sandbox::new();
        let result = sandbox.load_files(&files).map(|image| image.account(None, &[]));
        prop_assert!(!matches!(result, Err(ImageError::Io(_))), "{result:?}");
    }

    #[test]
    fn damaged_archives_are_refused_or_read_correctly(
        pack in select(vec![build::plain as fn(&[u8]) -> Vec<u8>, build::gzip, build::zstd]),
        damage in vec(any::<(Index, Index, u8)>(), 1..3),
    ) {
        let mut files = Files::default();
        let manifest = files.image(ARCHITECTURE, &[layer().file("a", "1").symlink("b", "a")], pack);
        let mut files = files.with_index(&[manifest]);
        for (file, at, byte) in damage {
            let number = file.index(files.0.len());
            *at.get_mut(files.0.values_mut().nth(number).unwrap()) = byte;
        }

        let sandbox = Sandbox::new();
        match sandbox.load_files(&files) {
            Ok(image) => prop_assert_eq!(listing(&image.root), ["a=1", "b->a"]),
            Err(error) => prop_assert!(matches!(error, ImageError::Refused(_)), "{error}"),
        }
    }
}
