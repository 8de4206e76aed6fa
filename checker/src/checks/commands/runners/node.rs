//! The two reporters of `node --test`. The first prints the Test Anything Protocol, as other runners do too.

use super::{Case, Log, MOST_ENTRIES, Runner, before_time, indent};

/// How deep suites are nested.
const MOST_SUITES: usize = 64;

/// The suites around a line, each with its indentation.
#[derive(Default)]
struct Suites(Vec<(usize, String)>);

impl Suites {
    /// Ends those that are not around a line with this indentation. Returns whether there was one.
    fn leave(&mut self, indent: usize) -> bool {
        let before = self.0.len();
        self.0.retain(|(outer, _)| *outer < indent);
        self.0.len() < before
    }

    fn enter(&mut self, indent: usize, name: &str) {
        self.leave(indent);
        if self.0.len() < MOST_SUITES {
            self.0.push((indent, name.to_owned()));
        }
    }

    fn name_of(&self, test: &str) -> String {
        Vec::from_iter(self.0.iter().map(|(_, name)| name.as_str()).chain([test])).join(" › ")
    }
}

#[derive(Default)]
pub(super) struct Tap {
    suites: Suites,
    /// The outermost tests: how many the plan has, and how many have a result.
    planned: Option<u64>,
    ended: u64,
    passed: u64,
    has_failure: bool,
    /// These three are about the last result, whose details follow it.
    indent: usize,
    is_listed: bool,
    is_counted: bool,
    awaits_message: bool,
}

fn unescaped(name: &str) -> String {
    Vec::from_iter(name.split("\\\\").map(|part| part.replace("\\#", "#"))).join("\\")
}

impl Tap {
    /// `rest` is `1 - NAME # DIRECTIVE`, and each part is optional.
    fn result(&mut self, indent: usize, is_ok: bool, rest: &str, log: &mut Log) {
        let rest = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
        let lower = rest.to_ascii_lowercase();
        let is_ignored = lower.contains(" # todo") || lower.contains(" # skip");
        let name = rest.strip_prefix(" - ").unwrap_or(rest).trim_start();

        self.suites.leave(indent);
        self.is_listed = !is_ok && !is_ignored;
        if self.is_listed {
            self.has_failure |= indent == 0;
            log.fail(Case::new(&self.suites.name_of(&unescaped(name))));
        } else if !is_ignored && self.indent <= indent {
            log.passes.add(&self.suites.name_of(&unescaped(name)));
        }

        // A parent follows its subtests, and passes even if they are all skipped.
        self.is_counted = is_ok && !is_ignored && self.indent <= indent;
        self.passed += u64::from(self.is_counted);
        self.ended += u64::from(indent == 0);
        self.indent = indent;
    }

    fn detail(&mut self, text: &str, log: &mut Log) {
        if text == "type: 'suite'" {
            self.passed -= u64::from(std::mem::take(&mut self.is_counted));
        } else if !self.is_listed {
        } else if std::mem::take(&mut self.awaits_message) {
            log.explain(text);
        } else if text == "failureType: 'subtestsFailed'" {
            log.open().failed.pop();
            self.is_listed = false;
        } else if let Some(message) = text.strip_prefix("error: ") {
            self.awaits_message = message.starts_with('|');
            log.explain(if self.awaits_message { "" } else { message.trim_matches('\'') });
        } else {
            // The process of a whole file has failed.
            log.is_partial |= text.starts_with("exitCode: ");
        }
    }
}

impl Runner for Tap {
    fn read(&mut self, line: &str, log: &mut Log) {
        let text = line.trim_start();
        let is_numbered = |rest: &&str| rest.starts_with(|first: char| first.is_ascii_digit());

        if let Some(name) = text.strip_prefix("# Subtest: ") {
            self.suites.enter(indent(line), &unescaped(name));
        } else if let Some(rest) = text.strip_prefix("not ok ").filter(is_numbered) {
            self.result(indent(line), false, rest, log);
        } else if let Some(rest) = text.strip_prefix("ok ").filter(is_numbered) {
            self.result(indent(line), true, rest, log);
        } else if let Some(plan) = line.strip_prefix("1..") {
            self.planned = plan.split(" #").next().and_then(|number| number.parse().ok());
        } else if line.starts_with("TAP version ") {
            log.is_partial |= self.ended > 0;
            *self = Self::default();
        } else {
            log.is_partial |= text.starts_with("Bail out!");
            self.detail(text, log);
        }

        if self.planned == Some(self.ended) {
            log.close_uncounted("", self.has_failure, Some(self.passed));
            *self = Self::default();
        }
    }
}

/// Its tree has the suites. The list after the summary has the messages, and the parents that have failed by themselves.
#[derive(Default)]
pub(super) struct Spec {
    suites: Suites,
    parents: Vec<Case>,
    /// The failed tests in the tree, with parents.
    seen: u64,
    passed: u64,
    failed: u64,
    is_in_list: bool,
    /// The test whose message is the next line, by its position.
    awaited: Option<usize>,
}

impl Spec {
    fn list(&mut self, test: &str, log: &mut Log) {
        // The list names a test without its suites.
        let is_meant = |case: &Case| {
            case.name.strip_suffix(test).is_some_and(|suites| suites.is_empty() || suites.ends_with(" › "))
        };

        self.awaited = log.latest().iter().position(|case| is_meant(case) && case.message.is_empty());
        if self.awaited.is_none()
            && let Some(at) = self.parents.iter().position(is_meant)
        {
            self.awaited = Some(log.latest().len());
            log.amend(self.parents.remove(at));
        }
    }

    fn count(&mut self, key: &str, number: u64, log: &mut Log) {
        match key {
            "pass" => self.passed = number,
            "fail" => self.failed = number,
            "skipped" | "todo" => log.count(0, number),
            "cancelled" => {
                let failed = self.failed + number;
                log.count(self.passed + failed, 0);
                log.is_partial |= std::mem::take(&mut self.seen) < failed;
                log.close_uncounted("", failed > 0, Some(self.passed));
            }
            _ => {}
        }
    }
}

impl Runner for Spec {
    fn read(&mut self, line: &str, log: &mut Log) {
        let text = line.trim_start();
        if let Some(case) = self.awaited.take().and_then(|at| log.latest().get_mut(at)) {
            case.explain(text);

            // All that is said if the process of a whole file has failed.
            log.is_partial |= text == "'test failed'";
        }

        let Some((mark @ ("▶" | "✔" | "✖" | "﹣" | "ℹ"), rest)) = text.split_once(' ') else {
            return;
        };
        match (mark, before_time(rest)) {
            ("ℹ", _) => {
                if let Some((key, Ok(number))) =
                    rest.split_once(' ').map(|(key, number)| (key, number.parse::<u32>()))
                {
                    self.count(key, number.into(), log);
                }
            }
            ("✖", None) if rest == "failing tests:" => self.is_in_list = !log.parts.is_empty(),
            ("✖", Some(test)) if self.is_in_list => self.list(test, log),
            ("✖", Some(test)) => {
                let is_parent = self.suites.leave(indent(line));
                let case = Case::new(&self.suites.name_of(test));
                self.seen += 1;
                if !is_parent {
                    log.fail(case);
                } else if self.parents.len() < MOST_ENTRIES {
                    self.parents.push(case);
                }
            }
            ("✔", Some(test)) => {
                // A suite passes even if all its tests are skipped.
                let is_parent = self.suites.leave(indent(line));
                let name = self.suites.name_of(test);
                let last = log.passes.names().last();
                if !is_parent || last.is_some_and(|last| last.starts_with(&name)) {
                    log.passes.add(&name);
                }
            }
            ("▶", None) => {
                self.is_in_list = false;
                self.suites.enter(indent(line), rest);
            }
            _ => _ = self.suites.leave(indent(line)),
        }
    }
}
