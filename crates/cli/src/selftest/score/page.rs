//! The page about the detection rate, bench/detection.md. It does not say what the bugs of a description are, so that
//! schedules can be developed without that knowledge.

use std::collections::BTreeSet;

use checker::RunOutcome;
use checker::raft_trace::SITUATIONS;
use internal::lists::distinct;

use super::effort::DIRECTED;
use super::{Effort, Score, Scored, Server, cpu_seconds, most};
use crate::selftest::{Variant, median};

const INTRODUCTION: &str = "\
# Detection rate

This page shows how many planted bugs a test detects in two servers: the [included Raft server](mutants.md) (`raft`), and a
[server on hashicorp/raft](mistakes/README.md) without assertions or traces (`mistakes`). The scenarios were written with knowledge
of most of these bugs, so the rates [do not predict](README.md#independence) how many unknown bugs a test finds.

| server | effort | command | detected | runs that detected | with traces | held out | false alarms | CPU s a run | finds per CPU minute | commits |
|---|---|---|---|---|---|---|---|---|---|---|
";

const LEGEND: &str = "
* **detected** counts the bugs that more than half of their runs show from outside, as with any system: by wrong responses,
  nodes that exit or log an error, unavailability, or replicas that differ.
* **with traces** also counts what only the event traces of `raft` show. In these runs a trace does not trigger `--fail-fast`.
* **held out** counts a third of the bugs of `raft`, chosen by a hash of their name. They are
  [only partly independent](README.md#independence) of the scenarios.
* **finds per CPU minute** divides the runs that detected a bug by the CPU time of all runs with bugs, nodes included. A run ends at its find.
* **explore** counts only the first attempt, and a whole exploration as one run.
* Any [other effort](README.md#detection-rate) tests only selected bugs, so its row is no rate for all bugs.
";

const EXPLORING: &str = "
## Exploring

Further attempts repeat only the misses. `--effort repeated` compares an exploration with default runs, which start until one finds
the bug or they have used the same CPU time. An exploration that ends early counts as two minutes at its rate.

| server | attempts | bugs | found by exploring | bugs compared | by exploring | by repeated runs | CPU s exploring | CPU s repeated |
|---|---|---|---|---|---|---|---|---|
";

const RAFT_EVENTS: &str = "
## What a default run exercises

The traces of all nodes show how often each of these occurs in a default run of the unmodified `raft`.

| in the traces | median of the seeds |
|---|---|
";

const METHOD: &str = "
## Method

```
go build -C bench/mistakes -o bin/mistakes
cargo run --release --features mutants -- selftest --score bench/detection.json --page bench/detection.md \\
    --description bench/mistakes/mistakes.toml --effort default,explore,repeated --seeds 3
```

This command writes the page. It makes only the runs that [detection.json](detection.json) lacks, so you can interrupt it.
[README.md](README.md#detection-rate) explains the method.

";

/// The servers of one target.
struct Target {
    name: String,
    bugs: Vec<Server>,
    safe: Vec<Server>,
}

impl Score {
    pub(super) fn page(&self, variants: &[Variant]) -> String {
        let measured = BTreeSet::from_iter(self.runs.iter().map(|run| &run.case.server));
        let described = measured.into_iter().filter(|server| server.target.is_some()).cloned();
        let servers = Vec::from_iter(variants.iter().map(Server::of).chain(described));
        let target = |name: &str| {
            let own = servers.iter().filter(|server| server.target() == name).cloned();
            let (safe, bugs) = own.partition(|server| server.is_safe(variants));
            Target { name: name.to_owned(), bugs, safe }
        };
        let targets = Vec::from_iter(distinct(servers.iter().map(Server::target)).into_iter().map(target));

        let mut text = String::from(INTRODUCTION);
        text.extend(targets.iter().map(|target| self.rates(target)));
        text += LEGEND;
        text += &self.exploring(&targets);
        text.extend(targets.iter().map(|target| self.each_bug(target, variants)));
        text + &self.raft_events() + METHOD + &self.conditions()
    }

    fn of_all<'a>(&'a self, servers: &'a [Server]) -> impl Iterator<Item = &'a Scored> + Clone {
        self.runs.iter().filter(|run| servers.contains(&run.case.server))
    }

    /// The efforts that the page shows. One that all bugs get is an alternative to default runs, and can be compared with
    /// them only if both tested the same commits.
    fn efforts(&self, target: &Target) -> BTreeSet<Effort> {
        let commits = |effort: Effort| {
            let runs = self.of_all(&target.bugs).filter(|run| run.case.effort == effort);
            BTreeSet::from_iter(runs.map(|run| run.commit.clone()))
        };
        let of_default = commits(Effort::Default);

        let mut efforts = BTreeSet::from_iter(self.of_all(&target.bugs).map(|run| run.case.effort));
        efforts.retain(|effort| {
            effort.is_for_misses() || of_default.is_empty() || commits(*effort) == of_default
        });
        efforts
    }

    fn rates(&self, target: &Target) -> String {
        let rates = |effort| {
            let tried = target.bugs.iter().filter(|bug| self.with(effort, bug).next().is_some());
            let attempts = if effort == Effort::Explore { 1 } else { usize::MAX };
            let is_detected = |bug: &Server| most(self.with(effort, bug).take(attempts), Scored::is_detected);
            let runs = target.bugs.iter().flat_map(|bug| self.with(effort, bug).take(attempts));
            let commits = distinct(runs.clone().map(|run| run.commit.as_str()));
            let last = runs.clone().last().filter(|_| effort != Effort::Directed);
            row([
                target.name.clone(),
                effort.to_string(),
                last.map(|run| command(&run.case.options)).unwrap_or_default(),
                share(tried.clone(), is_detected),
                share(runs.clone(), Scored::is_detected),
                share(tried.clone().filter(|bug| bug.target.is_none()), |bug| {
                    most(self.with(effort, bug).take(attempts), Scored::is_violation)
                }),
                share(tried.filter(|bug| is_held_out(bug)), is_detected),
                share(
                    self.of_all(&target.safe).filter(|run| run.case.effort == effort),
                    Scored::is_violation,
                ),
                rounded_median(runs.clone().filter_map(|run| run.cpu_seconds)),
                finds_per_cpu_minute(runs),
                if let [commit] = commits[..] { commit.to_owned() } else { "several".to_owned() },
            ])
        };
        self.efforts(target).into_iter().filter(|effort| *effort != Effort::Repeated).map(rates).collect()
    }

    fn exploring(&self, targets: &[Target]) -> String {
        // Without the comparison, this would only repeat a row of the rates.
        if self.runs.iter().all(|run| run.case.effort != Effort::Repeated) {
            return String::new();
        }

        let mut text = String::from(EXPLORING);
        let all = Vec::from_iter(targets.iter().flat_map(|target| target.bugs.clone()));
        let has_further_attempts = all.iter().any(|bug| self.with(Effort::Explore, bug).count() > 1);
        for (name, bugs) in
            targets.iter().map(|target| (&*target.name, &target.bugs)).chain([("**all**", &all)])
        {
            text += &self.comparison([name, "first"], bugs, 1);
            if has_further_attempts {
                text += &self.comparison([name, "all"], bugs, usize::MAX);
            }
        }

        let safe = targets.iter().flat_map(|target| self.of_all(&target.safe));
        let safe = safe.filter(|run| run.case.effort == Effort::Explore);
        text + &format!(
            "\nFalse alarms in explorations of correct servers: {}.\n",
            share(safe, Scored::is_violation)
        )
    }

    /// Bugs whose repeated runs have not come to an end are not compared.
    fn comparison(&self, labels: [&str; 2], bugs: &[Server], attempts: usize) -> String {
        let explored = bugs.iter().map(|bug| Vec::from_iter(self.with(Effort::Explore, bug).take(attempts)));
        let explored = Vec::from_iter(explored.filter(|runs| !runs.is_empty()));

        let mut compared = explored.clone();
        compared.retain(|runs| runs.iter().all(|run| self.repetitions(run).1));
        let repeated =
            compared.iter().map(|runs| runs.iter().flat_map(|run| self.repetitions(run).0).collect());
        let repeated: Vec<Vec<&Scored>> = repeated.collect();

        let found = |bugs: &[Vec<&Scored>]| {
            bugs.iter().filter(|runs| runs.iter().any(|run| run.is_detected())).count()
        };
        let counts = [explored.len(), found(&explored), compared.len(), found(&compared), found(&repeated)];
        let times =
            [&compared, &repeated].map(|bugs| format!("{:.0}", cpu_seconds(bugs.iter().flatten().copied())));
        row(labels.map(str::to_owned).into_iter().chain(counts.map(|count| count.to_string())).chain(times))
    }

    fn each_bug(&self, target: &Target, variants: &[Variant]) -> String {
        let efforts = self.efforts(target);
        let mut text = format!(
            "\n## Each bug of `{}`\n\nThe runs that detected the bug, of all runs. The last columns cover all stored \
             runs: the checks that failed,\nand the median time until clients saw an anomaly.\n\n| bug | {} | checks | seconds |\n|---|---|---|{}\n",
            target.name,
            Vec::from_iter(efforts.iter().map(Effort::to_string)).join(" | "),
            "---|".repeat(efforts.len())
        );

        let mut missed = String::new();
        for bug in &target.bugs {
            let variant = variants.iter().find(|variant| Server::of(variant) == *bug);
            let name =
                variant.map_or(bug.name().to_owned(), |variant| format!("{}: {}", bug.name(), variant.title));
            let shares = efforts.iter().map(|effort| share(self.with(*effort, bug), Scored::is_detected));
            let checks = distinct(self.of(bug).flat_map(|run| &run.checks).map(String::as_str)).join(", ");
            let time = rounded_median(self.of(bug).filter_map(|run| run.seconds));
            text += &row([name].into_iter().chain(shares).chain([checks, time]));

            let directed = DIRECTED.iter().find(|run| variant.is_some() && run.mutants.contains(&bug.name()));
            if let Some(run) = directed.filter(|_| !self.of(bug).any(Scored::is_detected)) {
                missed += &format!("* **{}**: {}\n", bug.name(), run.situation);
            }
        }
        if missed.is_empty() {
            text
        } else {
            format!("{text}\nWhat some of the undetected ones need:\n\n{missed}")
        }
    }

    fn raft_events(&self) -> String {
        let unmodified = Server { target: None, mutant: None };

        let mut text = String::from(RAFT_EVENTS);
        for name in SITUATIONS {
            let counts = self.with(Effort::Default, &unmodified).filter_map(|run| run.situations.get(name));
            text += &row([name.to_owned(), rounded_median(counts.map(|count| *count as f64))]);
        }
        text
    }

    fn conditions(&self) -> String {
        let ended = |outcome| self.runs.iter().filter(|run| run.outcome == outcome).count();
        let of_machine = |name: &str| self.environment.get(name).cloned().unwrap_or_default();
        format!(
            "{} runs, of which {} ended `unknown` and {} `infrastructure`; several runs at a time, the last ones on {} cores ({}); \
             {} different commits, which the JSON file names.\n",
            self.runs.len(),
            ended(RunOutcome::Unknown),
            ended(RunOutcome::Infrastructure),
            of_machine("processors"),
            of_machine("processor"),
            distinct(self.runs.iter().map(|run| run.commit.as_str())).len()
        )
    }
}

/// What a user types for a run with these options. `run --crashes` is the hidden form of `crashes`.
fn command(options: &str) -> String {
    let line = match options.strip_prefix("--crashes") {
        Some(rest) => format!("crashes{rest}"),
        None if options.starts_with("--explore") => format!("campaign {options}"),
        None => format!("run {options}"),
    };
    format!("`{}`", line.trim_end())
}

fn row(cells: impl IntoIterator<Item = String>) -> String {
    format!("| {} |\n", Vec::from_iter(cells).join(" | "))
}

/// `2 of 3`.
fn share<'a, T: 'a>(all: impl Iterator<Item = &'a T>, has: impl Fn(&T) -> bool) -> String {
    let (found, total) = all.fold((0, 0), |(found, total), one| (found + usize::from(has(one)), total + 1));
    if total == 0 { "-".to_owned() } else { format!("{found} of {total}") }
}

/// Without the time of every run, the figure would be too high.
fn finds_per_cpu_minute<'a>(runs: impl Iterator<Item = &'a Scored> + Clone) -> String {
    let finds = runs.clone().filter(|run| run.is_detected()).count();
    let seconds: Option<f64> = runs.map(|run| run.cpu_seconds).sum();
    seconds.map_or("-".to_owned(), |seconds| format!("{:.1}", 60.0 * finds as f64 / seconds))
}

fn rounded_median(values: impl Iterator<Item = f64>) -> String {
    median(values).map_or("-".to_owned(), |value| format!("{value:.0}"))
}

/// Whether a mutant is not looked at when schedules and workloads are improved: every third one.
fn is_held_out(bug: &Server) -> bool {
    let digest = internal::digest::of_bytes([bug.name().as_bytes()]);
    bug.target.is_none() && u8::from_str_radix(&digest[..2], 16).is_ok_and(|byte| byte.is_multiple_of(3))
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FOUND, VARIANTS, run};
    use super::*;

    fn assert_page_has(runs: Vec<Scored>, rows: &[&str]) {
        let page = Score { runs, ..Score::default() }.page(&VARIANTS);
        rows.iter().for_each(|row| assert!(page.contains(row), "{row}\n{page}"));
    }

    #[test]
    fn bug_is_detected_by_most_of_its_runs_and_not_by_traces() {
        let runs = vec![
            run(Effort::Default, "", 1, &[]),
            run(Effort::Default, "A1", 1, &["raft-trace"]),
            run(Effort::Default, "A5", 1, FOUND),
            run(Effort::Default, "m01", 1, FOUND),
            run(Effort::Default, "m01", 2, &[]),
        ];
        let rows = [
            "| raft | default | `run` | 1 of 2 | 1 of 2 | 2 of 2 | 1 of 1 | 0 of 1 | 10 | 3.0 | abc |",
            "| mistakes | default | `run` | 0 of 1 | 1 of 2 | - | - | - | 10 |",
            "| A1: forgets | 0 of 1 | raft-trace | 7 |",
            "| elections | 5 |",
        ];
        assert_page_has(runs, &rows);
    }

    #[test]
    fn alternative_to_default_runs_is_shown_only_for_the_same_commit() {
        let runs = vec![
            run(Effort::Default, "A1", 1, &[]),
            run(Effort::All, "A1", 1, &[]),
            Scored { commit: "older".to_owned(), ..run(Effort::Random, "A1", 1, &[]) },
            run(Effort::Crashes, "A1", 1, &[]),
        ];

        assert_page_has(runs, &["| bug | default | all | crashes | checks |", "| `crashes --disk strict"]);
    }

    #[test]
    fn exploring_is_compared_only_with_repeated_runs_that_have_come_to_an_end() {
        let runs = vec![
            run(Effort::Explore, "A1", 1, FOUND),
            run(Effort::Repeated, "A1", 1000, &[]),
            run(Effort::Explore, "A5", 1, &[]),
            run(Effort::Repeated, "A5", 1000, FOUND),
            run(Effort::Explore, "A5", 2, FOUND),
        ];
        let rows = [
            "| `campaign --explore --budget 2m` | 1 of 2 | 1 of 2 |",
            "| raft | first | 2 | 1 | 1 | 0 | 1 | 10 | 10 |",
            "| raft | all | 2 | 2 | 1 | 1 | 1 | 20 | 10 |",
        ];
        assert_page_has(runs, &rows);
    }
}
