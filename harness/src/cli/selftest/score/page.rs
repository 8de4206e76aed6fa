//! The page about the detection rate, docs/detection.md. It does not say what the bugs of a description are, so that
//! schedules can be developed without that knowledge.

use std::collections::BTreeSet;

use checker::RunOutcome;
use checker::raft_trace::SITUATIONS;
use internal::lists::distinct;
use sha2::{Digest, Sha256};

use super::effort::DIRECTED;
use super::{Effort, Score, Scored, Server, cpu_seconds, most};
use crate::cli::selftest::{Variant, median};

const INTRODUCTION: &str = "\
# Detection rate

This page shows how many deliberate bugs a test detects in two servers: the [mutants](mutants.md) of the included Raft server
(`raft`), and the [mistakes](mistakes.md) in a server on hashicorp/raft that has no assertions or traces (`mistakes`).

| server | effort | options | detected | runs that detected | with traces | held out | false alarms | CPU s a run |
|---|---|---|---|---|---|---|---|---|
";

const LEGEND: &str = "
* **detected** counts the bugs that more than half of their runs show from outside, as with any system: by wrong responses,
  nodes that exit or log an error, unavailability, or replicas that differ.
* **with traces** also counts what only the event traces of `raft` show. In these runs a trace does not trigger `--fail-fast`.
* **held out** counts the third of the mutants, chosen by a hash of their name, that is not used to tune
  schedules and workloads. B2, C1 and C3 are exceptions. A composition of the default faults was tuned on B2.
  The readers of `mixed` and the scenario in `all` were chosen for C4, which is of the same kind as C1 and C3.
  The [situations](situations.md) were written with knowledge of all mutants, and tried on A2, A7, A10, B4, B8, C1, C3,
  C4, C6, F6 and G7.
* **random** is the default without `power@acked`, `idle`, `black-hole` and situations.
* **crashes**, **situations** and **long** are for bugs that most default runs miss, until one of them detects the bug.
  **directed** runs have options for single mutants that all others missed.

";

const EXPLORING: &str = "
## Exploring

Each bug that most default runs miss gets two minutes of `campaign --explore`. It is compared with repeated default runs, which
start until one finds the bug or they have used the same CPU time. An exploration that ends early counts as two minutes at its rate.
Further attempts repeat only the misses.

| server | attempts | bugs | found by exploring | bugs compared | by exploring | by repeated runs | CPU s exploring | CPU s repeated |
|---|---|---|---|---|---|---|---|---|
";

const METHOD: &str = "
## Method

```
go build -C bench/mistakes -o bin/mistakes
cargo run --release --features mutants -- selftest --score bench/detection.json --page docs/detection.md \\
    --description bench/mistakes/mistakes.toml --effort default,explore,repeated --seeds 3
```

This writes the page, and makes only the runs that [bench/detection.json](../bench/detection.json) lacks, so that it can be interrupted.
[Measuring](mistakes.md#measuring) explains the options.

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
        text.extend(targets.iter().map(|target| self.totals(target)));
        text += &self.exploring(&targets);
        text.extend(targets.iter().map(|target| self.each_bug(target, variants)));
        text + &self.situations() + METHOD + &self.conditions()
    }

    fn of_all<'a>(&'a self, servers: &'a [Server]) -> impl Iterator<Item = &'a Scored> + Clone {
        self.runs.iter().filter(|run| servers.contains(&run.case.server))
    }

    fn efforts(&self, target: &Target) -> BTreeSet<Effort> {
        self.of_all(&target.bugs).map(|run| run.case.effort).collect()
    }

    fn rates(&self, target: &Target) -> String {
        let rates = |effort| {
            let tried = target.bugs.iter().filter(|bug| self.with(effort, bug).next().is_some());
            let is_detected = |bug: &Server| most(self.with(effort, bug), Scored::is_detected);
            let runs = self.of_all(&target.bugs).filter(|run| run.case.effort == effort);
            let last = runs.clone().last().filter(|_| effort != Effort::Directed);
            let options = last.map_or("", |run| &run.case.options);
            row([
                target.name.clone(),
                effort.to_string(),
                if options.is_empty() { String::new() } else { format!("`{options}`") },
                share(tried.clone(), is_detected),
                share(runs.clone(), Scored::is_detected),
                share(tried.clone().filter(|bug| bug.target.is_none()), |bug| {
                    most(self.with(effort, bug), Scored::is_violation)
                }),
                share(tried.filter(|bug| is_held_out(bug)), is_detected),
                share(
                    self.of_all(&target.safe).filter(|run| run.case.effort == effort),
                    Scored::is_violation,
                ),
                rounded_median(runs.filter_map(|run| run.cpu_seconds)),
            ])
        };
        self.efforts(target).into_iter().filter(|effort| *effort < Effort::Explore).map(rates).collect()
    }

    fn totals(&self, target: &Target) -> String {
        format!(
            "In `{}`, default runs and a few more minutes detect {}. All runs together detected {} at least once.\n",
            target.name,
            share(target.bugs.iter(), |bug| self.is_detected_in_minutes(bug)),
            share(target.bugs.iter(), |bug| self.of(bug).any(Scored::is_detected))
        )
    }

    fn exploring(&self, targets: &[Target]) -> String {
        if self.runs.iter().all(|run| run.case.effort != Effort::Explore) {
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
            "\n## Each bug of `{}`\n\nRuns that detected it, of all runs; the checks that did; and the median time until clients \
             saw an anomaly.\n\n| bug | {} | checks | seconds |\n|---|---|---|{}\n",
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

    fn situations(&self) -> String {
        let mut text = String::from(
            "\n## Situations\n\nA bug shows only in a certain situation. This is how often a run of `raft` without a mutant reached \
             each, as the median\nover its seeds, counted in the traces of all nodes.\n\n| situation | default | random |\n|---|---|---|\n",
        );
        let unmodified = Server { target: None, mutant: None };
        for name in SITUATIONS {
            let count = |effort| {
                let counts = self.with(effort, &unmodified).filter_map(|run| run.situations.get(name));
                rounded_median(counts.map(|count| *count as f64))
            };
            text += &row([name.to_owned(), count(Effort::Default), count(Effort::Random)]);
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

fn row(cells: impl IntoIterator<Item = String>) -> String {
    format!("| {} |\n", Vec::from_iter(cells).join(" | "))
}

/// `2 of 3`.
fn share<'a, T: 'a>(all: impl Iterator<Item = &'a T>, has: impl Fn(&T) -> bool) -> String {
    let (found, total) = all.fold((0, 0), |(found, total), one| (found + usize::from(has(one)), total + 1));
    if total == 0 { "-".to_owned() } else { format!("{found} of {total}") }
}

fn rounded_median(values: impl Iterator<Item = f64>) -> String {
    median(values).map_or("-".to_owned(), |value| format!("{value:.0}"))
}

/// Whether a mutant is not looked at when schedules and workloads are improved: every third one.
fn is_held_out(bug: &Server) -> bool {
    bug.target.is_none() && Sha256::digest(bug.name())[0].is_multiple_of(3)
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
            "| raft | default |  | 1 of 2 | 1 of 2 | 2 of 2 | 1 of 1 | 0 of 1 | 10 |",
            "| mistakes | default |  | 0 of 1 | 1 of 2 | - | - | - | 10 |",
            "| A1: forgets | 0 of 1 | raft-trace | 7 |",
            "| elections | 5 | - |",
        ];
        assert_page_has(runs, &rows);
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
            "| raft | first | 2 | 1 | 1 | 0 | 1 | 10 | 10 |",
            "| raft | all | 2 | 2 | 1 | 1 | 1 | 20 | 10 |",
        ];
        assert_page_has(runs, &rows);
    }
}
