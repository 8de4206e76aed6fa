//! Locks that may expire: at most one holder at a time, and increasing fencing tokens.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `acquire` | none | a fencing token, `null` without tokens, or `false` when it was refused |
//! | `release` | none | nothing, or `false`: the lock had been lost |
//! | `add` | `[token, element]`, to a set that the lock protects | nothing, or `false`: the token was too old |
//! | `read` | none | the list of the set's elements |
//!
//! * `two-holders`: two processes held the lock at once. A process certainly held the lock only if it released
//!   it successfully; otherwise the lock may have expired, which is no anomaly;
//! * `duplicate-token`: two acquires returned the same token;
//! * `nonmonotonic-token`: an acquire that began after another had completed returned the smaller token;
//! * `old-token`: the set accepted an element after one with a larger token. Tokens exist to prevent such late
//!   writes of a former holder.
//!
//! [`set_full`](crate::set_full()) checks [`protected_set`] for lost elements. A lock that never expires can be
//! checked more strictly as a [mutex](crate::Spec::Mutex).

use history::{History, NameId, Nanos, Operations, Outcome, Process, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};
use crate::meter::Limit;
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::sorting::sort_by_key;
use crate::{Budget, CheckError, Finding};

/// Checks locks, one per key.
///
/// # Errors
/// When an operation is not one of a lock or of the set that it protects.
pub fn lock(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let locks = read(&history.operations)?;
    Ok(inspect("lock", history, budget, |inspection| judge(locks, inspection)))
}

/// The protected set as a separate history: `add` of an element, and `read`. Refused adds count as failed.
pub fn protected_set(history: &History) -> History {
    let rows = history.operations.iter().filter(|row| row.f == "add" || row.f == "read");
    let operations = rows.map(|mut row| {
        if row.f == "add" {
            row.input = row.input.get(1).cloned().unwrap_or_default();
            if row.output == false {
                row.outcome = Outcome::Fail;
            }
        }
        row
    });
    History { header: history.header.clone(), operations: operations.collect() }
}

/// A time in which a process certainly held a lock.
#[derive(Debug, Clone, Copy)]
struct Hold {
    from: Nanos,
    to: Nanos,
    /// The positions of acquire and release.
    acquire: usize,
    release: usize,
}

/// The operations on one lock.
#[derive(Debug, Default)]
struct Lock {
    /// Processes that acquired the lock and have not released it, with the positions of the acquires.
    holders: FxHashMap<Process, usize>,
    holds: Vec<Hold>,
    acquires: Vec<Numbered>,
    adds: Vec<Numbered>,
}

/// The locks by key, in the order of the history.
type Locks = Vec<(NameId, Lock)>;

fn read(operations: &Operations) -> Result<Locks, CheckError> {
    let mut locks = Locks::new();
    let mut places: FxHashMap<NameId, usize> = FxHashMap::default();
    for at in 0..operations.len() {
        let is_completed = completion(operations, at)?.is_some();
        let key = operations.key(at);
        let place = *places.entry(key).or_insert_with(|| {
            locks.push((key, Lock::default()));
            locks.len() - 1
        });
        // Refused operations had no effect.
        let is_done = is_completed && operations.output(at) != ValueId::FALSE;
        locks[place].1.take(operations, at, is_done)?;
    }
    Ok(locks)
}

impl Lock {
    /// Adds an operation, which is done if it certainly took effect.
    fn take(&mut self, operations: &Operations, at: usize, is_done: bool) -> Result<(), CheckError> {
        let process = operations.process(at);
        match function(operations, at) {
            "acquire" if is_done => {
                self.holders.insert(process, at);
                self.acquires.extend(token(operations, at, operations.output(at))?);
            }
            "release" => {
                let acquire = self.holders.remove(&process).filter(|_| is_done);
                self.holds.extend(acquire.map(|acquire| hold(operations, acquire, at)));
            }
            "add" => {
                let Some([fencing, _]) = operations.values().list(operations.input(at)) else {
                    return Err(malformed_input(operations, at, "[token, element]"));
                };
                if is_done {
                    self.adds.extend(token(operations, at, *fencing)?);
                }
            }
            "acquire" | "read" => {}
            _ => {
                let known = "`acquire`, `release`, `add` and `read`";
                return Err(unknown_function(operations, at, "lock", known));
            }
        }
        Ok(())
    }
}

fn hold(operations: &Operations, acquire: usize, release: usize) -> Hold {
    let from = operations.ret(acquire).expect("invariant: the acquire is ok");
    Hold { from, to: operations.call(release), acquire, release }
}

/// An operation with its token, if it has one.
fn token(operations: &Operations, at: usize, token: ValueId) -> Result<Option<Numbered>, CheckError> {
    if token.is_absent() || token == ValueId::TRUE {
        return Ok(None);
    }
    let expected = "a fencing token (an integer), null, or false (it was refused)";
    let number =
        operations.values().integer(token).ok_or_else(|| malformed_output(operations, at, expected))?;
    Ok(Some(Numbered::new(operations, at, number)))
}

fn judge(locks: Locks, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
    let is_held = locks.iter().any(|(_, lock)| !lock.holds.is_empty());
    for (key, lock) in locks {
        inspection.room_for::<Hold>(lock.holds.len())?;
        inspection.room_for::<Numbered>(lock.acquires.len() + lock.adds.len())?;
        two_holders(key, lock.holds, inspection);
        tokens(key, lock.acquires, inspection);
        fencing(key, lock.adds, inspection);
    }
    Ok((!is_held).then(|| "no process acquired a lock and released it".to_owned()))
}

/// Checks that no hold begins before all earlier ones have ended.
fn two_holders(key: NameId, mut holds: Vec<Hold>, inspection: &mut Inspection<'_>) {
    sort_by_key(&mut holds, |hold| (hold.from, hold.acquire));
    let mut longest: Option<Hold> = None;
    for hold in holds {
        if let Some(other) = longest.filter(|other| hold.from < other.to) {
            inspection.report("two-holders", hold.acquire, |text| {
                let [first, second] = [other, hold].map(|hold| {
                    let (from, to) = (text.time(hold.from), text.time(hold.to));
                    format!("{} from {from} to {to}", text.who(hold.acquire))
                });
                let proof = [other.acquire, other.release, hold.release, hold.acquire];
                Proof::by(&proof, format!("two processes held the lock at once: {first}, and {second}"))
                    .of_key(key)
            });
        }
        longest = longest.filter(|other| other.to >= hold.to).or(Some(hold));
    }
}

/// Checks that tokens are unique and increase.
fn tokens(key: NameId, mut acquires: Vec<Numbered>, inspection: &mut Inspection<'_>) {
    nonmonotonic_pairs(&mut acquires, |earlier, later| {
        inspection.report("nonmonotonic-token", later.at, |text| {
            Proof::went_back(text, "fencing tokens", earlier, later).of_key(key)
        });
    });
    // The acquires are sorted by token.
    for pair in acquires.windows(2).filter(|pair| pair[0].number == pair[1].number) {
        inspection.report("duplicate-token", pair[1].at, |text| {
            let (first, second) = (text.who(pair[0].at), text.who(pair[1].at));
            let sentence = format!("token {} was issued twice: to {first}, and to {second}", pair[0].number);
            Proof::by(&[pair[0].at, pair[1].at], sentence).of_key(key)
        });
    }
}

/// Checks that the protected set refuses tokens older than one that it accepted.
fn fencing(key: NameId, mut adds: Vec<Numbered>, inspection: &mut Inspection<'_>) {
    nonmonotonic_pairs(&mut adds, |earlier, later| {
        inspection.report("old-token", later.at, |text| {
            Proof::went_back(text, "tokens of accepted adds", earlier, later).of_key(key)
        });
    });
}
