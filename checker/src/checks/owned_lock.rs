//! Locks and semaphores that belong to the clients that acquired them. They are checked for linearizability.
//!
//! | model | what must hold |
//! |---|---|
//! | `fenced-mutex` | one client holds the lock, and only this client releases it |
//! | `reentrant-mutex` | the same, but the holder may acquire the lock again, and must release it as often |
//! | `semaphore:N` | clients hold at most N permits together, and release only their own |
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `acquire` | ignored | a fencing token, `null` without tokens, or `false` when it was refused |
//! | `release` | ignored | nothing, or `false` when it was refused |
//!
//! Tokens grow from holder to holder. A client that acquires its lock again gets the same token or a larger one. Semaphores have no
//! tokens. Results can be maps, as in Jepsen's tests of Hazelcast: `{"client": "c1", "fence": 3}`, where 0 is no token.
//!
//! **Clients.** A client is the one that the results of a process name, otherwise the process. But after a crash a test may go on with
//! the same client as a new process, and some semaphores let all clients release permits. So if results do not name the client, a
//! violation has to remain one when later processes can be the client of one that crashed, and when permits belong to all clients.

use std::num::NonZeroU32;
use std::time::Duration;

use history::{History, Operation, Operations, Outcome};

use crate::linearizable::objects::permits::{Clients, PermitsObject};
use crate::linearizable::tally::Tally;
use crate::model::Permits;
use crate::{Budget, CheckError, CheckOutcome, CheckResult, Finding};

/// A lock or semaphore by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OwnedLock {
    /// A lock that is held once.
    Fenced,
    /// A lock that its holder may acquire again.
    Reentrant,
    /// A semaphore with its number of permits, if that is known.
    Semaphore(Option<NonZeroU32>),
}

impl OwnedLock {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Fenced, Self::Reentrant, Self::Semaphore(None)];

    /// The name on the command line, without a number of permits.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fenced => "fenced-mutex",
            Self::Reentrant => "reentrant-mutex",
            Self::Semaphore(_) => "semaphore",
        }
    }

    /// The functions with their inputs and outputs.
    pub const fn functions(self) -> &'static str {
        match self {
            Self::Fenced => {
                "as mutex, but only the holder releases it; results can be maps with client and fence"
            }
            Self::Reentrant => {
                "as fenced-mutex, but the holder can acquire it again, and releases it as often"
            }
            Self::Semaphore(_) => "acquire; release; with its number of permits, as in semaphore:2",
        }
    }

    /// The lock with this name, such as `semaphore:2`.
    pub fn find(name: &str) -> Option<Self> {
        match name.split_once(':') {
            Some(("semaphore", permits)) => {
                permits.parse().ok().map(|permits| Self::Semaphore(Some(permits)))
            }
            _ => Self::ALL.into_iter().find(|lock| lock.name() == name),
        }
    }

    fn free(self) -> Permits {
        match self {
            Self::Fenced => Permits::free(1, false),
            Self::Reentrant => Permits::free(u32::MAX, false),
            Self::Semaphore(permits) => Permits::free(permits.map_or(u32::MAX, NonZeroU32::get), true),
        }
    }

    /// Checks a history.
    ///
    /// # Errors
    /// When an operation is not one of a lock.
    pub fn judge(self, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
        let clients = Clients::of(&history.operations);
        let is_unnumbered = self == Self::Semaphore(None);
        // Without the number of permits a refusal proves nothing.
        let operations = if is_unnumbered { &refusals_as_failures(history) } else { &history.operations };
        let strict = PermitsObject { free: self.free(), clients: &clients, is_lenient: false };
        let mut finding = strict.check(operations, budget)?;
        let found = finding.result.outcome;
        if found == CheckOutcome::Violation && !clients.are_named() {
            let time = budget.time.saturating_sub(Duration::from_millis(finding.result.duration_ms));
            let lenient = PermitsObject { is_lenient: true, ..strict };
            let relaxed = lenient.check(operations, &Budget { time, ..budget.clone() })?;
            finding = match relaxed.result.outcome {
                CheckOutcome::Violation => relaxed,
                _ => undecided(&finding, format!("{UNNAMED}: {}", finding.anomalies[0].explanation)),
            };
        }
        if is_unnumbered && found == CheckOutcome::Valid {
            finding = undecided(&finding, UNNUMBERED.to_owned());
        }
        Ok(finding)
    }
}

/// Why a violation is not certain.
const UNNAMED: &str = "it is a violation only if every process is a client of its own, which results can tell with \
                       `{\"client\": \"c1\"}`";
const UNNUMBERED: &str = "the number of permits is missing; name it, as in `--model semaphore:2`";

fn undecided(finding: &Finding, note: String) -> Finding {
    let result = CheckResult {
        outcome: CheckOutcome::Unknown,
        is_partial: false,
        note: Some(note),
        ..finding.result.clone()
    };
    Finding { result, anomalies: Vec::new(), tally: Tally::default() }
}

fn refusals_as_failures(history: &History) -> Operations {
    let failed =
        |row: Operation| if row.output == false { Operation { outcome: Outcome::Fail, ..row } } else { row };
    history.operations.iter().map(failed).collect()
}
