//! Finds the first of several strings in a large text.

use aho_corasick::packed::Searcher;
use aho_corasick::{AhoCorasick, AhoCorasickKind, BuildError, MatchKind};

/// The algorithm is chosen here. Left to itself the library may skip to bytes that it takes for rare, such as
/// capital letters, and stops several times in each line of a log.
pub(crate) enum AnyOf {
    /// Uses vector instructions, and takes only a few dozen strings.
    Few(Searcher),
    Many(AhoCorasick),
}

impl AnyOf {
    pub(crate) fn new(strings: &[String]) -> Result<Self, BuildError> {
        if let Some(searcher) = Searcher::new(strings) {
            return Ok(Self::Few(searcher));
        }

        AhoCorasick::builder()
            .match_kind(MatchKind::LeftmostFirst)
            .kind(Some(AhoCorasickKind::DFA))
            .prefilter(false)
            .build(strings)
            .map(Self::Many)
    }

    /// The start of the leftmost match.
    pub(crate) fn find(&self, text: &[u8]) -> Option<usize> {
        let found = match self {
            Self::Few(searcher) => searcher.find(text),
            Self::Many(automaton) => automaton.find(text),
        };
        Some(found?.start())
    }

    pub(crate) fn is_match(&self, text: &[u8]) -> bool {
        self.find(text).is_some()
    }
}
