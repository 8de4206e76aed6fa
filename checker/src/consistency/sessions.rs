//! Session guarantees: do the reads and writes of every session keep the order of the writes?
//!
//! The guarantees are those of Terry et al., *Session Guarantees for Weakly Consistent Replicated Data* (1994),
//! with the definitions of Jepsen, which use only observations of sessions. A *session* consists of the
//! operations of one process; after an operation of unknown outcome a new session begins. The store keeps one
//! order of the writes of a key.
//!
//! * `monotonic-reads`: no read of a session returns an older value than an earlier read of the same key in the
//!   session;
//! * `read-your-writes`: no read of a session returns an older value than the session itself had written to the
//!   key;
//! * `monotonic-writes`: the writes of a session to a key have the order of the session; and a session that has
//!   read a write of another session reads no older values of other keys than that session had written before;
//! * `writes-follow-reads`: a write of a key is newer than the values of the key that its session had read
//!   before; and a session that has read a write of another session reads no older values of other keys than
//!   that session had read before.
//!
//! *Older* refers to the order of the writes. Versions show this order. Without versions it is known in part:
//! the initial value is the oldest; a write that was acknowledged or read before another was invoked is older,
//! and so is an earlier write of the same session. A guarantee is violated when it holds for **no** order of
//! the writes of a key that agrees with this; two sessions that read two values in opposite orders prove a
//! violation as well. If a store orders acknowledged writes against real time (by its own clocks, for example),
//! the session that reads the older value is reported.
//!
//! Guarantees: a violation is certain, and every violation of these definitions is found. Time is near-linear
//! in the number of operations; for the last two guarantees it is multiplied by the number of sessions that
//! wrote to a key. Failed operations had no effect; a write of unknown outcome counts only if it was read.
//!
//! Limits: unread writes show nothing. Without versions the order of two writes of one session to one key is
//! unknown, so `monotonic-writes` requires sessions that use several keys. The value that a mismatched
//! compare-and-set found is unknown. Without versions, values that were written several times or never are not
//! checked, and the outcome is then at best `unknown`. The last two definitions include the reads of the
//! observing session: a replica that falls behind between two reads of one session violates the guarantee whose
//! write it does not show.

use history::{History, ValueId};
use rustc_hash::FxHashSet;
use strum::VariantArray;

use crate::checks::inspection::Proof;
use crate::cycles::starts_in;
use crate::meter::Meter;
use crate::text::{Text, capitalized, count, joined, notes};
use crate::{Anomaly, Budget, CheckError, CheckOutcome, Extent, Finding, Spec, sequential};

use order::{Claim, Cycle, Order, Source};
use trace::{NONE, Trace, WriteId, is_versioned};

mod order;
pub(crate) mod trace;

/// The maximum number of explained violations per guarantee.
const MAX_ANOMALIES: usize = 5;

/// A session guarantee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display, VariantArray)]
#[display("{}", self.name())]
pub enum Guarantee {
    /// A session never reads an older value than before.
    MonotonicReads,
    /// A session sees its own writes.
    ReadYourWrites,
    /// The writes of a session are seen in its order.
    MonotonicWrites,
    /// A write comes after the values that its session had read.
    WritesFollowReads,
}

impl Guarantee {
    /// All of them, in the order of their definition.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().expect("invariant: same length");

    /// The name on the command line, in files and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::MonotonicReads => "monotonic-reads",
            Self::ReadYourWrites => "read-your-writes",
            Self::MonotonicWrites => "monotonic-writes",
            Self::WritesFollowReads => "writes-follow-reads",
        }
    }

    /// What it guarantees, in one line.
    pub fn promise(self) -> &'static str {
        match self {
            Self::MonotonicReads => "a session reads no older value than it read before",
            Self::ReadYourWrites => "a session reads no older value than it wrote before",
            Self::MonotonicWrites => "all sessions see the writes of a session in its order",
            Self::WritesFollowReads => {
                "a session that sees a write also sees what the writer had read before"
            }
        }
    }

    /// What clients see when it is broken.
    fn damage(self) -> &'static str {
        match self {
            Self::MonotonicReads => "a process read an older value than before",
            Self::ReadYourWrites => "a process read an older value than it had written",
            Self::MonotonicWrites => "the writes of a process were seen out of order",
            Self::WritesFollowReads => "a write was seen without what its process had read before",
        }
    }

    /// Why a history contains nothing to check for the guarantee.
    fn needs(self) -> &'static str {
        match self {
            Self::MonotonicReads => "no session read a key twice",
            Self::ReadYourWrites => "no session read a key that it had written",
            Self::MonotonicWrites => {
                "no session read one of several writes of another session and then another key that it had written"
            }
            Self::WritesFollowReads => {
                "no session read a write of another session and then another key that it had read"
            }
        }
    }
}

/// Checks the four session guarantees; returns one finding each, in the order of the module's list. Keys are
/// registers with `read`, `write` and `cas` (or `get`, `put` and `cas`), or versioned registers, as declared by
/// the header of the history or else recognized by the shape of the outputs.
///
/// # Errors
/// When an operation is not one of a register.
pub fn session_guarantees(history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
    let trace = Trace::read(history, is_versioned(history))?;
    // Every guarantee gets an equal share of the time.
    let share = Budget { time: budget.time / Guarantee::ALL.len() as u32, ..budget.clone() };
    Ok(Guarantee::ALL.map(|guarantee| examine(history, &trace, guarantee, &share)).into())
}

/// Checks session guarantees as levels that are weaker than sequential consistency: a history with that has them, also
/// if it repeats values, or if the store ordered acknowledged writes against real time.
///
/// # Errors
/// When an operation is not one of a register.
pub(crate) fn claimed_guarantees(
    guarantees: &[Guarantee],
    spec: Spec,
    history: &History,
    budget: &Budget,
) -> Result<Vec<Finding>, CheckError> {
    let trace = Trace::read(history, spec == Spec::VersionedRegister)?;
    let share = Budget { time: budget.time / 100 * (100 - IMPLIED_PERCENT), ..budget.clone() };
    let share = Budget { time: share.time / guarantees.len() as u32, ..share };
    let examine = |guarantee: &Guarantee| examine(history, &trace, *guarantee, &share);
    let mut findings: Vec<Finding> = guarantees.iter().map(examine).collect();
    let is_open = |finding: &Finding| trace.unattributed > 0 || !finding.anomalies.is_empty();
    // Only the guarantees count as progress.
    let rest = Budget { time: budget.time / 100 * IMPLIED_PERCENT, progress: None, ..budget.clone() };
    if findings.iter().any(is_open) && sequential(spec, history, &rest)?.result.outcome == CheckOutcome::Valid
    {
        for Finding { result, anomalies, .. } in &mut findings {
            result.note = (!anomalies.is_empty()).then(|| AGAINST_TIME.to_owned());
            result.outcome = CheckOutcome::Valid;
            result.is_partial = false;
            anomalies.clear();
        }
    }
    Ok(findings)
}

/// The percentage of the time for checking sequential consistency, which implies every guarantee.
const IMPLIED_PERCENT: u32 = 10;

/// The note for a guarantee that only holds without real time.
const AGAINST_TIME: &str = "only in an order of the writes that contradicts the times at which they were acknowledged; \
                            --workload sessions reports that";

fn examine(history: &History, trace: &Trace, guarantee: Guarantee, budget: &Budget) -> Finding {
    let operations = &history.operations;
    let mut meter = Meter::start(budget);
    meter.progress().begin(guarantee.name(), 1, operations.len());
    let mut examined = operations.len() as u64;
    let (anomalies, note) = match Order::new(trace, guarantee, &mut meter) {
        Ok(order) => {
            // A guarantee that nothing has exercised is untested, and not in doubt.
            if order.claims.examined == 0 && trace.unattributed == 0 {
                examined = 0;
            }

            let cycles = order.cycles();
            meter.progress().settle(operations.len(), !cycles.is_empty());
            let explainer = Explainer { text: Text::about(operations), trace, guarantee, order: &order };

            // All cycles of a guarantee have the same kind and title, so those that are not shown only add to the extent.
            let keys =
                FxHashSet::from_iter(cycles.iter().map(|cycle| trace.writes[cycle.writes[0] as usize].key));
            let extent = Some(match trace.keys.len() {
                1 => Extent::of_writes(cycles.iter().map(|cycle| cycle.writes.len() - 1).sum(), operations),
                all => Extent::of_keys(keys.len(), all),
            });
            let shown = cycles.iter().take(MAX_ANOMALIES);
            let anomalies = shown.map(|cycle| Anomaly { extent, ..explainer.anomaly(cycle) });
            (anomalies.collect(), remarks(trace, guarantee, &order))
        }
        Err(limit) => (Vec::new(), Some(limit.note(budget))),
    };
    Finding::new(guarantee.name(), examined, anomalies, note).measured_by(&meter)
}

fn remarks(trace: &Trace, guarantee: Guarantee, order: &Order) -> Option<String> {
    let unattributed = format!("{} returned a value", count(trace.unattributed, "read"));
    notes([
        (order.claims.examined == 0).then(|| format!("{}, so there is nothing to check", guarantee.needs())),
        (trace.unattributed > 0)
            .then(|| unattributed + " that was written several times or never: not checked"),
    ])
}

/// The maximum number of claims of a cycle among which the best proof is searched.
const MAX_COMPARED: usize = 10_000;

/// The maximum number of claims from which the shortest cycle is searched.
const MAX_PATHS: usize = 50;

/// Explains a violated guarantee. Most violations are one claim that contradicts the known order; the others
/// are a cycle through several sessions, which is explained step by step.
struct Explainer<'a> {
    text: Text<'a>,
    trace: &'a Trace,
    guarantee: Guarantee,
    order: &'a Order,
}

/// A claim about one value: the operation at `at` accessed `write`, and the claim says that its target is not
/// older.
#[derive(Debug, Clone, Copy)]
struct Instance {
    claim: Claim,
    write: WriteId,
    at: u32,
}

/// Part of a proof: text, and the positions of the operations that it names.
struct Step {
    text: String,
    positions: Vec<u32>,
}

impl Explainer<'_> {
    fn anomaly(&self, cycle: &Cycle) -> Anomaly {
        let contradiction = self.contradiction(cycle);
        let proof = Proof::of(self.text, &|text| Explainer { text, ..*self }.proof(cycle, contradiction));
        let (key, _) = self.trace.keys[self.trace.writes[cycle.writes[0] as usize].key as usize];
        let anomaly = proof.of_key(key).anomaly(self.text, self.guarantee.name());
        let wrong = contradiction.map(|instance| self.text.operations.index(instance.claim.last as usize));
        Anomaly { contradiction: wrong.or(anomaly.contradiction), ..anomaly }
    }

    fn proof(&self, cycle: &Cycle, contradiction: Option<Instance>) -> Proof {
        let damage = self.guarantee.damage();
        let (explanation, steps) = if let Some(instance) = contradiction {
            let accessed = self.meets(instance);
            let older = self.is_older(instance.claim.target, instance.write);
            let explanation = format!("{damage}. {}, but {}", capitalized(&accessed.text), older.text);
            (explanation, vec![accessed, older])
        } else {
            let steps = self.cycle(cycle);
            let texts = capitalized(&joined(steps.iter().map(|step| &step.text), "; "));
            (format!("{damage}, in any order of the writes. {texts}"), steps)
        };
        let positions = steps.iter().flat_map(|step| &step.positions).filter(|at| **at != NONE);
        let mut positions: Vec<usize> = positions.map(|at| *at as usize).collect();
        positions.sort_unstable();
        Proof::by(&positions, explanation)
    }

    /// The first claim that the known order of two values contradicts.
    fn contradiction(&self, cycle: &Cycle) -> Option<Instance> {
        let claims = cycle.claims.iter().take(MAX_COMPARED).map(|claim| self.order.claims.all[*claim]);
        let contradicted = claims.filter_map(|claim| {
            self.instances(claim).take(MAX_COMPARED).find(|one| self.trace.is_older(claim.target, one.write))
        });
        contradicted.min_by_key(|Instance { claim, write, .. }| {
            (self.text.end(claim.last as usize), claim.last, *write)
        })
    }

    /// The steps of the shortest cycle that was found.
    fn cycle(&self, cycle: &Cycle) -> Vec<Step> {
        let paths = cycle.claims.iter().take(starts_in(cycle.claims.len(), MAX_PATHS)).filter_map(|at| {
            let claim = self.order.claims.all[*at];
            Some((at, claim, self.order.path(claim.target, claim.source)?))
        });
        let shortest = paths.min_by_key(|(at, _, path)| (path.len(), *at));
        let Some((_, closing, path)) = shortest else { return Vec::new() };
        let claimed = |claim, write| {
            let instance = self.instances(claim).find(|instance| instance.write == write);
            self.meets(instance.expect("invariant: a path enters a claim at one of its writes"))
        };
        let (mut steps, mut from) = (Vec::new(), closing.target);
        // An edge to a write is a claim, or the last edge of the known order of two values.
        for edge in path.iter().filter(|edge| self.order.write(edge.to).is_some()) {
            steps.push(match edge.claim() {
                Some(claim) => claimed(self.order.claims.all[claim], from),
                None => self.is_older(from, edge.to),
            });
            from = edge.to;
        }
        steps.push(claimed(closing, from));
        steps
    }

    /// The instances of a claim for the values of its source, the last one first.
    fn instances(&self, claim: Claim) -> impl Iterator<Item = Instance> {
        let (own, past) = match claim.source {
            Source::Own(write, at) => (Some((write, at)), None),
            Source::Past(last, _) => (None, Some(self.order.claims.past(last))),
        };
        let past = past.into_iter().flatten().map(|link| (link.write, link.position));
        past.chain(own).map(move |(write, at)| Instance { claim, write, at })
    }

    /// `process 3 read 7 at 1.203 s after it had itself written 9, acknowledged at 1.180 s`.
    fn meets(&self, Instance { claim, write, at }: Instance) -> Step {
        let made = |write: WriteId| self.trace.writes[write as usize].position;
        let mut positions = vec![at, claim.seen, claim.last, made(write), made(claim.target)];
        let (accessed, then) = (self.show(write), self.ended(at));
        let before = match self.guarantee {
            Guarantee::ReadYourWrites => format!("itself written {accessed}, acknowledged at {then}"),
            Guarantee::MonotonicWrites => format!("written {accessed} at {then}"),
            _ => format!("read {accessed} at {then}"),
        };
        let (did, before) = match claim.source {
            Source::Own(..) => ("read", before),
            Source::Past(..) if claim.seen == claim.last => ("wrote", before),
            Source::Past(_, writer) => {
                positions.push(writer);
                let (text, seen) = (self.text, claim.seen as usize);
                let key = text.operations.names().get(text.operations.key(seen)).unwrap_or("without a name");
                let (value, end) = (text.show(text.operations.output(seen)), text.ended(seen));
                let written = format!("which {} wrote after it had {before}", self.who(writer));
                ("read", format!("read {value} of key {key} at {end}, {written}"))
            }
        };
        let (who, target, end) = (self.who(claim.last), self.show(claim.target), self.ended(claim.last));
        Step { text: format!("{who} {did} {target} at {end} after it had {before}"), positions }
    }

    /// `7 was acknowledged at 1.100 s, before process 2 invoked the write of 9 at 1.150 s`.
    fn is_older(&self, older: WriteId, newer: WriteId) -> Step {
        let (old, new) = (&self.trace.writes[older as usize], &self.trace.writes[newer as usize]);
        let (old_name, new_name) = (self.show(older), self.show(newer));
        let text = if self.trace.is_versioned {
            format!("{old_name} is older than {new_name}")
        } else if old.position == NONE {
            "the key was empty only before its first write".to_owned()
        } else if self.text.operations.get(old.position as usize).is_assumed() {
            format!("{old_name} is the assumed initial value")
        } else if old.known < new.call {
            let is_read = old.known_by != old.position;
            let how = if is_read { &format!("read by {}", self.who(old.known_by)) } else { "acknowledged" };
            let (known, who, call) =
                (self.text.time(old.known), self.who(new.position), self.text.time(new.call));
            format!("{old_name} was {how} at {known}, before {who} began to write {new_name} at {call}")
        } else {
            format!("{} wrote {old_name} before {new_name}", self.who(old.position))
        };
        Step { text, positions: vec![old.position, old.known_by, new.position] }
    }

    fn show(&self, write: WriteId) -> String {
        let write = &self.trace.writes[write as usize];
        if self.trace.is_versioned {
            return format!("version {}", write.name);
        }
        self.text.show(ValueId(write.name as u32))
    }

    fn who(&self, at: u32) -> String {
        self.text.who(at as usize)
    }

    fn ended(&self, at: u32) -> String {
        self.text.ended(at as usize)
    }
}

#[cfg(test)]
mod tests;
