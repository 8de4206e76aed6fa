//! Writes layers and archives, including ones that no tool would write.

use std::collections::BTreeMap;
use std::io::Write;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{EntryType, Header};

pub(crate) const MODIFIED_S: u64 = 1_000_000_000;
pub(crate) const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// A tar file without its end marker. Names are not checked.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layer(pub(crate) Vec<u8>);

pub(crate) fn layer() -> Layer {
    Layer::default()
}

impl Layer {
    pub(crate) fn file(self, path: &str, content: &str) -> Self {
        self.entry(EntryType::Regular, path, content.as_bytes(), |_| {})
    }

    pub(crate) fn folder(self, path: &str) -> Self {
        self.with_mode(EntryType::Directory, path, 0o755)
    }

    pub(crate) fn with_mode(self, kind: EntryType, path: &str, mode: u32) -> Self {
        self.entry(kind, path, b"", |header| header.set_mode(mode))
    }

    pub(crate) fn owned_folder(self, path: &str, uid: u64, gid: u64) -> Self {
        self.entry(EntryType::Directory, path, b"", |header| {
            header.set_uid(uid);
            header.set_gid(gid);
        })
    }

    pub(crate) fn symlink(self, path: &str, target: &str) -> Self {
        self.long_name(EntryType::GNULongLink, target).entry(EntryType::Symlink, path, b"", |_| {})
    }

    pub(crate) fn hard_link(self, path: &str, target: &str) -> Self {
        self.long_name(EntryType::GNULongLink, target).entry(EntryType::Link, path, b"", |_| {})
    }

    pub(crate) fn entry(self, kind: EntryType, path: &str, data: &[u8], edit: impl Fn(&mut Header)) -> Self {
        self.long_name(EntryType::GNULongName, path).block(kind, data, edit)
    }

    fn long_name(self, kind: EntryType, name: &str) -> Self {
        self.block(kind, name.as_bytes(), |_| {})
    }

    /// One header and its data.
    pub(crate) fn block(mut self, kind: EntryType, data: &[u8], edit: impl Fn(&mut Header)) -> Self {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(data.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(MODIFIED_S);
        edit(&mut header);
        header.set_cksum();

        self.0.extend(header.as_bytes());
        self.0.extend(data);
        self.0.resize(self.0.len().next_multiple_of(512), 0);
        self
    }
}

/// The files of an archive or a layout.
#[derive(Debug, Clone, Default)]
pub(crate) struct Files(pub(crate) BTreeMap<String, Vec<u8>>);

impl Files {
    /// One image as Docker before version 25 saves it.
    pub(crate) fn saved(execution: &Value, layers: &[Layer]) -> Self {
        let mut files = Self::default();
        let config = config(ARCHITECTURE, execution, layers).to_string();
        let config_name = format!("{}.json", hex(config.as_bytes()));
        files.0.insert(config_name.clone(), config.into());

        let names: Vec<String> = (0..layers.len()).map(|number| format!("{number}/layer.tar")).collect();
        files.0.extend(names.iter().cloned().zip(layers.iter().map(|layer| layer.0.clone())));
        files.set("manifest.json", &json!([{"Config": config_name, "RepoTags": null, "Layers": names}]));
        files
    }

    pub(crate) fn set(&mut self, name: &str, content: &Value) {
        self.0.insert(name.into(), content.to_string().into());
    }

    /// Adds a blob, and returns its descriptor.
    pub(crate) fn blob(&mut self, bytes: impl Into<Vec<u8>>) -> Value {
        let bytes = bytes.into();
        let descriptor = json!({"digest": format!("sha256:{}", hex(&bytes)), "size": bytes.len()});
        self.0.insert(blob_name(&descriptor), bytes);
        descriptor
    }

    /// Adds the blobs of an OCI image, and returns the descriptor of its manifest.
    pub(crate) fn image(
        &mut self,
        architecture: &str,
        layers: &[Layer],
        pack: fn(&[u8]) -> Vec<u8>,
    ) -> Value {
        let mut typed = |kind: &str, bytes: Vec<u8>| {
            let mut descriptor = self.blob(bytes);
            descriptor["mediaType"] = format!("application/vnd.oci.image.{kind}").into();
            descriptor
        };

        let config = typed("config.v1+json", config(architecture, &Value::Null, layers).to_string().into());
        let layers: Vec<Value> = layers.iter().map(|layer| typed("layer.v1.tar", pack(&layer.0))).collect();
        typed(
            "manifest.v1+json",
            json!({"schemaVersion": 2, "config": config, "layers": layers}).to_string().into(),
        )
    }

    pub(crate) fn with_index(mut self, manifests: &[Value]) -> Self {
        self.set("oci-layout", &json!({"imageLayoutVersion": "1.0.0"}));
        self.set("index.json", &json!({"schemaVersion": 2, "manifests": manifests}));
        self
    }

    pub(crate) fn tar(&self) -> Vec<u8> {
        let add = |tar: Layer, (name, bytes): (&String, &Vec<u8>)| {
            tar.entry(EntryType::Regular, name, bytes, |_| {})
        };
        self.0.iter().fold(layer(), add).0
    }
}

pub(crate) fn config(architecture: &str, execution: &Value, layers: &[Layer]) -> Value {
    let diff_ids: Vec<String> = layers.iter().map(|layer| format!("sha256:{}", hex(&layer.0))).collect();
    let rootfs = json!({"type": "layers", "diff_ids": diff_ids});
    json!({"os": "linux", "architecture": architecture, "config": execution, "rootfs": rootfs})
}

pub(crate) fn blob_name(descriptor: &Value) -> String {
    format!("blobs/{}", descriptor["digest"].as_str().unwrap().replace(':', "/"))
}

pub(crate) fn tagged(mut descriptor: Value, tag: &str) -> Value {
    descriptor["annotations"] = json!({"org.opencontainers.image.ref.name": tag});
    descriptor
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn plain(bytes: &[u8]) -> Vec<u8> {
    bytes.into()
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(crate) fn zstd(bytes: &[u8]) -> Vec<u8> {
    ruzstd::encoding::compress_to_vec(bytes, ruzstd::encoding::CompressionLevel::Fastest)
}
