//! The most frequent errors of clients, with the functions and nodes that they concern.
//!
//! Errors that differ only in numbers, addresses, ids or times are one error. Such a part of the text is shown if all of these
//! errors have it in common, or if it is one of a few numbers, which may be error codes. Otherwise it is an ellipsis.

use std::collections::{BTreeMap, HashMap};

use checker::events::is_client_replacement;
use checker::{RunOutcome, Verdict};
use history::{History, Nanos, Operation, Outcome, RunPaths, read_history};
use internal::lists::Order;
use judge::origin::meets_outage;

use crate::commands::Execution;
use crate::load::Run;
use crate::text::{grouped, more, plural, prefixed, shortened, wrapped};

/// The part of a text that is compared and shown, in characters.
const TEXT_CHARACTERS: usize = 300;
/// The same for terminals.
const LINE_CHARACTERS: usize = 160;
/// How many errors are listed in a terminal.
const MAX_LINES: usize = 5;
/// How many functions or nodes of an error have a number of their own.
const MAX_NAMES: usize = 4;
/// How many different numbers at one place of an error are listed.
const MAX_VALUES: usize = 5;
/// The ends of the names of error codes, as in `RespStatus` or `error_code`.
const CODE_NAMES: [&str; 4] = ["status", "code", "errno", "sqlstate"];
/// A word of at least this many letters from `a` to `f` may be a part of an id.
const HEX_LETTERS: usize = 4;
/// Characters within addresses, times and ids.
const CONNECTORS: &str = ".:-_+,/";
/// Stands for a part that may differ.
const MARK: char = '\0';

/// The errors of a history, by frequency.
#[derive(Default)]
pub(crate) struct Errors {
    /// The number of all operations.
    operations: u64,
    are_executions: bool,
    /// Whether those that met the long outage are left out.
    lacks_outage: bool,
    /// The number of operations that did not end `ok`.
    unsuccessful: u64,
    pub(crate) rows: Vec<ErrorRow>,
}

/// An error, and the operations that had it.
pub(crate) struct ErrorRow {
    count: u64,
    are_executions: bool,
    /// The share of all operations that did not end `ok`: `58 %`.
    pub(crate) share: String,
    pub(crate) text: String,
    /// `read 1,020, write 17`.
    pub(crate) functions: String,
    pub(crate) nodes: String,
}

/// Operations whose errors have the same text, except for parts that may differ.
#[derive(Default)]
struct Group {
    count: u64,
    /// For each part that may differ, how often it had each value. Counting ends beyond [`MAX_VALUES`] values.
    parts: Vec<BTreeMap<String, u64>>,
    functions: BTreeMap<String, u64>,
    nodes: BTreeMap<String, u64>,
}

/// Whether a summary needs the errors: the run decided nothing, or fewer than half of its operations succeeded.
pub(crate) fn are_needed(verdict: &Verdict) -> bool {
    // An excused failure of a command can still be wrong data, which only its message shows.
    let has_commands = verdict.checks.iter().any(|check| check.name == checker::commands::NAME);
    has_commands && verdict.operations.info > 0
        || verdict.outcome == RunOutcome::Unknown
        || 2 * verdict.operations.ok < verdict.operations.all()
}

impl Errors {
    pub(crate) fn of(history: &History) -> Self {
        Self::outside(history, None)
    }

    /// Without the operations that met shakedown's own outage.
    pub(crate) fn outside(history: &History, outage: Option<(Nanos, Nanos)>) -> Self {
        let mut ignored = 0;
        let mut groups: HashMap<String, Group> = HashMap::new();
        let operations = history.operations.iter();
        for (at, operation) in operations.clone().enumerate() {
            if meets_outage(&operation, outage) {
                ignored += 1;
                continue;
            }
            if operation.outcome == Outcome::Ok || is_client_replacement(&history.operations, at) {
                continue;
            }

            // A command chooses its nodes itself.
            let no_node = || Execution::of(&operation).is_none().then(|| "no node".to_owned());
            let node = operation.node.clone().map(|node| node.0).or_else(no_node);

            let text = text(&operation);
            let (shape, parts) = shape(&text);
            let group = groups.entry(shape).or_default();
            group.parts.resize_with(parts.len(), BTreeMap::new);
            for (values, part) in group.parts.iter_mut().zip(parts) {
                if values.len() <= MAX_VALUES {
                    *values.entry(part.to_owned()).or_default() += 1;
                }
            }
            group.count += 1;
            *group.functions.entry(operation.f).or_default() += 1;
            if let Some(node) = node {
                *group.nodes.entry(node).or_default() += 1;
            }
        }
        let unsuccessful: u64 = groups.values().map(|group| group.count).sum();
        let are_executions = operations.clone().next().is_some_and(|first| Execution::of(&first).is_some());
        let mut rows: Vec<ErrorRow> =
            groups.iter().map(|(shape, group)| group.row(shape, unsuccessful, are_executions)).collect();
        rows.order_by(|a, b| b.count.cmp(&a.count).then_with(|| a.text.cmp(&b.text)));
        Self {
            operations: operations.len() as u64 - ignored,
            are_executions,
            lacks_outage: ignored > 0,
            unsuccessful,
            rows,
        }
    }

    /// The errors of a run; none if its history cannot be read.
    pub(crate) fn of_run(dir: &RunPaths, run: &Run) -> Self {
        read_history(&dir.history())
            .map_or_else(|_| Self::default(), |(history, _)| Self::outside(&history, run.ignored_outage()))
    }

    /// `5,312 of 10,688 operations did not succeed`.
    pub(crate) fn total(&self) -> String {
        let when = if self.lacks_outage { " outside the long outage" } else { "" };
        format!(
            "{} of {}{when} did not succeed",
            grouped(self.unsuccessful),
            plural(self.operations as usize, noun(self.are_executions))
        )
    }

    /// The total and the first error in one line; `None` without errors.
    pub(crate) fn most_frequent(&self) -> Option<String> {
        let ErrorRow { share, text, functions, .. } = self.rows.first()?;
        Some(format!(
            "{}. {share} of them ({functions}) got: {}",
            self.total(),
            shortened(text, LINE_CHARACTERS)
        ))
    }

    /// The most frequent errors as text for terminals; empty without errors.
    pub(crate) fn lines(&self, width: Option<usize>) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let mut out = format!("{}. Most frequent errors:\n", self.total());
        for row in self.rows.iter().take(MAX_LINES) {
            let first = format!("  {:>5}  ", row.share);
            let margin = " ".repeat(first.len());
            out += &wrapped(&first, &margin, &shortened(&row.text, LINE_CHARACTERS), width);
            let places = format!("{}: {}{}", row.operations(), row.functions, prefixed("; via ", &row.nodes));
            out += &wrapped(&margin, &margin, &places, width);
        }
        out + &prefixed("  ", &more(self.rows.len(), MAX_LINES, "in the report"))
    }
}

impl ErrorRow {
    /// `3,102 operations`.
    pub(crate) fn operations(&self) -> String {
        plural(self.count as usize, noun(self.are_executions))
    }
}

impl Group {
    fn row(&self, shape: &str, unsuccessful: u64, are_executions: bool) -> ErrorRow {
        let mut parts = self.parts.iter().map(shown_part);
        let text =
            shape.split(MARK).map(|text| text.to_owned() + &parts.next().unwrap_or_default()).collect();
        let percent = 100.0 * self.count as f64 / unsuccessful as f64;
        let share = if percent < 1.0 { "<1 %".to_owned() } else { format!("{percent:.0} %") };
        let [functions, nodes] = [&self.functions, &self.nodes].map(tally);
        ErrorRow { count: self.count, are_executions, share, text, functions, nodes }
    }
}

fn noun(are_executions: bool) -> &'static str {
    if are_executions { "execution" } else { "operation" }
}

/// A part that may differ: its only value, `‹2 (310×), 5 (12×)›`, or an ellipsis.
fn shown_part(values: &BTreeMap<String, u64>) -> String {
    let mut values = Vec::from_iter(values);
    if let [(only, _)] = values[..] {
        return only.clone();
    }
    if values.len() > MAX_VALUES || values.iter().any(|(value, _)| value.parse::<u32>().is_err()) {
        return "…".to_owned();
    }

    values.order_by_key(|(_, count)| std::cmp::Reverse(**count));
    let listed = values.iter().map(|(value, count)| format!("{value} ({}×)", grouped(**count)));
    format!("‹{}›", Vec::from_iter(listed).join(", "))
}

/// `read 1,020, write 17`, the most frequent names first.
fn tally(names: &BTreeMap<String, u64>) -> String {
    let mut names: Vec<(&str, u64)> = names.iter().map(|(name, count)| (name.as_str(), *count)).collect();
    names.order_by_key(|(_, count)| std::cmp::Reverse(*count));
    let others: u64 = names.iter().skip(MAX_NAMES).map(|(_, count)| count).sum();
    names.truncate(MAX_NAMES);
    names.extend((others > 0).then_some(("others", others)));
    let words = names.iter().map(|(name, number)| format!("{} {}", shortened(name, 40), grouped(*number)));
    words.collect::<Vec<_>>().join(", ")
}

/// The error of an operation in one line.
fn text(operation: &Operation) -> String {
    let of_command = Execution::of(operation).map(|execution| execution.in_one_line());
    let words = of_command.as_deref().or(operation.error.as_deref()).unwrap_or_default().split_whitespace();
    match words.collect::<Vec<_>>().join(" ") {
        text if !text.is_empty() => shortened(&text, TEXT_CHARACTERS),
        _ if operation.ret.is_none() => "no response before the end of the run".to_owned(),
        _ => "no reason recorded".to_owned(),
    }
}

/// A text with a mark for each number, address, id and time, and these parts.
fn shape(text: &str) -> (String, Vec<&str>) {
    let (mut shape, mut parts) = (String::new(), Vec::new());
    let mut rest = text;
    while let Some(start) = rest.find(is_in_word) {
        let is_first = rest.len() == text.len() && start == 0;
        let (before, word) = rest.split_at(start);
        shape += before;
        let is_code = is_first && has_code(word) || announces_code(&shape);
        let length = if is_code { 0 } else { variable(word) };
        if length > 0 {
            shape.push(MARK);
            parts.push(&word[..length]);
            rest = &word[length..];
        } else {
            let (word, next) = word.split_at(word_length(word));
            shape += word;
            rest = next;
        }
    }
    (shape + rest, parts)
}

/// The length of the number, address, id or time at the start of a text, in bytes; 0 if there is none.
fn variable(text: &str) -> usize {
    let mut end = 0;
    loop {
        let next = &text[end..];
        let word = next.trim_start_matches(|c: char| end > 0 && CONNECTORS.contains(c));
        let length = word_length(word);
        if !is_variable(&word[..length]) {
            return end;
        }
        end = text.len() - word.len() + length;
    }
}

fn word_length(text: &str) -> usize {
    text.find(|c: char| !is_in_word(c)).unwrap_or(text.len())
}

/// A mark in a text is a part that may differ, so that all marks are ours.
fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == MARK
}

fn is_variable(word: &str) -> bool {
    word.contains(|c: char| c.is_ascii_digit() || c == MARK)
        || word.len() >= HEX_LETTERS && word.chars().all(|c| c.is_ascii_hexdigit())
}

/// Whether a text begins with the status of an HTTP response or an SQL state, which is not a number that may differ.
fn has_code(text: &str) -> bool {
    let (code, rest) = text.split_once(':').unwrap_or_default();
    let is_code = match code.len() {
        3 => code.chars().all(|c| c.is_ascii_digit()),
        5 => code.chars().all(|c| c.is_ascii_digit() || c.is_ascii_uppercase()),
        _ => false,
    };
    is_code && (rest.is_empty() || rest.starts_with(' '))
}

/// Whether the word after a text is an error code: after `"status":`, or after `error ` without a colon.
fn announces_code(text: &str) -> bool {
    let name = text.trim_end_matches([' ', '"', '\'', '\\', ':', '=', '-']);
    let ends_with = |text: &str, end: &str| {
        text.get(text.len().saturating_sub(end.len())..).is_some_and(|last| last.eq_ignore_ascii_case(end))
    };
    ends_with(text, "error ") || CODE_NAMES.iter().any(|end| ends_with(name, end))
}

#[cfg(test)]
mod tests {
    use history::NodeId;

    use super::*;
    use crate::op::example;

    fn operation(f: &str, node: usize, error: Option<&str>) -> Operation {
        let (node, outcome) = (NodeId::numbered(node), error.map_or(Outcome::Ok, |_| Outcome::Fail));
        Operation { node: Some(node), f: f.into(), outcome, error: error.map(str::to_owned), ..example() }
    }

    fn errors(operations: impl IntoIterator<Item = Operation>) -> Errors {
        Errors::of(&History { header: None, operations: operations.into_iter().collect() })
    }

    #[test]
    fn errors_that_differ_in_numbers_addresses_ids_or_times_are_one() {
        for (one, other, shown) in [
            ("timed out after 12ms", "timed out after 1.5s", "timed out after …"),
            (
                "http://127.3.0.1:7001/kv/k12: reset",
                "http://127.3.0.2:7001/kv/k7: reset",
                "http://…/kv/…: reset",
            ),
            (
                "session 0f8fad5b-d9cb-469f-a165-70867728950e expired",
                "session 7c9e6679-beef-40de-944b-e07fc1f90ae7 expired",
                "session … expired",
            ),
            (
                "at 2026-12-22T13:36:21.123Z: no leader",
                "at 2026-12-23T01:02:03Z: no leader",
                "at …: no leader",
            ),
            ("421: leader is n3", "421: leader is n1", "421: leader is …"),
            ("40001: try 3 of 9", "40001: try 4 of 9", "40001: try ‹3 (1×), 4 (1×)› of 9"),
        ] {
            let found = errors([one, other].map(|error| operation("read", 1, Some(error))));
            let texts: Vec<&str> = found.rows.iter().map(|row| row.text.as_str()).collect();
            assert_eq!(texts, [shown]);
        }
        for (one, other) in
            [("500: ", "503: "), ("no leader", "no quorum"), ("XX001: page 7", "XX002: page 7")]
        {
            assert_eq!(errors([one, other].map(|error| operation("read", 1, Some(error)))).rows.len(), 2);
        }
    }

    #[test]
    fn error_codes_stay_visible() {
        let texts = |prefix: &str, numbers: &[u32]| {
            let failed = |number| operation("read", 1, Some(&format!("{prefix}{number}")));
            Vec::from_iter(errors(numbers.iter().map(failed)).rows.into_iter().map(|row| row.text))
        };
        for prefix in ["200: {\"RespStatus\":", "error ", "failed, error_code=-"] {
            assert_eq!(texts(prefix, &[2, 5, 5]), [format!("{prefix}5"), format!("{prefix}2")]);
        }
        assert_eq!(texts("ret=", &[2, 5, 5]), ["ret=‹5 (2×), 2 (1×)›"]);
        assert_eq!(texts("index ", &[1, 2, 3, 4, 5, 6, 7]), ["index …"]);
    }

    #[test]
    fn replaced_client_is_neither_an_error_nor_of_unknown_outcome() {
        let unknown = |f| Operation { outcome: Outcome::Info, ..operation(f, 1, Some("x")) };
        let all = [operation("poll", 1, None), unknown("crash"), unknown("crash"), unknown("send")];
        let history = History { header: None, operations: all.into_iter().collect() };

        assert_eq!(Errors::of(&history).total(), "1 of 4 operations did not succeed");
        let time = history::Nanos::default();
        let events = [
            history::RunEvent::LogsSearched { time, lines: 1 },
            history::RunEvent::FirstAcknowledged { time },
            history::RunEvent::Recovered { time, after: time },
        ];
        let info = history::RunInfo::default();
        let reason =
            judge::decide(&judge::Case::new(judge::Evidence::new(&info, &history, &events))).reason();
        assert!(
            reason.contains("and 1 of unknown outcome") && reason.contains("replaced 2 clients"),
            "{reason}"
        );
    }

    #[test]
    fn most_frequent_errors_come_first_with_functions_nodes_and_shares() {
        let refused = |f, node| operation(f, node, Some("not-connected: connection refused"));
        let found = errors([
            operation("read", 1, None),
            operation("write", 2, Some("")),
            refused("read", 2),
            refused("read", 3),
            refused("write", 3),
        ]);
        let expected = "\
4 of 5 operations did not succeed. Most frequent errors:
   75 %  not-connected: connection refused
         3 operations: read 2, write 1; via n3 2, n2 1
   25 %  no reason recorded
         1 operation: write 1; via n2 1
";
        assert_eq!(found.lines(None), expected);
        assert_eq!(errors([operation("read", 1, None)]).lines(None), "");
    }

    #[test]
    fn long_texts_are_cut_and_rare_errors_are_counted() {
        let mut all: Vec<Operation> =
            ('a'..='h').map(|c| operation("read", 1, Some(&c.to_string().repeat(3)))).collect();
        all.push(operation("read", 1, Some(&"word ".repeat(1000))));
        all.push(operation("read", 1, Some(&"word ".repeat(2000))));
        let found = errors(all).lines(None);
        assert_eq!(found.lines().count(), 2 + 2 * MAX_LINES, "{found}");
        assert!(found.ends_with("  … and 4 more in the report\n"), "{found}");
        assert!(found.lines().all(|line| line.chars().count() < 180), "{found}");
    }
}
