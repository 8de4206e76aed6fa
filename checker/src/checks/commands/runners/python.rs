//! The output of pytest and unittest.

mod retries;

use self::retries::Retries;
use super::{Case, Counts, Log, MOST_ENTRIES, Runner};

/// A summary of pytest has at least one of these. Plugins add others.
const OUTCOMES: [&str; 8] =
    ["failed", "passed", "skipped", "deselected", "xfailed", "xpassed", "error", "warning"];

/// The lines `FAILED ID - MESSAGE` have the whole names, but `-r` can hide them, and they cut the message. So the sections with
/// the tracebacks are read too.
#[derive(Default)]
pub(super) struct Pytest {
    is_in_failures: bool,
    /// Whether a line since the last summary has shown that pytest runs.
    has_begun: bool,
    /// Whether failed tests are being listed. Under `-qq` no summary follows them.
    is_in_list: bool,
    sections: Vec<Section>,
    retries: Retries,
}

struct Section {
    /// Its name is the heading: `Class.test[parameter]`.
    case: Case,
    /// That of the first frame.
    file: Option<String>,
    is_listed: bool,
}

/// Replaces the separator of classes, but not in the parameters.
fn with_separator(name: &str, old: &str, new: &str) -> String {
    let (path, parameters) = name.split_at(name.find('[').unwrap_or(name.len()));
    path.replace(old, new) + parameters
}

impl Pytest {
    fn list(&mut self, rest: &str, log: &mut Log) {
        let is_outside_brackets = |at: &usize| !rest[..*at].contains('[') || rest[..*at].ends_with(']');
        let end = rest.match_indices(" - ").map(|(at, _)| at).find(is_outside_brackets);
        let (id, message) = end.map_or((rest, ""), |at| (&rest[..at], &rest[at + " - ".len()..]));
        let mut case = Case::new(id);

        let heading = id.split_once("::").map_or(id.to_owned(), |(_, test)| with_separator(test, "::", "."));
        if let Some(section) = self.sections.iter_mut().find(|one| !one.is_listed && one.case.name == heading)
        {
            section.is_listed = true;
            case.explain(&section.case.message);
        }
        log.fail(case.with_message(message));
    }

    fn read_section(&mut self, line: &str) {
        let framed = line.strip_prefix('_').and_then(|rest| rest.strip_suffix('_'));
        let heading = framed.and_then(|rest| rest.trim_matches('_').strip_prefix(' ')?.strip_suffix(' '));
        if let Some(heading) = heading.filter(|heading| heading.contains(char::is_alphanumeric)) {
            let phases = ["ERROR at setup of ", "ERROR at teardown of ", "ERROR collecting "];
            let name = phases.iter().find_map(|phase| heading.strip_prefix(phase)).unwrap_or(heading);
            if self.sections.len() < MOST_ENTRIES {
                self.sections.push(Section { case: Case::new(name), file: None, is_listed: false });
            }
            return;
        }

        let Some(section) = self.sections.last_mut() else { return };
        if let Some(message) = line.strip_prefix("E ") {
            section.case.explain(message);
        } else if let Some((file, _)) = line.split_once(".py:").filter(|(file, _)| !file.contains(' ')) {
            section.file.get_or_insert_with(|| format!("{file}.py"));
        }
    }

    /// Other programs count failures, errors and warnings in the same form.
    fn is_own(&self, counts: &Counts<'_>) -> bool {
        let has = |start| counts.0.iter().any(|(_, words)| words.starts_with(start));
        let has_only_warnings = has("warning") && counts.0.len() == 1;
        self.has_begun || !(has("failed") || has("error") || has_only_warnings)
    }

    fn close(&mut self, counts: &Counts<'_>, log: &mut Log) {
        self.retries.close(counts.sum(&["rerun", "retried"]), log);
        self.end_list(log);

        // A test whose teardown fails is counted as an error too.
        log.count(counts.sum(&["failed", "passed", "xpassed"]), counts.sum(&["skipped", "xfailed"]));
        log.close("", counts.sum(&["failed", "error"]), counts.sum(&["passed", "xpassed"]));
    }

    fn end_list(&mut self, log: &mut Log) {
        for Section { case, file, .. } in self.sections.drain(..).filter(|section| !section.is_listed) {
            let name = match file.filter(|file| *file != case.name) {
                Some(file) => format!("{file}::{}", with_separator(&case.name, ".", "::")),
                None => case.name,
            };
            log.fail(Case::new(&name).with_message(&case.message));
        }
        *self = Self::default();
    }
}

/// `1 failed, 2 passed in 0.03s`, and after a minute also ` (0:01:02)`.
fn pytest_summary(line: &str) -> Option<Counts<'_>> {
    let text = line.trim_matches(['=', ' ']);
    if !text.starts_with(|first: char| first.is_ascii_digit() || first == 'n') {
        return None;
    }

    let (counts, time) = text.rsplit_once(" in ")?;
    time.split(" (").next()?.strip_suffix('s')?.parse::<f64>().ok()?;
    match counts {
        "no tests ran" => Some(Counts(Vec::new())),
        _ => Counts::of(counts, ", ").filter(|counts| {
            let is_outcome = |words: &str| OUTCOMES.contains(&words.trim_end_matches('s'));
            counts.0.first().is_some_and(|(_, words)| is_outcome(words))
        }),
    }
}

/// The test in `ID PASSED [ 50%]` of `-v`, or in `PASSED ID` of `-rA` and of xdist.
fn passed_id(line: &str) -> Option<&str> {
    let listed = || line.strip_prefix("PASSED ").or_else(|| Some(line.split_once("%] PASSED ")?.1));
    let id = listed().or_else(|| Some(line.rsplit_once(" PASSED")?.0))?;

    // Under `-vv`, the file of an inherited test follows.
    let id = id.rsplit_once(" <- ").filter(|(_, file)| file.ends_with(".py")).map_or(id, |(id, _)| id);
    id.contains("::").then_some(id)
}

impl Runner for Pytest {
    fn read(&mut self, line: &str, log: &mut Log) {
        let is_id = |rest: &&str| {
            let file = rest.split([' ', ':']).next().unwrap_or_default();
            file.ends_with(".py") && !rest[file.len()..].starts_with(':')
                || file.contains('.') && rest[file.len()..].starts_with("::")
        };

        self.retries.read(line, log);
        self.has_begun |= line.ends_with("%]") || line.starts_with("===") && line.ends_with("===");
        if let Some(counts) = pytest_summary(line).filter(|counts| self.is_own(counts)) {
            self.close(&counts, log);
        } else if let Some(rest) = line.strip_prefix("FAILED ").or(line.strip_prefix("ERROR ")).filter(is_id)
        {
            self.has_begun = true;
            self.list(rest, log);
        } else if let Some(id) = passed_id(line).filter(|_| !self.is_in_failures) {
            log.passes.add(id);
        } else if line.starts_with("!!!") && line.ends_with("!!!") {
            // `-x`, an interrupt, or an error during the collection.
            log.is_partial |= line.contains(char::is_alphabetic);
        } else if line.starts_with("INTERNALERROR>") {
            log.is_partial = true;
        } else if line.starts_with("===") && line.ends_with("===") && line.contains(' ') {
            let heading = line.trim_matches(['=', ' ']);
            self.is_in_failures = matches!(heading, "FAILURES" | "ERRORS");
            self.is_in_list = heading == "short test summary info";
        } else if self.is_in_failures {
            self.read_section(line);
        }
    }

    fn end(&mut self, log: &mut Log) {
        let has_retry = self.retries.close(0, log);
        if self.is_in_list
            && log.parts.last().is_some_and(|part| !part.has_summary && !part.failed.is_empty())
        {
            self.end_list(log);
            log.close_uncounted("", true, None);
        } else if has_retry {
            let has_failure = !log.open().failed.is_empty();
            log.close_uncounted("", has_failure, None);
        }
    }
}

#[derive(Default)]
pub(super) struct Unittest {
    /// The previous line, if it is `Ran N tests`.
    ran: Option<u64>,
    is_in_traceback: bool,
    /// A skipped class or subtest counts as skipped but not as run, so the numbers alone can hide a success.
    has_shown_success: bool,
    /// The test that `-v` has announced. Its docstring or its own output can precede its result.
    announced: Option<Case>,
}

impl Unittest {
    fn read_progress(&mut self, line: &str, log: &mut Log) {
        let start = line.split(" ...").next().unwrap_or_default();
        let is_test = start.split_once(" (").is_some_and(|(method, path)| {
            !method.is_empty() && !method.contains(' ') && !path.contains(' ') && path.ends_with(')')
        });
        if is_test {
            self.announced = Some(Case::new(start));
        }

        let result = line.rsplit("... ").next().unwrap_or_default();
        let is_other =
            ["skipped ", "FAIL", "ERROR", "expected failure"].iter().any(|one| result.starts_with(one));
        if let Some(case) = self.announced.take_if(|_| result == "ok" || is_other && result != line)
            && result == "ok"
        {
            log.passes.add(&case.name);
        }
    }

    fn close(&mut self, ran: u64, line: &str, log: &mut Log) {
        let (result, details) = line.split_once(" (").unwrap_or((line, ""));
        if !matches!(result, "OK" | "FAILED" | "NO TESTS RAN") {
            return;
        }

        let number = |key: &str| {
            let mut items = details.trim_end_matches(')').split(", ");
            items.find_map(|item| item.strip_prefix(key)?.parse::<u32>().ok()).map_or(0, u64::from)
        };
        let failed = number("failures=") + number("errors=") + number("unexpected successes=");
        let skipped = number("skipped=") + number("expected failures=");
        let passed = ran.saturating_sub(failed + skipped);
        log.count(ran.saturating_sub(skipped), skipped);
        log.close("", failed, passed.max(std::mem::take(&mut self.has_shown_success).into()));
    }
}

impl Runner for Unittest {
    fn read(&mut self, line: &str, log: &mut Log) {
        if let Some(ran) = self.ran.take() {
            self.close(ran, line, log);
        }
        self.read_progress(line, log);

        let heading =
            ["FAIL: ", "ERROR: ", "UNEXPECTED SUCCESS: "].iter().find_map(|start| line.strip_prefix(start));
        let is_test = |name: &&str| {
            name.split_once(" (").is_some_and(|(method, _)| !method.contains(' '))
                && name.ends_with([')', ']'])
        };

        if let Some(name) = heading.filter(is_test) {
            log.fail(Case::new(name));
        } else if let Some((ran, _)) = line.strip_prefix("Ran ").and_then(|rest| rest.split_once(" test")) {
            self.ran = ran.parse().ok();
        } else if line.starts_with("Traceback (") {
            self.is_in_traceback = true;
        } else if !line.starts_with(' ') && std::mem::take(&mut self.is_in_traceback) {
            log.explain(line);
        } else {
            let is_progress = line.chars().all(|mark| ".sxuFE".contains(mark));
            self.has_shown_success |= is_progress && line.contains('.') || line.ends_with("... ok");
        }
    }
}
