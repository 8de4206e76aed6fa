//! Loads images that the tests write themselves, through the public interface.

mod accounts;
mod build;
mod cache;
mod engines;
mod formats;
mod layers;
mod random;
mod tools;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use images::{Cache, Image, ImageError, Source};
use serde_json::json;

use self::build::{Files, Layer};

/// A temporary folder with an empty cache, which finds engines only in `bin`.
struct Sandbox {
    folder: tempfile::TempDir,
    cache: Cache,
}

impl Sandbox {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::new(folder.path().join("cache")).with_search_path(folder.path().join("bin"));
        Self { folder, cache }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    fn load(&self, text: &str) -> Result<Image, ImageError> {
        self.cache.load(&Source::of(text, self.folder.path()))
    }

    fn load_files(&self, files: &Files) -> Result<Image, ImageError> {
        self.write("image.tar", files.tar());
        self.load("image.tar")
    }

    fn unpack(&self, layers: &[Layer]) -> Result<Image, ImageError> {
        self.load_files(&Files::saved(&json!({}), layers))
    }

    /// The kind and the message of a failure, without the temporary folder and without digests.
    fn failure(&self, result: Result<Image, ImageError>) -> String {
        let message = match result.unwrap_err() {
            ImageError::NotFound(message) => format!("not found: {message}"),
            ImageError::Refused(message) => format!("refused: {message}"),
            ImageError::Io(message) => format!("io: {message}"),
        };

        let message = message.replace(&format!("{}/", self.folder.path().display()), "");
        let is_digest = |word: &&str| word.len() == 64;
        let digests = message.split(|c: char| !c.is_ascii_hexdigit()).filter(is_digest);
        digests.fold(message.clone(), |message, digest| message.replace(digest, "HEX"))
    }
}

/// All paths below a folder, sorted: `folder/`, `file=content` and `link->target`.
fn listing(folder: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for child in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let name = child.file_name().to_string_lossy().into_owned();
        let kind = child.file_type().unwrap();
        if kind.is_dir() {
            lines.push(format!("{name}/"));
            lines.extend(listing(&child.path()).iter().map(|line| format!("{name}/{line}")));
        } else if kind.is_symlink() {
            lines.push(format!("{name}->{}", fs::read_link(child.path()).unwrap().display()));
        } else {
            lines.push(format!("{name}={}", String::from_utf8_lossy(&fs::read(child.path()).unwrap())));
        }
    }
    lines.sort();
    lines
}

fn mode(path: &Path) -> u32 {
    path.symlink_metadata().unwrap().permissions().mode() & 0o7777
}
