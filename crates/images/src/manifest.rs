//! Chooses one image in an archive, by tag and platform.
//!
//! `docker save` lists images in `manifest.json`. An OCI layout lists them in `index.json`, which can lead to further indexes:
//! `image-layout.md` and `image-index.md` of the OCI image specification. Docker 25 and later write both files, and leave out
//! the blobs of platforms that were not pulled.

use internal::lists;
use internal::lists::Order;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::archive::Archive;
use crate::config::{ConfigFile, Execution, Platform};
use crate::digest::Digest;
use crate::error::{Result, printable};
use crate::{ImageError, limits};

const CONFIG_TYPES: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

/// An image whose layers are not read yet.
pub(crate) struct Packed {
    pub(crate) id: Digest,
    pub(crate) execution: Execution,
    /// From the lowest.
    pub(crate) layers: Vec<Layer>,
    platform: Platform,
}

pub(crate) struct Layer {
    /// Its name in the archive.
    pub(crate) file: String,
    /// Its digest after decompression.
    pub(crate) diff_id: Digest,
}

/// An element of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An index or a manifest. Their fields tell them apart, because their media type is optional.
#[derive(Default, Deserialize)]
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    media_type: Option<String>,
    digest: String,
    platform: Option<Platform>,
    annotations: Option<Annotations>,
}

#[derive(Deserialize)]
struct Annotations {
    #[serde(rename = "io.containerd.image.name")]
    full_name: Option<String>,
    #[serde(rename = "org.opencontainers.image.ref.name")]
    ref_name: Option<String>,
}

impl Saved {
    fn tags(&self) -> impl Iterator<Item = &String> {
        self.repo_tags.iter().flatten()
    }
}

impl Descriptor {
    fn tags(&self) -> impl Iterator<Item = &String> {
        self.annotations.iter().flat_map(|names| names.full_name.iter().chain(&names.ref_name))
    }

    fn file(&self) -> Result<String> {
        Ok(format!("blobs/sha256/{}", Digest::required(&self.digest)?.hex()))
    }
}

pub(crate) fn choose(archive: &Archive, tag: Option<&str>) -> Result<Packed> {
    let saved: Option<Vec<Saved>> = read(archive, "manifest.json")?.map(|(saved, _)| saved);
    let index: Option<Manifest> = read(archive, "index.json")?.map(|(index, _)| index);
    if saved.is_none() && index.is_none() {
        let message =
            "it has neither manifest.json nor index.json; write it with `docker save`, not `docker export`";
        return Err(ImageError::Refused(message.into()));
    }

    let saved = saved.unwrap_or_default();
    let descriptors = index.unwrap_or_default().manifests.unwrap_or_default();
    let tags = lists::distinct(
        saved.iter().flat_map(Saved::tags).chain(descriptors.iter().flat_map(Descriptor::tags)),
    );
    let wanted = tag.map(|tag| matching(&tags, tag)).transpose()?;
    let is_wanted = |tag| wanted.as_ref().is_some_and(|wanted| wanted.binary_search(&tag).is_ok());
    let saved = Vec::from_iter(saved.iter().filter(|image| tag.is_none() || image.tags().any(is_wanted)));
    let descriptors =
        Vec::from_iter(descriptors.iter().filter(|root| tag.is_none() || root.tags().any(is_wanted)));

    let mut search =
        Search { archive, found: Vec::new(), other_platforms: Vec::new(), missing: None, visits: 0 };
    for image in &saved {
        search.visit_config(&image.config, image.layers.clone().unwrap_or_default())?;
    }
    search.visit_all(&descriptors)?;

    let names = lists::distinct(descriptors.iter().map(|descriptor| descriptor.tags().next()));
    search.only_image(&tags, saved.len() > 1 || names.len() > 1)
}

/// The tags that a user can mean. Tools add a registry and `:latest` to the names that they are given.
fn matching<'a>(tags: &[&'a String], wanted: &str) -> Result<Vec<&'a String>> {
    if let Some(exact) = tags.iter().find(|tag| **tag == wanted) {
        return Ok(vec![exact]);
    }

    let endings = [format!("/{wanted}"), format!("/{wanted}:latest"), format!(":{wanted}")];
    let fits = |tag: &&String| endings.iter().any(|ending| format!("/{tag}").ends_with(ending));
    let matching: Vec<&String> = tags.iter().copied().filter(fits).collect();
    if matching.is_empty() {
        return Err(ImageError::NotFound(format!(
            "it has no image with the tag `{wanted}`; {}",
            listed(tags)
        )));
    }
    Ok(matching)
}

fn listed(tags: &[&String]) -> String {
    match tags {
        [] => "it has no tags, so save one image alone, and give the path without a tag".into(),
        _ => format!(
            "write PATH:TAG with one of {}",
            Vec::from_iter(tags.iter().map(|tag| printable(tag))).join(", ")
        ),
    }
}

struct Search<'a> {
    archive: &'a Archive,
    /// The distinct images for this machine.
    found: Vec<Packed>,
    other_platforms: Vec<String>,
    /// A file that could have led to an image for this machine.
    missing: Option<String>,
    visits: usize,
}

impl Search<'_> {
    fn visit_all(&mut self, descriptors: &[&Descriptor]) -> Result<()> {
        let mut indexes = Vec::new();
        for descriptor in descriptors {
            indexes.extend(self.visit(descriptor)?);
        }
        while let Some(file) = indexes.pop() {
            // Reading an index again keeps only one of them in memory.
            let index: Manifest = self.read(&file)?.map(|(index, _)| index).unwrap_or_default();
            for descriptor in index.manifests.iter().flatten() {
                indexes.extend(self.visit(descriptor)?);
            }
        }
        Ok(())
    }

    /// Returns the name of the file if it is another index.
    fn visit(&mut self, descriptor: &Descriptor) -> Result<Option<String>> {
        if descriptor.platform.as_ref().is_some_and(|platform| !self.accepts(platform)) {
            return Ok(None);
        }

        let file = descriptor.file()?;
        let Some((manifest, _)) = self.read::<Manifest>(&file)? else { return Ok(None) };
        let Some(config) = manifest.config else { return Ok(Some(file)) };

        // Signatures and other artifacts have manifests too. The older ones of cosign differ only in their layers.
        let is_archive =
            |layer: &Descriptor| layer.media_type.as_deref().is_none_or(|kind| kind.contains(".tar"));
        if config.media_type.as_deref().is_none_or(|kind| CONFIG_TYPES.contains(&kind))
            && manifest.layers.iter().flatten().all(is_archive)
        {
            let layers = manifest.layers.iter().flatten().map(Descriptor::file).collect::<Result<_>>()?;
            self.visit_config(&config.file()?, layers)?;
        }
        Ok(None)
    }

    fn visit_config(&mut self, file: &str, layers: Vec<String>) -> Result<()> {
        let Some((config, id)) = self.read::<ConfigFile>(file)? else { return Ok(()) };
        if !self.accepts(&config.platform) || self.found.iter().any(|image| image.id == id) {
            return Ok(());
        }

        let diff_ids = config.rootfs.diff_ids.unwrap_or_default();
        if diff_ids.len() != layers.len() {
            let counts = format!("{} layers, and its configuration {}", layers.len(), diff_ids.len());
            return Err(ImageError::damaged(format!("its manifest lists {counts}")));
        }

        let layer =
            |(file, diff_id): (String, &String)| Ok(Layer { file, diff_id: Digest::required(diff_id)? });
        let layers = layers.into_iter().zip(&diff_ids).map(layer).collect::<Result<_>>()?;
        let image =
            Packed { id, execution: config.config.unwrap_or_default(), layers, platform: config.platform };

        // The lowest variant runs on every processor. A second image of it proves that the choice is ambiguous.
        self.found.push(image);
        self.found.order_by(|one, other| one.platform.variant().cmp(other.platform.variant()));
        self.found.truncate(2);
        Ok(())
    }

    fn accepts(&mut self, platform: &Platform) -> bool {
        let is_native = platform.is_native();
        if !is_native && !platform.is_attestation() && self.other_platforms.len() < limits::MANIFESTS {
            self.other_platforms.push(printable(&platform.to_string()));
        }
        is_native
    }

    fn read<T: DeserializeOwned>(&mut self, file: &str) -> Result<Option<(T, Digest)>> {
        self.visits += 1;
        if self.visits > limits::MANIFESTS {
            return Err(ImageError::too_large(format!("it has more than {} manifests", limits::MANIFESTS)));
        }

        let content = read(self.archive, file)?;
        if content.is_none() {
            self.missing = Some(file.into());
        }
        Ok(content)
    }

    fn only_image(mut self, tags: &[&String], has_several_names: bool) -> Result<Packed> {
        // Variants are alternatives only under one name.
        if let [first, second] = &self.found[..]
            && (first.platform.variant() == second.platform.variant() || has_several_names)
        {
            return Err(ImageError::Refused(format!("it has several images; {}", listed(tags))));
        }
        if !self.found.is_empty() {
            return Ok(self.found.swap_remove(0));
        }

        let native = Platform::native();
        let others = lists::distinct(self.other_platforms).join(", ");
        Err(match self.missing {
            _ if !others.is_empty() => ImageError::Refused(format!(
                "it is for {others}, but this machine is {native}; pull or build it with `--platform {native}`"
            )),
            Some(file) => ImageError::damaged(format!("{file} is missing")),
            None => ImageError::damaged("it has no image"),
        })
    }
}

/// The content and the digest of a JSON file. If the file is named after a digest, that is verified.
fn read<T: DeserializeOwned>(archive: &Archive, file: &str) -> Result<Option<(T, Digest)>> {
    let Some(bytes) = archive.read_json(file)? else { return Ok(None) };
    let digest = Digest::of(&bytes);

    let name = file.trim_end_matches(".json").rsplit(['/', ':']).next();
    if let Some(expected) = name.and_then(Digest::from_hex) {
        expected.verify(&digest).map_err(|error| error.at(file))?;
    }

    let content = serde_json::from_slice(&bytes).map_err(|error| ImageError::damaged(error).at(file))?;
    Ok(Some((content, digest)))
}
