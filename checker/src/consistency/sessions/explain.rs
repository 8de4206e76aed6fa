//! Explains a violated guarantee. Most violations are one claim that contradicts the known order; the others
//! are a cycle through several sessions, which is explained step by step.

use history::ValueId;

use super::Guarantee;
use super::order::{Cycle, Edge, Order};
use super::rules::{Claim, Source};
use super::trace::{NONE, Trace, WriteId};
use crate::Anomaly;
use crate::checks::inspection::Proof;
use crate::text::{Text, capitalized};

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
            let texts: Vec<&str> = steps.iter().map(|step| step.text.as_str()).collect();
            let texts = capitalized(&texts.join("; "));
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
        claims.filter_map(|claim| self.contradicted(claim)).min_by_key(|instance| {
            let last = instance.claim.last;
            (self.text.end(last as usize), last, instance.write)
        })
    }

    fn contradicted(&self, claim: Claim) -> Option<Instance> {
        let is_contradicted = |write: WriteId| self.trace.is_older(claim.target, write);
        let (write, at) = match claim.source {
            Source::Own(write, at) => Some((write, at)).filter(|_| is_contradicted(write)),
            Source::Past(last, _) => {
                let mut past = self.order.claims.past(last).take(MAX_COMPARED);
                past.find(|link| is_contradicted(link.write)).map(|link| (link.write, link.position))
            }
        }?;
        Some(Instance { claim, write, at })
    }

    /// The steps of the shortest cycle that was found.
    fn cycle(&self, cycle: &Cycle) -> Vec<Step> {
        let paths = cycle.claims.iter().take(MAX_PATHS).filter_map(|at| {
            let claim = self.order.claims.all[*at];
            Some((at, claim, self.order.path(claim.target, claim.source)?))
        });
        let shortest = paths.min_by_key(|(at, _, path)| (path.len(), *at));
        let Some((_, closing, path)) = shortest else { return Vec::new() };
        let mut steps = Vec::new();
        let mut from = closing.target;
        for edge in path {
            self.take(edge, &mut from, &mut steps);
        }
        steps.push(self.meets(self.instance(closing, from)));
        steps
    }

    /// Adds an edge of the path: a claim, or the last edge of the known order of two values.
    fn take(&self, edge: Edge, from: &mut WriteId, steps: &mut Vec<Step>) {
        let Some(next) = self.order.write(edge.to) else { return };
        match edge.claim() {
            Some(claim) => steps.push(self.meets(self.instance(self.order.claims.all[claim], *from))),
            None => steps.push(self.is_older(*from, next)),
        }
        *from = next;
    }

    /// The instance of a claim for one of the values of its source.
    fn instance(&self, claim: Claim, write: WriteId) -> Instance {
        let at = match claim.source {
            Source::Own(_, at) => at,
            Source::Past(last, _) => {
                let mut past = self.order.claims.past(last);
                let link = past.find(|link| link.write == write);
                link.expect("invariant: a path enters a past at one of its writes").position
            }
        };
        Instance { claim, write, at }
    }

    /// `process 3 read 7 at 1.203 s after it had itself written 9, acknowledged at 1.180 s`.
    fn meets(&self, instance: Instance) -> Step {
        let Instance { claim, write, at } = instance;
        let (accessed, target) = (self.show(write), self.show(claim.target));
        let last = format!("{} read {target} at {}", self.who(claim.last), self.ended(claim.last));
        let before = self.ended(at);
        let text = match (self.guarantee, claim.source) {
            (Guarantee::ReadYourWrites, _) => {
                format!("{last} after it had itself written {accessed}, acknowledged at {before}")
            }
            (_, Source::Own(..)) => format!("{last} after it had read {accessed} at {before}"),
            (_, Source::Past(..)) if claim.seen == claim.last => {
                let verb = self.verb();
                let end = self.ended(claim.last);
                format!(
                    "{} wrote {target} at {end} after it had {verb} {accessed} at {before}",
                    self.who(claim.last)
                )
            }
            (_, Source::Past(_, then)) => {
                let seen = self.seen(claim.seen);
                let (writer, verb) = (self.who(then), self.verb());
                format!(
                    "{last} after it had read {seen} at {}, which {writer} wrote after it had {verb} {accessed} at {before}",
                    self.ended(claim.seen)
                )
            }
        };
        let made = |write: WriteId| self.trace.writes[write as usize].position;
        let mut positions = vec![at, claim.seen, claim.last, made(write), made(claim.target)];
        if let Source::Past(_, then) = claim.source {
            positions.push(then);
        }
        Step { text, positions }
    }

    fn verb(&self) -> &'static str {
        if self.guarantee == Guarantee::MonotonicWrites { "written" } else { "read" }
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
            let how = if is_read {
                format!("read by {}", self.who(old.known_by))
            } else {
                "acknowledged".to_owned()
            };
            format!(
                "{old_name} was {how} at {}, before {} began to write {new_name} at {}",
                self.text.time(old.known),
                self.who(new.position),
                self.text.time(new.call)
            )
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

    /// The value that a read returned, with its key: `9 of key y`.
    fn seen(&self, at: u32) -> String {
        let (operations, at) = (self.text.operations, at as usize);
        let key = operations.names().get(operations.key(at)).unwrap_or("without a name");
        format!("{} of key {key}", self.text.show(operations.output(at)))
    }

    fn who(&self, at: u32) -> String {
        self.text.who(at as usize)
    }

    fn ended(&self, at: u32) -> String {
        self.text.ended(at as usize)
    }
}
