//! The output of Maven's Surefire and Failsafe, and of Gradle.

use super::{Case, Counts, Log, Runner};

#[derive(Default)]
pub(super) struct Surefire {
    /// The plugin and the module.
    scope: String,
    awaits_message: bool,
    /// Whether the attempts of a test were listed since the last summary.
    has_attempts: bool,
}

/// The numbers of `Tests run: 7, Failures: 2, Errors: 1, Skipped: 1, Flakes: 1`. The line of a single class goes on with a time.
fn totals(text: &str) -> Option<Vec<u64>> {
    let number = |item: &str| item.split_once(": ")?.1.parse::<u32>().ok().map(u64::from);
    text.starts_with("Tests run: ").then(|| text.split(", ").map(number).collect())?
}

impl Runner for Surefire {
    fn read(&mut self, line: &str, log: &mut Log) {
        if std::mem::take(&mut self.awaits_message) {
            log.explain(line);
        }
        let text = ["[ERROR] ", "[WARNING] ", "[INFO] "].iter().find_map(|level| line.strip_prefix(level));
        let text = text.unwrap_or(line);

        if let Some([run, failures, errors, skipped, flakes @ ..]) = totals(text).as_deref() {
            let failed = failures + errors + flakes.first().unwrap_or(&0);
            self.has_attempts = false;
            log.count(run.saturating_sub(*skipped), *skipped);
            log.close(&self.scope, failed, run.saturating_sub(failed + skipped));
        } else if text.ends_with("<<< FAILURE!") || text.ends_with("<<< ERROR!") {
            if let Some((name, _)) =
                text.split_once("Time elapsed:").filter(|_| !text.starts_with("Tests run:"))
            {
                let name = name.trim_end_matches([' ', '-']);
                log.fail(Case::new(name));
                self.awaits_message = true;
            }
        } else if text.starts_with("--- ") && text.contains(" @ ") {
            text.clone_into(&mut self.scope);
        } else if matches!(line, "[INFO] No tests to run." | "[INFO] Tests are skipped.") {
            log.close(&self.scope, 0, 0);
        } else if text.starts_with("  Run 1: ") {
            self.has_attempts = true;
        } else if line.starts_with("[ERROR] ") {
            log.is_partial |=
                text.contains("The forked VM terminated") || text.starts_with("COMPILATION ERROR");
        }
    }

    /// A summary with nothing but flakes is a warning, which `mvn -q` hides.
    fn end(&mut self, log: &mut Log) {
        if self.has_attempts && log.parts.last().is_some_and(|part| !part.has_summary) {
            log.close_uncounted(&self.scope, true, None);
        }
    }
}

/// It has a summary only after a failure. The plugin for retries prints the failed attempts like any failure.
#[derive(Default)]
pub(super) struct Gradle {
    awaits_message: bool,
}

impl Runner for Gradle {
    fn read(&mut self, line: &str, log: &mut Log) {
        if std::mem::take(&mut self.awaits_message) {
            log.explain(line);
        }
        let is_summary = |counts: &Counts<'_>| matches!(counts.0[0].1, "tests completed" | "test completed");

        if let Some(name) = line.strip_suffix(" FAILED").filter(|name| name.contains(" > ")) {
            log.fail(Case::new(name.trim()));
            self.awaits_message = true;
        } else if let Some(counts) = Counts::of(line, ", ").filter(is_summary) {
            let failed = counts.sum(&["failed"]);
            log.close("", failed, counts.sum(&["test"]).saturating_sub(failed + counts.sum(&["skipped"])));
        }
    }
}
