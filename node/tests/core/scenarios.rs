//! Written scenarios: `tests/scenarios/*.txt`.
//!
//! A file is a list of commands at the left margin; the indented lines below a command are the expected
//! effects. Comments start with `#`. `UPDATE_EXPECT=1 cargo test --release -p node` rewrites the expected effects.
//!
//! | command | meaning |
//! |---|---|
//! | `cluster 3` | three empty nodes, 1 to 3; with `one-by-one` an append has one entry and waits for the previous one, with `leases` leaders use lease reads |
//! | `turn-back 1 200` | sets the wall clock of 1 back by 200 ms; only affects a mutant |
//! | `mutant B2` | the mutant that all nodes run, before `cluster`; such files are in `tests/scenarios/mutants` and need the feature `mutants` |
//! | `pass 150`, `pass 150 2` | time passes at all nodes, or at one, in ticks of 10 ms |
//! | `campaign 2` | time passes at node 2 until its election timeout |
//! | `deliver` | delivers messages and syncs writes until none are left |
//! | `deliver 4` | the same, but at most four messages |
//! | `elect 2` | node 2 campaigns, and messages are delivered until it is the leader |
//! | `leader 1` | node 1 is elected and all nodes know it; prints nothing |
//! | `cut 1 2`, `isolate 1`, `heal` | links drop their messages, or work again |
//! | `hold 1 2`, `release 1 2` | messages from 1 to 2 are delayed, or released |
//! | `limit pending-bytes 100` | changes a limit of all nodes, before `cluster` |
//! | `disk 1 slow`, `disk 1 ok` | writes of 1 do not become durable, or do; with `slow-snapshots` only its snapshots do not |
//! | `pause 1`, `resume 1` | inputs of 1 wait, and are processed in one step |
//! | `crash 1`, `restart 1` | drops unsynced data; starts from the disk |
//! | `lose 1` | node 1 restarts with an empty disk |
//! | `propose 1 x=1`, `read 1` | a request of a client |
//! | `log 2 1 1 4` | node 2 restarts with a stored log of entries of these terms |
//! | `join 4` | starts a node with an empty disk; unless it is a founder, it waits to be added |
//! | `change 1 +4 ^3 -2` | an operator requests a membership change at node 1: adds a learner, promotes one, removes a member |
//! | `transfer 1 2` | an operator requests a leadership transfer from 1 to 2 |
//! | `snapshot 1` | node 1 makes a snapshot of its applied state and compacts its whole log |
//! | `show` | prints the state of all nodes |
//!
//! A line that begins with `WRONG` reports a violation of a safety property (`safety`), or a stale read.
//!
//! Election timeouts are not random: that of node `n` is 150 ms plus `n` times 18.75 ms.

use std::path::Path;

use super::world::World;

/// The scenario with its expected effects replaced by the actual ones.
fn replay(text: &str) -> String {
    let mut world = World::default();
    let mut replayed = String::new();
    for line in text.lines().filter(|line| !line.starts_with("  ")) {
        replayed.push_str(line);
        replayed.push('\n');
        if !line.is_empty() && !line.starts_with('#') {
            replayed.push_str(&world.run(line));
        }
    }
    replayed
}

/// Replays all files in a directory and returns the results.
fn replay_all(folder: &str) -> Vec<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let files = std::fs::read_dir(directory).expect("the scenarios are there");
    let paths = files.map(|file| file.expect("a readable directory").path());
    paths.filter(|path| path.is_file()).map(|path| replay_file(&path)).collect()
}

fn replay_file(path: &Path) -> String {
    let text = std::fs::read_to_string(path).expect("a readable scenario");
    let replayed = replay(&text);
    expect_test::expect_file![path].assert_eq(&replayed);
    replayed
}

#[test]
fn scenarios_have_the_expected_effects() {
    let replayed = replay_all("tests/scenarios");
    assert!(replayed.len() >= 7, "only {} scenarios found", replayed.len());
    let wrong = replayed.iter().filter(|text| text.contains("\n  WRONG")).count();
    assert_eq!(wrong, 1, "only the scenario with clocks beyond the limit for leases violates a property");
}

/// Some mutants are hardly ever detected by random faults. The catalogue assigns them to written scenarios.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_detect_their_mutants() {
    use node::{Detector, Mutant};

    let replayed = replay_all("tests/scenarios/mutants");
    assert!(replayed.iter().all(|text| text.contains("\n  WRONG")));
    for mutant in Mutant::ALL {
        let command = format!("mutant {mutant:?}\n");
        let is_written = replayed.iter().any(|text| text.contains(&command));
        assert_eq!(is_written, mutant.detected_by().contains(&Detector::Scenario), "{mutant:?}");
    }
}

/// The only voter forgets its second term and its log, and wins that term again.
#[test]
fn log_of_a_leader_is_checked_at_each_of_its_elections() {
    let output = replay("cluster 1\nleader 1\npropose 1 x\ndeliver\nrestart 1\nleader 1\nlog 1 1\nelect 1");
    assert!(output.contains("WRONG: its log lacks the committed 2/1 x"), "{output}");
}
