//! The error of an operation whose response was a success, and could not be parsed.

/// A complete response that is neither a result nor a known error. The data in it may be corrupt.
///
/// It reads the `error` of an [`Operation`](crate::Operation).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unreadable<'a>(pub &'a str);

impl<'a> Unreadable<'a> {
    /// Stored histories have this tag, followed by a colon and the response.
    pub const TAG: &'static str = "unreadable";
    /// It stands in place of an empty response whose end is unknown. A killed server causes that without any bug.
    pub const CUT_OFF: &'static str = "empty without Content-Length, perhaps cut off";

    /// Reads a recorded error; `None` if it is of another kind.
    pub fn parse(error: &'a str) -> Option<Self> {
        let response = error.strip_prefix(Self::TAG)?.strip_prefix(": ")?;
        (response != Self::CUT_OFF).then_some(Self(response))
    }
}
