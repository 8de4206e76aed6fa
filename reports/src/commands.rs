//! Runs whose operations are executions of commands. Their results are text of many lines, which fits into no table.

use checker::Counts;
use checker::commands::{NAME, first_failure, last_message};
pub(crate) use checker::commands::{has_failed, is_final_check};
use history::{Operation, Outcome, RunInfo};

use crate::text::{grouped, plural, shortened};

/// The maximum length of a status, and of a line of output in a table or in a terminal, in characters.
const STATUS_CHARACTERS: usize = 200;
const LINE_CHARACTERS: usize = 300;

pub(crate) fn are_run(info: &RunInfo) -> bool {
    info.claim == NAME
}

/// `40 executions: 30 passed, 10 did not`. A failure that does not count is `info` in the history, but it has not passed.
pub(crate) fn by_result(counts: Counts) -> String {
    let counted =
        if counts.fail > 0 { format!(" ({} as a violation)", grouped(counts.fail)) } else { String::new() };
    let all = plural(counts.all() as usize, "execution");
    format!("{all}: {} passed, {} did not{counted}", grouped(counts.ok), grouped(counts.fail + counts.info))
}

/// The operation of a command.
pub(crate) struct Execution<'a> {
    /// `exit status 1`, `ended by a fault`.
    pub(crate) status: String,
    /// The end of what it wrote.
    pub(crate) output: &'a str,
}

impl<'a> Execution<'a> {
    /// `None` for other operations. A history can be shown without its run, so only its shape tells.
    pub(crate) fn of(operation: &'a Operation) -> Option<Self> {
        let has_only_seed = operation.input.as_object()?.keys().eq(["seed"]);
        let has_text = operation.output.is_string() || operation.output.is_null();
        if !has_only_seed || !has_text || operation.key.is_some() {
            return None;
        }

        let (status, output) = match &operation.error {
            _ if operation.outcome == Outcome::Ok => {
                ("exit status 0", operation.output.as_str().unwrap_or_default())
            }
            Some(error) => error.split_once('\n').unwrap_or((error, "")),
            None => ("not ended", ""),
        };
        Some(Self { status: shortened(status, STATUS_CHARACTERS), output: output.trim_end() })
    }

    /// The status and what most likely went wrong.
    pub(crate) fn in_one_line(&self) -> String {
        match first_failure(self.output).as_deref().or_else(|| last_message(self.output.lines())) {
            Some(line) => format!("{}: {}", self.status, shortened(line, LINE_CHARACTERS)),
            None => self.status.clone(),
        }
    }

    /// The last lines of the output, each after a margin and with a line feed.
    pub(crate) fn last_lines(&self, limit: usize, margin: &str) -> String {
        let lines = Vec::from_iter(self.output.lines());
        let omitted = lines.len().saturating_sub(limit);

        let mut out = String::new();
        if omitted > 0 {
            out += &format!("{margin}… {} in the report\n", plural(omitted, "earlier line"));
        }
        for line in &lines[omitted..] {
            out += format!("{margin}{}", shortened(line, LINE_CHARACTERS)).trim_end();
            out.push('\n');
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn failed(error: &str) -> Operation {
        let error = Some(error.to_owned());
        Operation { input: json!({"seed": 7}), outcome: Outcome::Fail, error, ..Operation::default() }
    }

    #[test]
    fn one_line_has_the_status_and_the_last_message() {
        let line = |error| Execution::of(&failed(error)).unwrap().in_one_line();
        assert_eq!(line("exit status 1\n.F\n=== 1 failed ===\n====\n"), "exit status 1: 1 failed");
        assert_eq!(
            line("exit status 2\npsql: refused\n\tIs the server running?"),
            "exit status 2: psql: refused"
        );
        assert_eq!(line("ended by a fault"), "ended by a fault");
    }

    #[test]
    fn output_keeps_its_line_breaks_and_its_end() {
        let operation = failed("exit status 1\na\nb\n\n  c\n");
        let lines = Execution::of(&operation).unwrap().last_lines(3, "| ");
        assert_eq!(lines, "| … 1 earlier line in the report\n| b\n|\n|   c\n");
    }

    #[test]
    fn other_operations_are_no_executions() {
        assert!(Execution::of(&Operation { input: json!({"seed": 7, "row": 1}), ..failed("") }).is_none());
        assert!(Execution::of(&Operation { key: Some("k".into()), ..failed("") }).is_none());
    }
}
