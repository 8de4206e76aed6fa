//! The guarantees of the family and of the walk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::{NodeId, Roles, ScheduledFault};
use internal::situations::{PREFIX, is_case, keeps_members};

use super::walk::cycle;
use super::*;
use crate::scenario::Scripts;
use crate::schedule::{Offers, Timing};

const DEFAULT: &str = "kill,pause,partition,idle,black-hole,power@acked";
const EVERY: &str =
    "kill,pause,partition,black-hole,power,term,clock,slow-disk,disk-error,transfer,membership,operation:x";

fn faults(names: &str) -> Vec<Nemesis> {
    names.split(',').map(|name| name.parse().unwrap()).collect()
}

fn setting(nodes: usize) -> Setting {
    Setting {
        seed: 1,
        time_limit: Duration::from_secs(30),
        election_timeout: Duration::from_millis(200),
        nodes,
        roles: Roles::uniform((1..=nodes).map(NodeId::numbered).collect()),
        offers: BTreeMap::new(),
        has_leader: true,
        cuts_clients: true,
        timing: Timing::default(),
        scripts: Scripts::default(),
    }
}

/// The cases, and the random faults.
fn planned(setting: &Setting) -> (Vec<ScheduledFault>, Vec<ScheduledFault>) {
    plan(&faults(DEFAULT), setting, 50).unwrap().into_iter().partition(|fault| is_case(&fault.kind))
}

fn has_word(script: &str, words: &str) -> bool {
    script.split([' ', ';']).any(|word| words.split(' ').any(|wanted| wanted == word))
}

#[test]
fn every_case_writes_keys_and_asks_about_them_in_clusters_of_any_size() {
    for nodes in 1..=16 {
        let cases = cycle(&faults(EVERY), &setting(nodes));
        let names = BTreeSet::from_iter(cases.iter().map(|(name, _)| name));
        assert_eq!(names.len(), if (3..=10).contains(&nodes) { ALL.len() } else { 1 }, "{nodes} nodes");

        for (name, script) in cases {
            assert!(script.starts_with("write keys") && has_word(&script, "ask read"), "{script}");
            assert_eq!(keeps_members(&format!("{PREFIX}{name}")), !has_word(&script, "remove"), "{script}");
        }
    }
}

#[test]
fn cases_use_only_the_faults_of_the_run() {
    let verbs = "kill,pause,cut isolate slow elect,reset,power,term,clock,slow-disk,disk-error,transfer,add remove,operation:x";
    let is_used = |faults: &[Nemesis], verbs| {
        let scripts = cycle(faults, &setting(5));
        scripts.iter().any(|(_, script)| has_word(&script.replace("pause clients", ""), verbs))
    };

    for (position, verbs) in verbs.split(',').enumerate() {
        let mut others = faults(EVERY);
        assert!(is_used(&others, verbs), "{verbs}");
        others.remove(position);
        assert!(!is_used(&others, verbs), "{verbs}");
    }
    assert_eq!(cycle(&faults("kill n1,partition n2,kill:line"), &setting(3)), []);
}

#[test]
fn list_of_faults_has_every_kind_that_adds_a_case() {
    let scripts =
        |faults: &[Nemesis]| Vec::from_iter(ALL.iter().map(|situation| situation.cases(faults, &setting(5))));
    assert_eq!(Vec::from_iter(faults(EVERY).iter().map(Nemesis::kind)), FAULTS);

    let mut all = faults(EVERY);
    all.extend(Kind::ALL.into_iter().filter(|kind| !FAULTS.contains(kind)).map(Nemesis::from));
    assert_eq!(scripts(&all), scripts(&faults(EVERY)));
}

#[test]
fn system_without_status_gets_cases_with_and_without_a_leader() {
    let setting = Setting { has_leader: false, ..setting(3) };
    let mut without_leader = Vec::new();

    for situation in ALL {
        let cases = situation.cases(&faults(EVERY), &setting).unwrap();
        let needs_leader = |script: &String| has_word(script, "leader leads elect transfer");

        assert!(cases.iter().any(needs_leader), "{}", situation.name);
        assert_eq!(situation.needs_leader(&faults(EVERY), &setting), cases.iter().all(needs_leader));
        without_leader.extend((!cases.iter().all(needs_leader)).then_some(situation.name));
    }
    assert_eq!(without_leader, ["behind", "late-restart", "failed-writes", "maintenance", "member-replaced"]);
}

#[test]
fn cases_act_on_the_cluster_behind_a_gateway() {
    let offers = |name: &str| (name.to_owned(), Offers { has_leader: name == "db", ..Offers::default() });
    let roles = crate::aim::tests::stack();
    let offers = ["db", "api", "worker"].map(offers).into();
    let setting = Setting { roles: roles.clone(), offers, has_leader: false, ..setting(2) };
    assert_eq!(role(&setting).name, "db");

    for situation in ALL {
        for text in situation.cases(&faults(EVERY), &setting).unwrap() {
            let script = Script::parse("", &text).unwrap();
            assert_eq!(script.check_places(&roles, &|role| role.name == "db"), Ok(()), "{text}");

            let mut choices = script.steps.iter().filter(|line| line.text.contains(" as "));
            assert!(choices.all(|line| line.text.contains(" db")), "{text}");
        }
    }
}

#[test]
fn quorum_option_chooses_the_cases() {
    let with = |quorum| Setting { timing: Timing { quorum, ..Timing::default() }, ..setting(3) };
    let harm = |(_, text): &(&str, String)| Script::parse("", text).unwrap().harms(3);

    let spared = cycle(&faults(EVERY), &with(Quorum::Never));
    assert_eq!(spared.iter().map(harm).max(), Some(1));
    assert_eq!(lives::LATE_RESTART.cases(&faults(EVERY), &with(Quorum::Never)), Err(Obstacle::Quorum));
}

#[test]
fn consecutive_seeds_plan_every_case_before_they_repeat_one() {
    let size = cycle(&faults(DEFAULT), &setting(5)).len();
    let walked = (7..).flat_map(|seed| planned(&Setting { seed, ..setting(5) }).0).take(size);
    assert_eq!(BTreeSet::from_iter(walked.map(|case| case.selector)).len(), size);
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
        let schedule = plan(&kinds, &Setting { seed, ..setting(5) }, 50).unwrap();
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
    assert_eq!(plan(&faults(DEFAULT), &with("1s/2s"), 50), None);
}
