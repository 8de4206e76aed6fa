//! What the descriptions that come with shakedown rely on. `cargo xtask systems` runs them all.

use std::collections::BTreeSet;

use history::{FaultScope, Nanos, RunEntry, ScheduledFault};

use crate::common::{Folder, assert_has, has_server};

/// Three servers and three colocated sides, or a single coordinator. They do not share their data, which the final reads show.
fn cuts(side: &str) -> Vec<BTreeSet<(String, String)>> {
    let dir = Folder::in_memory();
    dir.write(
        "pairs.toml",
        &format!(
            "name = 'pairs'
             clients = 'main'
             election_timeout = '100ms'
             client.redis = {{ read = 'GET {{key}}', write = 'SET {{key}} {{value}}' }}
             role.main = {{ from = 'redis', nodes = 3 }}
             role.side = {{ from = 'redis', {side} }}"
        ),
    );
    dir.run(
        1,
        "run ./pairs.toml --clients n1 --rate 20 --time-limit 2s --extend 0 --seed 1 --faults partition",
    );

    let cut = |seed: u64| ScheduledFault {
        at: Nanos::from_millis(300 * seed),
        duration: Nanos::from_millis(100),
        kind: "partition".into(),
        selector: "halves of main".into(),
        seed,
    };
    dir.rerun_with(1, 2500, &Vec::from_iter((1..=6).map(cut)));

    let (entries, _) = history::read_run_entries(&dir.latest().nemesis()).unwrap();
    let links = |entry: RunEntry| match entry.scope? {
        FaultScope::Links { links, .. } => Some(BTreeSet::from_iter(links)),
        _ => None,
    };
    entries.into_iter().filter_map(links).collect()
}

#[test]
fn cut_with_two_sides_has_every_node_on_one_and_keeps_hosts_together() {
    if !has_server("redis-server", "redis-server") {
        return;
    }
    let has =
        |cut: &BTreeSet<(String, String)>, from: &str, to: &str| cut.contains(&(from.into(), to.into()));

    let colocated = cuts("nodes = 3, colocated = true");
    assert!(!colocated.is_empty());
    for cut in &colocated {
        assert!(cut.len() == 16 && has(cut, "side1", "main2") && !has(cut, "side1", "main1"), "{cut:?}");
    }

    let alone = cuts("nodes = 1");
    assert!(!alone.is_empty());
    assert!(alone.iter().all(|cut| has(cut, "side1", "main1") != has(cut, "side1", "main2")), "{alone:?}");
}

#[test]
fn colocated_node_stays_with_its_main_node_unless_the_scenario_names_a_role() {
    if !has_server("redis-server", "redis-server") {
        return;
    }

    let dir = Folder::in_memory();
    dir.write(
        "pairs.toml",
        "name = 'pairs'
         clients = 'main'
         client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }
         role.main = { from = 'redis', nodes = 2 }
         role.side = { from = 'redis', nodes = 2, colocated = true }",
    );

    // There is one probe for each direction of a link.
    for (pick, expected) in [
        ("follower", ["isolate A: 8 probes", "cut A -> B: 4 probes"]),
        ("main", ["isolate A: 6 probes", "cut A -> B: 1 probe"]),
    ] {
        dir.write("cut.scenario", &format!("pick {pick} as A; others as B; isolate A; cut A -> B"));
        let load = "--clients n1 --rate 20 --time-limit 8s --extend 0 --seed 1";

        // The nodes do not share their data, which the final reads show.
        dir.run(1, &format!("run ./pairs.toml {load} --faults scenario:./cut.scenario"));

        assert_has(&dir.read("store/latest/nemesis.jsonl"), &expected);
    }
}
