//! The results of the tests of one execution: from the JUnit files that the user has named, or else from the runner's output.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use checker::commands::cases::{Case, Cases};
use history::{Caveat, NodeId};
use workloads::commands::results::TestResults;
use workloads::commands::{Source, Step};

use super::CommandLoad;
use super::cases::recorded;
use super::choice::Command;
use super::executed::Passed;
use super::junit::{Files, Written};
use crate::store::redact;

/// With these, `go test`, unittest and Mocha end at a failure without saying so.
const STOPPING_OPTIONS: [&str; 3] = ["-failfast", "--failfast", "--bail"];

/// With these, a command repeats its failed tests.
const RETRY_WORDS: [&str; 4] = ["||", "--lf", "--last-failed", "--onlyFailures"];
const EARLIER_FAILURE: &str = "an earlier summary in its output has failed tests; use `set -o pipefail`";

/// Which commands write the named files. Others, such as one that only prepares, need not.
#[derive(Default)]
pub(super) struct Writers {
    names: BTreeSet<String>,
    /// Each running execution holds it.
    running: Arc<()>,
}

/// The named files, while an execution may write them.
pub(super) struct Awaited {
    files: Files,
    _running: Arc<()>,
    was_alone: bool,
}

impl CommandLoad {
    pub(super) async fn await_junit(
        &self,
        command: &Command,
        node: &NodeId,
        seed: u64,
    ) -> anyhow::Result<Option<Awaited>> {
        let Some(path) = self.suite_of(command).launch.junit_path(node, seed) else { return Ok(None) };
        let running = self.writers.lock().running.clone();
        let was_alone = Arc::strong_count(&running) == 2;

        let files = tokio::task::spawn_blocking(|| Files::before_execution(path)).await?;
        Ok(Some(Awaited { files, _running: running, was_alone }))
    }

    /// `number` is that of the execution, and `shown` is what its output says.
    pub(super) async fn results(
        &self,
        command: &Command,
        (number, awaited): (u64, Option<Awaited>),
        mut shown: Option<Cases>,
        has_status_0: bool,
    ) -> anyhow::Result<(TestResults, Passed)> {
        let has_word = |wanted: &[&str]| {
            self.suite_of(command)
                .launch
                .typed_words(command)
                .iter()
                .any(|word| wanted.contains(&word.as_str()))
        };
        if has_word(&RETRY_WORDS) {
            shown.iter_mut().for_each(Cases::count_earlier);
        }
        let has_earlier_failure = shown.as_ref().is_some_and(|cases| cases.earlier.is_some());

        let mut passed = Passed::default();
        shown.iter_mut().for_each(|cases| passed.take_from(cases));

        let mut unread = None;
        let mut cases = shown;
        if let Some((awaited, path)) = awaited.zip(self.suite_of(command).commands.junit.as_ref()) {
            let was_alone = awaited.was_alone;
            let mut written = tokio::task::spawn_blocking(move || awaited.files.read()).await?;

            let is_alone = was_alone && self.started.load(Ordering::Relaxed) == number + 1;
            let is_shared = !is_alone && !path.contains("{seed}");
            unread = self.problem(command, &written, is_shared, has_status_0);
            unread = unread.map(|why| format!("cannot read the JUnit results in {path}: {why}"));

            written.cases.iter_mut().for_each(|cases| passed.take_from(cases));
            cases = combined(written.cases, cases);
        }
        if has_earlier_failure {
            unread.get_or_insert_with(|| EARLIER_FAILURE.to_owned());
        }
        if cases.is_none() && unread.is_none() {
            return Ok((TestResults::default(), passed));
        }

        let secrets = Vec::from_iter(self.secrets.iter().map(String::as_str));
        let clean = redact::in_place(&secrets);
        unread.iter_mut().for_each(&clean);

        let mut results = recorded(cases.unwrap_or_default(), clean);
        results.is_complete = results.is_complete || !results.has_failure && has_status_0;
        results.is_complete &= unread.is_none() && !has_word(&STOPPING_OPTIONS);
        Ok((TestResults { unread, ..results }, passed))
    }

    fn problem(
        &self,
        command: &Command,
        written: &Written,
        is_shared: bool,
        has_status_0: bool,
    ) -> Option<String> {
        let names = &mut self.writers.lock().names;
        if written.cases.is_some() || written.problem.is_some() {
            names.insert(command.name.clone());
            let shared = || "executions overlap, so the path needs {seed}".to_owned();
            return is_shared.then(shared).or_else(|| written.problem.clone());
        }

        // Until one has written them, only the test can be known to be the one, and only if no later command can.
        let is_only_one = match &self.suite_of(command).commands.source {
            Source::Shell(_) => true,
            Source::Keys(steps) => !steps.contains(&Step::Final),
            Source::Template { .. } => false,
        };
        let is_first = names.is_empty() && command.step != Step::Setup && (is_only_one || !has_status_0);
        (is_first || names.contains(&command.name))
            .then(|| format!("it wrote none{}", self.own_suite.launch.junit_advice()))
    }

    /// At the end of a run.
    pub(super) fn demand_junit(&self) {
        if let Some(path) = self.commands.junit.as_ref().filter(|_| self.writers.lock().names.is_empty()) {
            let detail =
                format!("No command wrote JUnit results to {path}{}.", self.own_suite.launch.junit_advice());
            self.sink.caveat(Caveat::Untested { detail });
        }
    }
}

/// The files have the better names. The output can show that the runner stopped early, or a failure that they lack.
fn combined(written: Option<Cases>, shown: Option<Cases>) -> Option<Cases> {
    match (written, shown) {
        (Some(written), Some(shown)) if shown.has_summary && shown.has_failure && !written.has_failure => {
            Some(shown)
        }
        (Some(mut written), Some(shown)) => {
            // The two name a test differently, but end its name alike.
            let is_written = |case: &Case| {
                let mut words = case.name.rsplit(|letter: char| !letter.is_alphanumeric() && letter != '_');
                let last = words.find(|word| !word.is_empty()).unwrap_or_default();
                written.failed.iter().any(|other| other.name.contains(last))
            };
            let has_others =
                Cases::distinct(&shown.failed) > written.failed.len() || !shown.failed.iter().all(is_written);

            written.is_partial |= shown.has_stopped || has_others;
            Some(written)
        }
        (written, shown) => written.or(shown),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_of_a_file_is_incomplete_if_the_output_has_another_failed_test() {
        let of = |name| Some(Cases { failed: vec![Case::new(name)], has_failure: true, ..Cases::default() });
        let is_partial = |shown| combined(of("t.test_a.test_total[1]"), of(shown)).unwrap().is_partial;

        assert_eq!(["t/test_a.py::test_total[1]", "payments › keeps the sum"].map(is_partial), [false, true]);
    }
}
