//! The output of Jest, Vitest and Mocha.

use super::{Case, Counts, Log, Runner, before_time, indent};

/// Mocha indents the titles of a failed test by at least so much, and its message by less.
const TITLE_INDENT: usize = 7;

#[derive(Default)]
pub(super) struct Jest {
    /// The failed file whose lines these are.
    file: Option<String>,
    has_failed_file: bool,
    awaits_message: bool,
    /// Whether the next line is the message of a failed attempt. Jest shows those only with `logErrorsBeforeRetry`.
    awaits_attempt: bool,
}

impl Runner for Jest {
    fn read(&mut self, line: &str, log: &mut Log) {
        if std::mem::take(&mut self.awaits_message) {
            log.explain(line);
        }

        if std::mem::take(&mut self.awaits_attempt) {
            log.explain_retry(line);
        }

        // With colours, the word has a blank on each side.
        if let Some(test) = line.strip_prefix(" LOGGING RETRY ERRORS ") {
            log.retry(Case::new(test.trim_start()));
        } else if line == " RETRY 1" {
            self.awaits_attempt = true;
        } else if let Some(file) = line.trim_start().strip_prefix("FAIL ").filter(|_| indent(line) <= 1) {
            let file = before_time(file).unwrap_or(file).trim_start();
            self.file = Some(file.trim_start_matches("./").to_owned());
        } else if line.trim_start().starts_with("PASS ") && indent(line) <= 1 {
            self.file = None;
        } else if let Some(test) = line.strip_prefix("  ● ").filter(|test| *test != "Console") {
            let name = self.file.as_ref().map_or(test.to_owned(), |file| format!("{file} › {test}"));
            log.is_partial |= test == "Test suite failed to run";
            log.fail(Case::new(&name));
            self.awaits_message = true;
        } else if let Some(files) = line.strip_prefix("Test Suites: ").and_then(|rest| Counts::of(rest, ", "))
        {
            self.has_failed_file = files.sum(&["failed"]) > 0;

            // `1 failed, 1 skipped, 2 of 5 total` after `--bail`.
            let total = files.0.last().and_then(|(_, rest)| Counts::of(rest.strip_prefix("of ")?, ", "));
            let ended = files.sum(&["failed", "passed", "skipped"]);
            log.is_partial |= total.is_some_and(|total| total.sum(&["total"]) > ended);
        } else if let Some(counts) = line.strip_prefix("Tests: ").and_then(|rest| Counts::of(rest, ", ")) {
            if counts.0.last().is_some_and(|(_, word)| *word == "total") {
                let failed = counts.sum(&["failed"]).max(self.has_failed_file.into());
                log.count(counts.sum(&["failed", "passed"]), counts.sum(&["skipped", "todo"]));
                log.close("", failed, counts.sum(&["passed"]));
                *self = Self::default();
            }
        } else if line.starts_with("No tests found, exiting with code") {
            log.close("", 0, 0);
        }
    }
}

#[derive(Default)]
pub(super) struct Vitest {
    /// So many tests in a row share the next message.
    unexplained: usize,
    /// Whether a file has failed, if the previous line counts the files.
    has_failed_file: Option<bool>,
}

/// `2 failed | 1 passed (4)`, and whether that is all of the total.
fn vitest_counts(text: &str) -> Option<(Counts<'_>, bool)> {
    if text.trim() == "no tests" {
        return Some((Counts(Vec::new()), true));
    }

    let (items, total) = text.strip_suffix(')')?.rsplit_once(" (")?;
    let counts = Counts::of(items, " | ")?;
    let is_all = total.parse() == Ok(counts.sum(&[""]));
    Some((counts, is_all))
}

/// The test in `✓ NAME 7ms (retry x1)`. Not every reporter has that suffix.
fn vitest_retry(text: &str) -> Option<&str> {
    let (test, _) = text.strip_prefix("✓ ")?.rsplit_once(" (retry x")?;
    let is_time = |word: &str| word.strip_suffix("ms").is_some_and(|number| number.parse::<u32>().is_ok());
    Some(test.rsplit_once(' ').filter(|(_, last)| is_time(last)).map_or(test, |(name, _)| name).trim())
}

impl Runner for Vitest {
    fn read(&mut self, line: &str, log: &mut Log) {
        let text = line.trim_start();
        if let Some(name) = line.strip_prefix(" FAIL  ") {
            // Any other name is that of a file which could not be loaded.
            let is_test = name.contains(" > ");
            log.is_partial |= !is_test;
            log.fail(Case::new(name));
            self.unexplained += 1;
            return;
        }

        let unexplained = std::mem::take(&mut self.unexplained);
        log.latest().iter_mut().rev().take(unexplained).for_each(|case| case.explain(text));

        let has_failed_file = self.has_failed_file.take();
        if let Some(test) = vitest_retry(text) {
            log.retry(Case::new(test));
        } else if let Some((files, is_all)) = text.strip_prefix("Test Files ").and_then(vitest_counts) {
            log.is_partial |= !is_all;
            self.has_failed_file = Some(files.sum(&["failed"]) > 0);
        } else if let Some((counts, is_all)) = text.strip_prefix("Tests  ").and_then(vitest_counts) {
            log.is_partial |= !is_all;
            let failed = counts.sum(&["failed"]).max(has_failed_file.unwrap_or(false).into());
            log.count(counts.sum(&["failed", "passed"]), counts.sum(&["skipped", "todo"]));
            log.close("", failed, counts.sum(&["passed"]));
        } else if text.starts_with("No test files found, exiting with code") {
            log.close("", 0, 0);
        } else {
            // Errors outside any test.
            log.is_partial |=
                text.strip_prefix("Errors  ").is_some_and(|rest| Counts::of(rest, " | ").is_some());
        }
    }
}

/// It lists the failures after its summary.
#[derive(Default)]
pub(super) struct Mocha {
    is_in_summary: bool,
    /// The numbers of the failures that are still to be listed.
    unlisted: std::ops::Range<u64>,
    /// The titles of a failed test so far, the outermost first.
    titles: Option<Case>,
}

impl Runner for Mocha {
    fn read(&mut self, line: &str, log: &mut Log) {
        let text = line.trim_start();
        if let Some(Case { name, .. }) = self.titles.take() {
            if indent(line) >= TITLE_INDENT {
                self.titles = Some(Case::new(&format!("{name} › {text}")));
            } else {
                let name = name.strip_suffix(':').unwrap_or(&name);
                log.amend(Case::new(name).with_message(text));
            }
            return;
        }

        let was_in_summary = std::mem::take(&mut self.is_in_summary);
        let Some((first, rest)) = text.split_once(' ').filter(|_| indent(line) == 2) else { return };
        match (first.parse::<u32>().map(u64::from), rest) {
            (Ok(passed), _) if rest.starts_with("passing (") && rest.ends_with(')') => {
                log.count(passed, 0);
                log.close("", 0, passed);
                self.is_in_summary = true;
            }
            (Ok(pending), "pending") if was_in_summary => {
                log.count(0, pending);
                self.is_in_summary = true;
            }
            (Ok(failed), "failing") if was_in_summary => {
                log.count(failed, 0);
                log.close("", failed, 0);
                self.unlisted = 1..failed + 1;
            }
            _ if !self.unlisted.is_empty() && first == format!("{})", self.unlisted.start) => {
                self.unlisted.start += 1;
                self.titles = Some(Case::new(rest));
            }
            _ => {}
        }
    }
}
