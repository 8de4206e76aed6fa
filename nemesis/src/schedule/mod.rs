//! Plans which faults happen when and for how long: a pure function of the seed.
//!
//! A schedule is one list of *steps*, each with a priority. A step is a fault, a composition of overlapping faults, or a
//! generated scenario.
//!
//! | module | |
//! |---|---|
//! | `required` | finds a step for each fault that the verdict depends on |
//! | `rounds` | lists the steps: the required ones, then rounds in random order with every kind at every place |
//! | `steps` | draws the faults of one step |
//! | `fitting` | shortens the first round, or leaves steps out by their priorities |
//! | `dependents` | tells the steps that have to come first, because they would cure what others have caused |
//! | `layout` | gives the list its times, once |
//!
//! Guarantees: every kind at least once, unless the kinds rotate; no random fault at the beginning and at the end of the load.
//! Selectors are resolved when the fault starts. With a [`Timing`] a user chooses other intervals, fault-free times and the
//! effect on the quorum; nothing is shortened then.

#[cfg(test)]
mod demand_tests;
mod dependents;
mod fitting;
mod layout;
mod required;
mod resolved;
#[cfg(test)]
mod role_tests;
mod rounds;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use history::ScheduledFault;
use internal::lists::Order;

use crate::Nemesis;

pub use crate::setting::{CaseQuota, Offers, Setting};
pub use crate::terms::timing::{Interval, Quiet, Quorum, Timing};
pub use dependents::restarts_dependent;
pub use required::{Obstacle, RequiredFault, Victim, required_time};
pub use resolved::resolved;

#[derive(Debug, Default)]
pub struct Schedule {
    pub faults: Vec<ScheduledFault>,
    /// The required faults that it lacks, by their positions.
    pub unplaced: BTreeMap<usize, Obstacle>,
    pub lacking: Lacking,
}

/// How much more time the random faults would need at their least lengths. Zero if the user has set their times.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lacking {
    /// For every kind, even without generated scenarios.
    pub for_kinds: Duration,
    /// For every kind and the compositions, beside the share of generated scenarios.
    pub for_round: Duration,
}

/// Plans the faults of a load, the `required` ones first.
///
/// Kinds that need more nodes than the cluster has do not occur. The order of `nemeses` has no effect.
pub fn plan(
    nemeses: &[Nemesis],
    setting: &Setting,
    required: &[RequiredFault],
    cases: CaseQuota,
) -> Schedule {
    let mut possible = possible(nemeses, setting);
    let (first, unplaced) = required::choose(required, &possible, setting);

    // The long outage comes only once.
    let is_outage = |nemesis: &Nemesis| {
        required.iter().any(|one| matches!(one, RequiredFault::Outage { fault, .. } if fault == nemesis))
    };
    possible.retain(|nemesis| !is_outage(nemesis));
    if possible.is_empty() {
        return Schedule { unplaced, ..Schedule::default() };
    }

    let steps = rounds::list(&possible, setting, first);
    let walk = crate::situations::Walk::new(nemeses, setting, cases);
    let (faults, lacking) = layout::lay_out(steps, walk.as_ref(), setting);
    Schedule { faults, unplaced, lacking }
}

fn possible(nemeses: &[Nemesis], setting: &Setting) -> Vec<Nemesis> {
    let mut possible = Vec::from_iter(nemeses.iter().filter(|nemesis| setting.allows(nemesis)).cloned());
    possible.sort();
    possible.dedup();
    possible
}

fn in_order(mut faults: Vec<ScheduledFault>) -> Vec<ScheduledFault> {
    faults.order_by_key(|fault| fault.at);
    faults
}
