//! Schedules with cases and with required steps.

use std::collections::BTreeSet;

use internal::situations::is_case;

use super::*;
use crate::situations::{ALL, Situation};

const DEFAULT: &str = "kill,pause,partition,idle,black-hole,power@acked";
const HALF: Demands = Demands { long_fault: false, failover: false, case_share: 50, min_cases: 0 };

fn faults(names: &str) -> Vec<Nemesis> {
    names.split(',').map(|name| name.parse().unwrap()).collect()
}

fn setting(nodes: usize) -> Setting {
    tests::setting(1, Duration::from_secs(30), Duration::from_millis(200), nodes)
}

/// The cases, and the random faults.
fn planned(setting: &Setting) -> (Vec<ScheduledFault>, Vec<ScheduledFault>) {
    plan(&faults(DEFAULT), setting, HALF).into_iter().partition(|fault| is_case(&fault.kind))
}

#[test]
fn consecutive_seeds_plan_every_case_before_they_repeat_one() {
    let cases = |situation: &Situation| situation.cases(&faults(DEFAULT), &setting(5)).unwrap_or_default();
    let size = ALL.iter().flat_map(cases).count();

    // A slow system has time for fewer cases than it has to complete.
    for (election_timeout, regular) in [(Duration::from_millis(200), 11), (Duration::from_secs(2), 3)] {
        let of_seed = |seed| {
            let setting = Setting { seed, election_timeout, ..setting(5) };
            let schedule = plan(&faults(DEFAULT), &setting, Demands { min_cases: 3, ..HALF });
            schedule.into_iter().filter(|fault| is_case(&fault.kind)).take(regular)
        };
        let walked = (7..).flat_map(of_seed).take(size);
        assert_eq!(BTreeSet::from_iter(walked.map(|case| (case.kind, case.selector))).len(), size);
    }
}

#[test]
fn every_kind_of_random_fault_is_over_before_the_first_case() {
    for seed in 0..50 {
        let election_timeout = Duration::from_millis(100 + 20 * seed);
        let (cases, random) = planned(&Setting { seed, election_timeout, ..setting(5) });

        assert!(random.iter().all(|fault| fault.at + fault.duration <= cases[0].at), "seed {seed}");
        assert!(DEFAULT.split(',').all(|kind| random.iter().any(|fault| fault.kind == kind)), "seed {seed}");
    }
}

#[test]
fn cases_do_not_take_the_place_of_the_second_power_failure() {
    for seed in 0..50 {
        let (_, random) = planned(&Setting { seed, ..setting(5) });
        assert!(random.iter().filter(|fault| fault.kind.ends_with("@acked")).count() >= 2, "seed {seed}");
    }
}

#[test]
fn many_kinds_of_faults_leave_the_idle_successor_time_for_its_elections() {
    let more = "latency,term,crash-loop,rolling-restart,starve,reset,bandwidth,half-open,slow-close,message,power,\
                disk-error,disk-full,slow-disk,transfer,membership,wipe,clock";
    let kinds = faults(&format!("{DEFAULT},{more}"));

    for seed in 0..50 {
        let schedule = plan(&kinds, &Setting { seed, ..setting(5) }, HALF);
        let first = |kind: &str| schedule.iter().find(|fault| fault.kind == kind);

        assert!(kinds.iter().all(|kind| first(&kind.to_string()).is_some()), "seed {seed}");
        assert!(
            Duration::from(first("idle").unwrap().duration) > setting(5).election_timeout * 4,
            "seed {seed}"
        );
    }
}

#[test]
fn cases_leave_the_quiet_times_free() {
    let with = |quiet: &str| Setting {
        timing: Timing { quiet: quiet.parse().ok(), ..Timing::default() },
        ..setting(3)
    };
    let seconds =
        |case: &ScheduledFault| [case.at, case.at + case.duration].map(|time| Duration::from(time).as_secs());

    let windows = internal::lists::distinct(planned(&with("2s/10s")).0.iter().map(seconds));
    assert_eq!(windows, [[15, 18], [20, 28]]);
    assert_eq!(planned(&with("1s/2s")).0, []);
}

#[test]
fn cases_without_a_share_leave_the_random_faults_as_they_are() {
    for seed in 0..50 {
        let setting = Setting { seed, election_timeout: Duration::from_secs(2), ..setting(3) };
        let alone = plan(&faults(DEFAULT), &setting, Demands::default());
        let schedule = plan(&faults(DEFAULT), &setting, Demands { min_cases: 3, ..Demands::default() });

        let (random, cases) = schedule.split_at(alone.len());
        assert_eq!((random, cases.len()), (&alone[..], 9), "seed {seed}");
        assert!(cases.iter().all(|case| is_case(&case.kind) && case.at < setting.time_limit.into()));
    }
}

#[test]
fn system_that_may_have_no_leader_gets_enough_cases_that_need_none() {
    let demands = Demands { min_cases: 3, ..Demands::default() };
    for seed in 0..50 {
        let setting = Setting { seed, has_leader: false, ..setting(3) };
        let schedule = plan(&faults("kill,pause,partition"), &setting, demands);

        let needs_none = |case: &&ScheduledFault| is_case(&case.kind) && !case.selector.contains("lead");
        assert!(schedule.iter().filter(needs_none).count() >= 6, "seed {seed}");
    }
}

#[test]
fn cases_wait_for_every_kind_at_a_fixed_interval() {
    for seed in 0..50 {
        let timing = Timing { interval: "fixed:3s".parse().ok(), ..Timing::default() };
        let demands = Demands { case_share: 90, ..HALF };
        let schedule =
            plan(&faults("kill,pause,partition"), &Setting { seed, timing, ..setting(3) }, demands);

        let (random, cases) = schedule.split_at(schedule.partition_point(|fault| !is_case(&fault.kind)));
        assert_eq!(BTreeSet::from_iter(random.iter().map(|fault| &fault.kind)).len(), 3, "seed {seed}");
        assert!(random.iter().all(|fault| fault.at + fault.duration <= cases[0].at), "seed {seed}");
    }
}

#[test]
fn required_step_comes_first_and_alone_and_keeps_its_length() {
    let long_fault = Demands { long_fault: true, case_share: 90, ..HALF };
    let failover = Demands { failover: true, case_share: 90, ..HALF };

    for (demands, millis) in [(long_fault, 6000), (failover, 500)] {
        for seed in 0..50 {
            let setting = Setting { seed, time_limit: Duration::from_secs(12), ..setting(3) };
            let schedule = plan(&faults(DEFAULT), &setting, demands);

            assert_eq!(Duration::from(schedule[0].duration).as_millis(), millis, "seed {seed}");
            assert!(schedule[0].at + schedule[0].duration < schedule[1].at, "seed {seed}");
            assert!(DEFAULT.split(',').all(|kind| schedule.iter().any(|fault| fault.kind == kind)));
            assert!(schedule.is_sorted_by_key(|fault| is_case(&fault.kind)), "seed {seed}");
        }
    }
}
