//! Written scenarios: `tests/scenarios/*.txt`.
//!
//! A file is a list of commands at the left margin; the indented lines below a command are the expected
//! effects. Comments start with `#`. `UPDATE_EXPECT=1 cargo test -p node` rewrites the expected effects.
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

use node::raft::Limits;

use crate::world::{MAX_DELIVERIES, World};

impl World {
    fn run(&mut self, command: &str) -> String {
        let words: Vec<&str> = command.split_whitespace().collect();
        let node = |at: usize| -> u16 { words[at].parse().expect("a node number") };
        match (words[0], words.len()) {
            ("cluster", 2) => self.create(node(1)),
            ("pass", 2) => self.each(|world, member| world.pass(member, u64::from(node(1)))),
            ("pass", 3) => self.pass(node(2), u64::from(node(1))),
            ("campaign", 2) => self.campaign(node(1)),
            ("cluster", 3) => {
                self.lease_reads = words[2] == "leases";
                if words[2] == "one-by-one" {
                    self.limits = Limits { append_bytes: 1, inflight_messages: 1, ..self.limits };
                }
                self.create(node(1));
                if self.lease_reads {
                    // Wait until the nodes may vote: a restart counts as a lease.
                    self.each(|world, member| world.pass(member, 150));
                }
            }
            ("turn-back", 3) => self.member(node(1)).now.0 -= u64::from(node(2)),
            ("mutant", 2) => self.mutant = Some(node::Mutant::parse(words[1]).expect("a catalogued id")),
            ("deliver", 1) => self.deliver(MAX_DELIVERIES),
            ("deliver", 2) => self.deliver(usize::from(node(1))),
            ("elect", 2) => self.elect(node(1)),
            ("leader", 2) => self.elect_silently(node(1)),
            ("cut", 3) => self.cut_link(node(1), node(2)),
            ("isolate", 2) => self.each(|world, member| world.cut_link(node(1), member)),
            ("heal", 1) => self.cut.clear(),
            ("hold", 3) => drop(self.held.insert((node(1), node(2)))),
            ("release", 3) => drop(self.held.remove(&(node(1), node(2)))),
            ("limit", 3) => self.limit(words[1], usize::from(node(2))),
            ("disk", 3) => {
                let member = self.member(node(1));
                (member.slow_disk, member.slow_snapshots) = (words[2] == "slow", words[2] != "ok");
            }
            ("pause", 2) => self.member(node(1)).is_paused = true,
            ("resume", 2) => self.resume(node(1)),
            ("crash", 2) => self.crash(node(1)),
            ("restart", 2) => self.restart(node(1)),
            ("lose", 2) => self.lose(node(1)),
            ("propose", 3) => self.propose(node(1), words[2]),
            ("read", 2) => self.read(node(1)),
            ("log", 3..) => {
                self.start_with(node(1), words[2..].iter().map(|term| term.parse().expect("a term")))
            }
            ("show", 1) => self.show(),
            ("join", 2) => self.join(node(1)),
            ("change", 3..) => self.change(node(1), &words[2..]),
            ("transfer", 3) => self.transfer(node(1), node(2)),
            ("snapshot", 2) => self.snapshot(node(1)),
            _ => panic!("unknown command: {command}"),
        }
        std::mem::take(&mut self.output)
    }
}

/// The scenario with its expected effects replaced by the actual ones.
fn replay(text: &str) -> String {
    let mut world = World::new();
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
