//! The guarantees of the random steps, as a forecast shows them.

use std::collections::BTreeSet;
use std::fmt::Write;

use history::Nanos;
use strum::VariantArray;

use super::times::{QUIET_HEAD, QUIET_TAIL};
use super::*;
use crate::Kind;
use crate::scripts::Scripts;
use crate::setting::removed;

const THREE: [Kind; 3] = [Kind::Kill, Kind::Pause, Kind::Partition];
const LOAD: Duration = Duration::from_secs(20);
/// Election timeouts.
const FAST: Duration = Duration::from_millis(200);
const USUAL: Duration = Duration::from_millis(300);
const UNITS: [Duration; 3] = [Duration::from_millis(100), USUAL, Duration::from_secs(1)];

fn plan(kinds: &[Kind], seed: u64, limit: Duration, unit: Duration, nodes: usize) -> Vec<ScheduledFault> {
    let nemeses: Vec<Nemesis> = kinds.iter().copied().map(Nemesis::from).collect();
    random_faults(&nemeses, &setting(seed, limit, unit, nodes))
}

pub(super) fn random_faults(nemeses: &[Nemesis], setting: &Setting) -> Vec<ScheduledFault> {
    Queue::new(nemeses, setting, &Demands::default()).forecast(Duration::ZERO).faults
}

pub(super) fn setting(seed: u64, time_limit: Duration, election_timeout: Duration, nodes: usize) -> Setting {
    let (timing, scripts, custom) = Default::default();
    let (has_leader, cuts_clients) = (true, true);
    let roles = history::Roles::uniform((1..=nodes).map(history::NodeId::numbered).collect());
    let offers = std::collections::BTreeMap::new();
    Setting {
        seed,
        time_limit,
        election_timeout,
        nodes,
        roles,
        offers,
        has_leader,
        cuts_clients,
        shows_steps: false,
        timing,
        rotates: false,
        scripts,
        custom,
    }
}

fn count(faults: &[ScheduledFault], kind: Kind) -> usize {
    faults.iter().filter(|fault| fault.kind == kind.name()).count()
}

/// The number of faults that begin while the one before them is active.
fn overlaps(faults: &[ScheduledFault]) -> usize {
    faults.windows(2).filter(|pair| pair[1].at < end(&pair[0])).count()
}

fn end(fault: &ScheduledFault) -> Nanos {
    fault.at + fault.duration
}

fn with_quorum(quorum: Quorum) -> Timing {
    Timing { quorum, ..Timing::default() }
}

#[test]
fn every_kind_occurs_twice_in_forty_election_timeouts() {
    for unit in UNITS {
        for seed in 0..300 {
            let faults = plan(&THREE, seed, LOAD.max(40 * unit), unit, 3);
            assert!(THREE.iter().all(|kind| count(&faults, *kind) >= 2), "seed {seed}, unit {unit:?}");
        }
    }
}

#[test]
fn fast_system_gets_about_one_fault_a_second() {
    let total: usize = (0..300).map(|seed| plan(&THREE, seed, LOAD, USUAL, 3).len()).sum();
    let mean = total as f64 / 300.0;
    assert!((15.0..25.0).contains(&mean), "{mean} faults in 20 s");
}

#[test]
fn schedule_covers_a_load_of_one_day() {
    let day = Duration::from_secs(24 * 3600);
    let last = plan(&THREE, 1, day, FAST, 5).pop().unwrap();
    assert!(last.at > Nanos::from(day - Duration::from_secs(30)), "the last of them: {last:?}");
}

#[test]
fn beginning_and_end_are_quiet() {
    for unit in UNITS {
        for seed in 0..300 {
            let faults = plan(&Kind::ALL, seed, LOAD, unit, 5);
            assert!(faults.iter().all(|fault| fault.at >= Nanos::from(QUIET_HEAD)));
            let latest = Nanos::from(LOAD - QUIET_TAIL);
            assert!(faults.iter().all(|fault| end(fault) <= latest), "seed {seed}");
        }
    }
}

#[test]
fn every_round_has_a_stale_minority_and_an_uncommitted_tail() {
    let faults = plan(&THREE, 3, LOAD * 30, USUAL, 5);
    let successors = faults.iter().filter(|fault| fault.selector == "working-leader").count();
    let rounds = count(&faults, Kind::Pause) / 2;
    assert!(
        successors >= 4 * (rounds - 1) && rounds > 20,
        "{successors} compositions in about {rounds} rounds"
    );
    for (i, kill) in faults.iter().enumerate().filter(|(_, fault)| fault.selector == "working-leader") {
        let stands = |other: &&ScheduledFault| other.at <= kill.at && kill.at <= end(other);
        assert!(faults[..i].iter().rev().take(2).any(|other| stands(&other)), "{kill:?} stands alone");
    }
}

#[test]
fn no_client_reaches_the_successors_before_all_nodes_have_restarted() {
    let faults = plan(&[Kind::Kill, Kind::Partition, Kind::Idle], 3, LOAD * 10, FAST, 5);
    let compositions: Vec<_> = faults.windows(4).filter(|four| four[1].kind == "idle").collect();
    assert!(compositions.len() > 10 && compositions.len() == count(&faults, Kind::Idle));
    for composition in compositions {
        let [cut, idle, successor, all] = composition else { unreachable!() };
        assert_eq!([&cut.kind, &successor.selector, &all.selector], ["partition", "working-leader", "all"]);
        assert!(idle.at < cut.at + FAST.into(), "the successor must not lead yet");
        assert!(successor.at < end(cut) && end(cut) < all.at && all.at < end(idle), "{composition:#?}");
    }
    let timing = with_quorum(Quorum::Never);
    assert!(!Setting { timing, ..setting(3, LOAD, FAST, 5) }.allows(&Kind::Idle.into()));
}

#[test]
fn tails_are_not_rare_among_many_kinds() {
    let faults = plan(&Kind::ALL, 3, LOAD * 30, USUAL, 5);
    let tails = faults.iter().filter(|fault| fault.selector == "strand-leader").count();
    assert!(tails > 2 * count(&faults, Kind::Reset), "{tails} tails");
}

#[test]
fn kinds_that_do_not_kill_overlap_too() {
    let faults = plan(&[Kind::Pause, Kind::Latency], 3, LOAD * 30, USUAL, 3);
    let overlaps = overlaps(&faults);
    assert!(overlaps * 6 > faults.len(), "{overlaps} of {} faults", faults.len());
}

#[test]
fn only_node_is_stopped_by_one_fault_at_a_time() {
    for seed in 0..20 {
        let kinds = [Kind::Kill, Kind::Pause, Kind::Term, Kind::Power];
        let faults = plan(&kinds, seed, Duration::from_secs(20), Duration::from_millis(500), 1);
        assert!(faults.len() > 3 && overlaps(&faults) == 0, "seed {seed}: {faults:?}");
    }
}

#[test]
fn small_clusters_get_only_selectors_that_fit() {
    assert_eq!(plan(&[Kind::Latency], 1, LOAD, LOAD / 20, 1), []);
    for fault in plan(&Kind::ALL, 1, LOAD * 10, LOAD / 100, 2) {
        assert!(!["minority", "bridge", "majorities-ring", "leader-minority"].contains(&&*fault.selector));
    }
    assert!(plan(&[], 1, LOAD, LOAD / 20, 3).is_empty());
}

fn plan_with(timing: Timing, seed: u64) -> Vec<ScheduledFault> {
    // With `idle` all nodes restart, whether the quorum has to break or not.
    let kinds = Kind::ALL.into_iter().filter(|kind| !kind.takes_argument() && *kind != Kind::Idle);
    let nemeses: Vec<Nemesis> = kinds.map(Nemesis::from).collect();
    let setting = setting(seed, Duration::from_secs(120), FAST, 5);
    random_faults(&nemeses, &Setting { timing, ..setting })
}

#[test]
fn steps_begin_at_the_intervals_that_are_asked_for() {
    let interval = "fixed:3s".parse().ok();
    let faults = plan_with(Timing { interval, ..Timing::default() }, 1);
    let begins = |at: u64| faults.iter().any(|fault| fault.at == Nanos::from_millis(1000 + at * 3000));
    assert!((0..30).all(begins), "{faults:#?}");
    let interval = "exp:500ms".parse().ok();
    let often = plan_with(Timing { interval, ..Timing::default() }, 1);
    let overlaps = overlaps(&often);
    assert!(overlaps * 2 > often.len() && often.len() > 150, "{overlaps} of {}", often.len());
}

#[test]
fn no_fault_is_active_in_quiet_times() {
    for (text, interval) in [("2s/10s", None), ("1s/1500ms", None), ("2s/10s", "exp:1s".parse().ok())] {
        let quiet: Quiet = text.parse().unwrap();
        let (active, period) = (quiet.period - quiet.quiet, Nanos::from(quiet.period));
        for seed in 0..100 {
            let faults = plan_with(Timing { interval, quiet: Some(quiet), ..Timing::default() }, seed);
            assert!(faults.len() > 30, "{} faults", faults.len());
            for fault in faults {
                let begin = fault.at.0 % period.0;
                // Times are rounded down to whole milliseconds.
                let end = Nanos(begin) + fault.duration;
                assert!(end <= Nanos::from(active + Duration::from_millis(1)), "{text} {fault:?}");
            }
        }
    }
}

#[test]
fn quorum_option_decides_whether_a_majority_is_hit() {
    let with = |quorum| Vec::from_iter((0..10).flat_map(|seed| plan_with(with_quorum(quorum), seed)));
    let takes = |fault: &&ScheduledFault| {
        let kind = fault.kind.parse::<Nemesis>().unwrap().kind();
        5 - removed(kind, &fault.selector, 5) < 3
    };
    assert_eq!(with(Quorum::Never).iter().filter(takes).count(), 0);
    let (any, broken) = (with(Quorum::AtMost), with(Quorum::Break));
    let part = |faults: &[ScheduledFault]| faults.iter().filter(takes).count() as f64 / faults.len() as f64;
    assert!(part(&any) > 0.0 && part(&any) < 0.3, "{}", part(&any));
    assert!(part(&broken) > 2.0 * part(&any), "{} of {}", part(&broken), part(&any));
    let pauses = |quorum| {
        let faults = (0..10).flat_map(|seed| plan_with(with_quorum(quorum), seed));
        faults.filter(|fault| fault.kind == "pause" && fault.selector == "majority").count()
    };
    assert!(pauses(Quorum::Break) > 0 && pauses(Quorum::AtMost) == 0);
    assert!(
        with(Quorum::Never).iter().any(|fault| fault.selector == "strand-leader"),
        "five nodes bear that"
    );
}

#[test]
fn first_fault_at_an_event_is_no_control() {
    for seed in 0..200 {
        let setting = setting(seed, LOAD, FAST, 5);
        assert_eq!(
            random_faults(&["power@acked".parse().unwrap()], &setting)[0].kind,
            "power@acked",
            "{seed}"
        );
    }
}

#[test]
fn faults_at_events_respect_the_quorum_and_leave_time_to_see_their_effect() {
    let planned = |kind: &str, quorum, nodes| {
        let setting = Setting { timing: with_quorum(quorum), ..setting(1, LOAD * 10, FAST, nodes) };
        random_faults(&[kind.parse().unwrap()], &setting)
    };
    let selectors = |faults: &[ScheduledFault]| {
        let harmful = faults.iter().filter(|fault| !fault.kind.starts_with("hold"));
        crate::terms::lists::words(harmful.map(|fault| &fault.selector).collect::<BTreeSet<_>>())
    };
    let powerless = planned("power@acked:2", Quorum::AtMost, 5);
    assert_eq!(selectors(&powerless), "all majority");
    let (controls, faults): (Vec<_>, Vec<_>) =
        powerless.iter().partition(|fault| fault.kind == "hold@acked:2");
    assert!((1..faults.len() / 10).contains(&controls.len()), "{} beside {}", controls.len(), faults.len());
    assert!(faults.iter().all(|fault| fault.kind == "power@acked:2"));
    let gap = Nanos::from_millis(550);
    assert!(powerless.windows(2).all(|pair| end(&pair[0]) + gap <= pair[1].at));
    assert_eq!(selectors(&planned("power@acked", Quorum::Never, 5)), "leader minority one");
    assert_eq!(selectors(&planned("kill@hub", Quorum::AtMost, 3)), "destination source");
    assert!(planned("kill@hub", Quorum::AtMost, 1).is_empty(), "it needs links between nodes");
}

#[test]
fn scenario_that_may_break_the_quorum_is_not_planned_with_quorum_never() {
    let nemeses =
        ["scenario:raft-figure-8", "scenario:disruptive-server"].map(|name| name.parse::<Nemesis>().unwrap());
    let scripts = Scripts::load(&nemeses).unwrap();
    let setting = Setting { scripts, ..setting(1, LOAD * 3, FAST, 5) };
    let planned = |quorum, nodes| -> BTreeSet<String> {
        let setting = Setting { timing: with_quorum(quorum), nodes, ..setting.clone() };
        random_faults(&nemeses, &setting).into_iter().map(|fault| fault.kind).collect()
    };
    let both: BTreeSet<String> = nemeses.iter().map(ToString::to_string).collect();
    let harmless = both.iter().filter(|name| name.ends_with("server")).cloned().collect();
    assert_eq!(planned(Quorum::AtMost, 5), both);
    assert_eq!(planned(Quorum::Never, 7), harmless);
    assert_eq!(planned(Quorum::AtMost, 3), harmless, "figure 8 needs five nodes");
}

#[test]
fn membership_changes_need_enough_remaining_members() {
    let planned = |nodes| plan(&[Kind::Membership, Kind::Wipe], 1, LOAD * 10, FAST, nodes);
    let shrinks = |faults: &[ScheduledFault]| faults.iter().any(|fault| fault.selector == "shrink minority");
    assert!(planned(2).is_empty());
    assert!(planned(3).len() > 20 && !shrinks(&planned(3)), "two of three would leave one");
    assert!(shrinks(&planned(5)));
}

#[test]
fn schedule_does_not_depend_on_the_order_of_kinds() {
    let reversed: Vec<Kind> = Kind::ALL.into_iter().rev().collect();
    assert_eq!(plan(&Kind::ALL, 5, LOAD, USUAL, 3), plan(&reversed, 5, LOAD, USUAL, 3));
}

#[test]
fn schedule_of_a_seed_never_changes() {
    let mut text = String::new();
    for fault in plan(&THREE, 1, LOAD / 2, USUAL, 3) {
        let (at, duration) = (fault.at.0 / 1_000_000, fault.duration.0 / 1_000_000);
        writeln!(text, "{at} +{duration} {} {} {:016x}", fault.kind, fault.selector, fault.seed).unwrap();
    }
    expect_test::expect_file!["snapshots/seed_1.txt"].assert_eq(&text);
}

#[test]
fn faults_of_a_system_without_a_known_leader_choose_nodes_by_number() {
    let nemeses = [Kind::Kill, Kind::Pause, Kind::Partition, Kind::Clock].map(Nemesis::from);
    let setting = Setting { has_leader: false, cuts_clients: false, ..setting(1, LOAD * 3, FAST, 3) };
    let planned = random_faults(&nemeses, &setting);
    for nemesis in &nemeses {
        assert!(planned.iter().any(|fault| fault.kind == nemesis.to_string()), "{nemesis}");
    }
    let by_role = planned.iter().find(|fault| crate::setting::names_a_role(&fault.selector));
    assert_eq!(by_role, None);
    assert!(!setting.allows(&Kind::Transfer.into()));
}

/// Faults of NATS last up to 24 s, so one of them easily ends after the load.
#[test]
fn fault_that_is_too_long_does_not_end_the_schedule() {
    let few = |seed: &u64| {
        let mut setting = setting(*seed, Duration::from_secs(45), Duration::from_secs(4), 3);
        setting.timing.interval = Some("uniform:5s..9s".parse().unwrap());
        random_faults(&[Kind::Pause.into()], &setting).len() < 2
    };
    let number = (0..300).filter(few).count();
    assert!(number < 15, "{number} of 300 schedules have fewer than two faults");
}

#[test]
fn fault_with_the_name_of_a_scenario_as_its_argument_is_no_scenario() {
    let nemeses = ["operation:long-partition", "scenario:long-partition"].map(|name| name.parse().unwrap());
    let scripts = Scripts::load(&nemeses).unwrap();
    let planned = random_faults(&nemeses[..1], &Setting { scripts, ..setting(1, LOAD, LOAD / 100, 5) });
    assert!(["one", "leader"].contains(&planned[0].selector.as_str()), "{planned:?}");
}

/// Sums of times and of the lengths of names stand for the whole schedule.
#[test]
fn long_schedules_of_a_seed_never_change() {
    let kinds = "kill pause partition idle black-hole latency membership kill:x power@acked pause@hub";
    let nemeses: Vec<Nemesis> = kinds.split(' ').map(|kind| kind.parse().unwrap()).collect();
    let mut text = String::new();
    for (nodes, has_leader) in [(1, true), (2, true), (3, true), (5, true), (5, false)] {
        for &quorum in Quorum::VARIANTS {
            let setting =
                Setting { timing: with_quorum(quorum), has_leader, ..setting(1, LOAD * 9, FAST, nodes) };
            let faults = random_faults(&nemeses, &setting);
            let ends_ms: u64 = faults.iter().map(|fault| end(fault).0 / 1_000_000).sum();
            let letters: usize = faults.iter().map(|fault| fault.kind.len() + fault.selector.len()).sum();
            let sums = format!("{} faults, {ends_ms} ms, {letters} letters", faults.len());
            writeln!(text, "{nodes} nodes, leader {has_leader}, {quorum}: {sums}").unwrap();
        }
    }
    expect_test::expect_file!["snapshots/sums.txt"].assert_eq(&text);
}
