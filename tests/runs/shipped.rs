//! What the descriptions that come with shakedown rely on. `cargo xtask systems` runs them all.

use crate::common::{Folder, assert_has, has_server};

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
        let load = "--clients n1 --rate 20 --time-limit 3s --extend 0 --seed 1";

        // The nodes do not share their data, which the final reads show.
        dir.run(1, &format!("run ./pairs.toml {load} --nemesis scenario:./cut.scenario"));

        assert_has(&dir.read("store/latest/nemesis.jsonl"), &expected);
    }
}
