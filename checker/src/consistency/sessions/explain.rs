//! Explains a violated guarantee. Most violations are one claim that contradicts the known order; the others
//! are a cycle through several sessions, which is explained step by step.

use history::ValueId;

use super::Guarantee;
use super::order::{Cycle, Order};
use super::rules::{Claim, Source};
use super::trace::{NONE, Trace, WriteId};
use crate::Anomaly;
use crate::checks::inspection::Proof;
use crate::text::{Text, capitalized, joined};

/// The maximum number of claims of a cycle among which the best proof is searched.
const MAX_COMPARED: usize = 10_000;

/// The maximum number of claims from which the shortest cycle is searched.
const MAX_PATHS: usize = 50;

pub(super) struct Explainer<'a> {
    pub text: Text<'a>,
    pub trace: &'a Trace,
    pub guarantee: Guarantee,
    pub order: &'a Order,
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
    pub(super) fn anomaly(&self, cycle: &Cycle) -> Anomaly {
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
        let paths = cycle.claims.iter().take(MAX_PATHS).filter_map(|at| {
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
            "only the initial value is nothing".to_owned()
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
