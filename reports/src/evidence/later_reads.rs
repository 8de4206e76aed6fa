//! What became of a value that a read missed: whether it was read again, and through which nodes.

use history::{Operation, Operations, Outcome, ValueId, Values};
use internal::lists::distinct;

use super::terms::{Written, find_word, written};
use super::{Evidence, end, name};
use crate::text::{abridged, plural, unquoted};

/// The maximum length of the value in a sentence, in characters.
const VALUE_CHARACTERS: usize = 40;

/// `None` unless the failing operation lacks the value of an earlier, acknowledged write.
pub(crate) fn fact(evidence: &Evidence<'_>, history: &Operations) -> Option<String> {
    // A counter does not return the amounts that were added.
    let failing = evidence.failing.filter(|_| evidence.anomaly.range.is_none())?;
    let write = evidence.contradicted.filter(|write| write.outcome == Outcome::Ok)?;
    if end(write) > failing.call || write.key != failing.key {
        return None;
    }

    let is_meant = |part: &Written<'_>| evidence.terms.values.contains(&unquoted(part.value));
    let part = written(write).into_iter().find(is_meant)?;
    let search = Search::new(history.values(), write, &part);

    let failing_at = history.position_of(failing.index)?;
    let write_at = history.position_of(write.index)?;
    let on_key = (0..history.len()).filter(|at| history.key(*at) == history.key(failing_at));

    // A repeated value does not identify its write.
    let other_writes = on_key.clone().filter(|at| {
        *at != write_at
            && history.function(*at) == history.function(write_at)
            && history.outcome(*at) != Outcome::Fail
    });
    if other_writes.clone().any(|at| history.input(at) == history.input(write_at)) {
        return None;
    }

    let has_value = |at: usize| {
        let is_like_failing = history.function(at) == history.function(failing_at)
            && (part.key.is_some() || history.input(at) == history.input(failing_at));
        (is_like_failing && history.outcome(at) == Outcome::Ok)
            .then(|| search.in_result(history.output(at)))?
    };
    if failing.output.is_boolean() || has_value(failing_at)? {
        return None;
    }

    let value = abridged(&search.text, VALUE_CHARACTERS);
    let mut nodes = Vec::new();
    for at in on_key.filter(|at| *at != failing_at && history.ret(*at) >= failing.ret) {
        let node = history.names().get(history.node(at));
        match has_value(at) {
            Some(true) => {
                let read = history.get(at);
                let by = name(&read) + &through(&[node]);
                return Some(format!("The value {value} was returned later: at {} by {by}.", end(&read)));
            }
            Some(false) => nodes.push(node),
            None => {}
        }
    }

    // Without this remark, a value that was overwritten would look lost.
    let is_register = failing.key.is_some() && !failing.output.is_array() && !failing.output.is_object();
    let next_write = other_writes.clone().find(|at| is_register && *at > write_at).map(|at| history.get(at));
    let remark =
        next_write.map(|next| format!(" The key was written again at {}, by {}.", next.call, name(&next)));

    let later = plural(nodes.len(), "later result") + &through(&nodes);
    let sentence =
        format!("The value {value} was never read after {}: it is missing from {later}.", name(failing));
    (!nodes.is_empty()).then(|| sentence + &remark.unwrap_or_default())
}

fn through(nodes: &[Option<&str>]) -> String {
    crate::text::prefixed(" through ", &distinct(nodes.iter().copied().flatten()).join(", "))
}

/// Finds a value in results without copying them, because every read of a set returns the whole set.
struct Search<'a> {
    values: &'a Values,
    text: String,
    number: Option<i64>,
    /// The key of the write in a transaction.
    step_key: Option<ValueId>,
    /// Appended strings are returned without separators.
    is_appended: bool,
}

impl<'a> Search<'a> {
    fn new(values: &'a Values, write: &Operation, part: &Written<'_>) -> Self {
        Self {
            values,
            text: unquoted(part.value),
            number: part.value.as_i64(),
            step_key: part.key.and_then(|key| values.find(key)),
            is_appended: write.f == "append",
        }
    }

    /// `None` for a transaction that does not read the key.
    fn in_result(&self, result: ValueId) -> Option<bool> {
        let Some(key) = self.step_key else {
            let text = self.values.str(result).filter(|_| self.is_appended);
            return Some(text.map_or_else(|| self.in_value(result), |text| text.contains(&self.text)));
        };

        let reads = self.values.list(result)?.iter().filter_map(|step| match self.values.list(*step)? {
            [f, of, read] if *of == key && self.values.str(*f) == Some("r") => Some(self.in_value(*read)),
            _ => None,
        });
        reads.max()
    }

    fn in_value(&self, value: ValueId) -> bool {
        if let Some(items) = self.values.list(value) {
            return items.iter().any(|item| self.in_value(*item));
        }
        if let Some((found, wanted)) = self.values.integer(value).zip(self.number) {
            return found == wanted;
        }

        let contains = |text: &str| find_word(text, &self.text).is_some();
        match self.values.str(value) {
            Some(text) => contains(text),
            None => self.values.get(value).is_some_and(|other| contains(&other.to_string())),
        }
    }
}
