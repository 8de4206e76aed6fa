//! Where an image comes from.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::archive;
use crate::digest::Digest;

const ARCHIVE_SUFFIXES: [&str; 5] = [".tar", ".tar.gz", ".tgz", ".tar.zst", ".oci"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// An archive or an OCI layout. `tag` chooses one of several images in it.
    File { path: PathBuf, tag: Option<String> },
    /// What the user's Docker, Podman or skopeo knows by this name.
    Name(String),
    /// An image that the cache has, by its [`Image::id`](crate::Image::id).
    Id(String),
}

impl Source {
    /// Reads what a user wrote. Paths are relative to `folder`.
    ///
    /// A path begins with `.` or `/`, ends like an archive, or leads to an archive or a layout. Other files do not hide a name:
    /// a project often has a folder `redis` with settings for the image `redis`.
    pub fn of(text: &str, folder: &Path) -> Self {
        let file =
            |path: &str, tag: Option<&str>| Self::File { path: folder.join(path), tag: tag.map(Into::into) };
        let is_explicit = text.starts_with(['.', '/']);
        let exists = |path: &str| match is_explicit || has_archive_suffix(path) {
            true => folder.join(path).exists(),
            false => !path.is_empty() && archive::is_recognized(&folder.join(path)),
        };

        if exists(text) {
            return file(text, None);
        }
        if Digest::parse(text).is_some() {
            return Self::Id(text.into());
        }

        // Both the path and the tag can have colons.
        let mut splits = text.match_indices(':').map(|(at, _)| (&text[..at], &text[at + 1..]));
        let existing = splits.clone().find(|(path, _)| exists(path));
        match existing.or_else(|| splits.find(|(path, _)| has_archive_suffix(path))) {
            Some((path, tag)) => file(path, Some(tag)),
            None if is_explicit || has_archive_suffix(text) => file(text, None),
            None => Self::Name(text.into()),
        }
    }
}

fn has_archive_suffix(path: &str) -> bool {
    ARCHIVE_SUFFIXES.iter().any(|suffix| path.ends_with(suffix))
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { path, tag: None } => write!(f, "{}", path.display()),
            Self::File { path, tag: Some(tag) } => write!(f, "{}:{tag}", path.display()),
            Self::Name(name) | Self::Id(name) => f.write_str(name),
        }
    }
}
