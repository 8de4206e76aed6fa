//! How an HTTP exchange maps to the outcome of an operation. The only place where that is decided.
//!
//! * No connection was made: nothing was sent, so the operation had no effect.
//! * A definite rejection (4xx except 408 and 499): no effect.
//! * Everything else after the first byte may have been sent: a write has an unknown outcome; a read has no result and fails.

use checker::Finding;
use history::{Operation, Operations, Outcome};
use internal::text::count;

use crate::Completion;

// These strings are part of the format of stored histories. Only `Exchange` writes and reads them.
const NOT_CONNECTED: &str = "not-connected";
const NO_ANSWER: &str = "no-answer";
const UNREADABLE: &str = history::Unreadable::TAG;
const CUT_OFF: &str = history::Unreadable::CUT_OFF;
const COMPACTED: &str = "compacted";
const WRONG_BYTES: &str = "wrong-bytes";
const UNKNOWN_NUMBER: &str = "?";
const OLDEST_REVISION: &str = "the oldest revision is ";

/// How an exchange ended. Its text is the reason that a history records; [`Self::parse`] reads it.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Exchange {
    /// No connection was made.
    #[display("{NOT_CONNECTED}: {_0}")]
    NotConnected(String),
    /// The connection broke, or the request timed out, after something may have been sent.
    #[display("{NO_ANSWER}: {_0}")]
    NoAnswer(String),
    /// A response with this status, which is not a success, and the reason that the server gives.
    #[display("{_0}: {_1}")]
    Rejected(u16, String),
    /// A success with a body that cannot be parsed.
    #[display("{UNREADABLE}: {_0}")]
    Unreadable(String),
    /// A success with an empty body whose end is unknown. A killed server causes it without any bug.
    #[display("{UNREADABLE}: {CUT_OFF}")]
    CutOff,
    /// A watch was refused or ended, because the node has only the changes from this revision on.
    #[display("{COMPACTED}: {OLDEST_REVISION}{_0}")]
    Compacted(i64),
    /// A value that is not the [text](crate::bytes) of a number: the number that it begins with, and how it differs.
    #[display("{WRONG_BYTES}: {}: {_1}", _0.map_or(UNKNOWN_NUMBER.to_owned(), |number| number.to_string()))]
    WrongBytes(Option<i64>, String),
}

impl Exchange {
    /// Reads the reason of a completion; `None` if it is not that of an exchange.
    pub fn parse(reason: &str) -> Option<Self> {
        Some(match reason.split_once(": ")? {
            (NOT_CONNECTED, detail) => Self::NotConnected(detail.to_owned()),
            (NO_ANSWER, detail) => Self::NoAnswer(detail.to_owned()),
            (UNREADABLE, CUT_OFF) => Self::CutOff,
            (UNREADABLE, detail) => Self::Unreadable(detail.to_owned()),
            (COMPACTED, detail) => Self::Compacted(detail.strip_prefix(OLDEST_REVISION)?.parse().ok()?),
            (WRONG_BYTES, detail) => {
                let (number, difference) = detail.split_once(": ")?;
                Self::WrongBytes(number.parse().ok(), difference.to_owned())
            }
            (status, detail) => Self::Rejected(status.parse().ok()?, detail.to_owned()),
        })
    }
}

/// The completion of a request that did not succeed, or whose answer cannot be parsed.
pub fn completion(is_read: bool, exchange: Exchange) -> Completion {
    let definite = match exchange {
        Exchange::NotConnected(_) | Exchange::Compacted(_) => true,
        Exchange::NoAnswer(_) | Exchange::Unreadable(_) | Exchange::CutOff | Exchange::WrongBytes(..) => {
            false
        }
        Exchange::Rejected(status, _) => is_definite(status),
    };
    let why = exchange.to_string();
    if definite || is_read { Completion::Fail(why) } else { Completion::Info(why) }
}

/// Whether the reason of a completion is that of an exchange without a response.
pub fn is_silence(why: &str) -> bool {
    matches!(Exchange::parse(why), Some(Exchange::NotConnected(_) | Exchange::NoAnswer(_)))
}

/// The parts of the reason of a completion, if it is [`Exchange::WrongBytes`].
pub fn wrong_bytes(why: &str) -> Option<(Option<i64>, String)> {
    match Exchange::parse(why)? {
        Exchange::WrongBytes(number, difference) => Some((number, difference)),
        _ => None,
    }
}

/// A doubt about a run in which reads got complete answers without a value. No check sees them, and they may be corrupt data.
pub fn unreadable_reads(operations: &Operations) -> Option<Finding> {
    let unsuccessful = (0..operations.len()).filter(|at| operations.outcome(*at) != Outcome::Ok);
    let reads = unsuccessful.map(|at| operations.get(at)).filter(|row| matches!(&*row.f, "read" | "dequeue"));
    let answer = |row: Operation| match Exchange::parse(&row.error?)? {
        Exchange::Unreadable(answer) => Some(answer),
        _ => None,
    };

    let mut answers = reads.filter_map(answer);
    let first = answers.next()?;
    let all = 1 + answers.count();
    let doubt = format!(
        "{} got a response that is neither a value nor a known error, so data may be corrupt; the first was `{first}`",
        count(all, "read")
    );
    Some(Finding::new("answers", all as u64, Vec::new(), Some(doubt)))
}

/// A client error means that the request had no effect, except for a timeout (408) and a cancelled request (499, which gRPC
/// gateways and proxies return for requests that they had already forwarded).
fn is_definite(status: u16) -> bool {
    (400..500).contains(&status) && !matches!(status, 408 | 499)
}

#[cfg(test)]
mod tests {
    use history::EventKind::{Fail, Info};

    use super::*;

    #[test]
    fn only_complete_answers_to_reads_raise_a_doubt() {
        let doubt = |f: &str, exchange: Exchange| {
            let error = Some(exchange.to_string());
            let row = Operation { f: f.into(), outcome: Outcome::Fail, error, ..Operation::default() };
            unreadable_reads(&[row].into_iter().collect()).and_then(|finding| finding.result.note)
        };
        assert!(doubt("read", Exchange::Unreadable("#x57".into())).unwrap().contains("#x57"));
        assert_eq!(doubt("read", Exchange::CutOff), None);
        assert_eq!(doubt("read", Exchange::NoAnswer("timeout".into())), None);
        assert_eq!(doubt("watch", Exchange::Unreadable("{".into())), None);
    }

    #[test]
    fn reason_names_the_kind_of_exchange() {
        for (exchange, reason) in [
            (Exchange::NotConnected("refused".into()), "not-connected: refused"),
            (Exchange::NoAnswer("timeout".into()), "no-answer: timeout"),
            (Exchange::Rejected(503, "no leader".into()), "503: no leader"),
            (Exchange::Unreadable("{".into()), "unreadable: {"),
            (Exchange::CutOff, "unreadable: empty without Content-Length, perhaps cut off"),
            (Exchange::Compacted(9), "compacted: the oldest revision is 9"),
        ] {
            assert_eq!(Exchange::parse(reason).as_ref(), Some(&exchange));
            assert_eq!(completion(true, exchange), Completion::Fail(reason.into()));
        }
    }

    proptest::proptest! {
        #[test]
        fn detail_does_not_change_the_kind(detail in "(no-answer|compacted|: |.){0,6}", status: u16) {
            for exchange in [
                Exchange::NotConnected(detail.clone()),
                Exchange::NoAnswer(detail.clone()),
                Exchange::Unreadable(detail.clone()),
                Exchange::WrongBytes(None, detail.clone()),
                Exchange::WrongBytes(Some(status.into()), detail.clone()),
                Exchange::Rejected(status, detail),
            ] {
                proptest::prop_assert_eq!(Exchange::parse(&exchange.to_string()), Some(exchange));
            }
        }
    }

    #[test]
    fn outcome_of_every_kind_of_exchange() {
        let why = || String::from("why");
        let table = [
            // exchange, a read becomes, a write becomes
            (Exchange::NotConnected(why()), Fail, Fail),
            (Exchange::NoAnswer(why()), Fail, Info),
            (Exchange::Rejected(400, why()), Fail, Fail),
            (Exchange::Rejected(404, why()), Fail, Fail),
            (Exchange::Rejected(408, why()), Fail, Info),
            (Exchange::Rejected(412, why()), Fail, Fail),
            (Exchange::Rejected(413, why()), Fail, Fail),
            (Exchange::Rejected(421, why()), Fail, Fail),
            (Exchange::Rejected(429, why()), Fail, Fail),
            (Exchange::Rejected(499, why()), Fail, Info),
            (Exchange::Rejected(500, why()), Fail, Info),
            (Exchange::Rejected(502, why()), Fail, Info),
            (Exchange::Rejected(503, why()), Fail, Info),
            (Exchange::Rejected(504, why()), Fail, Info),
            (Exchange::Rejected(302, why()), Fail, Info),
            (Exchange::Unreadable(why()), Fail, Info),
            (Exchange::CutOff, Fail, Info),
        ];

        for (exchange, read, write) in table {
            assert_eq!(completion(true, exchange.clone()).kind(), read, "read after {exchange:?}");
            assert_eq!(completion(false, exchange.clone()).kind(), write, "write after {exchange:?}");
        }
    }
}
