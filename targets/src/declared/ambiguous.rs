//! Responses that a table describes both as a result and as an error.
//!
//! Such a response proves nothing, so its operation has no result. Its cause may be the description, which a
//! history does not show. So these responses are counted, and the first of each function is quoted.

use std::collections::BTreeMap;
use std::sync::Arc;

use internal::text::{count, quoted};
use parking_lot::Mutex;

/// The ambiguous responses of all clients of a table, by function. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct AmbiguousResponses(Arc<Mutex<BTreeMap<&'static str, Tally>>>);

#[derive(Debug)]
struct Tally {
    responses: usize,
    /// What the first one matched, such as `` `absent` and `fail` ``.
    meanings: String,
    first: String,
}

impl AmbiguousResponses {
    pub(super) fn add(&self, function: &'static str, meanings: String, response: &str) {
        let first = || Tally { responses: 0, meanings, first: quoted(response.as_bytes()) };
        self.0.lock().entry(function).or_insert_with(first).responses += 1;
    }

    /// One sentence for each function that had such responses since the last call.
    pub(crate) fn take(&self) -> Vec<String> {
        let sentence = |(function, tally): (&str, Tally)| {
            let Tally { responses, meanings, first } = tally;
            format!(
                "{} to `{function}` matched both {meanings}, and did not count as a result; \
                 the first was {first}.",
                count(responses, "response")
            )
        };
        std::mem::take(&mut *self.0.lock()).into_iter().map(sentence).collect()
    }
}
