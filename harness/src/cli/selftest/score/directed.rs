//! Runs that aim at mistakes that other runs seldom meet.

/// A run, and the mutants that it is for.
pub(super) struct Directed {
    pub(super) mutants: &'static [&'static str],
    /// The options after `shakedown run`.
    pub(super) options: &'static str,
    /// The situation in which the mistake shows.
    pub(super) situation: &'static str,
}

pub(super) const DIRECTED: &[Directed] = &[
    Directed {
        mutants: &["A2"],
        options: "--nemesis kill:voted,partition --time-limit 60s",
        situation: "a node restarts after it has voted and before it hears from the new leader",
    },
    Directed {
        mutants: &["A5"],
        options: "--nemesis message,kill --time-limit 60s",
        situation: "a vote reply arrives twice, and no majority has voted",
    },
    Directed {
        mutants: &["A12"],
        options: "--nemesis scenario:shorter-later-log --workload availability --time-limit 60s",
        situation: "only nodes with a longer log of an older term can elect the candidate: the cluster is unavailable",
    },
    Directed {
        mutants: &["A15"],
        options: "--nemesis scenario:disruptive-server --workload availability --nodes 3 --time-limit 60s",
        situation: "a node that hears no leader deposes it again and again: the cluster is unavailable",
    },
    Directed {
        mutants: &["B1"],
        options: "--nemesis scenario:raft-figure-8 --time-limit 60s",
        situation: "a leader finds entries of an earlier term on a majority, and dies",
    },
    Directed {
        mutants: &["B9", "G7"],
        options: "--nemesis power,partition --time-limit 60s",
        situation: "a node loses power soon after a write, or after it has replaced entries",
    },
    Directed {
        mutants: &["G2"],
        options: "--nemesis power,kill --nodes 3 --rate 3000 --concurrency 60 --time-limit 60s",
        situation: "a node loses power while it writes a large batch, and restarts again later",
    },
    Directed {
        mutants: &["C6"],
        options: "--nemesis scenario:isolated-leader-reads,clock --workload register --nodes 3 --time-limit 60s",
        situation: "the time of day jumps while a leader that was cut off has a lease",
    },
    Directed {
        mutants: &["E4"],
        options: "--nemesis scenario:minority-long-tail --node-arg=--snapshot-entries=100 --time-limit 60s",
        situation: "a node with more uncommitted entries than a snapshot covers is sent this snapshot",
    },
    Directed {
        mutants: &["E5"],
        options: "--nemesis message,kill --node-arg=--snapshot-entries=100 --time-limit 60s",
        situation: "a snapshot arrives late",
    },
    Directed {
        mutants: &["E12"],
        options: "--nemesis kill:storing-snapshot,slow-disk --node-arg=--snapshot-entries=100 --time-limit 60s",
        situation: "a node dies between two steps of storing a snapshot",
    },
    Directed {
        mutants: &["F5", "F7"],
        options: "--nemesis scenario:lost-member-changes --time-limit 60s",
        situation: "a leader that was cut off is asked for two changes of members, and commits neither",
    },
    Directed {
        mutants: &["G4", "G5"],
        options: "--nemesis bit-flip --nodes 3 --time-limit 60s",
        situation: "stored data changes, at the end of the log or before",
    },
    Directed {
        mutants: &["G6"],
        options: "--nemesis power --disk strict --time-limit 60s",
        situation: "a node loses power soon after it has begun a new file",
    },
];
