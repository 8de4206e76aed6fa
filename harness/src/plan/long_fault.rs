//! The long fault of the workload `availability`.
//!
//! Other faults end before the limit of an outage is reached, so a system that waits for their end would pass. This
//! one affects a single node and comes first, so that no other fault can explain an outage.

use std::time::Duration;

use history::{Nanos, ScheduledFault};
use nemesis::Kind;
use nemesis::schedule::{Quorum, Setting};
use workloads::availability::Availability;
use workloads::{Promised, Workload};

use super::Plan;

/// Its length in election timeouts: about three times the usual limit.
const LENGTH_UNITS: u32 = 30;
/// The fault-free time before it.
const HEAD_UNITS: u32 = 2;

/// What the seeds choose among in turn: a kind, and its selector for systems with and without a known leader.
const CHOICES: [(Kind, &str, &str); 5] = [
    (Kind::Partition, "isolate-leader", "isolate-one"),
    (Kind::Partition, "deaf-one", "deaf-one"),
    (Kind::Partition, "deaf-leader", "mute-one"),
    (Kind::Pause, "leader", "one"),
    (Kind::Kill, "leader", "one"),
];

pub(super) struct LongFault(ScheduledFault);

impl LongFault {
    pub(super) fn of(plan: &Plan, setting: &Setting) -> Option<Self> {
        let Setting { seed, election_timeout, timing, .. } = *setting;
        let length = election_timeout * LENGTH_UNITS;

        let has_limits = plan.workload.name() == Availability.name()
            && matches!(plan.options.availability.as_deref()?.0, Promised::Limits(_));
        let has_room =
            setting.time_limit >= 2 * length && timing.interval.is_none() && timing.quiet.is_none();
        let role = setting.roles.main().filter(|_| setting.roles.is_uniform())?;
        let keeps_quorum = role.spare() > 0 && timing.quorum != Quorum::Break;
        // Clients that may use only the affected node would see an outage of a correct system.
        let has_other_node = plan.client_nodes().len() > 1;
        if !(has_limits && has_room && keeps_quorum && has_other_node) {
            return None;
        }

        let mut choices = CHOICES.to_vec();
        choices.retain(|(kind, ..)| plan.nemesis.contains(&(*kind).into()));
        let (kind, of_leader, of_any) = choices[seed.checked_rem(choices.len() as u64)? as usize];
        Some(Self(ScheduledFault {
            at: (election_timeout * HEAD_UNITS).into(),
            duration: length.into(),
            kind: kind.to_string(),
            selector: if setting.has_leader { of_leader } else { of_any }.to_owned(),
            seed,
        }))
    }

    /// The time of the load at which the schedule of the other faults begins.
    pub(super) fn end(&self) -> Duration {
        (self.0.at + self.0.duration).into()
    }

    pub(super) fn followed_by(self, others: Vec<ScheduledFault>) -> Vec<ScheduledFault> {
        let end = Nanos::from(self.end());
        let delayed = others.into_iter().map(|fault| ScheduledFault { at: end + fault.at, ..fault });
        std::iter::once(self.0).chain(delayed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::tests::plan_of;

    #[test]
    fn first_fault_outlasts_the_limit_alone() {
        for seed in 0..5 {
            let plan =
                plan_of(&format!("etcd --workload availability --nemesis kill,pause --seed {seed}")).unwrap();
            let (first, others) = plan.schedule.split_first().unwrap();
            assert!(first.duration > plan.target.availability().gap.into() && first.kind != "partition");

            assert!(others[0].at > first.at + first.duration);
            assert!(others.iter().all(|fault| fault.at + fault.duration < plan.time_limit().into()));
        }
    }

    #[test]
    fn options_can_rule_it_out() {
        for option in [
            "--nodes 2",
            "--clients n1",
            "--quiet 1s/10s",
            "--quorum break",
            "--time-limit 29s",
            "--availability 0.9",
            "--nemesis latency",
        ] {
            let plan = plan_of(&format!("etcd --workload availability {option}")).unwrap();
            assert!(LongFault::of(&plan, &plan.setting().unwrap()).is_none(), "{option}");
        }
    }
}
