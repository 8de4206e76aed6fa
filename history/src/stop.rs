//! Why a parser stops before the end of its input.
//!
//! Parsers know lines, but no paths. A truncation passes through them like an error, and the reader of the file decides whether it
//! is one: see [`until_truncation`] and [`Stop::in_file`].

use std::io;
use std::path::Path;

use crate::{ReadError, Truncation};

/// The next item of a file with its first line; `None` at the end.
pub(crate) type Next<T> = Result<Option<(u64, T)>, Stop>;

pub(crate) const INCOMPLETE_LINE: &str = "the last line is incomplete";
const OLDEST_MISSING: &str =
    "the newest lines are first, so the oldest operations are missing. If none is, add a line break";

#[derive(Debug)]
pub(crate) enum Stop {
    /// The input ends within an item on this line.
    Truncated(u64, &'static str),
    /// The same in a file that is read from its end. Later operations may have observed the missing ones.
    OldestMissing(u64, &'static str),
    Invalid(u64, String),
    Io(io::Error),
}

impl Stop {
    /// Adds the line to the reason why it is invalid.
    pub(crate) fn at(line: u64) -> impl Fn(String) -> Self {
        move |reason| Self::Invalid(line, reason)
    }

    /// The meaning of a failed read; see [`crate::input`].
    pub(crate) fn of_read(line: u64, error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated(line, "the compressed stream is truncated"),
            io::ErrorKind::InvalidData => Self::Invalid(line, error.to_string()),
            _ => Self::Io(error),
        }
    }

    /// Makes a truncation an error that says why the complete lines are not enough.
    pub(crate) fn needing_all(self, why: &str) -> Self {
        let Self::Truncated(line, reason) = self else { return self };
        Self::Invalid(line, format!("{reason}; {why}"))
    }

    pub(crate) fn in_file(self, path: &Path) -> ReadError {
        let path = path.to_owned();
        match self {
            Self::Truncated(line, reason) => ReadError::Line { path, line, reason: reason.into() },
            Self::OldestMissing(line, reason) => {
                ReadError::Line { path, line, reason: format!("{reason}; {OLDEST_MISSING}") }
            }
            Self::Invalid(line, reason) => ReadError::Line { path, line, reason },
            Self::Io(error) => ReadError::Io { path, error },
        }
    }
}

/// Stores a truncation, and treats it as the end of the input, which is the default of `T`.
pub(crate) fn until_truncation<T: Default>(
    read: Result<T, Stop>,
    truncation: &mut Option<Truncation>,
) -> Result<T, Stop> {
    let Err(Stop::Truncated(line, reason)) = read else { return read };
    *truncation = Some(Truncation { line, reason: reason.into() });
    Ok(T::default())
}
