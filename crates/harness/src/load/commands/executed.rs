//! Keeps `tests.json` up to date: the tests that each command has executed, without secrets.

#[cfg(test)]
mod tests;

use checker::commands::cases::{Cases, PASSED_BYTES, Passes, TestCount};
use checker::symptom::without_generated;
use judge::executed::{CommandTests, Executed};
use workloads::commands::end::Outcome;
use workloads::commands::results::TestResults;

use super::CommandLoad;
use crate::store::redact;
use crate::{files, logs};

/// What one execution has shown besides its failures.
#[derive(Default)]
pub(super) struct Passed {
    has_runner: bool,
    count: Option<TestCount>,
    names_all: bool,
    passes: Passes,
}

impl Passed {
    /// Takes over the passed tests of the output, or of the JUnit files.
    pub(super) fn take_from(&mut self, cases: &mut Cases) {
        let passes = std::mem::take(&mut cases.passes);

        self.has_runner |= cases.passed.is_some() || cases.has_summary;
        self.count = self.count.or(cases.count);
        self.names_all |= cases.passed.is_some_and(|passed| passes.names().len() as u64 >= passed.max(1));
        self.passes.append(passes);
    }

    fn add_to(
        self,
        all: &mut CommandTests,
        tests: &TestResults,
        has_succeeded: bool,
        clean: impl Fn(&mut String),
    ) {
        let has_ended = has_succeeded || tests.has_failure && tests.is_complete;
        all.has_ended |= has_ended;
        all.has_runner |= self.has_runner;

        let counts = [all.count, self.count].into_iter().flatten();
        all.count = counts.max_by_key(|count| (count.ran, count.skipped));

        // Names with parts that change from execution to execution would fill the memory.
        let is_full = all.passed.iter().map(String::len).sum::<usize>() > PASSED_BYTES;
        if !is_full {
            all.names_all |= self.names_all && has_ended;
            for mut name in self.passes.names().iter().cloned() {
                clean(&mut name);
                all.passed.insert(without_generated(&name));
            }
        }

        // The report of a sanitizer is listed as a failed test, but never as a passed one.
        let failed = tests.failed.iter().filter(|test| !logs::sanitizer::is_header(&test.message));
        all.failed.extend(failed.map(|test| without_generated(&test.name)));
    }
}

impl CommandLoad {
    /// The file is written at each change, because a run can be killed.
    pub(super) fn note_tests(
        &self,
        command: &str,
        passed: Passed,
        tests: &TestResults,
        outcome: Outcome,
    ) -> anyhow::Result<()> {
        // Its results may come from a cache.
        if matches!(outcome, Outcome::NoContact(_)) {
            return Ok(());
        }
        let secrets = Vec::from_iter(self.secrets.iter().map(String::as_str));
        let state = |all: &CommandTests| {
            (all.has_ended, all.has_runner, all.count, all.names_all, all.passed.len(), all.failed.len())
        };

        let mut executed = self.executed.lock();
        let all = executed.commands.entry(command.to_owned()).or_default();
        let before = state(all);
        passed.add_to(all, tests, outcome == Outcome::Success, redact::in_place(&secrets));

        if state(all) == before {
            return Ok(());
        }
        files::write(&Executed::path(&self.cluster.paths), &(serde_json::to_string(&*executed)? + "\n"))
    }
}
