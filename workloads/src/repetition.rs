//! Makes an operation that a system has served into another one of the same kind: with new values, and perhaps on a new key.
//!
//! Clients may rely on the form of a key, so only its number changes. A system may refuse or drop a value that it has seen.

use std::ops::Range;
use std::time::Duration;

use crate::{Invocation, Request, Step};

/// The keys of one operation stay different if their numbers are less than this apart.
const KEY_SPREAD: u64 = 1000;

impl Invocation {
    /// The key that stands for all that it uses.
    pub fn first_key(&self) -> Option<&str> {
        match self {
            Self::Request(Request::Transaction { steps, .. }) => steps.first().map(Step::key),
            Self::Request(Request::AppendOnce { key, .. } | Request::Send { partition: key, .. }) => {
                Some(key)
            }
            Self::Request(Request::Poll { positions }) => positions.keys().next().map(String::as_str),
            Self::Request(Request::PollAndSend { messages, .. }) => {
                messages.first().map(|one| &*one.partition)
            }
            Self::Update(update) => update.key.as_ref().or(update.reads.first()).map(String::as_str),
            Self::Log(action) => action.partitions().first().copied(),
            Self::Request(_) | Self::Delivery(_) => self.key(),
        }
    }

    /// The same on other keys, of which the first has this number. `None` if its key has no number: there is only one such object.
    pub fn on_key(&self, number: u64) -> Option<Self> {
        let (_, first) = number_in(self.first_key()?)?;
        let change = |key: &mut String| {
            let Some((digits, own)) = number_in(key) else { return key.push_str(&number.to_string()) };
            let distance = (own + KEY_SPREAD - first % KEY_SPREAD) % KEY_SPREAD;
            key.replace_range(digits, &(number + distance).to_string());
        };

        let mut moved = self.as_plain();
        match &mut moved {
            Self::Request(request) => {
                request.change_keys(change);
                if let Request::Poll { positions } | Request::PollAndSend { positions, .. } = request {
                    positions.values_mut().for_each(|offset| *offset = 0);
                }
            }
            Self::Update(update) => update.key.iter_mut().chain(&mut update.reads).for_each(change),
            Self::Delivery(delivery) => change(&mut delivery.key),
            Self::Log(_) => return None,
        }
        Some(moved)
    }

    /// The same with values from `fresh`. An [`Update`](crate::Update) keeps its own, which the system stores in registers.
    #[must_use]
    pub fn with_values(&self, mut fresh: impl FnMut() -> i64) -> Self {
        let mut renewed = self.as_plain();
        let Self::Request(request) = &mut renewed else { return renewed };

        match request {
            Request::Write { value, .. }
            | Request::Cas { new: value, .. }
            | Request::Create { value, .. }
            | Request::Add { element: value }
            | Request::Put { value, .. }
            | Request::AppendOnce { element: value, .. }
            | Request::Enqueue { value, .. }
            | Request::Publish { value, .. }
            | Request::Send { value, .. } => *value = fresh(),
            Request::Acquire { holder, hold, .. } => {
                *holder = fresh();
                *hold = Duration::ZERO;
            }
            Request::PollAndSend { messages, .. } => messages.iter_mut().for_each(|one| one.value = fresh()),
            Request::Transaction { steps, .. } => {
                for step in steps {
                    if let Step::Write { value, .. } | Step::Append { element: value, .. } = step {
                        *value = fresh();
                    }
                }
            }
            Request::Call(call) if matches!(call.field, Some("message" | "element")) => {
                call.argument = fresh().into();
            }
            _ => {}
        }
        renewed
    }

    /// An operation on a log as the transaction that performs it.
    fn as_plain(&self) -> Self {
        match self {
            Self::Log(action) => action.request().map_or_else(|| self.clone(), Self::Request),
            other => other.clone(),
        }
    }
}

/// The place and the value of the first number in a key, such as `q3.tail`.
fn number_in(key: &str) -> Option<(Range<usize>, u64)> {
    let start = key.find(|letter: char| letter.is_ascii_digit())?;
    let end = start + key[start..].bytes().take_while(u8::is_ascii_digit).count();
    Some((start..end, key[start..end].parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use crate::memory::{Store, invocation, perform};
    use crate::{Template, all};

    #[test]
    fn transaction_keeps_the_form_of_its_keys_and_their_differences() {
        let append = |key: &str| Step::Append { key: key.to_owned(), element: 1 };
        let served = Invocation::from(Request::transaction(vec![append("l7"), append("l5"), append("l7")]));

        let mut values = 100..;
        let again = served.on_key(5000).unwrap().with_values(|| values.next().unwrap());
        assert_eq!(
            again.argument(),
            json!([["append", "l5000", 100], ["append", "l5998", 101], ["append", "l5000", 102]])
        );
    }

    #[test]
    fn only_object_has_no_other_key() {
        assert!(Invocation::from(Request::Add { element: 1 }).on_key(5000).is_none());
        assert!(Invocation::from(Request::Generate { key: "id".to_owned() }).on_key(5000).is_none());
    }

    #[test]
    fn operations_on_new_keys_change_no_final_read() {
        for workload in all().into_iter().filter(|workload| !workload.early_templates(40).is_empty()) {
            let templates = Vec::from_iter((0..40).map(|i| workload.template(1, 0, 3, i)));
            let final_results = |repeats: bool| {
                let mut store = Store::default();
                for template in workload.opening_templates().iter().chain(&templates) {
                    perform(&mut store, template);
                }

                let moved = templates.iter().filter_map(|template| invocation(template).on_key(1_000_000));
                for again in moved.filter(|_| repeats) {
                    perform(&mut store, &Template::Known(again.with_values(|| 1_000_000)));
                }

                // The revision of the whole store may grow.
                let is_kept = |read: &Template| {
                    !matches!(read, Template::Known(Invocation::Request(Request::Scan { .. })))
                };
                let reads = workload.early_templates(40).into_iter().filter(is_kept);
                BTreeSet::from_iter(reads.map(|read| format!("{read:?} {:?}", perform(&mut store, &read))))
            };
            assert_eq!(final_results(true), final_results(false), "{}", workload.name());
        }
    }
}
