//! Reads a file again to see whether its newest lines are first, and then from its end.

use std::path::Path;

use super::{Choices, EventReader, ReadOptions, open_stream};
use crate::import::detect::Start;
use crate::import::direction::Direction;
use crate::{History, Order, ReadError, Timeline};

/// Why a file cannot be opened, with a case that the public [`ReadError`] does not distinguish.
pub(super) enum OpenError {
    /// The file is truncated, and was to be read from its end. Sorting it would not help.
    OldestMissing(ReadError),
    Other(ReadError),
}

impl From<ReadError> for OpenError {
    fn from(error: ReadError) -> Self {
        Self::Other(error)
    }
}

impl From<OpenError> for ReadError {
    fn from(error: OpenError) -> Self {
        let (OpenError::OldestMissing(error) | OpenError::Other(error)) = error;
        error
    }
}

impl EventReader {
    /// Whether the times only fall. If reading `has_failed` before they could, the file is read again for its times alone: most
    /// completions are invalid above their invocations.
    pub(super) fn is_newest_first(&self, has_failed: bool) -> bool {
        let is_possible =
            |reader: &Self| reader.times.timeline.as_ref().is_some_and(Timeline::may_be_newest_first);
        let is_known = self.times.timeline.as_ref().is_some_and(Timeline::is_newest_first);
        if is_known || !has_failed || !is_possible(self) || !self.files[0].is_file() {
            return is_known;
        }
        let options = ReadOptions { independent: Some(false), ..self.options };
        let Ok(mut again) = Self::open_with(&self.files[0], options) else { return false };
        while is_possible(&again) && matches!(again.next_event(), Ok(Some(_))) {}
        again.is_newest_first(false)
    }

    /// Reads the beginning of the file again; `None` if that is impossible, or its order is certain.
    pub(super) fn direction(&self) -> Option<Direction> {
        if self.inner.is_sorted() || !self.files[0].is_file() {
            return None;
        }
        let start = Start::open(&self.files[0]).ok()?;
        let choices = Choices { is_newest_first: true, ..self.choices };
        open_stream(start, self.format, choices, None).ok().map(Direction::of)
    }

    pub(super) fn read_reversed(&mut self) -> Result<History, ReadError> {
        let (reader, history) = self.reversed()?;
        *self = reader;
        Ok(history)
    }

    /// Reads a file whose newest lines are first. Log viewers do not keep the order of lines with equal times, so those are
    /// concurrent.
    pub(super) fn reversed(&self) -> Result<(Self, History), ReadError> {
        self.reject_pipe()?;
        let choices = Choices { is_newest_first: true, ..self.choices };
        let explain = |_: &Path, error: &str| {
            let sign = if self.has_times() {
                "the times fall from line to line"
            } else {
                "completions precede their invocations"
            };
            let reason = format!("{sign}, as in an export with the newest lines first");
            Some(format!("{reason}, but read from the end {error}; sort the file by time"))
        };

        let mut reader = self.reopen(Order::Times, choices).map_err(|error| match error {
            OpenError::OldestMissing(error) => error,
            OpenError::Other(error) => error.reworded(explain),
        })?;
        let history = reader.pair().map_err(|error| error.reworded(explain))?;
        Ok((reader, history))
    }
}
