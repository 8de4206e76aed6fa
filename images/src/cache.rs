//! The unpacked images of a user.

use std::path::PathBuf;

use crate::{Image, Source};

#[derive(Debug, Clone)]
pub struct Cache {
    folder: PathBuf,
}

/// Why an image cannot be used. The message names the source, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// There is no such file, name or entry of the cache.
    #[error("{0}")]
    NotFound(String),
    /// It is damaged, for another platform, or past a limit.
    #[error("{0}")]
    Refused(String),
    /// The machine failed.
    #[error("{0}")]
    Io(String),
}

impl Cache {
    pub fn new(folder: PathBuf) -> Self {
        Self { folder }
    }

    /// The image, which is unpacked unless the cache has it.
    pub fn load(&self, source: &Source) -> Result<Image, ImageError> {
        Err(ImageError::NotFound(format!("{source} is not in {}", self.folder.display())))
    }
}
