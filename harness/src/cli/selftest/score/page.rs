//! The page about the detection rate, docs/detection.md.

use checker::RunOutcome;
use checker::raft_trace::SITUATIONS;
use clap::ValueEnum;
use internal::lists::distinct;
use sha2::{Digest, Sha256};

use super::{DIRECTED, Effort, Score, Scored};
use crate::cli::selftest::{Variant, median};

const INTRODUCTION: &str = "\
# Detection rate

This page shows how many [mutants](mutants.md) of the Raft server a run detects. Each mutant has a bug that
real Raft servers have had. The second yardstick is a server on hashicorp/raft without helpful assertions: see its
[results](../bench/mistakes.md) and [method](mistakes.md).

";

const LEGEND: &str = "\
* **detected** counts what is visible from outside, as with any system: wrong responses, nodes that exit or log
  an error, unavailability, and replicas that differ.
* **with traces** also counts what only this server's event traces show. In these runs a trace does not trigger
  `--fail-fast`.
* **held out** counts the third of the mutants, chosen by a hash of their name, that is not used to tune
  schedules and workloads. B2, C1 and C3 are exceptions. A composition of the default faults was tuned on B2.
  The readers of `mixed` and the scenario in `all` were chosen for C4, which is of the same kind as C1 and C3.
  The [situations](situations.md) were written with knowledge of all mutants, and tried on A2, A7, A10, B4, B8, C1, C3,
  C4, C6, F6 and G7.
* **random** is the default without `power@acked`, `idle`, `black-hole` and situations.

";

impl Score {
    /// Whether a safe variant was reported.
    pub(super) fn has_false_alarm(&self, variants: &[Variant]) -> bool {
        self.of_safe(variants).any(Scored::is_violation)
    }

    fn of_safe(&self, variants: &[Variant]) -> impl Iterator<Item = &Scored> {
        variants.iter().filter(|variant| variant.is_safe).flat_map(|variant| self.of(variant.mutant))
    }

    fn with(&self, effort: Effort, mutant: Option<&str>) -> impl Iterator<Item = &Scored> {
        self.of(mutant).filter(move |run| run.effort == effort)
    }

    fn measured(&self) -> impl Iterator<Item = Effort> {
        let all = Effort::value_variants().iter().copied();
        all.filter(|effort| self.runs.iter().any(|run| run.effort == *effort))
    }

    pub(super) fn page(&self, variants: &[Variant]) -> String {
        let mut text = String::from(INTRODUCTION);
        self.summary(&mut text, variants);
        self.mutants(&mut text, variants);
        self.situations(&mut text);
        self.method(&mut text);
        text
    }

    fn summary(&self, text: &mut String, variants: &[Variant]) {
        text.push_str(
            "| effort | options of `shakedown run` | seeds | detected (median) | with traces | held out | false alarms |\n\
             |---|---|---|---|---|---|---|\n",
        );
        let faulty: Vec<&str> = faulty_mutants(variants).collect();
        let held: Vec<&str> = faulty.iter().copied().filter(|mutant| is_left_out(mutant)).collect();
        for effort in self.measured().filter(|effort| !Effort::LATER.contains(effort)) {
            let rate = |mutants: &[&str], is: fn(&Scored) -> bool| {
                let found = median(self.per_seed(effort, mutants, is).into_iter().map(|count| count as f64));
                found.map_or("-".to_owned(), |found| format!("{found} of {}", mutants.len()))
            };
            let safe = || self.of_safe(variants).filter(|run| run.effort == effort);
            *text += &format!(
                "| {} | {} | {} | {} | {} | {} | {} of {} |\n",
                name(effort),
                options(effort.lines(None)[0]),
                self.per_seed(effort, &faulty, Scored::is_violation).len(),
                rate(&faulty, Scored::is_detected),
                rate(&faulty, Scored::is_violation),
                rate(&held, Scored::is_detected),
                safe().filter(|run| run.is_violation()).count(),
                safe().count()
            );
        }
        let all = faulty.iter().filter(|mutant| self.has_detected(Some(mutant)));
        *text += &format!(
            "\n{LEGEND}All runs together detected {} of {} at least once.\n\n",
            all.count(),
            faulty.len()
        );
        self.further_minutes(text, &faulty);

        let detected = |effort| mean(&self.per_seed(effort, &faulty, Scored::is_detected));
        if let (Some((default, a)), Some((random, b))) = (detected(Effort::Default), detected(Effort::Random))
        {
            let gain = default / random;
            let error = 2.0 * gain * (a / default).hypot(b / random);
            *text += &format!(
                "On average `default` detects {default:.1} and `random` {random:.1}: {gain:.2} times as many ({:.2} to {:.2}, two standard \
                 errors of the seeds).\n\n",
                gain - error,
                gain + error
            );
        }
    }

    fn further_minutes(&self, text: &mut String, faulty: &[&str]) {
        let efforts = [Effort::Crashes, Effort::Situations];
        if !self.measured().any(|effort| efforts.contains(&effort)) {
            return;
        }

        let detected = faulty.iter().filter(|mutant| self.is_detected_in_minutes(Some(mutant))).count();
        *text += &format!(
            "Up to three more minutes for mutants that most default runs miss bring it to {detected}:\n\n"
        );
        for effort in efforts {
            let tried =
                faulty.iter().filter(|mutant| self.with(effort, Some(mutant)).next().is_some()).count();
            *text +=
                &format!("* **{}**, for {tried} of them: {}\n", name(effort), options(effort.lines(None)[0]));
        }
        text.push('\n');
    }

    /// For each complete seed, how many mutants were detected.
    fn per_seed(&self, effort: Effort, mutants: &[&str], is: fn(&Scored) -> bool) -> Vec<usize> {
        let seeds = distinct(self.runs.iter().filter(|run| run.effort == effort).map(|run| run.seed));
        let runs = |mutant, seed| self.with(effort, Some(mutant)).filter(move |run| run.seed == seed);
        let is_whole = |seed: &u64| mutants.iter().all(|mutant| runs(*mutant, *seed).next().is_some());
        let count = |seed| mutants.iter().filter(|mutant| runs(**mutant, seed).any(is)).count();
        seeds.into_iter().filter(is_whole).map(count).collect()
    }

    fn mutants(&self, text: &mut String, variants: &[Variant]) {
        let names = Vec::from_iter(self.measured().map(name));
        *text += &format!(
            "## Each mutant\n\nRuns that detected it, of all runs; the checks that did; and the median time until clients saw an \
             anomaly.\n\n| mutant | what is wrong | {} | checks | time |\n|---|---|---|---|{}\n",
            names.join(" | "),
            "---|".repeat(names.len())
        );
        for variant in variants.iter().filter(|variant| !variant.is_safe) {
            let mutant = variant.mutant.unwrap_or_default();
            let share = |effort| {
                let all = self.with(effort, Some(mutant)).count();
                let found = self.with(effort, Some(mutant)).filter(|run| run.is_detected()).count();
                if all == 0 { "-".to_owned() } else { format!("{found} of {all}") }
            };
            let runs = || self.of(variant.mutant);
            let checks = distinct(runs().flat_map(|run| &run.checks).map(String::as_str)).join(", ");
            let times = runs().filter_map(|run| run.seconds).map(f64::round);
            let shares = Vec::from_iter(self.measured().map(share)).join(" | ");
            let time = median(times).map_or("-".to_owned(), |seconds| format!("{seconds} s"));
            *text += &format!("| {mutant} | {} | {shares} | {checks} | {time} |\n", variant.title);
        }
        let missed: Vec<_> =
            faulty_mutants(variants).filter(|mutant| !self.has_detected(Some(mutant))).collect();
        if !missed.is_empty() {
            text.push_str("\n## Not detected\n\nThe situation in which each shows:\n\n");
        }
        for mutant in missed {
            let run = DIRECTED.iter().find(|run| run.mutants.contains(&mutant));
            let is_traced = self.of(Some(mutant)).any(Scored::is_violation);
            let unexplained = if is_traced { "only the traces show it" } else { "not explained yet" };
            let situation = run.map_or(unexplained, |run| run.situation);
            *text += &format!("* **{mutant}**: {situation}\n");
        }
    }

    fn situations(&self, text: &mut String) {
        text.push_str(
            "\n## Situations\n\nA bug shows only in a certain situation. This is how often a run without a mutant reached each, as the \
             median\nover its seeds, counted in the traces of all nodes.\n\n| situation | default | random |\n|---|---|---|\n",
        );
        for name in SITUATIONS {
            let count = |effort| {
                let runs = self.with(effort, None);
                let counts = runs.filter_map(|run| run.situations.get(name)).map(|count| *count as f64);
                median(counts).map_or("-".to_owned(), |count| count.to_string())
            };
            *text += &format!("| {name} | {} | {} |\n", count(Effort::Default), count(Effort::Random));
        }
    }

    fn method(&self, text: &mut String) {
        let undecided = self.runs.iter().filter(|run| run.outcome == RunOutcome::Unknown).count();
        let broken = self.runs.iter().filter(|run| run.outcome == RunOutcome::Infrastructure).count();
        let of_machine = |name: &str| self.environment.get(name).cloned().unwrap_or_default();
        let commits = distinct(self.runs.iter().map(|run| run.commit.as_str()));
        *text += &format!(
            "\n## Method\n\n```\ncargo run --release --features mutants -- selftest --score bench/detection.json --page \
             docs/detection.md --effort default,random,all,crashes,situations,directed --seeds 3\n```\n\nThis writes the page, and makes only the runs that \
             [bench/detection.json](../bench/detection.json) lacks, so that it can be interrupted.\nDirected runs are made for mutants that \
             the others missed.\n\n{} runs, of which {undecided} ended `unknown` and {broken} `infrastructure`; several runs at a time, the last ones on \
             {} cores ({}); \
             {} different commits, which the JSON file names.\n",
            self.runs.len(),
            of_machine("processors"),
            of_machine("processor"),
            commits.len()
        );
    }
}

fn faulty_mutants(variants: &[Variant]) -> impl Iterator<Item = &'static str> {
    variants.iter().filter(|variant| !variant.is_safe).filter_map(|variant| variant.mutant)
}

fn name(effort: Effort) -> String {
    effort.to_possible_value().unwrap_or_default().get_name().to_owned()
}

fn options(line: &str) -> String {
    if line.is_empty() { "none".to_owned() } else { format!("`{line}`") }
}

/// Whether a mutant is not looked at when schedules and workloads are improved: every third one.
fn is_left_out(mutant: &str) -> bool {
    Sha256::digest(mutant)[0].is_multiple_of(3)
}

/// The mean of at least two counts, and its standard error.
fn mean(counts: &[usize]) -> Option<(f64, f64)> {
    let number = counts.len() as f64;
    let mean = counts.iter().sum::<usize>() as f64 / number;
    let squares: f64 = counts.iter().map(|count| (*count as f64 - mean).powi(2)).sum();
    (counts.len() > 1).then(|| (mean, (squares / (number - 1.0) / number).sqrt()))
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::BTreeMap;

    use super::*;

    pub(crate) fn run(effort: Effort, mutant: Option<&str>, seed: u64, checks: &[&str]) -> Scored {
        let outcome = if checks.is_empty() { RunOutcome::Valid } else { RunOutcome::Violation };
        Scored {
            effort,
            options: effort.lines(None)[0].to_owned(),
            mutant: mutant.map(str::to_owned),
            seed,
            commit: "abc".to_owned(),
            outcome,
            reason: String::new(),
            checks: checks.iter().map(|check| (*check).to_owned()).collect(),
            seconds: (!checks.is_empty()).then_some(7.2),
            situations: BTreeMap::from([("elections".to_owned(), 5)]),
        }
    }

    const VARIANTS: [Variant; 3] = [
        Variant { mutant: None, title: "the unmodified server", is_safe: true },
        Variant { mutant: Some("A1"), title: "forgets", is_safe: false },
        Variant { mutant: Some("A5"), title: "counts twice", is_safe: false },
    ];

    #[test]
    fn rate_is_the_median_over_seeds_in_which_every_mutant_was_tested() {
        let default = |mutant, seed, checks: &[&str]| run(Effort::Default, mutant, seed, checks);
        let runs = vec![
            default(None, 1, &[]),
            default(Some("A1"), 1, &["raft-trace"]),
            default(Some("A5"), 1, &["linearizable"]),
            default(Some("A1"), 2, &["raft-trace"]),
        ];
        let mut score = Score { schema: 1, environment: BTreeMap::new(), runs };
        let page = score.page(&VARIANTS);
        assert!(page.contains("| default | none | 1 | 1 of 2 | 2 of 2 | 1 of 1 | 0 of 1 |"), "{page}");
        assert!(page.contains("| A1 | forgets | 0 of 2 | raft-trace | 7 s |"), "{page}");
        assert!(page.contains("| elections | 5 | - |"), "{page}");
        assert!(!score.has_false_alarm(&VARIANTS));
        score.runs.push(default(None, 3, &["linearizable"]));
        assert!(score.has_false_alarm(&VARIANTS));
    }

    #[test]
    fn gain_has_an_interval() {
        let found = [
            (Effort::Default, 1, 2),
            (Effort::Default, 2, 1),
            (Effort::Random, 1, 1),
            (Effort::Random, 2, 1),
        ];
        let runs = found.into_iter().flat_map(|(effort, seed, found)| {
            let checks = |at| if at < found { &["crash"][..] } else { &[] };
            [run(effort, Some("A1"), seed, checks(0)), run(effort, Some("A5"), seed, checks(1))]
        });
        let page = Score { schema: 1, environment: BTreeMap::new(), runs: runs.collect() }.page(&VARIANTS);
        assert!(page.contains("| default | none | 2 | 1.5 of 2 |"), "{page}");
        assert!(page.contains("detects 1.5 and `random` 1.0: 1.50 times as many (0.50 to 2.50,"), "{page}");
    }

    #[test]
    fn about_a_third_of_the_names_is_left_out() {
        let left_out = (0..300).filter(|i| is_left_out(&format!("M{i}"))).count();
        assert!((70..130).contains(&left_out), "{left_out}");
        assert!(is_left_out("A5") && !is_left_out("A1"));
    }
}
