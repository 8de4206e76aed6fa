//! What the schedule of a plan has to contain, so that its verdict can say what it is meant to.

use nemesis::schedule::Demands;
use workloads::availability::Availability;
use workloads::{Promised, Workload};

use super::Plan;

impl Plan {
    pub(super) fn demands(&self) -> Demands {
        Demands {
            long_fault: self.limits_outages(),
            // Without one, a run of a correct system would be `unknown`.
            failover: self.target.properties().needs_failover,
            case_share: self.options.situations.unwrap_or(0),
            min_cases: self.options.min_cases.unwrap_or(0),
        }
    }

    /// Whether the run checks that the system serves again while one node stays away.
    fn limits_outages(&self) -> bool {
        let promised = self.options.availability.as_deref().map(|limits| &limits.0);
        let has_limits =
            self.workload.name() == Availability.name() && matches!(promised, Some(Promised::Limits(_)));

        // Clients that may use only the affected node would see an outage of a correct system.
        has_limits && self.roles().is_uniform() && self.client_nodes().len() > 1
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn every_seed_stops_the_leader_for_longer_than_an_election() {
        let dir = tempfile::tempdir().unwrap();
        let keys = "needs_failover = true
            election_timeout = '20s'
            command = ['true', '{data}']
            port = 1
            status = { ask = ['true'], leader = 'yes' }
            role.locks = { nodes = 3 }
            role.db = { nodes = 3, after = ['locks'] }";
        let file = description(dir.path(), keys);

        for seed in 1..=10 {
            let plan =
                plan_of(&format!("{} --net links --time-limit 5m --seed {seed}", file.display())).unwrap();

            let of_leader = plan.schedule.iter().filter(|fault| fault.selector == "leader of db");
            let longest = of_leader.map(|fault| fault.duration).max();
            assert!(longest >= Some(Duration::from_secs(30).into()), "seed {seed}: {:?}", plan.schedule);
        }

        let single = plan_of(&format!("{} --net links --time-limit 5m --nodes 1", file.display())).unwrap();
        assert!(!single.to_record().needs_failover, "no other node can take over");
    }

    #[test]
    fn first_fault_outlasts_the_limit_alone() {
        for seed in 0..5 {
            let plan =
                plan_of(&format!("etcd --workload availability --faults kill,pause --seed {seed}")).unwrap();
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
            "--faults latency",
        ] {
            let plan = plan_of(&format!("etcd --workload availability {option}")).unwrap();
            let limit = plan.target.availability().gap.into();
            assert!(plan.schedule.iter().all(|fault| fault.duration < limit), "{option}");
        }
    }
}
