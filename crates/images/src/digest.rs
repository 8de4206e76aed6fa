//! SHA-256 digests, which name the parts of an image.

use std::fmt;

use internal::digest::{self, Hasher};

use crate::ImageError;
use crate::error::Result;

const HEX_DIGITS: usize = 64;

/// It has only hexadecimal digits, so it is safe as the name of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Digest(String);

impl Digest {
    pub(crate) fn of(bytes: impl AsRef<[u8]>) -> Self {
        Self(digest::of_bytes([bytes.as_ref()]))
    }

    pub(crate) fn finish(hash: Hasher) -> Self {
        Self(hash.finish())
    }

    /// Reads `sha256:HEX`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::from_hex(text.strip_prefix("sha256:")?)
    }

    /// The same for a string from a manifest or a configuration.
    pub(crate) fn required(text: &str) -> Result<Self> {
        let wrong = || format!("{} is not a SHA-256 digest", internal::text::quoted(text.as_bytes()));
        Self::parse(text).ok_or_else(|| ImageError::damaged(wrong()))
    }

    pub(crate) fn from_hex(hex: &str) -> Option<Self> {
        let has_only_digits = hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        (has_only_digits && hex.len() == HEX_DIGITS).then(|| Self(hex.into()))
    }

    pub(crate) fn hex(&self) -> &str {
        &self.0
    }

    pub(crate) fn verify(&self, actual: &Self) -> Result<()> {
        match self == actual {
            true => Ok(()),
            false => Err(ImageError::damaged(format!("its digest is {actual} instead of {self}"))),
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{}", self.0)
    }
}
