//! Where an image comes from.

use std::fmt;
use std::path::{Path, PathBuf};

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
    pub fn of(text: &str, folder: &Path) -> Self {
        Self::File { path: folder.join(text), tag: None }
    }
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
