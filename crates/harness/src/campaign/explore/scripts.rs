//! The generated scenarios in the list of an exploration. Each script is an entry, whichever run has it.
//!
//! A run takes consecutive scripts from a cycle, and the last digits of its seed say where it begins. So the planner chooses
//! scripts by choosing that position.

use std::collections::{BTreeMap, HashMap};

use campaign::{ListRecord, Tries};
use history::{FaultPhase, RunEvent, ScheduledFault};
use internal::situations::{PREFIX, is_case};
use nemesis::situations::POSITIONS;

use crate::digest;
use crate::plan::Plan;

/// The length of the digest in the name of a script, in hexadecimal digits.
const NAME_DIGITS: usize = 8;

/// `scenario rivals 5c1d07e2`.
fn name(case: &ScheduledFault) -> String {
    let digest = digest::of_texts([case.selector.as_str()]);
    format!("scenario {} {}", case.kind.trim_start_matches(PREFIX), &digest[..NAME_DIGITS])
}

/// The scripts that have begun in a run, by their names.
pub(in crate::campaign) fn begun(
    schedule: &[ScheduledFault],
    events: &[RunEvent],
) -> BTreeMap<String, Tries> {
    let mut is_completed = BTreeMap::new();
    for event in events {
        if let RunEvent::Fault { fault, kind, phase, .. } = event
            && is_case(kind)
        {
            *is_completed.entry((*fault as usize, kind)).or_insert(false) |= *phase == FaultPhase::Effect;
        }
    }

    let mut scripts: BTreeMap<String, Tries> = BTreeMap::new();
    for ((position, kind), is_completed) in is_completed {
        // A run that was killed has stored only the forecast of its schedule.
        if let Some(case) = schedule.get(position).filter(|case| case.kind == *kind) {
            scripts.entry(name(case)).or_default().add(Tries::once(is_completed));
        }
    }
    scripts
}

/// The scripts of one variant in the order in which its runs take them, as indexes into [`Scripts`].
pub(super) struct Cycle {
    scripts: Vec<usize>,
    /// How many a run is expected to have.
    per_run: usize,
}

impl Cycle {
    /// The scripts of the run at a position, each with a weight. A run may not get to its last ones, so they weigh less.
    fn at(&self, position: usize) -> impl Iterator<Item = (usize, u64)> {
        let length = self.scripts.len();
        let taken = self.per_run.min(length);
        let first = position * self.per_run;
        (0..taken).map(move |place| (self.scripts[(first + place) % length], (taken - place) as u64))
    }

    fn first_at(&self, position: usize) -> usize {
        self.scripts[position * self.per_run % self.scripts.len()]
    }
}

struct Script {
    target: String,
    name: String,
    earlier: Tries,
    /// The sum of its weights in the runs of this plan.
    planned: u64,
}

/// The scripts of all variants that were planned.
#[derive(Default)]
pub(super) struct Scripts {
    all: Vec<Script>,
    /// By target, and then by kind and text.
    indexes: BTreeMap<String, HashMap<(String, String), usize>>,
}

impl Scripts {
    /// Adds the scripts of a variant. `None` if its runs have none.
    pub(super) fn add(&mut self, target: &str, plan: &Plan, record: &ListRecord) -> Option<Cycle> {
        let (cases, per_run) = plan.cycle_of_cases()?;
        let indexes = self.indexes.entry(target.to_owned()).or_default();

        let mut scripts = Vec::new();
        for case in cases {
            let index = indexes.entry((case.kind.clone(), case.selector.clone())).or_insert_with(|| {
                let name = name(&case);
                let earlier = record.get(target).and_then(|own| own.get(&name)).copied().unwrap_or_default();
                self.all.push(Script { target: target.to_owned(), name, earlier, planned: 0 });
                self.all.len() - 1
            });
            scripts.push(*index);
        }
        Some(Cycle { scripts, per_run })
    }

    /// The position at which a run shares the least with other runs of the plan, and gets the least tried scripts. Returns the
    /// name of the first one too.
    /// Among equal positions it is the next one from `start` on.
    pub(super) fn take(&mut self, cycle: &Cycle, start: u64) -> (u64, String) {
        let rank = |position: &usize| {
            let mut planned = 0;
            let mut tried = 0;
            for (index, weight) in cycle.at(*position) {
                planned += weight * self.all[index].planned;
                tried += weight * u64::from(self.all[index].earlier.tried);
            }

            // A slow system gets only to the first script.
            (planned, self.all[cycle.first_at(*position)].earlier, tried)
        };
        let count = cycle.scripts.len().min(POSITIONS as usize);
        let positions = (0..count).map(|offset| (start as usize + offset) % count);
        let position = positions.min_by_key(rank).expect("invariant: a cycle has a script");

        for (index, weight) in cycle.at(position) {
            self.all[index].planned += weight;
        }
        (position as u64, self.all[cycle.first_at(position)].name.clone())
    }

    /// The target and the name of each.
    pub(super) fn names(&self) -> impl Iterator<Item = (&str, &str)> {
        self.all.iter().map(|script| (script.target.as_str(), script.name.as_str()))
    }
}

#[cfg(test)]
pub(super) fn forecast(plan: &Plan) -> Vec<String> {
    plan.schedule.iter().filter(|fault| is_case(&fault.kind)).map(name).collect()
}
