//! Histories as drawings: one row per process, one column per tenth of a second.
//!
//! ```text
//! # a comment; the first one describes the drawing
//! check: register            (a check such as set-full, or a model and a claim; without a claim, linearizability)
//! key: k7                    (optional; `k7:read` names the key of one operation)
//!
//! p1@n1 | [write 1 ]
//! p2@n2 |             [cas 1 2 = true ]  [read = 2 ]
//! p3    |    [write 9    ?
//! ```
//!
//! An operation is called at its `[` and ends at its closing mark: `]` ok, `!` failed, `?` unknown (it may take effect at any
//! later time). The output follows `=`. Arguments and outputs are JSON. `final read` is a read of the final phase. The expected
//! output of the checker follows a line `---`.
//!
//! Transactions are written as in Elle's tests, with JSON behind the key: `[txn ax1 ry[2,3] rz wu4 ]` appends 1 to x, reads the
//! list 2, 3 from y and nothing from z, and writes 4 to u. Transactions of a log have a JSON argument instead.

use history::{History, Nanos, NodeId, Operation, Outcome, Process};
use serde_json::{Value, json};

mod histories;
mod rules;

const COLUMN_NS: u64 = 100_000_000;

pub(crate) struct Drawing {
    pub(crate) check: String,
    pub(crate) history: History,
    /// Everything above the line `---`.
    pub(crate) picture: String,
}

/// Parses a scenario file.
pub(crate) fn parse(text: &str) -> Drawing {
    let (picture, _) = text.split_once("\n---\n").expect("a line --- between drawing and expectation");
    let setting = |name: &str| {
        let line = picture.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        line.map(|value| value.trim().to_owned())
    };
    let key = setting("key");
    let rows = picture.lines().filter_map(|line| line.split_once('|'));
    let mut operations: Vec<Operation> = rows.flat_map(|(name, row)| parse_row(name.trim(), row)).collect();
    number(&mut operations);
    operations.iter_mut().for_each(|operation| operation.key = operation.key.take().or_else(|| key.clone()));
    Drawing {
        check: setting("check").expect("a line `check: …`"),
        history: History { header: None, operations: operations.into_iter().collect() },
        picture: picture.to_owned(),
    }
}

fn parse_row(name: &str, row: &str) -> Vec<Operation> {
    let (process, node) = name.split_once('@').map_or((name, None), |(process, node)| (process, Some(node)));
    let process = process.trim_start_matches('p').parse().expect("a process such as p3");
    let mut operations = Vec::new();
    let mut at = 0;
    while let Some(begin) = row[at..].find('[').map(|offset| at + offset) {
        let end = closing_mark(row, begin);
        let mut operation = parse_operation(row[begin + 1..end].trim());
        operation.process = Process(process);
        operation.node = node.map(|node| NodeId(node.to_owned()));
        operation.call = Nanos(begin as u64 * COLUMN_NS);
        operation.ret = Some(Nanos(end as u64 * COLUMN_NS));
        operation.outcome = match row.as_bytes()[end] {
            b']' => Outcome::Ok,
            b'!' => Outcome::Fail,
            _ => Outcome::Info,
        };
        operations.push(operation);
        at = end + 1;
    }
    operations
}

/// The end of the operation that begins at `begin`. Brackets inside it belong to lists.
fn closing_mark(row: &str, begin: usize) -> usize {
    let mut depth = 0;
    let marks = row.char_indices().skip(begin + 1).find(|(_, mark)| {
        match mark {
            '[' => depth += 1,
            ']' if depth > 0 => depth -= 1,
            ']' | '!' | '?' => return true,
            _ => {}
        }
        false
    });
    marks.expect("an operation that ends with ], ! or ?").0
}

fn parse_operation(text: &str) -> Operation {
    let (call, observed) =
        text.split_once('=').map_or((text, ""), |(call, observed)| (call, observed.trim()));
    let mut words = call.split_whitespace().peekable();
    let is_final = words.next_if_eq(&"final").is_some();
    let f = words.next().expect("a function");
    if f == "txn" && words.peek().is_some_and(|word| !word.starts_with('[')) {
        return transaction(words);
    }
    let mut inputs: Vec<Value> = words.map(json).collect();
    let input = if inputs.len() > 1 { Value::Array(inputs) } else { inputs.pop().unwrap_or(Value::Null) };
    let output = if observed.is_empty() { Value::Null } else { json(observed) };
    let (key, f) = f.split_once(':').map_or((None, f), |(key, f)| (Some(key.to_owned()), f));
    Operation { key, ..operation(f, input, output, is_final) }
}

/// `ax1`: a letter for the function, one for the key, and the value.
fn transaction<'a>(words: impl Iterator<Item = &'a str>) -> Operation {
    let (mut input, mut output) = (Vec::new(), Vec::new());
    for word in words {
        let (f, key, value) = (&word[..1], &word[1..2], &word[2..]);
        let value = if value.is_empty() { Value::Null } else { json(value) };
        let f = if f == "a" { "append" } else { f };
        input.push(json!([f, key, if f == "r" { &Value::Null } else { &value }]));
        output.push(json!([f, key, value]));
    }
    operation("txn", Value::Array(input), Value::Array(output), false)
}

fn operation(f: &str, input: Value, output: Value, is_final: bool) -> Operation {
    Operation { f: f.to_owned(), input, output, is_final, ..Operation::default() }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("`{text}` is not JSON: {error}"))
}

/// Numbers the invocations as in a recorded file.
fn number(operations: &mut [Operation]) {
    operations.sort_by_key(|operation| (operation.call, operation.process));
    let ends: Vec<Nanos> = operations.iter().filter_map(|operation| operation.ret).collect();
    for (at, operation) in operations.iter_mut().enumerate() {
        operation.index = (at + ends.iter().filter(|end| **end < operation.call).count()) as u64;
    }
}
