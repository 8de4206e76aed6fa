//! Why an image cannot be used.

use std::fmt::Display;
use std::io;

use rustix::io::Errno;

const PRINTED_CHARS: usize = 300;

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

pub(crate) type Result<T> = std::result::Result<T, ImageError>;

/// A string from an image, made safe for a terminal.
pub(crate) fn printable(text: &str) -> String {
    internal::text::shortened(text, PRINTED_CHARS).replace(char::is_control, "\u{fffd}")
}

impl ImageError {
    pub(crate) fn damaged(what: impl Display) -> Self {
        Self::Refused(format!("{what}; save or build the image again"))
    }

    pub(crate) fn too_large(what: impl Display) -> Self {
        Self::Refused(format!("{what}, which is the limit; use a smaller image"))
    }

    /// Puts the place of the failure before the message.
    pub(crate) fn at(self, place: impl Display) -> Self {
        match self {
            Self::NotFound(message) => Self::NotFound(format!("{place}: {message}")),
            Self::Refused(message) => Self::Refused(format!("{place}: {message}")),
            Self::Io(message) => Self::Io(format!("{place}: {message}")),
        }
    }
}

/// Lets a refusal pass through a reader of another crate.
impl From<ImageError> for io::Error {
    fn from(error: ImageError) -> Self {
        Self::other(error)
    }
}

impl From<io::Error> for ImageError {
    fn from(error: io::Error) -> Self {
        let error = match error.downcast::<Self>() {
            Ok(own) => return own,
            Err(error) => error,
        };

        match Errno::from_io_error(&error) {
            // Only parsers and decoders fail without a code of the kernel. Their messages can quote the input.
            None => Self::damaged(printable(&error.to_string())),
            Some(Errno::NAMETOOLONG | Errno::LOOP | Errno::MLINK) => Self::damaged(error),
            Some(Errno::NOSPC | Errno::DQUOT) => {
                Self::Io(format!("{error}; `shakedown prune --older-than 7d` removes unused images"))
            }
            Some(Errno::NOSYS) => Self::Io(format!("{error}; images need `openat2` of Linux 5.6")),
            Some(_) => Self::Io(error.to_string()),
        }
    }
}

impl From<Errno> for ImageError {
    fn from(errno: Errno) -> Self {
        io::Error::from(errno).into()
    }
}
