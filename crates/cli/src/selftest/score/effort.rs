//! The kinds of test whose detection rates are measured, and their options.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The `--budget` of [`Effort::Explore`].
pub(super) const EXPLORATION: Duration = Duration::from_secs(120);

/// What a user spends on a test. The results of an effort decide which runs the later ones make.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    clap::ValueEnum,
    strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Effort {
    /// `shakedown run` without options.
    Default,
    /// The same with kills, pauses and partitions at random times only.
    Random,
    /// The default time with all faults that a correct server survives.
    All,
    /// Two minutes with all faults that a correct server survives.
    Mix,
    /// A crash test of a minute, for bugs that most default runs miss.
    Crashes,
    /// Two minutes of mostly generated scenarios, for those that the crash test misses too.
    Situations,
    /// A default run of three minutes, for those that are still missed.
    Long,
    /// Runs that aim at known mistakes: scenarios, and special options.
    Directed,
    /// Two minutes of exploring, for bugs that no exploration has found.
    Explore,
    /// Default runs with new seeds, for the CPU time that exploring had for the same bug.
    Repeated,
}

impl Effort {
    /// Whether its runs depend on earlier results.
    pub(super) fn is_for_misses(self) -> bool {
        self >= Self::Crashes
    }

    /// The options of its runs of a mutant; without one, of all its runs.
    pub(super) fn lines(self, mutant: Option<&str>) -> Vec<&'static str> {
        let is_for = |run: &&Directed| mutant.is_none_or(|mutant| run.mutants.contains(&mutant));
        vec![match self {
            Self::Default | Self::Repeated => "",
            Self::Random => "--faults kill,pause,partition",
            Self::All => "--faults all",
            Self::Mix => "--faults all --time-limit 2m",
            Self::Crashes => "--crashes --disk strict --budget 1m --jobs 2",
            Self::Situations => "--faults all --situations 90 --rate 200 --time-limit 2m --extend 0",
            Self::Long => "--time-limit 3m --extend 0",
            Self::Explore => "--explore --budget 2m",
            Self::Directed => return DIRECTED.iter().filter(is_for).map(|run| run.options).collect(),
        }]
    }
}

/// A run that aims at mistakes that other runs seldom meet, and the mutants that it is for.
pub(super) struct Directed {
    pub(super) mutants: &'static [&'static str],
    /// The options after `shakedown run`.
    options: &'static str,
    /// The situation in which the mistake shows.
    pub(super) situation: &'static str,
}

pub(super) const DIRECTED: &[Directed] = &[
    Directed {
        mutants: &["A2"],
        options: "--faults kill:voted,partition --time-limit 60s",
        situation: "a node restarts after it has voted and before it hears from the new leader",
    },
    Directed {
        mutants: &["A5"],
        options: "--faults message,kill --time-limit 60s",
        situation: "a vote reply arrives twice, and no majority has voted",
    },
    Directed {
        mutants: &["A12"],
        options: "--faults scenario:shorter-later-log --workload availability --time-limit 60s",
        situation: "only nodes with a longer log of an older term can elect the candidate: the cluster is unavailable",
    },
    Directed {
        mutants: &["A15"],
        options: "--faults scenario:disruptive-server --workload availability --nodes 3 --time-limit 60s",
        situation: "a node that hears no leader deposes it again and again: the cluster is unavailable",
    },
    Directed {
        mutants: &["B1"],
        options: "--faults scenario:raft-figure-8 --time-limit 60s",
        situation: "a leader finds entries of an earlier term on a majority, and dies",
    },
    Directed {
        mutants: &["B9", "G7"],
        options: "--faults power,partition --time-limit 60s",
        situation: "a node loses power soon after a write, or after it has replaced entries",
    },
    Directed {
        mutants: &["G2"],
        options: "--faults power,kill --nodes 3 --rate 3000 --concurrency 60 --time-limit 60s",
        situation: "a node loses power while it writes a large batch, and restarts again later",
    },
    Directed {
        mutants: &["C6"],
        options: "--faults clock,partition",
        situation: "the time of day jumps back while a leader that was cut off has a lease",
    },
    Directed {
        mutants: &["E4"],
        options: "--faults scenario:minority-long-tail --node-arg=--snapshot-entries=100 --time-limit 60s",
        situation: "a node with more uncommitted entries than a snapshot covers is sent this snapshot",
    },
    Directed {
        mutants: &["E5"],
        options: "--faults message,kill --node-arg=--snapshot-entries=100 --time-limit 60s",
        situation: "a snapshot arrives late",
    },
    Directed {
        mutants: &["E12"],
        options: "--faults kill:storing-snapshot,slow-disk --node-arg=--snapshot-entries=100 --time-limit 60s",
        situation: "a node dies between two steps of storing a snapshot",
    },
    Directed {
        mutants: &["F5", "F7"],
        options: "--faults scenario:lost-member-changes --time-limit 60s",
        situation: "a leader that was cut off is asked for two changes of members, and commits neither",
    },
    Directed {
        mutants: &["G4", "G5"],
        options: "--faults bit-flip --nodes 3 --time-limit 60s",
        situation: "stored data changes, at the end of the log or before",
    },
    Directed {
        mutants: &["G6"],
        options: "--faults power --disk strict --time-limit 60s",
        situation: "a node loses power soon after it has begun a new file",
    },
];
