//! Gives an outline to the crashes, failed restarts and log lines of formats 1 and 2, whose names lacked a part of their cause.
//!
//! A line and a panic had no exception, place or frame. A crash without one of six words had only its status, and a failed restart
//! had no name. The outline of these has the lines that the night has quoted, so that another crash does not take their id.

use checker::symptom::name_of_line;
use internal::lists::distinct;

use crate::{Bug, IncidentSummary, Past, Row, RunResult, Symptom};

/// A longer name was cut, and ended with a hash.
const NAME_CHARS: usize = 400;
const BEFORE_LINE: &str = "Its log says: ";

pub(super) fn convert_result(result: &mut RunResult) {
    let stored = result.clone();
    for anomaly in &mut result.anomalies {
        if anomaly.symptom.outline.is_empty() {
            anomaly.symptom.outline = outline(&anomaly.symptom, &[&stored]).unwrap_or_default();
        }
    }
}

/// `rows` are those of the night that the record belongs to.
pub(super) fn convert_record(past: &mut Past, rows: &[Row]) {
    past.bugs.iter_mut().for_each(|bug| convert_bug(bug, rows));
}

fn convert_bug(bug: &mut Bug, rows: &[Row]) {
    let of_target = rows.iter().filter(|row| row.planned.cell.target == bug.target);
    let results = Vec::from_iter(of_target.flat_map(|row| &row.result));

    for symptom in bug.symptoms.iter_mut().filter(|symptom| symptom.outline.is_empty()) {
        symptom.outline = outline(symptom, &results).unwrap_or_else(|| vec![String::new()]);
    }
    widen_unnamed_commands(&mut bug.symptoms);
    bug.parts.iter_mut().for_each(|part| convert_bug(part, rows));
}

/// A command without named tests had no name, and today has its last message. Beside named tests, no name means an incomplete list.
fn widen_unnamed_commands(of_bug: &mut [Symptom]) {
    let named = Vec::from_iter(of_bug.iter().filter(|one| !one.name.is_empty()).map(|one| one.kind.clone()));
    let unnamed = of_bug.iter_mut().filter(|one| one.is_unnamed_test() && !named.contains(&one.kind));
    unnamed.for_each(super::symptom::widen);
}

/// Empty if the name has not changed. `None` if nothing is known of the new one.
fn outline(symptom: &Symptom, results: &[&RunResult]) -> Option<Vec<String>> {
    let Symptom { kind, name, .. } = symptom;
    if !matches!(&**kind, "crash" | "restart-failed" | "forbidden-log") {
        return Some(Vec::new());
    }
    if has_message(symptom) {
        return Some(of_message(name));
    }

    let mut all = None;
    for result in results {
        let Some(own) = result.anomalies.iter().find(|one| one.symptom == *symptom) else { continue };
        if own.explanation.is_empty() {
            continue;
        }
        let texts: &mut Vec<String> = all.get_or_insert_default();
        texts.extend(quoted_lines(own, result));

        // A failed restart has the name of the crash that has ended it.
        let crashes =
            result.anomalies.iter().filter(|one| one.symptom.kind == "crash" && kind == "restart-failed");
        for crash in crashes {
            texts.push(crash.symptom.name.clone());
            texts.extend(quoted_lines(crash, result));
        }
    }
    all.map(|texts| distinct(texts.into_iter().filter(|text| !text.is_empty())))
}

fn has_message(Symptom { name, .. }: &Symptom) -> bool {
    let is_status = |start| name.strip_prefix(start).is_some_and(|number| number.parse::<i32>().is_ok());
    !name.is_empty() && !is_status("signal ") && !is_status("exit status ")
}

/// The second form lacks the thread, as today's name does.
fn of_message(name: &str) -> Vec<String> {
    let beginning = String::from_iter(name.chars().take(NAME_CHARS));
    let whole_words = if beginning == name { name } else { beginning.trim_end_matches(char::is_alphabetic) };
    distinct([whole_words.to_owned(), name_of_line(&whole_words.replace('#', "1"))])
}

/// The line in its explanation, or else those in its record. The record of bugs outlives the list of private values.
fn quoted_lines(anomaly: &IncidentSummary, result: &RunResult) -> Vec<String> {
    let quoted = anomaly
        .explanation
        .split_once(BEFORE_LINE)
        .map(|(_, rest)| rest.rsplit_once(" (").map_or(rest, |(line, _)| line));
    let logged = anomaly.failure.iter().flat_map(|failure| &failure.log).map(|line| &*line.text);
    let lines = quoted.map_or_else(|| logged.collect(), |line| vec![line]);

    let public = |line: &str| {
        result.private_values.iter().fold(line.to_owned(), |line, value| line.replace(value, " "))
    };
    let names = lines.into_iter().map(|line| name_of_line(&public(line)));

    // A single word is a part of too many messages.
    names
        .filter(|name| quoted.is_some() || name.split(' ').filter(|word| word.len() > 1).count() > 1)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outline::may_be;

    #[test]
    fn stored_command_without_a_name_is_recognized_by_any_last_message() {
        let named = |name: &str| Symptom { name: name.to_owned(), ..Symptom::of_kind("command-failed:run") };
        let is_recognized = |stored: &[&str]| {
            let mut symptoms = Vec::from_iter(stored.iter().map(|name| named(name)));
            widen_unnamed_commands(&mut symptoms);
            may_be(&symptoms[0], &named("order # is lost"))
        };

        assert!(is_recognized(&[""]));
        assert!(!is_recognized(&["", "test_total"]), "it stood for the rest of a list");
    }
}
