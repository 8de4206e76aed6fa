//! The results of the tests of one execution: from the JUnit files that the user has named, or else from the runner's output.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use checker::commands::cases::{Case, Cases};
use history::{Caveat, NodeId};
use workloads::commands::results::{TestResults, quoted};
use workloads::commands::{Source, Step};

use super::CommandLoad;
use super::cases::recorded;
use super::choice::Command;
use super::junit::{Files, Written};
use crate::store::redact;

/// With these, `go test`, unittest and Mocha end at a failure without saying so.
const STOPPING_OPTIONS: [&str; 3] = ["-failfast", "--failfast", "--bail"];

/// With these, a command repeats its failed tests.
const RETRY_WORDS: [&str; 4] = ["||", "--lf", "--last-failed", "--onlyFailures"];
/// With this, gotestsum writes a case for each attempt.
const RETRY_OPTION: &str = "--rerun-fails";
const VISIBLE_RETRIES: &str = "if the runner retries tests, let it write `flakyFailure` (Gradle: `mergeReruns = true`) or keep \
    its output; otherwise keep its exit status, with `set -o pipefail`";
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
    pub(super) async fn await_junit(&self, node: &NodeId, seed: u64) -> anyhow::Result<Option<Awaited>> {
        let Some(path) = self.launch.junit_path(node, seed) else { return Ok(None) };
        let running = self.writers.lock().running.clone();
        let was_alone = Arc::strong_count(&running) == 2;

        let files = tokio::task::spawn_blocking(|| Files::before_execution(path)).await?;
        Ok(Some(Awaited { files, _running: running, was_alone }))
    }

    /// `number` is that of the execution, and `shown` is what its output says. `None` if there is no trace of a runner.
    pub(super) async fn results(
        &self,
        command: &Command,
        (number, awaited): (u64, Option<Awaited>),
        shown: Option<Cases>,
        has_status_0: bool,
    ) -> anyhow::Result<Option<TestResults>> {
        let has_word = |wanted: &[&str]| {
            self.launch.typed_words(command).iter().any(|word| wanted.contains(&word.as_str()))
        };
        let mut has_earlier_failure = shown.as_ref().is_some_and(|cases| cases.has_earlier_failure);

        let mut unread = None;
        let mut cases = shown;
        if let Some((awaited, path)) = awaited.zip(self.commands.junit.as_ref()) {
            let was_alone = awaited.was_alone;
            let mut written = tokio::task::spawn_blocking(move || awaited.files.read()).await?;

            let is_alone = was_alone && self.started.load(Ordering::Relaxed) == number + 1;
            let is_shared = !is_alone && !path.contains("{seed}");
            unread = self.problem(command, &written, is_shared, has_status_0);
            unread = unread.map(|why| format!("cannot read the JUnit results in {path}: {why}"));

            if let Some(written) = &mut written.cases {
                let asks_for_retry =
                    self.launch.typed_words(command).iter().any(|word| word.starts_with(RETRY_OPTION));
                unread = unread.or(sort_repeated(written, cases.as_ref(), asks_for_retry, has_status_0));

                // Gradle prints the failed attempts of a test like any failure.
                has_earlier_failure &= !written.has_retry;
            }
            cases = combined(written.cases, cases);
        }
        if has_earlier_failure && !has_word(&RETRY_WORDS) {
            unread.get_or_insert_with(|| EARLIER_FAILURE.to_owned());
        }
        if cases.is_none() && unread.is_none() {
            return Ok(None);
        }

        let secrets = Vec::from_iter(self.secrets.iter().map(String::as_str));
        let clean = redact::in_place(&secrets);
        unread.iter_mut().for_each(&clean);

        let mut results = recorded(cases.unwrap_or_default(), clean);
        results.is_complete = results.is_complete || !results.has_failure && has_status_0;
        results.is_complete &= unread.is_none() && !has_word(&STOPPING_OPTIONS);
        Ok(Some(TestResults { unread, ..results }))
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
        let is_only_one = match &self.commands.source {
            Source::Shell(_) => true,
            Source::Keys(steps) => !steps.contains(&Step::Final),
            Source::Template { .. } => false,
        };
        let is_first = names.is_empty() && command.step != Step::Setup && (is_only_one || !has_status_0);
        (is_first || names.contains(&command.name))
            .then(|| format!("it wrote none{}", self.launch.junit_advice()))
    }

    /// At the end of a run.
    pub(super) fn demand_junit(&self) {
        if let Some(path) = self.commands.junit.as_ref().filter(|_| self.writers.lock().names.is_empty()) {
            let detail = format!("No command wrote JUnit results to {path}{}.", self.launch.junit_advice());
            self.sink.caveat(Caveat::Untested { detail });
        }
    }
}

/// Decides about the tests that have failed and then passed. Returns a clause if they are in doubt.
fn sort_repeated(
    written: &mut Cases,
    shown: Option<&Cases>,
    asks_for_retry: bool,
    has_status_0: bool,
) -> Option<String> {
    let mut repeated = std::mem::take(&mut written.repeated);
    repeated.retain(|case| written.failed.iter().all(|other| other.name != case.name));
    let first = quoted(&repeated.first()?.name);

    let is_shown =
        shown.is_some_and(|shown| Cases::distinct(&shown.failed) > Cases::distinct(&written.failed));
    let is_retried = asks_for_retry || shown.is_some_and(|shown| shown.has_retry);
    if is_retried && !is_shown {
        return None;
    }
    if has_status_0 && !is_shown {
        return Some(format!(
            "the test {first} has both failed and passed, and nothing shows a retry; {VISIBLE_RETRIES}"
        ));
    }

    written.failed.append(&mut repeated);
    written.has_failure = true;
    None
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
    fn test_that_fails_and_passes_needs_a_sign_of_a_retry() {
        let sorted = |shown: Option<Cases>, asks_for_retry, has_status_0| {
            let mut written = Cases { repeated: vec![Case::new("TestTotal")], ..Cases::default() };
            let doubt = sort_repeated(&mut written, shown.as_ref(), asks_for_retry, has_status_0);
            (written.failed.len(), doubt.is_some_and(|doubt| doubt.contains("`TestTotal`")))
        };
        let retried = || Some(Cases { has_retry: true, ..Cases::default() });
        let failed = Some(Cases { failed: vec![Case::new("TestTotal")], ..Cases::default() });

        assert_eq!(sorted(None, false, true), (0, true));
        assert_eq!(sorted(None, true, true), (0, false));
        assert_eq!(sorted(retried(), false, true), (0, false));
        assert_eq!(sorted(retried(), false, false), (0, false));
        assert_eq!(sorted(None, false, false), (1, false));
        assert_eq!(sorted(failed, false, true), (1, false));
    }

    #[test]
    fn list_of_a_file_is_incomplete_if_the_output_has_another_failed_test() {
        let of = |name| Some(Cases { failed: vec![Case::new(name)], has_failure: true, ..Cases::default() });
        let is_partial = |shown| combined(of("t.test_a.test_total[1]"), of(shown)).unwrap().is_partial;

        assert_eq!(["t/test_a.py::test_total[1]", "payments › keeps the sum"].map(is_partial), [false, true]);
    }
}
