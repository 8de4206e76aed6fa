//! What the writes of a load show about a system: when one last succeeded, and whether they get answers at all.

use std::collections::BTreeMap;

use history::{Declined, Nanos, NodeId};
use parking_lot::Mutex;
use workloads::Completion;
use workloads::outcome::Exchange;

#[derive(Default)]
pub(crate) struct Answers(Mutex<Last>);

#[derive(Default)]
struct Last {
    /// The end of the last success through each node.
    successes: BTreeMap<NodeId, Nanos>,
    /// The end of the last write that succeeded, or whose refusal may be a result.
    answer: Option<Nanos>,
    /// The start of the last other write, its function, and its node with the error.
    failure: Option<(Nanos, String, String)>,
}

/// A write that has ended.
pub(super) struct EndedWrite<'a> {
    pub(super) function: &'a str,
    pub(super) node: &'a NodeId,
    pub(super) began: Nanos,
    pub(super) ended: Nanos,
    /// Whether it took the whole timeout.
    pub(super) is_late: bool,
}

impl Answers {
    pub(super) fn observe(&self, write: &EndedWrite<'_>, completion: &Completion) {
        let failure = Failure::of(completion, write.is_late).filter(|failure| !failure.may_be_rightful);

        let mut last = self.0.lock();
        match failure {
            Some(Failure { error, .. }) => {
                last.failure =
                    Some((write.began, write.function.to_owned(), format!("{}: {error}", write.node)));
            }
            None => last.answer = Some(write.ended),
        }
        if !completion.is_ok() {
            return;
        }
        match last.successes.get_mut(write.node) {
            Some(time) => *time = write.ended,
            None => _ = last.successes.insert(write.node.clone(), write.ended),
        }
    }

    pub(crate) fn last_write(&self) -> Option<Nanos> {
        self.0.lock().successes.values().max().copied()
    }

    pub(crate) fn last_write_through(&self, node: &NodeId) -> Option<Nanos> {
        self.0.lock().successes.get(node).copied()
    }

    pub(crate) fn has_answer(&self, since: Nanos) -> bool {
        self.0.lock().answer > Some(since)
    }

    /// The function and the error of the last write, if writes were sent after a time and none was answered.
    pub(crate) fn failure(&self, since: Nanos) -> Option<(String, String)> {
        let last = self.0.lock();
        let (began, function, error) = last.failure.clone()?;
        (began > since && last.answer <= Some(since)).then_some((function, error))
    }
}

/// The error of an operation.
pub(crate) struct Failure {
    pub(crate) error: String,
    pub(crate) may_be_rightful: bool,
}

impl Failure {
    /// `None` for a success. Client programs report a timeout in their own words, so only its duration shows it.
    pub(crate) fn of(completion: &Completion, is_late: bool) -> Option<Self> {
        let is_definite = matches!(completion, Completion::Fail(_));
        let (Completion::Fail(error) | Completion::Info(error)) = completion else { return None };
        if Declined::parse(error).is_some() {
            return None;
        }

        let may_be_rightful = match Exchange::parse(error) {
            Some(Exchange::Rejected(status, _)) => is_definite && status < 500,
            Some(_) => false,
            None => error == targets::program::STILL_STARTING || is_definite && !is_late,
        };
        Some(Self { error: error.clone(), may_be_rightful })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prompt_and_definite_refusal_may_be_rightful() {
        let fail = |error: &str| Completion::Fail(error.to_owned());
        for (completion, is_late, expected) in [
            (Completion::Ok(false.into()), false, None),
            (fail("declined: sold out"), false, None),
            (fail("409: sold out"), false, Some(true)),
            (fail("sold out"), false, Some(true)),
            (fail(targets::program::STILL_STARTING), true, Some(true)),
            (fail("TimeoutError"), true, Some(false)),
            (fail("503: no leader"), false, Some(false)),
            (fail("not-connected: refused"), false, Some(false)),
            (Completion::Info("KeyError".to_owned()), false, Some(false)),
        ] {
            let found = Failure::of(&completion, is_late).map(|failure| failure.may_be_rightful);
            assert_eq!(found, expected, "{completion:?}");
        }
    }
}
