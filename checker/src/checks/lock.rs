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
//! A lock that never expires can be checked more
//! strictly as a [mutex](crate::Spec::Mutex). [`promised_lock`] demands what a system has promised instead.

use history::{Declined, History, NameId, Nanos, Process, ValueId};
use internal::lists::Order;
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Inspection, Proof, Row, doubt_if, inspect};
use crate::grouping::Keyed;
use crate::meter::Limit;
use crate::monotonicity::Numbered;
use crate::ranking::{Ranking, unordered};
use crate::{Budget, CheckError, Finding};

/// Checks locks, one per key.
///
/// # Errors
/// When an operation is not one of a lock or of the set that it protects.
pub fn lock(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    check(None, history, budget)
}

/// What a system promises of its locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockPromises {
    /// A process holds a lock until it begins to release it. Whether the release succeeds does not matter, unless the client has
    /// [declined](Declined) to send it.
    pub is_exclusive: bool,
    /// Every acquire returns a larger token than those before.
    pub has_fencing_tokens: bool,
}

/// Checks locks for these promises, and for no others.
///
/// # Errors
/// Those of [`lock`].
pub fn promised_lock(
    promises: LockPromises,
    history: &History,
    budget: &Budget,
) -> Result<Finding, CheckError> {
    check(Some(promises), history, budget)
}

fn check(promises: Option<LockPromises>, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let mut locks: Keyed<NameId, Lock> = Keyed::new();
    for at in 0..history.operations.len() {
        let row = Row::read(&history.operations, at)?;
        locks.entry(row.key()).take(&row, promises)?;
    }
    Ok(inspect("lock", history, budget, |inspection| {
        let is_held = locks.values.iter().any(|lock| !lock.holds.is_empty());
        let most_grants = locks.values.iter().map(|lock| lock.grants).max().unwrap_or(0);
        let most_tokens = locks.values.iter().map(|lock| lock.acquires.len()).max().unwrap_or(0);

        let mut is_ordered = true;
        for (key, lock) in locks.into_entries() {
            is_ordered &= lock.judge(key, inspection)?;
        }

        match promises {
            _ if !is_ordered => doubt_if(true, &unordered("fencing tokens")),
            Some(_) if most_grants < 2 => doubt_if(true, "no lock was acquired twice"),
            Some(promises) if promises.has_fencing_tokens && most_tokens < 2 => {
                doubt_if(true, "no lock returned two fencing tokens")
            }
            Some(promises) if !promises.is_exclusive => Ok(None),
            _ => doubt_if(!is_held, "no process acquired a lock and released it"),
        }
    }))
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

#[derive(Debug, Default)]
struct Lock {
    /// Processes that acquired the lock and have not released it, with the positions of the acquires.
    holders: FxHashMap<Process, usize>,
    holds: Vec<Hold>,
    /// The acquires that succeeded, and those of them that have a token.
    grants: usize,
    acquires: Vec<Token>,
    adds: Vec<Token>,
}

/// A fencing token, and the position of its operation.
type Token = (ValueId, usize);

impl Lock {
    fn take(&mut self, row: &Row, promises: Option<LockPromises>) -> Result<(), CheckError> {
        let (operations, process) = (row.operations, row.operations.process(row.at));
        // Refused operations had no effect.
        let is_done = row.is_ok && row.output != ValueId::FALSE;
        match row.function() {
            "acquire" if is_done => {
                self.holders.insert(process, row.at);
                self.grants += 1;
                if promises.is_none_or(|promises| promises.has_fencing_tokens) {
                    self.acquires.extend(token(row, row.output)?);
                }
            }
            "release" => {
                let was_held =
                    promises.map_or(is_done, |promises| promises.is_exclusive && !is_declined(row));
                if let Some(acquire) = self.holders.remove(&process).filter(|_| was_held) {
                    let from = operations.ret(acquire).expect("invariant: the acquire is ok");
                    self.holds.push(Hold { from, to: operations.call(row.at), acquire, release: row.at });
                }
            }
            "add" => {
                let [fencing, _] = row.takes(row.tuple(row.input), "[token, element]")?;
                self.adds.extend(if is_done { token(row, fencing)? } else { None });
            }
            "acquire" | "read" => {}
            _ => return Err(row.unknown("lock", "`acquire`, `release`, `add` and `read`")),
        }
        Ok(())
    }

    /// Returns whether its tokens have an order.
    fn judge(self, key: NameId, inspection: &mut Inspection) -> Result<bool, Limit> {
        inspection.room_for::<Hold>(self.holds.len())?;
        inspection.room_for::<Numbered>(self.acquires.len() + self.adds.len())?;
        two_holders(key, self.holds, inspection);

        let operations = inspection.text.operations;
        let values = operations.values();
        let tokens = Vec::from_iter(self.acquires.iter().chain(&self.adds).map(|(token, _)| *token));
        let Some(order) = Ranking::of(values, &tokens) else { return Ok(false) };

        let numbered = |&(token, at): &Token| Numbered::new(operations, at, order.number(values, token));
        let mut acquires = Vec::from_iter(self.acquires.iter().map(numbered));
        let mut adds = Vec::from_iter(self.adds.iter().map(numbered));

        inspection.check_growth_in(&order, "nonmonotonic-token", key, "fencing tokens", &mut acquires);
        // The acquires are sorted by token.
        for pair in acquires.array_windows().filter(|[one, other]| one.number == other.number) {
            inspection.report("duplicate-token", pair[1].at, |text| {
                let holders = pair.map(|acquire| (acquire.at, format!("to {}", text.who(acquire.at))));
                let token = order.show(values, pair[0].number);
                Proof::by_both(&format!("token {token} was issued twice"), holders).of_key(key)
            });
        }
        inspection.check_growth_in(&order, "old-token", key, "tokens of accepted adds", &mut adds);
        Ok(true)
    }
}

fn is_declined(row: &Row) -> bool {
    !row.is_ok && row.operations.get(row.at).error.is_some_and(|error| Declined::parse(&error).is_some())
}

/// An operation with its token, if it has one.
fn token(row: &Row, token: ValueId) -> Result<Option<Token>, CheckError> {
    if token == ValueId::TRUE || token.is_absent() {
        return Ok(None);
    }

    let is_token = row.operations.values().get(token).is_some_and(|token| is_fencing_token(&token));
    let expected =
        "a fencing token (an integer, or a string that begins with a digit), null, or false (it was refused)";
    row.observes(is_token.then_some(Some((token, row.at))), expected)
}

/// Whether a value can be a fencing token: an integer, or a word that begins with a digit, such as a UUIDv7. Other strings
/// are more likely the text of an error, which must not count as an acquired lock.
#[doc(hidden)]
pub fn is_fencing_token(value: &serde_json::Value) -> bool {
    let is_word = |text: &str| {
        text.starts_with(|letter: char| letter.is_ascii_digit())
            && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_:/".contains(letter))
    };
    value.is_i64() || value.is_u64() || value.as_str().is_some_and(is_word)
}

/// Checks that no hold begins before all earlier ones have ended.
fn two_holders(key: NameId, mut holds: Vec<Hold>, inspection: &mut Inspection) {
    holds.order_by_key(|hold| (hold.from, hold.acquire));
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
