//! The guarantees of the family and of the walk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::{NodeId, Roles};
use internal::situations::{PREFIX, keeps_members};

use super::walk::cycle;
use super::*;
use crate::scripts::Scripts;
use crate::setting::Offers;
use crate::terms::timing::Timing;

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
        shows_steps: true,
        rotates: false,
        timing: Timing::default(),
        scripts: Scripts::default(),
        custom: crate::setting::CustomLimits::default(),
    }
}

fn has_word(script: &str, words: &str) -> bool {
    script.split([' ', ';']).any(|word| words.split(' ').any(|wanted| wanted == word))
}

#[test]
fn every_case_writes_keys_and_asks_about_them_in_clusters_of_any_size() {
    for nodes in 1..=16 {
        let cases = cycle(&faults(EVERY), &setting(nodes));
        let names = BTreeSet::from_iter(cases.iter().map(|(name, _)| name));
        let kinds = match nodes {
            1 => 2,
            3..=10 => ALL.len(),
            _ => 1,
        };
        assert_eq!(names.len(), kinds, "{nodes} nodes");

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
fn cases_with_a_fault_try_an_operation() {
    for situation in ALL.iter().filter(|situation| situation.name != lives::MAINTENANCE.name) {
        let cases = situation.cases(&faults(EVERY), &setting(3)).unwrap();
        let without = cases.iter().filter(|case| !case.contains("try inject operation:x")).count();

        // The first error of a disk may end its node, so the writes also have to meet it first.
        let expected = if situation.name == lives::FAILED_WRITES.name { 2 } else { 0 };
        assert_eq!(without, expected, "{}: {cases:#?}", situation.name);
    }
}

#[test]
fn cases_take_turns_with_the_operations_and_their_nodes() {
    let cases =
        elections::DEPOSED_LEADER.cases(&faults("partition,operation:x,operation:y"), &setting(5)).unwrap();
    for choice in ["x at L", "y at L", "x at N", "y at N"] {
        let steps = format!("try inject operation:{choice}; heal links");
        assert!(cases.iter().any(|case| case.ends_with(&steps)), "{choice}: {cases:#?}");
    }
}

#[test]
fn single_node_is_asked_between_an_operation_on_a_failing_disk_and_its_restart() {
    let cases = cycle(&faults("kill,pause,operation:x,disk-error"), &setting(1));
    let is_such = |(_, script): &&(&str, String)| {
        script.contains("inject disk-error at L; try inject operation:x at L;")
            && script.ends_with("ask L; kill L; start L; ask L")
    };
    assert_eq!((cases.iter().filter(is_such).count(), cases.len()), (2, 6));
}

#[test]
fn only_runs_that_have_power_or_ask_for_steps_wait_for_file_operations() {
    let waits = |names, shows_steps| {
        let cases = cycle(&faults(names), &Setting { shows_steps, ..setting(3) });
        cases.iter().any(|(_, script)| script.contains("unusual"))
    };
    assert!(
        waits("partition,power", false) && waits("partition,kill", true) && !waits("partition,kill", false)
    );
}

#[test]
fn each_step_of_a_catch_up_meets_each_interruption() {
    let cases = RECOVERY_STEP.cases(&faults("kill,partition,operation:x"), &setting(3)).unwrap();
    for step in 1..=10 {
        for interruption in ["kill F", "kill L", "try inject operation:x at F"] {
            let pair = format!("wait bulk on F; try wait unusual:{step} on F; {interruption};");
            assert_eq!(cases.iter().filter(|case| case.contains(&pair)).count(), 1, "{pair}");
        }
    }
}

#[test]
fn coordinator_is_opposite_the_old_leader_unless_it_is_colocated() {
    let mut coordinator = Role::new("coord", vec![NodeId("coord1".into())]);
    coordinator.serves_clients = false;

    let store = Role::new("kv", (1..=3).map(|index| NodeId(format!("kv{index}"))).collect());
    let roles = Roles::new(vec![coordinator, store]);

    let names_it = |is_colocated| {
        let offers = [("coord".to_owned(), Offers { is_colocated, ..Offers::default() })].into();
        let setting = Setting { roles: roles.clone(), offers, ..setting(3) };
        let cases = elections::STALE_CANDIDATE.cases(&faults(EVERY), &setting).unwrap();
        cases
            .iter()
            .all(|case| case.contains("cut L <-> F V coord;") && case.contains("heal L <-> F V coord;"))
    };
    assert_eq!([false, true].map(names_it), [true, false]);

    // F can only win while it reaches the coordinator.
    for case in elections::MOVED_MAJORITY.cases(&faults(EVERY), &Setting { roles, ..setting(3) }).unwrap() {
        let steps = Vec::from_iter(case.split("; ").filter(|step| step.contains("coord")));
        assert_eq!(steps, ["cut L <-> F V coord", "heal L <-> V coord"]);
    }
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
    assert_eq!(
        without_leader,
        [
            "behind",
            "late-restart",
            "failed-writes",
            "maintenance",
            "member-replaced",
            "interrupted-recovery",
            "recovery-step",
            "second-hand"
        ]
    );
}

#[test]
fn cases_act_on_the_cluster_behind_a_gateway() {
    let offers = |name: &str| (name.to_owned(), Offers { has_leader: name == "db", ..Offers::default() });
    let roles = crate::terms::aim::tests::stack();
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
