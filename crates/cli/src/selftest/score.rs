//! `shakedown selftest --score FILE`: the detection rate, which is the share of deliberate bugs that tests of users detect.
//! The bugs are the mutants of the Raft server, and the settings of a description that expect a violation.
//!
//! This file decides which runs FILE lacks. FILE is saved after each run, so a measurement can be interrupted and continued.

mod effort;
mod page;
mod runner;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use anyhow::Context;
use checker::{Expect, RunOutcome, raft_trace};
use harness::exit::{self, usage};
use harness::files;
use harness::own_files::{self, Kind};
use harness::perform::environment;
use harness::store::read_json;
use serde::{Deserialize, Serialize};

use self::effort::EXPLORATION;
pub(super) use self::effort::Effort;
use super::{Args, Variant};

/// The runs of [`Effort::Repeated`] that are compared with the exploration of seed `n` have the seeds from `n` times this.
const REPEATED_SEEDS: u64 = 1000;

/// A server with one bug or none.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Server {
    /// The name of a description without its extension; `None` for the Raft server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    /// A mutant, or a setting of the description.
    mutant: Option<String>,
}

impl Server {
    fn of(variant: &Variant) -> Self {
        Self { target: None, mutant: variant.mutant.map(str::to_owned) }
    }

    fn target(&self) -> &str {
        self.target.as_deref().unwrap_or("raft")
    }

    fn name(&self) -> &str {
        self.mutant.as_deref().unwrap_or(self.target())
    }

    fn is_safe(&self, variants: &[Variant]) -> bool {
        self.mutant.is_none() || variants.iter().any(|variant| variant.is_safe && Self::of(variant) == *self)
    }
}

/// All results so far.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Score {
    schema: u32,
    /// The machine of the last measurement.
    environment: BTreeMap<String, String>,
    runs: Vec<Scored>,
}

/// A run, or the campaign of an exploration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Case {
    effort: Effort,
    options: String,
    #[serde(flatten)]
    server: Server,
    seed: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Scored {
    #[serde(flatten)]
    case: Case,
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
    /// Including the nodes. `None` where it was not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cpu_seconds: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    wall_seconds: Option<f64>,
}

impl Scored {
    fn is_violation(&self) -> bool {
        self.outcome == RunOutcome::Violation
    }

    /// Whether the violation shows without the traces, which only the Raft server writes.
    fn is_detected(&self) -> bool {
        self.is_violation() && self.checks.iter().any(|check| check != raft_trace::NAME)
    }

    /// The CPU time of an exploration, or what it would have been without an early end.
    fn cpu_budget_seconds(&self) -> f64 {
        let share = self.wall_seconds.map_or(1.0, |wall| wall / EXPLORATION.as_secs_f64());
        self.cpu_seconds.unwrap_or_default() / share.min(1.0)
    }
}

/// Whether more than half of some runs have a property.
fn most<'a>(runs: impl Iterator<Item = &'a Scored> + Clone, has: fn(&Scored) -> bool) -> bool {
    2 * runs.clone().filter(|run| has(run)).count() > runs.count()
}

fn cpu_seconds<'a>(runs: impl Iterator<Item = &'a Scored>) -> f64 {
    // An empty `sum` is -0.
    runs.filter_map(|run| run.cpu_seconds).fold(0.0, |sum, seconds| sum + seconds)
}

impl Score {
    fn of(&self, server: &Server) -> impl Iterator<Item = &Scored> + Clone {
        self.runs.iter().filter(move |run| run.case.server == *server)
    }

    fn with(&self, effort: Effort, server: &Server) -> impl Iterator<Item = &Scored> + Clone {
        self.of(server).filter(move |run| run.case.effort == effort)
    }

    /// Whether most default runs detect it, or the further minutes of a sweep or a longer run do.
    fn is_detected_in_minutes(&self, server: &Server) -> bool {
        let efforts = [Effort::Default, Effort::Crashes, Effort::Situations, Effort::Long];
        efforts.into_iter().any(|effort| most(self.with(effort, server), Scored::is_detected))
    }

    /// The runs that are compared with an exploration, and whether they have come to an end.
    fn repetitions(&self, exploration: &Scored) -> (Vec<&Scored>, bool) {
        let Case { server, seed, .. } = &exploration.case;
        let all =
            self.runs.iter().filter(|run| run.case.effort == Effort::Repeated && run.case.server == *server);
        let runs = Vec::from_iter(all.filter(|run| run.case.seed / REPEATED_SEEDS == *seed));

        let is_spent = cpu_seconds(runs.iter().copied()) >= exploration.cpu_budget_seconds();
        let is_full = runs.len() as u64 == REPEATED_SEEDS;
        let has_ended = is_spent || is_full || self.with(Effort::Repeated, server).any(Scored::is_detected);
        (runs, has_ended)
    }

    /// The runs of one effort that a server lacks, as far as the results so far tell.
    fn missing(&self, effort: Effort, server: &Server, seeds: Range<u64>) -> Vec<Case> {
        let known = self.with(effort, server);
        let seeds = match effort {
            Effort::Default | Effort::Random | Effort::All | Effort::Mix => seeds.collect(),
            Effort::Crashes | Effort::Situations | Effort::Long if !self.is_detected_in_minutes(server) => {
                vec![seeds.start]
            }
            Effort::Directed if server.target.is_none() && !self.of(server).any(Scored::is_detected) => {
                seeds.collect()
            }
            // Another first seed is another attempt, which repeats only the misses.
            Effort::Explore if !known.clone().any(Scored::is_detected) => vec![seeds.start],
            Effort::Repeated => {
                let next_seed = |exploration: &Scored| {
                    let (runs, has_ended) = self.repetitions(exploration);
                    let first = exploration.case.seed.checked_mul(REPEATED_SEEDS)?;
                    first.checked_add(runs.len() as u64).filter(|_| !has_ended)
                };
                Vec::from_iter(self.with(Effort::Explore, server).find_map(next_seed))
            }
            _ => Vec::new(),
        };

        let mut cases = Vec::new();
        for options in effort.lines(server.mutant.as_deref()) {
            // Only directed runs differ in their options. Those of others may have changed since they were recorded.
            let alike = known.clone().filter(|run| effort != Effort::Directed || run.case.options == options);
            let due = seeds.iter().filter(|seed| alike.clone().all(|run| run.case.seed != **seed));
            cases.extend(due.map(|&seed| Case {
                effort,
                options: options.to_owned(),
                server: server.clone(),
                seed,
            }));
        }
        cases
    }

    /// The runs that can start now. Seeds are the outer loop, so that all bugs have the same number of runs.
    fn due(&self, args: &Args, servers: &[Server], variants: &[Variant]) -> Vec<Case> {
        let mut efforts = args.effort.clone();
        efforts.sort();

        let mut due = Vec::new();
        for server in servers {
            let before = due.len();
            for &effort in &efforts {
                let must_wait = effort.is_for_misses() && due.len() > before;
                let has_nothing_to_find = effort == Effort::Repeated && server.is_safe(variants);
                if !must_wait && !has_nothing_to_find {
                    due.extend(self.missing(effort, server, args.seeds()));
                }
            }
        }
        due.sort_by_key(|case| (case.effort.is_for_misses().then_some(case.effort), case.seed));
        due
    }
}

/// Makes the runs that are missing in the file, and writes the page.
pub(super) fn measure(args: &Args, file: &Path, variants: &[Variant]) -> anyhow::Result<u8> {
    let servers = select(args, variants)?;
    if let Some(page) = &args.page {
        own_files::check(page, Kind::ScorePage)?;
    }

    let runs = if file.exists() { read_json::<Score>(file)?.runs } else { Vec::new() };
    let mut score = Score { schema: 1, environment: environment(), runs };

    // The results so far took long, so the page is written even after an error.
    let code = runner::run(args, &mut score, file, &|score| score.due(args, &servers, variants));
    if let Some(page) = &args.page {
        own_files::write(page, &score.page(variants), Kind::ScorePage)?;
    }

    let mut safe = servers.iter().filter(|server| server.is_safe(variants));
    let has_false_alarm = safe.any(|server| score.of(server).any(Scored::is_violation));
    code.map(|code| if has_false_alarm { exit::VIOLATION } else { code })
}

/// The chosen bugs, and their servers without a bug.
fn select(args: &Args, variants: &[Variant]) -> anyhow::Result<Vec<Server>> {
    let mut all = Vec::from_iter(variants.iter().map(Server::of));
    all.extend(args.description.as_deref().map(described).transpose()?.unwrap_or_default());

    let is_named = |server: &Server, name: &String| name == server.name() || name == server.target();
    if let Some(unknown) = args.only.iter().find(|name| !all.iter().any(|server| is_named(server, name))) {
        let known = Vec::from_iter(all.iter().map(Server::name)).join(", ");
        return Err(usage(format!("--only {unknown}: known are {known}")));
    }

    let is_chosen =
        |server: &Server| args.only.is_empty() || args.only.iter().any(|name| is_named(server, name));
    let is_control = |server: &Server| {
        server.mutant.is_none() && all.iter().any(|other| other.target == server.target && is_chosen(other))
    };
    Ok(all.iter().filter(|server| is_chosen(server) || is_control(server)).cloned().collect())
}

/// The server of a description, and its settings that expect a violation.
fn described(file: &Path) -> anyhow::Result<Vec<Server>> {
    let text = files::read_input(file, files::RECORD_LIMIT_MIB)?;
    let description: toml::Table =
        toml::from_str(&text).map_err(|error| usage(format!("{}: {error}", file.display())))?;
    let target = file.file_stem().context("the description has no name")?.to_string_lossy();

    let settings = description.get("settings").and_then(toml::Value::as_table).into_iter().flatten();
    let bugs = settings.filter(|(_, setting)| {
        let expect = setting.get("expect").and_then(toml::Value::as_str);
        matches!(expect.map(str::parse), Some(Ok(Expect::Violation(_))))
    });
    let mutants = [None].into_iter().chain(bugs.map(|(name, _)| Some(name.clone())));
    Ok(mutants.map(|mutant| Server { target: Some(target.to_string()), mutant }).collect())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    pub(super) const VARIANTS: [Variant; 3] = [
        Variant { mutant: None, title: "the unmodified server", is_safe: true },
        Variant { mutant: Some("A1"), title: "forgets", is_safe: false },
        Variant { mutant: Some("A5"), title: "counts twice", is_safe: false },
    ];
    pub(super) const FOUND: &[&str] = &["linearizable"];

    /// A run of a minute and 10 s of CPU time. Names that begin with `m` are settings.
    pub(super) fn run(effort: Effort, mutant: &str, seed: u64, checks: &[&str]) -> Scored {
        let target = mutant.starts_with('m').then(|| "mistakes".to_owned());
        let server = Server { target, mutant: (!mutant.is_empty()).then(|| mutant.to_owned()) };
        Scored {
            case: Case { effort, options: effort.lines(None)[0].to_owned(), server, seed },
            commit: "abc".to_owned(),
            outcome: if checks.is_empty() { RunOutcome::Valid } else { RunOutcome::Violation },
            reason: String::new(),
            checks: checks.iter().map(|check| (*check).to_owned()).collect(),
            seconds: (!checks.is_empty()).then_some(7.2),
            situations: BTreeMap::from([("elections".to_owned(), 5)]),
            cpu_seconds: Some(10.0),
            wall_seconds: Some(60.0),
        }
    }

    fn args(line: &str) -> Args {
        Args::parse_from(["selftest", "--score=score.json"].into_iter().chain(line.split(' ')))
    }

    fn due(line: &str, runs: &[Scored]) -> String {
        let score = Score { runs: runs.to_vec(), ..Score::default() };
        let due = score.due(&args(line), &VARIANTS.each_ref().map(Server::of), &VARIANTS);
        Vec::from_iter(due.iter().map(Case::name)).join(" ")
    }

    #[test]
    fn measurement_goes_on_with_the_runs_that_the_file_lacks() {
        let runs = [run(Effort::Default, "A1", 1, &[]), run(Effort::Default, "", 2, &[])];
        assert_eq!(
            due("--effort default --seeds 2", &runs),
            "default-raft-1 default-A5-1 default-A1-2 default-A5-2"
        );
    }

    #[test]
    fn efforts_for_misses_wait_for_the_default_runs_and_have_one_seed() {
        let runs = [
            run(Effort::Default, "A1", 1, FOUND),
            run(Effort::Default, "A1", 2, FOUND),
            run(Effort::Default, "A5", 1, FOUND),
            run(Effort::Default, "A5", 2, &[raft_trace::NAME]),
            run(Effort::Default, "", 1, &[]),
        ];
        assert_eq!(due("--effort long,default --seeds 2", &runs), "default-raft-2 long-A5-1");
        assert_eq!(
            due("--effort explore,default --seeds 2", &runs),
            "default-raft-2 explore-A1-1 explore-A5-1"
        );
    }

    #[test]
    fn further_exploration_repeats_only_the_misses() {
        let runs = [run(Effort::Explore, "A1", 1, FOUND), run(Effort::Explore, "A5", 1, &[])];
        assert_eq!(due("--effort explore --seed 2", &runs), "explore-raft-2 explore-A5-2");
    }

    #[test]
    fn default_runs_are_repeated_until_a_find_or_for_two_minutes_of_the_cpu_rate_of_exploring() {
        let mut runs = Vec::from(["", "A1", "A5"].map(|mutant| run(Effort::Explore, mutant, 1, &[])));
        assert_eq!(due("--effort repeated", &runs), "repeated-A1-1000 repeated-A5-1000");

        runs.extend([run(Effort::Repeated, "A1", 1000, FOUND), run(Effort::Repeated, "A5", 1000, &[])]);
        assert_eq!(due("--effort repeated", &runs), "repeated-A5-1001");

        runs.push(run(Effort::Repeated, "A5", 1001, &[]));
        assert_eq!(due("--effort repeated", &runs), "");
    }

    #[test]
    fn chosen_bugs_come_with_their_correct_server() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kv.toml");
        std::fs::write(
            &file,
            "settings = { fast = {}, m1.expect = 'violation', m2.expect = 'violation:lost' }",
        )
        .unwrap();

        let chosen = |only: &str| {
            let args = Args { description: Some(file.clone()), ..args(&format!("--only {only}")) };
            Some(Vec::from_iter(select(&args, &VARIANTS).ok()?.iter().map(Server::name)).join(" "))
        };
        assert_eq!(chosen("kv").unwrap(), "kv m1 m2");
        assert_eq!(chosen("A5,m2").unwrap(), "raft A5 kv m2");
        assert_eq!(chosen("fast"), None);
    }
}
