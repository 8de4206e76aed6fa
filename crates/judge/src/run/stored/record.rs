//! `run.json` of format 1, and the caveats that later releases do not write.

use history::{Caveat, RunEvent, Topic};
use serde_json::{Value, json};

use super::full_disk;
use crate::requirement::Requirement;

/// An entry of a wrong type is left as it is, so that the parser names it.
pub(super) fn convert(record: &mut Value, events: &[RunEvent]) {
    record["schema"] = 2.into();

    if let Some(command) = record["repro"].as_str() {
        record["repro"] = repeat_command(command).into();
    }
    if record["requirements"].is_null() {
        record["requirements"] = json!(implied_requirements(record));
    }

    // The sentences had no topics.
    if record["notes"].is_null() {
        let sentences = list(&record["omissions"]).iter().filter_map(Value::as_str);
        record["notes"] = json!(Vec::from_iter(sentences.map(|text| Topic::Gap.note(text))));
    }

    if let Some(caveat) = full_disk::caveat(events) {
        record["caveats"] = [list(&record["caveats"]), &[json!(caveat)]].concat().into();
    }
}

/// An `unusual-response` was only quoted. It lacks the usual response, without which its changes cannot be judged.
pub(super) fn convert_responses(record: &mut Value) {
    let caveats = record.get_mut("caveats").and_then(Value::as_array_mut).into_iter().flatten();
    for caveat in caveats.filter(|caveat| caveat["kind"] == "unusual-response") {
        let detail = format!(
            "Some changes count as `ok`, but got an unusual response, such as {}. If that is a refusal, name it in `fail` or \
             `info` of the client's table.",
            caveat["response"].as_str().unwrap_or_default()
        );
        *caveat = json!(Caveat::LossHint { detail });
    }
}

/// The command with `--faults` for `--nemesis`. Every command names its faults, and does so before the options with free text.
pub(super) fn repeat_command(command: &str) -> String {
    match command.split_once(" --nemesis ") {
        Some((before, after)) if !before.contains(" --faults ") => format!("{before} --faults {after}"),
        _ => command.to_owned(),
    }
}

/// What releases without a list have required. Their other doubts are caveats.
fn implied_requirements(record: &Value) -> Vec<Requirement> {
    if !record["crashes"].is_null() {
        return Requirement::of_crash_test();
    }

    let mut all = vec![Requirement::Workload];
    for terms in list(&record["terms"]) {
        if terms["is_raft"] == true && terms["polls"].as_u64() > Some(0) {
            all.push(Requirement::Terms { role: terms["role"].as_str().unwrap_or_default().to_owned() });
        }
    }
    all.extend((record["needs_failover"] == true).then_some(Requirement::Failover));

    // The releases without `evidence` did not search a history for gaps.
    let needs_results = !record["evidence"].is_null() && record["commands"].is_null();
    all.extend(needs_results.then_some(Requirement::Results));
    all
}

fn list(entry: &Value) -> &[Value] {
    entry.as_array().map_or(&[], Vec::as_slice)
}
