//! How an HTTP exchange maps to the outcome of an operation. The only place where that is decided.
//!
//! * No connection was made: nothing was sent, so the operation had no effect.
//! * A definite rejection (4xx except 408 and 499): no effect.
//! * Everything else after the first byte may have been sent: a write has an unknown outcome; a read has no result and fails.

use checker::Finding;
use history::text::count;
use history::{Operation, Operations, Outcome};

use crate::Completion;

/// The beginning of the reason when an answer cannot be parsed.
pub const UNREADABLE: &str = "unreadable";
/// What is unreadable about an answer whose end is unknown. A killed server causes it without any bug.
pub const CUT_OFF: &str = "empty without Content-Length, perhaps cut off";
/// The reason of [`Exchange::Compacted`], before the revision.
const COMPACTED: &str = "compacted: the oldest revision is ";

/// How an exchange ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exchange {
    /// No connection was made.
    NotConnected(String),
    /// The connection broke, or the request timed out, after something may have been sent.
    NoAnswer(String),
    /// A response with this status, which is not a success, and the reason that the server gives.
    Rejected(u16, String),
    /// A success with a body that cannot be parsed.
    Unreadable(String),
    /// A watch was refused or ended, because the node has only the changes from this revision on.
    Compacted(i64),
}

/// The completion of a request that did not succeed, or whose answer cannot be parsed.
pub fn completion(is_read: bool, exchange: Exchange) -> Completion {
    let (definite, why) = match exchange {
        Exchange::NotConnected(why) => (true, format!("not-connected: {why}")),
        Exchange::NoAnswer(why) => (false, format!("no-answer: {why}")),
        Exchange::Rejected(status, why) => (is_definite(status), format!("{status}: {why}")),
        Exchange::Unreadable(why) => (false, format!("{UNREADABLE}: {why}")),
        Exchange::Compacted(oldest) => (true, format!("{COMPACTED}{oldest}")),
    };
    if definite || is_read { Completion::Fail(why) } else { Completion::Info(why) }
}

/// A doubt about a run in which reads got complete answers without a value. No check sees them, and they may be corrupt data.
pub fn unreadable_reads(operations: &Operations) -> Option<Finding> {
    let unsuccessful = (0..operations.len()).filter(|at| operations.outcome(*at) != Outcome::Ok);
    let reads = unsuccessful.map(|at| operations.get(at)).filter(|row| matches!(&*row.f, "read" | "dequeue"));
    let answer = |row: Operation| Some(row.error?.strip_prefix(UNREADABLE)?.strip_prefix(": ")?.to_owned());
    let mut answers = reads.filter_map(answer).filter(|answer| answer != CUT_OFF);
    let (first, all) = (answers.next()?, 1 + answers.count());
    let doubt = format!(
        "{} got an answer that is neither a value nor a known error, so data may be corrupt; the first was `{first}`",
        count(all, "read")
    );
    Some(Finding::new("answers", all as u64, Vec::new(), Some(doubt)))
}

/// The revision in the reason of a watch that failed with [`Exchange::Compacted`].
pub(crate) fn oldest_revision(why: &str) -> Option<i64> {
    why.strip_prefix(COMPACTED)?.parse().ok()
}

/// A client error means that the request had no effect, except for a timeout (408) and a cancelled request (499, which gRPC
/// gateways and proxies return for requests that they had already forwarded).
fn is_definite(status: u16) -> bool {
    (400..500).contains(&status) && !matches!(status, 408 | 499)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_answers_to_reads_raise_a_doubt() {
        let doubt = |f: &str, exchange| {
            let Completion::Fail(why) = completion(true, exchange) else { unreachable!() };
            let row =
                Operation { f: f.into(), outcome: Outcome::Fail, error: Some(why), ..Operation::default() };
            unreadable_reads(&[row].into_iter().collect()).and_then(|finding| finding.result.note)
        };
        assert!(doubt("read", Exchange::Unreadable("#x57".into())).unwrap().contains("#x57"));
        assert_eq!(doubt("read", Exchange::Unreadable(CUT_OFF.into())), None);
        assert_eq!(doubt("read", Exchange::NoAnswer("timeout".into())), None);
        assert_eq!(doubt("watch", Exchange::Unreadable("{".into())), None);
    }

    #[test]
    fn outcome_of_every_kind_of_exchange() {
        let why = || String::from("why");
        let table = [
            // exchange, a read becomes, a write becomes
            (Exchange::NotConnected(why()), "fail", "fail"),
            (Exchange::NoAnswer(why()), "fail", "info"),
            (Exchange::Rejected(400, why()), "fail", "fail"),
            (Exchange::Rejected(404, why()), "fail", "fail"),
            (Exchange::Rejected(408, why()), "fail", "info"),
            (Exchange::Rejected(412, why()), "fail", "fail"),
            (Exchange::Rejected(413, why()), "fail", "fail"),
            (Exchange::Rejected(421, why()), "fail", "fail"),
            (Exchange::Rejected(429, why()), "fail", "fail"),
            (Exchange::Rejected(499, why()), "fail", "info"),
            (Exchange::Rejected(500, why()), "fail", "info"),
            (Exchange::Rejected(502, why()), "fail", "info"),
            (Exchange::Rejected(503, why()), "fail", "info"),
            (Exchange::Rejected(504, why()), "fail", "info"),
            (Exchange::Rejected(302, why()), "fail", "info"),
            (Exchange::Unreadable(why()), "fail", "info"),
        ];
        let name = |completion| match completion {
            Completion::Ok(_) => "ok",
            Completion::Fail(_) => "fail",
            Completion::Info(_) => "info",
        };
        for (exchange, read, write) in table {
            assert_eq!(name(completion(true, exchange.clone())), read, "read after {exchange:?}");
            assert_eq!(name(completion(false, exchange.clone())), write, "write after {exchange:?}");
        }
    }
}
