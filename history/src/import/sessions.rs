//! Transactions over registers by session, without timestamps.
//!
//! Only the order within each session is known. All events have the same time, so transactions of different sessions are
//! concurrent. The header has no clock ([`crate::Header::has_times`]), and its claim is serializability.
//!
//! The initial value of registers is 0 in these formats. So a read of 0 means that the register is absent, unless a transaction
//! wrote 0.
//!
//! # Plume
//! The text format of PolySI and Plume: one read or write per line, `r(key,value,session,transaction)`.
//!
//! All numbers are integers. The lines of a transaction do not have to be adjacent. The transactions of a session are in the
//! order of their first lines. PolySI also writes the initial values, as a transaction of session -1, which is skipped. The
//! transaction -1 stands for all that were aborted.
//!
//! # dbcop
//! In the text format, a transaction is `[x:=1 y==2 z==?]`: it writes 1 to x, reads 2 from y, and finds z absent. A following `!`
//! means that it was not committed. Lines of dashes separate sessions, and `//` starts a comment. The JSON is a list of sessions,
//! or an object with that list in `data`. A session is a list of `{"events": [{"Write": {"variable": 0, "version": 1}}],
//! "committed": true}`; an event can also be `["w", 0, 1]`. A JSON file is read completely, so its size is limited to
//! [`FORM_LIMIT_BYTES`].

use std::io::{BufRead, Read};

use rustc_hash::{FxHashMap, FxHashSet};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{CompleteOperations, FORM_LIMIT_BYTES, Format, check_number, line_breaks, shortened};
use crate::lines::Lines;
use crate::stop::Stop;
use crate::{Event, EventKind, Nanos, Process};

struct Step {
    is_write: bool,
    key: Value,
    /// `null` if a read found the register absent.
    value: Value,
}

struct Transaction {
    /// Its first line.
    line: u64,
    session: Process,
    is_committed: bool,
    steps: Vec<Step>,
}

impl Transaction {
    /// The invocation and the completion.
    fn events(&self) -> [Event; 2] {
        [EventKind::Invoke, if self.is_committed { EventKind::Ok } else { EventKind::Fail }].map(|kind| {
            let steps = self.steps.iter().map(|Step { is_write, key, value }| match is_write {
                true => json!(["w", key, value]),
                false => json!(["r", key, (kind == EventKind::Ok).then_some(value)]),
            });
            // A line number, so that it is not printed in seconds.
            let (time, process) = (Nanos::of_line(1, 0).unwrap_or_default(), self.session);
            Event { time, kind, process, f: "txn".into(), value: steps.collect(), ..Event::default() }
        })
    }
}

/// The events of a file that begins with `start`.
pub(super) fn read(format: Format, start: &str, input: Box<dyn BufRead>) -> Result<CompleteOperations, Stop> {
    let incomplete = |stop: Stop| stop.needing_all("other transactions may have read the missing ones");
    let start = start.trim_ascii_start();
    let mut transactions = match format {
        Format::Plume => plume(Lines::new(input)).map_err(incomplete)?,
        // The text format has no quotes.
        _ if start.starts_with('{') || start.starts_with('[') && start.contains('"') => dbcop_json(input)?,
        _ => dbcop_text(Lines::new(input)).map_err(incomplete)?,
    };
    remove_initial_values(&mut transactions);
    let events = |transaction: Transaction| transaction.events().map(|event| ((0, transaction.line), event));
    Ok(CompleteOperations { events: Box::new(transactions.into_iter().flat_map(events)), skipped: 0 })
}

/// Replaces the results of reads of 0 by `null`, if no transaction wrote 0 to the register.
fn remove_initial_values(transactions: &mut [Transaction]) {
    let steps = transactions.iter().flat_map(|transaction| &transaction.steps);
    let written: FxHashSet<String> =
        steps.filter(|step| step.is_write && step.value == 0).map(|step| step.key.to_string()).collect();
    for step in transactions.iter_mut().flat_map(|transaction| &mut transaction.steps) {
        if !step.is_write && step.value == 0 && !written.contains(&step.key.to_string()) {
            step.value = Value::Null;
        }
    }
}

fn plume(mut lines: Lines) -> Result<Vec<Transaction>, Stop> {
    let expected = "expected `r(key,value,session,transaction)` or `w(key,value,session,transaction)`";
    let (mut transactions, mut positions, mut steps) = (Vec::new(), FxHashMap::default(), 0);
    let is_whole = |text: &str| plume_line(text).is_some() || text.trim_ascii().is_empty();
    while let Some((line, text)) = lines.next(is_whole)? {
        let (is_write, [key, value, session, id]) = match plume_line(text) {
            None if text.trim_ascii().is_empty() => continue,
            None => return Err(Stop::Invalid(line, expected.into())),
            Some((true, [_, 0, -1, _])) => continue,
            Some(step) => step,
        };
        steps += 1;
        check_number(steps, line)?;
        let invalid = |_| format!("session {session} is not a number from 0 to {}", u32::MAX);
        let session = Process(session.try_into().map_err(invalid).map_err(Stop::at(line))?);
        let at = *positions.entry((session, id)).or_insert(transactions.len());
        if at == transactions.len() {
            transactions.push(Transaction { line, session, is_committed: id != -1, steps: Vec::new() });
        }
        transactions[at].steps.push(Step { is_write, key: key.into(), value: value.into() });
    }
    Ok(transactions)
}

/// Whether a line is a write, and its numbers; `None` if it does not have Plume's format.
pub(super) fn plume_line(line: &str) -> Option<(bool, [i64; 4])> {
    let line = line.trim_ascii();
    let is_write = line.starts_with('w');
    let numbers = line.strip_prefix(['r', 'w'])?.strip_prefix('(')?.strip_suffix(')')?;
    let numbers: Vec<i64> =
        numbers.split(',').map(|number| number.trim_ascii().parse().ok()).collect::<Option<_>>()?;
    Some((is_write, numbers.try_into().ok()?))
}

/// Whether a file with this start has one of the formats of dbcop.
pub(super) fn is_dbcop(text: &str) -> bool {
    let text = text.trim_ascii_start();
    let is_json =
        text.starts_with(['[', '{']) && text.contains("\"committed\"") && text.contains("\"events\"");
    let mut lines = text.lines().map(str::trim_ascii);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with("//") && !is_dashes(line));
    let has_steps = |transactions: Vec<Transaction>| transactions.iter().any(|found| !found.steps.is_empty());
    is_json || first.is_some_and(|line| dbcop_line(line, 1, Process(0)).is_ok_and(has_steps))
}

fn dbcop_text(mut lines: Lines) -> Result<Vec<Transaction>, Stop> {
    let (mut transactions, mut session, mut steps) = (Vec::new(), Process(0), 0);
    let is_whole = |line: &str| line.trim_ascii().is_empty() || line.trim_ascii().ends_with(['-', ']', '!']);
    while let Some((line, text)) = lines.next(is_whole)? {
        let text = text.trim_ascii();
        if is_dashes(text) {
            session.0 += 1;
        } else if !text.starts_with("//") {
            let found = dbcop_line(text, line, session).map_err(Stop::at(line))?;
            steps += found.iter().map(|transaction| transaction.steps.len()).sum::<usize>();
            check_number(steps, line)?;
            transactions.extend(found);
        }
    }
    Ok(transactions)
}

fn is_dashes(line: &str) -> bool {
    !line.is_empty() && line.bytes().all(|byte| byte == b'-')
}

fn dbcop_line(text: &str, line: u64, session: Process) -> Result<Vec<Transaction>, String> {
    let (mut rest, mut transactions) = (text.trim_ascii(), Vec::new());
    while !rest.is_empty() {
        let inside = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let (events, after) = inside.ok_or("expected transactions such as `[x:=1 y==2]`")?;
        let steps: Vec<Step> = events.split_ascii_whitespace().map(dbcop_step).collect::<Result<_, _>>()?;
        let after = after.trim_ascii_start();
        let is_committed = !after.starts_with('!');
        rest = after.strip_prefix('!').unwrap_or(after).trim_ascii_start();
        transactions.push(Transaction { line, session, is_committed, steps });
    }
    Ok(transactions)
}

fn dbcop_step(event: &str) -> Result<Step, String> {
    let unknown = || format!("`{}` is none of `x:=1`, `x==1` and `x==?`", shortened(event));
    let write = event.split_once(":=");
    let (key, value) = write.or_else(|| event.split_once("==")).ok_or_else(unknown)?;
    let is_write = write.is_some();
    let is_name = !key.is_empty() && key.chars().all(|c| c.is_alphanumeric() || c == '_');
    let value = match value {
        "?" if !is_write => Value::Null,
        number => number.parse::<u64>().map_err(|_| unknown())?.into(),
    };
    if is_name { Ok(Step { is_write, key: key.into(), value }) } else { Err(unknown()) }
}

#[derive(Deserialize)]
struct Document {
    data: Vec<Vec<Listed>>,
}

#[derive(Deserialize)]
struct Listed {
    events: Vec<ListedStep>,
    committed: bool,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected an event such as {\"Write\": {\"variable\": 0, \"version\": 1}}")]
enum ListedStep {
    Named(Named),
    Short(String, Value, Value),
}

#[derive(Deserialize)]
enum Named {
    Read { variable: Value, version: Value },
    Write { variable: Value, version: Value },
}

fn dbcop_json(input: Box<dyn BufRead>) -> Result<Vec<Transaction>, Stop> {
    let mut text = Vec::new();
    let read = input.take(FORM_LIMIT_BYTES + 1).read_to_end(&mut text);
    match read.map_err(|error| Stop::of_read(1 + line_breaks(&text), error)) {
        Ok(length) if length as u64 <= FORM_LIMIT_BYTES => {}
        Ok(_) => return Err(Stop::Invalid(1, format!("longer than {FORM_LIMIT_BYTES} bytes"))),
        Err(Stop::Truncated(_, reason)) => return Err(Stop::Invalid(1, reason.into())),
        Err(stop) => return Err(stop),
    }
    let sessions = match text.trim_ascii_start().first() {
        Some(b'{') => serde_json::from_slice(&text).map(|Document { data }| data),
        _ => serde_json::from_slice(&text),
    };
    let sessions =
        sessions.map_err(|error| Stop::Invalid((error.line() as u64).max(1), error.to_string()))?;
    let mut transactions = Vec::new();
    for (session, listed) in (0..).map(Process).zip(sessions) {
        for Listed { events, committed } in listed {
            let steps = events.into_iter().map(step).collect::<Result<_, _>>().map_err(Stop::at(1))?;
            transactions.push(Transaction { line: 1, session, is_committed: committed, steps });
        }
    }
    Ok(transactions)
}

fn step(listed: ListedStep) -> Result<Step, String> {
    let (is_write, key, value) = match listed {
        ListedStep::Named(Named::Read { variable, version }) => (false, variable, version),
        ListedStep::Named(Named::Write { variable, version }) => (true, variable, version),
        ListedStep::Short(name, key, value) if name == "r" || name == "w" => (name == "w", key, value),
        ListedStep::Short(name, ..) => {
            return Err(format!("event `{}` is neither r nor w", shortened(&name)));
        }
    };
    Ok(Step { is_write, key, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The completions as `line session type steps`, or the error.
    fn completions(format: Format, text: &'static str) -> Result<Vec<String>, String> {
        let read = read(format, text, Box::new(text.as_bytes())).map_err(|stop| format!("{stop:?}"))?;
        let completions = read.events.filter(|(_, event)| event.kind != EventKind::Invoke);
        let shown =
            |((_, line), Event { process, kind, value, .. })| format!("{line} {process} {kind:?} {value}");
        Ok(completions.map(shown).collect())
    }

    #[test]
    fn transaction_of_plume_is_identified_by_session_and_number() {
        let text = "w(1,0,-1,0)\nw(1,5,0,7)\nr(1,0,1,7)\n\nr(2,6,0,7)\n";
        let expected = [r#"2 0 Ok [["w",1,5],["r",2,6]]"#, r#"3 1 Ok [["r",1,null]]"#];
        assert_eq!(completions(Format::Plume, text).unwrap(), expected);
    }

    #[test]
    fn aborted_transaction_of_dbcop_has_no_results() {
        let text = "// [z:=9]\n[x:=1 y==2]! [x==?]\n---\n[y==2]";
        let expected = [
            r#"2 0 Fail [["w","x",1],["r","y",null]]"#,
            r#"2 0 Ok [["r","x",null]]"#,
            r#"4 1 Ok [["r","y",2]]"#,
        ];
        assert_eq!(completions(Format::Dbcop, text).unwrap(), expected);
    }

    #[test]
    fn events_in_the_json_of_dbcop_have_two_forms() {
        let text = r#"{"data": [[{"events": [{"Write": {"variable": 0, "version": 1}}], "committed": false}],
        [{"events": [["r", 0, 1], ["w", 0, 2]], "committed": true}]]}"#;
        let expected = [r#"1 0 Fail [["w",0,1]]"#, r#"1 1 Ok [["r",0,1],["w",0,2]]"#];
        assert_eq!(completions(Format::Dbcop, text).unwrap(), expected);
    }

    #[test]
    fn invalid_and_truncated_sessions_are_errors() {
        for (format, text, reason) in [
            (Format::Plume, "w(1,5,-1,0)\n", "session -1 is not a number"),
            (Format::Plume, "w(1,5,0)\n", "expected `r("),
            (Format::Plume, "w(1,5,0,0)\nr(1,", "may have read the missing ones"),
            (Format::Dbcop, "[x:=1]\n[x==", "may have read the missing ones"),
            (Format::Dbcop, "[x:=?]\n", "`x:=?` is none of"),
            (Format::Dbcop, "[:=1]\n", "`:=1` is none of"),
            (Format::Dbcop, r#"[[{"events": [["a", 0, 1]], "committed": true}]]"#, "neither r nor w"),
        ] {
            let error = completions(format, text).unwrap_err();
            assert!(error.starts_with("Invalid") && error.contains(reason), "{text}: {error}");
        }
    }
}
