//! Schedules of aimed faults, and of systems with roles.

use std::collections::BTreeSet;

use strum::VariantArray;

use super::*;
use crate::Kind;
use crate::setting::Visit;
use crate::terms::aim::tests::stack;

const DEFAULTS: &str = "kill,pause,partition,lost-reply";
/// What a default run adds for the kills and pauses of `api` and `worker`.
const OPENING_SECONDS: u64 = 30;

fn setting(seed: u64, seconds: u64) -> Setting {
    let offers = |name: &str| (name.to_owned(), Offers { has_leader: name == "db", ..Offers::default() });
    let offers = ["db", "api", "worker"].map(offers).into();
    let uniform = tests::setting(seed, Duration::from_secs(seconds), Duration::from_secs(1), 2);
    Setting { roles: stack(), offers, has_leader: false, ..uniform }
}

fn planned(faults: &str, setting: &Setting) -> Vec<ScheduledFault> {
    tests::random_faults(&faults.split(',').map(|fault| fault.parse().unwrap()).collect::<Vec<_>>(), setting)
}

fn selectors(fault: &str, setting: &Setting) -> String {
    let all: BTreeSet<String> = planned(fault, setting).into_iter().map(|fault| fault.selector).collect();
    crate::terms::lists::list(all.into_iter().filter(|selector| !selector.starts_with("nodes")))
}

#[test]
fn every_role_and_link_is_visited_also_if_the_description_does_not_suggest_the_link() {
    for seed in 0..200 {
        let mut roles = BTreeSet::new();
        let mut links = BTreeSet::new();
        for fault in planned(DEFAULTS, &setting(seed, 40 + OPENING_SECONDS)) {
            match Visit::split(&fault.selector).1.unwrap() {
                Visit::Role(name) => roles.extend((fault.kind != "partition").then_some(name)),
                Visit::BusyLink(number) => links.extend((fault.kind == "partition").then_some(number % 6)),
            }
        }
        assert_eq!((roles.len(), links.len()), (3, 6), "seed {seed}");
    }
}

#[test]
fn load_begins_with_kills_and_pauses_of_dependent_roles_and_restarts_none_later() {
    for seed in 0..200 {
        let setting = setting(seed, 120);
        let dependent =
            Vec::from_iter(setting.roles.all().iter().filter(|role| setting.roles.is_dependent(role)));
        let faults = planned(DEFAULTS, &setting);

        let restarts =
            |fault: &ScheduledFault| restarts_dependent(&fault.kind, &fault.selector, &setting.roles);
        let opening = &faults[..=faults.iter().rposition(restarts).unwrap()];
        let count = |faults: &[ScheduledFault], kind: &str, part: &str| {
            faults.iter().filter(|fault| fault.kind == kind && fault.selector.contains(part)).count()
        };

        assert!(
            !dependent.is_empty() && !opening.iter().any(|fault| fault.selector.ends_with("db")),
            "seed {seed}"
        );
        for role in dependent {
            assert!(count(opening, "kill", &role.name) >= 3, "seed {seed}");
            for node in role.nodes.iter().filter(|_| role.nodes.len() > 1) {
                assert_eq!(count(&faults, "pause", &node.0), 1, "seed {seed}");
            }
        }
    }
}

#[test]
fn no_generated_scenario_restarts_a_dependent_role() {
    let mut setting = setting(1, 60);
    let roles = setting.roles.all().iter().cloned().map(|mut role| {
        role.nodes.truncate(1);
        role
    });
    setting.roles = history::Roles::new(roles.collect());
    setting.offers.clear();
    assert!(setting.roles.is_dependent(crate::situations::role(&setting)));

    let nemeses = ["kill", "pause", "operation:flush"].map(|name| name.parse().unwrap());
    let mut cases =
        crate::situations::ALL.iter().flat_map(|kind| kind.cases(&nemeses, &setting).unwrap_or_default());
    assert_eq!(cases.find(|case| case.contains("kill")), None);
}

#[test]
fn spared_role_is_left_alone_and_a_missed_one_is_named() {
    let nemeses = [Kind::Kill.into()];
    let paused = [("worker".to_owned(), [("pause".to_owned(), 2)].into())];
    let mut setting = setting(1, 60);
    assert!(missed_dependents(&nemeses, &setting, &paused).contains(&("worker".to_owned(), Kind::Kill)));

    let mut roles = setting.roles.all().to_vec();
    roles.iter_mut().for_each(|role| role.is_spared = role.name == "worker");
    setting.roles = history::Roles::new(roles);
    assert!(missed_dependents(&nemeses, &setting, &paused).iter().all(|(role, _)| role != "worker"));
    assert!(planned("kill", &setting).iter().all(|fault| !fault.selector.contains("worker")));
}

#[test]
fn restarts_of_a_dependent_role_fill_the_load_if_it_has_nothing_else() {
    let last = planned("kill worker", &setting(1, 120)).pop().unwrap();
    assert!(last.at.as_secs_f64() > 100.0, "{last:?}");
}

#[test]
fn short_load_has_every_kind() {
    for seed in 0..200 {
        let faults = planned("kill,pause,partition,kill worker,kill:ready", &setting(seed, 4));
        assert_eq!(faults.iter().map(|fault| &fault.kind).collect::<BTreeSet<_>>().len(), 5, "seed {seed}");
    }
}

#[test]
fn selectors_fit_the_role() {
    let mut setting = setting(1, 2000);
    for (fault, expected) in [
        ("pause", "leader of db, minority of db, one of api, one of db, one of worker"),
        ("disk-full", "leader of db, minority of db, one of db"),
        ("kill api", "all, majority, one"),
        ("kill db.leader", "one"),
        ("partition api", "isolate-one"),
        ("partition api -> db", "all"),
        ("membership db2", "remove one, replace one"),
    ] {
        assert_eq!(selectors(fault, &setting), expected, "{fault}");
    }

    setting.timing.quorum = Quorum::Never;
    assert_eq!(
        selectors("term", &setting),
        "leader of db, minority of db, one of api, one of db, one of worker"
    );
}

#[test]
fn every_allowed_fault_is_planned() {
    for &quorum in Quorum::VARIANTS {
        let mut setting = setting(1, 300);
        setting.timing.quorum = quorum;
        for kind in Kind::ALL.into_iter().filter(|kind| *kind != Kind::Scenario) {
            for aim in ["", " db", " db.leader", " api", " n1", " worker", " api -> db", " clients"] {
                let forms = ["", ":x", "@acked", "@sync", "@hub"].map(|rest| format!("{kind}{aim}{rest}"));
                for nemesis in forms.iter().filter_map(|text| text.parse::<Nemesis>().ok()) {
                    let faults = tests::random_faults(std::slice::from_ref(&nemesis), &setting);
                    assert_eq!(setting.allows(&nemesis), !faults.is_empty(), "{nemesis}, {quorum}");
                }
            }
        }
    }
}

#[test]
fn aim_that_cannot_be_hit_is_refused() {
    let mistake = |text: &str| {
        let parsed = text.parse::<Nemesis>().map_err(|error| error.to_string());
        format!("{text}: {}\n", parsed.and_then(|fault| setting(1, 9).check_names(&fault)).unwrap_err())
    };
    let faults = [
        "kill dbs",
        "kill n3",
        "kill api.leader",
        "kill all",
        "kill api worker",
        "kill api -> db",
        "power api",
        "partition api ->",
        "partition worker -> worker1",
        "lost-reply clients -> db",
        "packet clients",
        "idle api",
    ];
    expect_test::expect_file!["snapshots/wrong_aims.txt"].assert_eq(&faults.map(mistake).concat());
}
