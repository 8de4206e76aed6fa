//! The output of `cargo test` and of nextest.

use std::collections::BTreeMap;

use super::{Case, Counts, Log, MOST_ENTRIES, Runner};

/// The messages of tests. A test's thread has its name, also under `--nocapture`.
#[derive(Default)]
struct Panics {
    by_test: BTreeMap<String, Case>,
    /// The test whose message is the next line.
    awaited: Option<String>,
}

impl Panics {
    fn read(&mut self, line: &str) {
        if let Some(test) = self.awaited.take() {
            self.note(&test, line);
        }

        let thread = line.split_once("thread '").and_then(|(_, rest)| rest.split_once('\''));
        match thread.and_then(|(test, rest)| Some((test, rest.split_once(" panicked at ")?.1))) {
            Some((test, place)) if place.ends_with(':') => self.awaited = Some(test.to_owned()),
            Some((test, message)) => self.note(test, message),
            None => {}
        }
    }

    fn note(&mut self, test: &str, message: &str) {
        if self.by_test.len() < MOST_ENTRIES {
            self.by_test.entry(test.to_owned()).or_default().explain(message);
        }
    }

    fn of(&self, test: &str) -> &str {
        self.by_test.get(test).map_or("", |case| &case.message)
    }
}

#[derive(Default)]
pub(super) struct Cargo {
    /// Empty under `-q`.
    binary: String,
    /// The line that has announced it. A library and a program can have one name.
    scope: String,
    is_running: bool,
    is_in_list: bool,
    /// The test whose captured output these lines are.
    section: Option<String>,
    failed: Vec<String>,
    panics: Panics,
}

impl Cargo {
    fn fail(&mut self, test: &str) {
        if self.failed.len() < MOST_ENTRIES && !self.failed.iter().any(|known| known == test) {
            self.failed.push(test.to_owned());
        }
    }

    fn end_binary(&mut self, log: &mut Log) {
        for test in &self.failed {
            let message = self.panics.of(test);
            let name = format!("{} {test}", self.binary);
            log.fail(Case::new(name.trim_start()).with_message(message));
        }
        log.is_partial |= self.is_running;
        *self = Self {
            binary: std::mem::take(&mut self.binary),
            scope: std::mem::take(&mut self.scope),
            ..Self::default()
        };
    }
}

/// `shop` of `Running unittests src/lib.rs (target/debug/deps/shop-5079)`, or of `Doc-tests shop`.
fn binary(line: &str) -> Option<&str> {
    let text = line.trim_start();
    let of_tests =
        || text.strip_prefix("Running ")?.strip_suffix(')')?.rsplit_once("/deps/")?.1.split('-').next();
    of_tests().or_else(|| text.strip_prefix("Doc-tests "))
}

/// The test in `test NAME ... RESULT`.
fn test_with<'a>(result: &str, line: &'a str) -> Option<&'a str> {
    let test = line.strip_prefix("test ")?.strip_suffix(result)?;
    Some(
        test.trim_end_matches(" - should panic")
            .trim_end_matches(" - compile fail")
            .trim_end_matches(" - compile"),
    )
}

impl Runner for Cargo {
    fn read(&mut self, line: &str, log: &mut Log) {
        let listed = line.strip_prefix("    ").filter(|_| self.is_in_list);
        self.is_in_list = listed.is_some() || line == "failures:";
        let summary = line.strip_prefix("test result: ").and_then(|rest| rest.split_once(". "));
        let counts = summary.and_then(|(_, rest)| Counts::of(rest.split("; finished").next()?, "; "));

        if let Some(test) = listed {
            self.fail(test);
        } else if let Some(counts) = counts {
            self.is_running = false;
            self.end_binary(log);

            // A summary without tests, as of most documentation, repeats nothing.
            let failed = counts.sum(&["failed"]);
            let passed = counts.sum(&["passed", "measured"]);
            log.count(failed + passed, counts.sum(&["ignored"]));
            log.close(if failed + passed == 0 { "-" } else { &self.scope }, failed, passed);
        } else if let Some(name) = binary(line) {
            self.end_binary(log);
            line.clone_into(&mut self.scope);
            self.binary = if line.contains("Doc-tests ") { format!("{name} (doc)") } else { name.to_owned() };
        } else if line.starts_with("running ") && (line.ends_with(" tests") || line.ends_with(" test")) {
            log.is_partial |= std::mem::replace(&mut self.is_running, true);
        } else if let Some(test) = test_with(" ... FAILED", line) {
            self.fail(test);
        } else if let Some(test) = test_with(" ... ok", line) {
            log.passes.add(format!("{} {test}", self.binary).trim_start());
        } else if let Some(test) =
            line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" stdout ----"))
        {
            self.section = Some(test.to_owned());
        } else if let Some((test, error)) = self.section.as_ref().zip(line.strip_prefix("Error: ")) {
            self.panics.note(test, error);
        } else {
            log.is_partial |= line.starts_with("error: could not compile");
            self.panics.read(line);
        }
    }

    fn end(&mut self, log: &mut Log) {
        self.end_binary(log);
    }
}

/// It lists the failed and the flaky tests after its summary.
#[derive(Default)]
pub(super) struct Nextest {
    is_in_list: bool,
    panics: Panics,
}

impl Runner for Nextest {
    fn read(&mut self, line: &str, log: &mut Log) {
        self.panics.read(line);

        // `TRY 2 FAIL [   0.015s] (1/4) BINARY TEST`
        let Some((status, rest)) = line.trim_start().split_once(" [") else { return };
        let Some((_, rest)) = rest.split_once("s] ") else { return };

        if status == "Summary" {
            let Some((run, counts)) = rest.split_once(" run: ") else { return };
            // `2 passed (1 slow, 1 flaky), 2 failed`
            let flaky = counts.split(['(', ',', ')']).find_map(|item| item.trim().strip_suffix(" flaky"));
            let flaky = flaky.and_then(|number| number.parse::<u32>().ok()).map_or(0, u64::from);

            let items = counts.split(", ").filter_map(|item| Counts::of(item, ", ")).flat_map(|item| item.0);
            let counts = Counts(items.collect());

            let failed = counts.sum(&["failed", "timed out", "exec failed"]) + flaky;
            log.is_partial |= run.contains('/');

            // Its skipped tests include those that a filter leaves out.
            log.count(failed - flaky + counts.sum(&["passed"]), 0);
            log.close("", failed, counts.sum(&["passed"]));
            self.is_in_list = failed > 0;
            return;
        }

        let name =
            rest.strip_prefix('(').and_then(|rest| rest.split_once(") ")).map_or(rest, |(_, name)| name);
        if matches!(status, "PASS" | "LEAK") {
            log.passes.add(name);
        }

        let is_harmless = status.split(' ').any(|word| matches!(word, "PASS" | "SKIP" | "SLOW"));
        if self.is_in_list && !is_harmless && status != "LEAK" && !status.contains(char::is_lowercase) {
            let test = name.split_once(' ').map_or(name, |(_, test)| test.trim_start());
            log.amend(Case::new(name).with_message(self.panics.of(test)));
        }
    }
}
