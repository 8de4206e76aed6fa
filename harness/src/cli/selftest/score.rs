//! `shakedown selftest --score FILE`: the detection rate, which is the share of the mutants that runs of users detect.
//!
//! The runs that FILE lacks are a campaign in a temporary directory. FILE is saved after each run, so a measurement can be
//! interrupted and continued. Seeds are the outer loop, so that all mutants have the same number of runs.

mod page;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, bail};
use checker::raft_trace::{self, situations};
use checker::{CheckOutcome, RunOutcome, Verdict};
use history::RunPaths;
use internal::text::count;
use parking_lot::Mutex;
use reports::campaign::RunResult;
use serde::{Deserialize, Serialize};

use super::{Args, Variant};
use crate::campaign::cells::PlannedCell;
use crate::campaign::collect;
use crate::campaign::directory::Directory;
use crate::campaign::plan::CampaignPlan;
use crate::campaign::runner::{self, Settings};
use crate::run::record::environment;
use crate::store::{Record, read_json, write_json};
use crate::{exit, judge};

/// The revision of the source. A build does not know it by itself, because every commit would then lead to another build.
const REVISION: Option<&str> = option_env!("SHAKEDOWN_REVISION");

/// What a user spends on a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Effort {
    /// `shakedown run` without options.
    Default,
    /// The same with kills, pauses and partitions at random times only.
    Random,
    /// The default time with all faults that a correct server survives.
    All,
    /// Two minutes with all faults that a correct server survives.
    Mix,
    /// A crash sweep of a minute, for mutants that most default runs miss.
    Crashes,
    /// Two minutes of mostly generated scenarios, for those that the sweep misses too.
    Situations,
    /// Runs that aim at known mistakes: scenarios, and special options.
    Directed,
}

impl Effort {
    /// Those whose runs depend on the results of the others, in their order.
    const LATER: [Self; 3] = [Self::Crashes, Self::Situations, Self::Directed];

    /// The options of its runs of a mutant; without one, of all its runs.
    fn lines(self, mutant: Option<&str>) -> Vec<&'static str> {
        let is_for = |run: &&Directed| mutant.is_none_or(|mutant| run.mutants.contains(&mutant));
        match self {
            Self::Default => vec![""],
            Self::Random => vec!["--nemesis kill,pause,partition"],
            Self::Mix => vec!["--nemesis all --time-limit 2m --fail-fast"],
            Self::All => vec!["--nemesis all"],
            Self::Crashes => vec!["--crashes --disk strict --budget 1m --jobs 2 --fail-fast"],
            Self::Situations => {
                vec!["--nemesis all --situations 90 --rate 200 --time-limit 2m --extend 0 --fail-fast"]
            }
            Self::Directed => DIRECTED.iter().filter(is_for).map(|run| run.options).collect(),
        }
    }
}

/// All results so far.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Score {
    schema: u32,
    /// The machine of the last measurement.
    environment: BTreeMap<String, String>,
    runs: Vec<Scored>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Scored {
    effort: Effort,
    /// The options after `shakedown run`.
    options: String,
    mutant: Option<String>,
    seed: u64,
    /// The revision of the source, if the build knows it.
    commit: String,
    outcome: RunOutcome,
    reason: String,
    /// The checks that found a violation.
    checks: Vec<String>,
    /// The time from the start of the load to the anomaly that clients saw.
    seconds: Option<f64>,
    /// How often the run reached situations in which mistakes matter.
    situations: BTreeMap<String, u64>,
}

impl Scored {
    fn is_violation(&self) -> bool {
        self.outcome == RunOutcome::Violation
    }

    /// Whether the violation shows without the traces, which only the Raft server writes.
    fn is_detected(&self) -> bool {
        self.is_violation() && self.checks.iter().any(|check| check != raft_trace::NAME)
    }
}

impl Score {
    fn of(&self, mutant: Option<&str>) -> impl Iterator<Item = &Scored> {
        self.runs.iter().filter(move |run| run.mutant.as_deref() == mutant)
    }

    fn has_detected(&self, mutant: Option<&str>) -> bool {
        self.of(mutant).any(Scored::is_detected)
    }

    /// Whether most default runs detect it, or the three further minutes of `crashes` and `situations` do.
    fn is_detected_in_minutes(&self, mutant: Option<&str>) -> bool {
        [Effort::Default, Effort::Crashes, Effort::Situations].into_iter().any(|effort| {
            let runs = || self.of(mutant).filter(|run| run.effort == effort);
            2 * runs().filter(|run| run.is_detected()).count() > runs().count()
        })
    }

    /// The runs that it lacks. Directed runs are made for mutants that the other runs did not detect.
    fn missing(&self, seeds: Range<u64>, efforts: &[Effort], variants: &[Variant]) -> Vec<Planned> {
        let mut planned = Vec::new();
        let first_seed = seeds.start;
        for (seed, effort) in seeds.flat_map(|seed| efforts.iter().map(move |effort| (seed, *effort))) {
            let is_wanted = |variant: &&Variant| match effort {
                Effort::Directed => !self.has_detected(variant.mutant),
                Effort::Crashes | Effort::Situations => {
                    seed == first_seed && !self.is_detected_in_minutes(variant.mutant)
                }
                _ => true,
            };
            for &Variant { mutant, .. } in variants.iter().filter(is_wanted) {
                let known = || self.of(mutant).filter(|run| (run.effort, run.seed) == (effort, seed));
                let due =
                    effort.lines(mutant).into_iter().filter(|line| known().all(|run| run.options != *line));
                planned.extend(due.map(|options| Planned { effort, options, mutant, seed }));
            }
        }
        planned
    }

    /// Makes the runs as a campaign, and adds each to the file. Returns whether the user interrupted it.
    fn carry_out(&mut self, runs: &[Planned], settings: Settings, file: &Path) -> anyhow::Result<bool> {
        println!("{:>12} {}, {} at a time", "Measuring", count(runs.len(), "run"), settings.jobs);
        let cells = runs.iter().map(|run| Ok((run.cell()?, run.seed))).collect::<anyhow::Result<Vec<_>>>()?;
        let folder = tempfile::tempdir().context("cannot create a temporary directory")?;
        let directory = Directory::open(folder.path(), CampaignPlan::of_runs("selftest", &cells), false)?;
        let score = Mutex::new(self);
        runner::run(&directory, settings, &|run, result| {
            let Some(dir) = &result.directory else { bail!("a run left no result: {}", result.reason) };
            let scored =
                runs[run.run as usize - 1].scored(&RunPaths::new(folder.path().join(dir)), result)?;
            // A thousand run directories would fill the disk.
            collect::clear(&directory.store(run));
            let mut score = score.lock();
            score.runs.push(scored);
            write_json(file, &**score)
        })
    }
}

/// Makes the runs of some `variants` that are missing in the file, and writes the page about `all`.
pub(super) fn measure(args: &Args, file: &Path, variants: &[Variant], all: &[Variant]) -> anyhow::Result<u8> {
    let runs = if file.exists() { read_json::<Score>(file)?.runs } else { Vec::new() };
    let mut score = Score { schema: 1, environment: environment(), runs };
    let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = args.jobs.map_or(2 * processors, NonZeroUsize::get);
    if REVISION.is_none() {
        eprintln!("{:>12} the results will not name a commit: set SHAKEDOWN_REVISION for the build", "note:");
    }
    let (began, mut interrupted) = (Instant::now(), false);
    let first = Vec::from_iter(args.effort.iter().copied().filter(|effort| !Effort::LATER.contains(effort)));
    let later = Effort::LATER.into_iter().filter(|effort| args.effort.contains(effort));
    for efforts in [first].into_iter().chain(later.map(|effort| vec![effort])) {
        let budget = args.time_limit.map(|limit| limit.saturating_sub(began.elapsed()));
        if !efforts.is_empty() && !interrupted {
            let missing = score.missing(args.seeds(), &efforts, variants);
            interrupted = score.carry_out(&missing, Settings { jobs, budget, shard: None }, file)?;
        }
    }
    if let Some(page) = &args.page {
        std::fs::write(page, score.page(all)).with_context(|| format!("cannot write {}", page.display()))?;
    }
    Ok(match (score.has_false_alarm(variants), interrupted) {
        (true, _) => exit::VIOLATION,
        (false, true) => exit::INTERRUPTED,
        (false, false) => exit::VALID,
    })
}

/// A run that is not made yet.
struct Planned {
    effort: Effort,
    options: &'static str,
    mutant: Option<&'static str>,
    seed: u64,
}

impl Planned {
    fn cell(&self) -> anyhow::Result<PlannedCell> {
        // A sweep reads no traces.
        let ignores_traces = (self.effort != Effort::Crashes).then_some("--ignore-traces");
        let words = ["raft"].into_iter().chain(ignores_traces).chain(self.options.split_whitespace());
        let arguments = words.map(str::to_owned).chain(self.mutant.map(|id| format!("--mutant={id}")));
        Ok(PlannedCell::of(self.mutant, arguments.collect())?.0)
    }

    fn scored(&self, paths: &RunPaths, result: &RunResult) -> anyhow::Result<Scored> {
        let verdict: Verdict = read_json(&paths.verdict())?;
        let run = Record::read(paths)?;
        let failed = verdict.checks.iter().filter(|check| check.outcome == CheckOutcome::Violation);
        let mut checks: Vec<String> = failed.map(|check| check.name.clone()).collect();
        checks.dedup();
        let traces = if run.crashes.is_some() { Vec::new() } else { judge::traces(paths, &run.info.nodes) };
        let counted = situations(&traces).context("cannot read the traces")?;
        Ok(Scored {
            effort: self.effort,
            options: self.options.to_owned(),
            mutant: self.mutant.map(str::to_owned),
            seed: self.seed,
            commit: REVISION.unwrap_or_default().to_owned(),
            outcome: verdict.outcome,
            reason: verdict.reason,
            checks,
            seconds: result.detected_s,
            situations: counted.into_iter().map(|(name, count)| (name.to_owned(), count)).collect(),
        })
    }
}

/// A run that aims at mistakes that other runs seldom meet, and the mutants that it is for.
struct Directed {
    mutants: &'static [&'static str],
    /// The options after `shakedown run`.
    options: &'static str,
    /// The situation in which the mistake shows.
    situation: &'static str,
}

const DIRECTED: &[Directed] = &[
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
        options: "--nemesis clock,partition",
        situation: "the time of day jumps back while a leader that was cut off has a lease",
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurement_goes_on_with_the_runs_that_the_file_lacks() {
        let variant = |mutant, is_safe| Variant { mutant, title: "", is_safe };
        let variants = [variant(None, true), variant(Some("A1"), false), variant(Some("A2"), false)];
        let efforts = [Effort::Default, Effort::Directed];
        let known = page::tests::run(Effort::Default, Some("A1"), 1, &[raft_trace::NAME]);
        let score = Score { schema: 1, environment: BTreeMap::new(), runs: vec![known] };
        let missing = score.missing(1..3, &efforts, &variants);
        let count = |effort, mutant| {
            missing.iter().filter(|planned| (planned.effort, planned.mutant) == (effort, mutant)).count()
        };
        assert_eq!((count(Effort::Default, Some("A1")), count(Effort::Default, Some("A2"))), (1, 2));
        assert_eq!((count(Effort::Directed, Some("A1")), count(Effort::Directed, Some("A2"))), (0, 2));
        assert_eq!(count(Effort::Directed, None), 2 * DIRECTED.len());
    }

    #[test]
    fn further_minutes_go_once_to_the_mutants_that_most_default_runs_miss() {
        let variants = ["A1", "A2"].map(|id| Variant { mutant: Some(id), title: "", is_safe: false });
        let run = |id, seed, checks: &[&str]| page::tests::run(Effort::Default, Some(id), seed, checks);
        let runs = vec![run("A1", 1, &["crash"]), run("A2", 1, &["crash"]), run("A2", 2, &[])];
        let score = Score { schema: 1, environment: BTreeMap::new(), runs };

        let missing = score.missing(1..4, &[Effort::Situations], &variants);
        assert_eq!(Vec::from_iter(missing.iter().map(|run| (run.mutant, run.seed))), [(Some("A2"), 1)]);
    }

    #[test]
    fn page_shows_the_mutants_that_were_not_selected() {
        let dir = tempfile::tempdir().unwrap();
        let (file, page) = (dir.path().join("score.json"), dir.path().join("page.md"));
        let shown = &["A1", "A2"].map(|id| Variant { mutant: Some(id), title: "", is_safe: false });
        let args = Args { page: Some(page.clone()), effort: Vec::new(), ..clap::Parser::parse_from([""]) };
        measure(&args, &file, &shown[..1], shown).unwrap();
        let text = std::fs::read_to_string(page).unwrap();
        assert!(text.contains("| A1 |") && text.contains("| A2 |"), "{text}");
    }
}
