//! Schedules for descriptions with roles and `needs_failover`.
//!
//! Faults are spread over all roles and links, so many schedules never stop the main role's leader for long
//! enough. Such a run of a correct system would be `unknown`.

use history::{Nanos, ScheduledFault};
use nemesis::Kind;
use nemesis::schedule::Setting;

/// The schedules that are drawn at most. The faults or the load may allow no failover at all.
const DRAWS: u64 = 200;
/// Separates the draws of one seed from those of its neighbours.
const SEED_STEP: u64 = 1 << 40;
/// The time to notice a stopped leader and to replace it, in election timeouts.
const FAILOVER_UNITS: f64 = 1.5;

/// The first schedule of this seed that forces a failover. `plan` makes the schedule of a seed.
pub(super) fn schedule(
    setting: &Setting,
    plan: impl Fn(&Setting) -> Vec<ScheduledFault>,
) -> Option<Vec<ScheduledFault>> {
    // Systems without roles keep the schedules of their seeds.
    let main = setting.roles.main().filter(|_| !setting.roles.is_uniform())?;

    let leader = format!("leader of {}", main.name);
    let long_enough = Nanos::from(setting.election_timeout.mul_f64(FAILOVER_UNITS));
    let stops_leader = |fault: &ScheduledFault| {
        matches!(Kind::find(&fault.kind), Some(Kind::Kill | Kind::Pause))
            && fault.selector == leader
            && fault.duration >= long_enough
    };

    let seeds = (0..DRAWS).map(|draw| setting.seed.wrapping_add(draw * SEED_STEP));
    let mut schedules = seeds.map(|seed| plan(&Setting { seed, ..setting.clone() }));
    schedules.find(|faults| faults.iter().any(stops_leader))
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
}
