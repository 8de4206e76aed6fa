//! The output of `go test`, plain or with `-v` or `-json`, and of gotestsum.

use std::collections::BTreeMap;

use internal::text::shortened;
use serde::Deserialize;

use super::{Case, Counts, Log, MOST_ENTRIES, Runner, before_time};
use crate::commands::cases::{Passes, without_parents};

/// The output does not tell `t.Log` from `t.Fatal`, and a cleanup logs after both. So a message is the last few lines.
const MESSAGE_LINES: usize = 3;
const LINE_CHARS: usize = 200;
/// The packages whose output is interleaved.
const MOST_PACKAGES: usize = 256;

#[derive(Default)]
struct Messages {
    lines: Vec<String>,
    /// testify has a table, in which the value of a short message is on the next line.
    is_continued: bool,
}

impl Messages {
    fn read(&mut self, line: &str) {
        let text = line.trim();
        let is_logged = text
            .split_once(".go:")
            .is_some_and(|(file, rest)| !file.contains([' ', '/']) && rest.contains(": "));
        let error = text.strip_prefix("Error:").map(str::trim);

        let was_continued =
            std::mem::replace(&mut self.is_continued, error.is_some_and(|one| one.ends_with("error:")));
        if is_logged || was_continued || error.is_some() || line.starts_with("panic: ") {
            if self.lines.len() == MESSAGE_LINES {
                self.lines.remove(0);
            }
            self.lines.push(shortened(error.unwrap_or(text), LINE_CHARS));
        }
    }

    /// The earliest lines give way, because a recorded message is short.
    fn text(&self) -> String {
        let mut tails = (0..self.lines.len()).map(|first| self.lines[first..].join("; "));
        tails.find(|text| text.len() <= LINE_CHARS).or_else(|| self.lines.last().cloned()).unwrap_or_default()
    }
}

fn is_inside(test: &str, parent: &str) -> bool {
    test.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'))
}

#[derive(Default)]
struct Package {
    failed: Vec<Case>,
    /// The test whose lines these are.
    current: String,
    messages: BTreeMap<String, Messages>,
    /// Only `-v` shows it.
    passed: Option<u64>,
    passes: Passes,
    /// The last test with a result, and whether it is counted as passed.
    previous: (String, bool),
    /// Whether the test binary has printed its own result. After a panic or `os.Exit` it has not.
    has_ended: bool,
    /// The panic of `-timeout`, while the tests that were running follow.
    timeout: Option<String>,
    is_partial: bool,
}

impl Package {
    fn read(&mut self, line: &str, log: &mut Log) {
        // What a test prints need not end with a line feed.
        let result = line.split_once("--- ").and_then(|(_, rest)| before_time(rest)?.split_once(": "));

        if let Some((result @ ("FAIL" | "PASS" | "SKIP"), test)) = result {
            self.end_test(result, test);
        } else if let Some(rest) = line.strip_prefix("=== ") {
            rest.rsplit(' ').next().unwrap_or_default().clone_into(&mut self.current);
        } else if matches!(line, "FAIL" | "PASS") {
            self.has_ended = line == "PASS" || !self.failed.is_empty();
        } else if let ["ok  " | "FAIL" | "?   ", name, ..] = Vec::from_iter(line.splitn(3, '\t'))[..] {
            let has_no_tests = line.ends_with("[no tests to run]") || line.starts_with('?');
            self.passed = if has_no_tests { Some(0) } else { self.passed };
            std::mem::take(self).close(name, line.starts_with("FAIL"), log);
        } else if line.starts_with("panic: test timed out") {
            self.timeout = Some(line.to_owned());
        } else if let Some(panic) = self.timeout.take() {
            if let Some(test) = line.strip_prefix("\t\t").and_then(before_time) {
                self.fail(Case::new(test).with_message(&panic));
            }
            self.timeout = (line.starts_with('\t') || line == "running tests:").then_some(panic);
        } else if !self.current.is_empty() && self.messages.len() < MOST_ENTRIES {
            self.messages.entry(self.current.clone()).or_default().read(line);
        }
    }

    fn fail(&mut self, case: Case) {
        if self.failed.len() < MOST_ENTRIES { self.failed.push(case) } else { self.is_partial = true }
    }

    fn end_test(&mut self, result: &str, test: &str) {
        if result == "FAIL" {
            self.fail(Case::new(test));
            test.clone_into(&mut self.current);
        } else {
            if self.failed.iter().all(|case| case.name != test) {
                self.messages.remove(test);
            }
            self.current.clear();
        }
        if result == "PASS" {
            self.passes.add(test);
        }

        // A parent passes even if all its subtests are skipped. It precedes them as text, and follows them as JSON.
        let (previous, was_counted) = &self.previous;
        let is_counted = result == "PASS" && !is_inside(previous, test);
        if result != "FAIL" || self.passed.is_some() {
            let was_parent = *was_counted && is_inside(test, previous);
            self.passed = Some(self.passed.unwrap_or(0) + u64::from(is_counted) - u64::from(was_parent));
        }
        self.previous = (test.to_owned(), is_counted);
    }

    /// A message can follow the result of its test, so this waits for the end.
    fn explain_failures(&mut self) {
        for case in &mut self.failed {
            case.explain(&self.messages.get(&case.name).map(Messages::text).unwrap_or_default());
        }
    }

    fn close(mut self, package: &str, has_failed: bool, log: &mut Log) {
        self.explain_failures();
        let whole =
            |test: &str| if package.is_empty() { test.to_owned() } else { format!("{package}.{test}") };
        for case in without_parents(self.failed) {
            log.fail(Case::new(&whole(&case.name)).with_message(&case.message));
        }
        self.passes.names().iter().for_each(|test| log.passes.add(&whole(test)));

        log.is_partial |= has_failed && (self.is_partial || !self.has_ended);
        log.close_uncounted(package, has_failed, self.passed);
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    package: String,
    test: Option<String>,
    output: String,
}

#[derive(Default)]
pub(super) struct Go {
    /// As text, each package comes in one piece and has its name at the end.
    text: Package,
    json: BTreeMap<String, Package>,
}

impl Runner for Go {
    fn read(&mut self, line: &str, log: &mut Log) {
        let is_json = line.starts_with("{\"Time\":") || line.starts_with("{\"Action\":");
        if !is_json {
            return self.text.read(line, log);
        }
        let Ok(event) = serde_json::from_str::<Event>(line) else { return };

        let summaries = log.summaries;
        let package = self.json.entry(event.package.clone()).or_default();
        package.current = event.test.unwrap_or_default();
        package.read(event.output.trim_end(), log);

        let is_beyond_limit = self.json.len() > MOST_PACKAGES;
        log.is_partial |= is_beyond_limit;
        if log.summaries != summaries || is_beyond_limit {
            self.json.remove(&event.package);
        }
    }

    /// A test binary that runs without `go test` names no package.
    fn end(&mut self, log: &mut Log) {
        let text = (String::new(), std::mem::take(&mut self.text));
        for (name, mut package) in std::mem::take(&mut self.json).into_iter().chain([text]) {
            let has_failed = !package.failed.is_empty();
            if package.has_ended && (has_failed || package.passed.is_some()) {
                package.close(&name, has_failed, log);
            } else {
                package.explain_failures();
                package.failed.into_iter().for_each(|case| log.fail(case));
            }
        }
    }
}

/// With `--rerun-fails` its list has every attempt.
#[derive(Default)]
pub(super) struct Gotestsum {
    attempts: Vec<(Case, Messages)>,
    is_in_failure: bool,
}

impl Gotestsum {
    /// `PACKAGE TEST (re-run 1) (0.01s)`. A failure of the package itself has no test.
    fn list(&mut self, rest: &str, log: &mut Log) {
        let mut words = rest.split(' ');
        let package = words.next().unwrap_or_default();
        let test = words.next().unwrap_or_default();

        self.is_in_failure = self.attempts.len() < MOST_ENTRIES;
        log.is_partial |= !self.is_in_failure || test.is_empty() || rest.ends_with("(unknown)");
        if self.is_in_failure {
            let name = format!("{package}.{test}");
            let case = Case::new(name.trim_matches('.'));
            self.attempts.push((case, Messages::default()));
        }
    }

    fn close(&mut self, counts: &Counts<'_>, log: &mut Log) {
        if counts.sum(&["runs"]) > 1 {
            // Each run has a summary of its own.
            *log = Log { summaries: log.summaries, is_partial: log.is_partial, ..Log::default() };
        }

        let failures = counts.sum(&["failure"]);
        let errors = counts.sum(&["error"]);
        log.is_partial |= errors > 0 || !self.attempts.is_empty() && self.attempts.len() as u64 != failures;

        let attempts = self.attempts.drain(..).map(|(case, lines)| case.with_message(&lines.text()));
        let failed = without_parents(attempts.collect());
        let has_failure = !failed.is_empty() || failures > 0;
        failed.into_iter().for_each(|case| log.fail(case));

        let passed = counts.sum(&["test"]).saturating_sub(failures + counts.sum(&["skipped"]));
        let repeated = if counts.sum(&["runs"]) > 1 { failures } else { 0 };
        log.count(passed + failures - repeated, counts.sum(&["skipped"]));
        log.close_uncounted("", has_failure, Some(passed));
        self.is_in_failure = false;
    }
}

impl Runner for Gotestsum {
    fn read(&mut self, line: &str, log: &mut Log) {
        let summary =
            line.strip_prefix("DONE ").and_then(|rest| Counts::of(rest.rsplit_once(" in ")?.0, ", "));

        if let Some(counts) = summary.filter(|counts| counts.0.iter().any(|(_, word)| *word == "tests")) {
            self.close(&counts, log);
        } else if let Some(rest) = line.strip_prefix("=== FAIL: ") {
            self.list(rest, log);
        } else if line == "=== Failed" {
            // Some formats have shown each failure when it happened.
            self.attempts.clear();
        } else if !line.starts_with("✖ ")
            && let Some((_, messages)) = self.attempts.last_mut().filter(|_| self.is_in_failure)
        {
            log.is_partial |= line.starts_with("panic: ");
            messages.read(line);
        }
    }
}

/// The message in the text of a `failure` that a converter has made of a test's output.
pub fn message_in(output: &str) -> String {
    let mut messages = Messages::default();
    output.lines().for_each(|line| messages.read(line));
    messages.text()
}
