//! What the writes of a load show about a system: when one last succeeded, and whether they get answers at all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use history::{Declined, Nanos, NodeId};
use machine::{FaultActivity, FaultPeriod};
use parking_lot::Mutex;
use workloads::Completion;
use workloads::outcome::Exchange;

/// So many different errors are remembered from the time before the faults.
const MOST_USUAL_ERRORS: usize = 100;

#[derive(Default)]
pub(crate) struct Answers {
    last: Mutex<Last>,
    faults: OnceLock<FaultActivity>,
    /// The [wording] of the errors before the first fault, such as a follower's "not the leader".
    usual_errors: Mutex<BTreeSet<String>>,
}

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
    /// From now until the first fault, errors are taken to be usual, like these refusals of followers.
    pub(crate) fn learn_usual_errors(&self, faults: &FaultActivity, refusals: &[String]) {
        self.faults.get_or_init(|| faults.clone());
        self.usual_errors.lock().extend(refusals.iter().map(|refusal| wording(refusal)));
    }

    pub(super) fn observe(&self, write: &EndedWrite<'_>, completion: &Completion) {
        self.note_usual_error(completion);
        let failure = Failure::of(completion, write.is_late).filter(|failure| !failure.may_be_rightful);

        let mut last = self.last.lock();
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

    fn note_usual_error(&self, completion: &Completion) {
        let (Completion::Fail(error) | Completion::Info(error)) = completion else { return };
        let is_before_faults = self.is_before_faults();

        let mut usual = self.usual_errors.lock();
        if is_before_faults && usual.len() < MOST_USUAL_ERRORS {
            usual.insert(wording(error));
        }
    }

    pub(super) fn is_before_faults(&self) -> bool {
        self.faults.get().map(FaultActivity::period) == Some(FaultPeriod::BeforeFaults)
    }

    /// Whether the system gave this error before any fault, so that it is no sign of one.
    pub(crate) fn is_usual(&self, error: &str) -> bool {
        self.usual_errors.lock().contains(&wording(error))
    }

    pub(crate) fn last_write(&self) -> Option<Nanos> {
        self.last.lock().successes.values().max().copied()
    }

    pub(crate) fn last_write_through(&self, node: &NodeId) -> Option<Nanos> {
        self.last.lock().successes.get(node).copied()
    }

    pub(crate) fn has_answer(&self, since: Nanos) -> bool {
        self.last.lock().answer > Some(since)
    }

    /// The function and the error of the last write, if writes were sent after a time and none was answered.
    pub(crate) fn failure(&self, since: Nanos) -> Option<(String, String)> {
        let last = self.last.lock();
        let (began, function, error) = last.failure.clone()?;
        (began > since && last.answer <= Some(since)).then_some((function, error))
    }
}

/// The first line of an error without the numbers that follow its status, which may name a leader or a key.
pub(crate) fn wording(error: &str) -> String {
    let line = error.lines().next().unwrap_or_default();
    let (status, message) =
        line.split_at(line.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(line.len()));
    status.to_owned() + &message.replace(|letter: char| letter.is_ascii_digit(), "")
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
    fn usual_error_may_name_another_leader_but_has_the_same_status() {
        let answers = Answers::default();
        answers.learn_usual_errors(&FaultActivity::default(), &["421: follower".to_owned()]);
        answers.note_usual_error(&Completion::Fail("503: the leader is n1".to_owned()));

        assert!(answers.is_usual("421: follower"));
        assert!(answers.is_usual("503: the leader is n2"));
        assert!(!answers.is_usual("500: the leader is n1"));
        assert!(!answers.is_usual("503: the disk is full"));
    }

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
