//! Histories with two possible interpretations. The module `questions` has those that the file leaves open; the following have a
//! defined meaning.
//!
//! * A `read` of `nil` in Jepsen's histories means "result unknown" to Knossos, and "no value" to many clients. If the verdicts
//!   differ, the result is `unknown`.
//! * The lines of a file order events with equal or decreasing times. The verdict follows the lines, and mentions this if it is a
//!   violation only for this reason.
//! * Counters with reads of a final phase are those of Maelstrom, which are eventually consistent, or those of Jepsen's tests,
//!   which may promise more. The verdict follows Maelstrom, and mentions whether the counter is linearizable.
//!
//! The stricter interpretation is checked first: if it is valid, the other one is valid, too.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use checker::{
    Budget, Check, CheckError, CheckOutcome, Claim, Counts, Finding, RunOutcome, Spec, Verdict,
    session_guarantees,
};
use history::import::{
    EventReader, Format, InitialState, assume_initial_state, has_unexplained_state,
    initial_values_behind_failures, rename_inserts, write_initial_state,
};
use history::{
    Header, History, NameId, Nanos, Operation, Operations, Order, Outcome, Process, Topic, ValueId,
};
use judge::Decision;
use reports::HistoryInfo;
use serde::Serialize;
use serde_json::Value;
use workloads::Run;

use super::assumed_state::{self, AssumedValue};
use super::detection::{detect, has_final_reads, named_workload, of_named_workload};
use super::input::{Input, header_claim, initial_remark, refuse_claim_about_time};
use super::questions::Question;
use super::{CheckReport, Draft, HowChecked, Reading, clock_error, keys, omissions, questions};
use crate::judge::criterion::{Criterion, Model, Own};
use crate::judge::untested;

/// The meaning of a successful `read` of `nil` in Jepsen's histories of registers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum NilReadMeaning {
    /// Its result is unknown, as in Knossos
    Unknown,
    /// There was no value
    Absent,
}

/// Another interpretation with another verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AlternativeVerdict {
    /// The option that selects it.
    pub(crate) option: &'static str,
    pub(crate) outcome: RunOutcome,
    /// A sentence about its result.
    pub(crate) reason: String,
}

/// Checks a history, or several as one, in every way in which the files can be read.
pub(super) fn judge(paths: &[PathBuf], reading: &Reading, budget: &Budget) -> anyhow::Result<CheckReport> {
    let (mut checked, mut questions) = judge_as(paths, reading, budget)?;

    // Formats of other tools drop a result that is equal to its argument. A user's model may expect it.
    let is_program = reading.has_program();
    let is_foreign_file = |path: &PathBuf| path.is_file() && Format::detect(path).ok() != Some(Format::Jsonl);
    if is_program && checked.verdict.outcome == RunOutcome::Violation && paths.iter().all(is_foreign_file) {
        (checked, questions) = judge_as(paths, &Reading { keeps_echoes: true, ..reading.clone() }, budget)?;
    }

    for question in questions.into_iter().filter(|_| is_readable_again(paths)) {
        if question.settled_by.contains(&checked.verdict.outcome) {
            continue;
        }
        match judge_as(paths, &question.other, budget) {
            Ok((other, _)) => checked = question.settle(checked, other),
            // The model has no such result, as a counter that is not found, so the rows cannot have meant it.
            Err(_) if question.other.is_literal => {}
            Err(error) => return Err(error),
        }
    }
    assumed_state::qualify(&mut checked);
    Ok(checked.render())
}

fn is_readable_again(paths: &[PathBuf]) -> bool {
    paths.iter().all(|path| !path.exists() || path.is_file())
}

/// Checks one reading, and returns the questions about it.
fn judge_as(paths: &[PathBuf], reading: &Reading, budget: &Budget) -> anyhow::Result<(Draft, Vec<Question>)> {
    let mut input = Input::read(paths, reading, reading.order)?;
    let questions = questions::of(&input, reading);
    let path = &paths[0];
    let claim =
        reading.consistency.map_or_else(|| header_claim(&input.history, path), |claim| Ok(Some(claim)))?;
    input.readers.iter().try_for_each(|reader| refuse_claim_about_time(reader, claim))?;
    let is_named = named_workload(input.history.header.as_ref()).is_some();
    let is_of_inserts =
        matches!(reading.model, None | Some(Model::Own(Own::CausalReverse | Own::InsertOrder)));
    if is_of_inserts && !is_named && reading.workload.is_none() {
        rename_inserts(&mut input.history.operations);
    }
    let criterion = match (reading.model, &reading.workload) {
        (Some(model), _) => Criterion::named(model, claim)?,
        (None, Some(name)) => of_named_workload(name, &input.history, claim)?,
        (None, None) => detect(path, &input, claim)?,
    };
    let criterion = match criterion {
        Criterion::Workload(workload) if let (Some(spec), Some(_)) = (workload.model(), &reading.initial) => {
            Criterion::of_model(spec, claim)?
        }
        criterion => match (&input.history.header, reading.consistency) {
            (Some(header), None) => criterion.for_recorded(&header.claim),
            _ => criterion,
        },
    };
    keys::refuse_arguments(&input, reading, &criterion)?;
    let is_object = matches!(criterion, Criterion::Model(spec, _) if !spec.is_transactional());
    let possible_key = keys::possible_key(&input, reading).filter(|_| is_object);

    let counts = Counts::of(&input.history);
    let lacks_unit = input.lacks_unit;

    input.checks_results =
        reading.has_program() || matches!(criterion, Criterion::Model(Spec::VersionedRegister, _));
    let mut omitted = Vec::from_iter(input.readers.iter().flat_map(|reader| input.omissions(reader)));

    // The first addition to each counter returns a total that looks like its argument.
    if [Spec::Counter.name(), Check::PnCounter.name()].contains(&criterion.name()) {
        omitted.clear();
    }

    let mut checked = Alternatives { paths, reading, budget, criterion, counts }.judge(input)?;
    if lacks_unit && checked.verdict.outcome == RunOutcome::Valid {
        let reason = clock_error::UNKNOWN_UNIT.to_owned();
        checked.verdict.withdraw(reason, "the unit of the times is unknown");
    }
    omissions::qualify(&mut checked, &omitted);
    let Some(field) = possible_key else { return Ok((checked, questions)) };

    // If both readings have a violation, that with keys is shown: the other proof may mix several objects.
    let is_violated = |checked: &Draft| checked.verdict.outcome == RunOutcome::Violation;
    if is_violated(&checked)
        && !reading.takes_possible_key
        && is_readable_again(paths)
        && let Ok(mut keyed) =
            judge_as(paths, &Reading { takes_possible_key: true, ..reading.clone() }, budget)
        && is_violated(&keyed.0)
    {
        keyed.0.remarks.push(keys::remark_on_both_readings(&field));
        return Ok(keyed);
    }

    keys::qualify(&mut checked, &field);
    Ok((checked, questions))
}

struct Alternatives<'a> {
    paths: &'a [PathBuf],
    reading: &'a Reading,
    budget: &'a Budget,
    criterion: Criterion,
    /// The operations of the files, before an interpretation adds or removes any.
    counts: Counts,
}

impl Alternatives<'_> {
    fn judge(&self, mut input: Input) -> anyhow::Result<Draft> {
        let has_nil = matches!(self.model(), Some(spec) if spec == Spec::Register || empty(spec).is_some());
        let is_ambiguous = has_nil && input.readers.iter().all(EventReader::has_ambiguous_nil);
        let operations = &input.history.operations;
        let nil_reads = (0..operations.len()).filter(|at| is_ambiguous && found_nil(operations, *at)).count();
        let chosen = self.reading.nil.filter(|_| is_ambiguous);
        if chosen.is_some() || nil_reads == 0 {
            return self.with_meaning(&mut input, chosen.unwrap_or(NilReadMeaning::Absent));
        }

        let recorded = operations.clone();
        let absent = self.with_meaning(&mut input, NilReadMeaning::Absent)?;
        if absent.verdict.outcome == RunOutcome::Valid {
            return Ok(absent);
        }

        // Reads that contradict no write hardly make a search harder, so it would be undecided without them too.
        input.history.operations = recorded;
        let has_late_read = has_nil_after_value(&input.history.operations);
        if absent.verdict.outcome == RunOutcome::Unknown && !has_late_read {
            return Ok(absent);
        }

        let unknown = self.with_meaning(&mut input, NilReadMeaning::Unknown)?;
        if unknown.verdict.outcome == absent.verdict.outcome {
            // The proof without those reads convinces the users of both meanings.
            return Ok(if has_late_read { unknown } else { absent });
        }
        Ok(questions::of_nil(nil_reads as u64, self.reading).settle(unknown, absent))
    }

    fn with_meaning(&self, input: &mut Input, nil: NilReadMeaning) -> anyhow::Result<Draft> {
        let mut checked = self.once(input, nil)?;
        if checked.verdict.outcome != RunOutcome::Valid && self.is_counter_without_claim(&input.history) {
            return self.eventually(input, checked.verdict);
        }
        self.name_eventual_set(&mut checked, input);
        self.with_other_start(&mut checked, input, nil)?;
        self.by_times(checked, input, nil)
    }

    /// Names the workload for a set that is not linearizable, but has all elements in the end. Jepsen accepts that by default.
    fn name_eventual_set(&self, checked: &mut Draft, input: &Input) {
        let is_violated = self.model() == Some(Spec::Set) && checked.verdict.outcome == RunOutcome::Violation;
        let Some(eventual) = workloads::find("g-set").filter(|_| is_violated) else { return };

        let findings = eventual.check(&input.history, self.budget);
        let is_valid = |finding: &Finding| finding.result.outcome == CheckOutcome::Valid;
        if findings.is_ok_and(|findings| findings.iter().all(is_valid)) {
            let hint = "The last reads have all elements: if the set is only eventually consistent, check it with \
                        --workload g-set.";
            checked.verdict.remarks.push(Topic::Remark.note(hint));
        }
    }

    /// Whether a violation depends on taking a value for the effect of a failed write, and not for the initial one.
    fn with_other_start(
        &self,
        checked: &mut Draft,
        input: &mut Input,
        nil: NilReadMeaning,
    ) -> anyhow::Result<()> {
        let Some(model @ (Spec::Register | Spec::Kv)) = self.model() else { return Ok(()) };
        if checked.verdict.outcome != RunOutcome::Violation
            || self.reading.initial.is_some()
            || !is_foreign(input)
        {
            return Ok(());
        }

        input.history.operations.retain(|row| !row.is_assumed());
        let mut values = initial_values_behind_failures(&input.history.operations);
        if values.iter().all(|value| input.assumed.contains(value)) {
            return Ok(());
        }

        // The other keys get their guesses again.
        values.retain(|value| !input.assumed.contains(value));
        write_initial_state(&mut input.history, model.name(), &values);
        let other = self.once(input, nil)?;
        assumed_state::name_other_reading(checked, &values, &other);
        Ok(())
    }

    /// Whether the history is one of a counter, and only its functions say so.
    fn is_counter_without_claim(&self, history: &History) -> bool {
        let is_named = named_workload(history.header.as_ref()).is_some();
        let Reading { model, workload, consistency, .. } = self.reading;
        let is_chosen = model.is_some() || workload.is_some() || consistency.is_some();
        let has_claim = history.header.as_ref().is_some_and(|header| header.claim.parse::<Claim>().is_ok());
        let is_specified = has_claim || is_named || is_chosen;
        self.model() == Some(Spec::Counter) && !is_specified && has_final_reads(history)
    }

    /// Judges once more, as an eventually consistent counter, what is not found to be linearizable.
    fn eventually(&self, input: &mut Input, strict: Decision) -> anyhow::Result<Draft> {
        let criterion = Criterion::Own(Own::Listed(Check::PnCounter));
        let mut checked = Alternatives { criterion, ..*self }.once(input, NilReadMeaning::Absent)?;
        if checked.verdict.outcome == RunOutcome::Valid {
            let strictly = match strict.outcome {
                RunOutcome::Violation => "it is not linearizable",
                _ => "whether it is linearizable is undecided",
            };
            checked.verdict.conditions.push(format!(
                "valid as an eventually consistent counter; {strictly} (--model counter judges it so)."
            ));
            let outcome = strict.outcome;
            let reason = strict.reason();
            checked.depends = Some(AlternativeVerdict { option: "--model counter", outcome, reason });
        }
        Ok(checked)
    }

    /// The model, when nothing else is asked for.
    fn model(&self) -> Option<Spec> {
        match self.criterion {
            Criterion::Model(spec, _) => Some(spec),
            Criterion::Workload(_) | Criterion::Own(_) => None,
        }
    }

    /// Checks one interpretation.
    fn once(&self, input: &mut Input, nil: NilReadMeaning) -> anyhow::Result<Draft> {
        if nil == NilReadMeaning::Unknown {
            input.history.operations.retain(|row| !is_nil_read(row));
        } else if let Some(empty) = self.model().and_then(empty) {
            fill_nil(&mut input.history.operations, &empty);
        }
        if let Some(model) = self.model() {
            input.assumed = self.begin(input, model.name());
        }
        let (findings, initial) = match self.valid_without_guess(input) {
            Some(findings) => (findings, Vec::new()),
            None => (self.findings(input)?, input.assumed.clone()),
        };
        let mut verdict = Decision::of_counted(input.history.header.as_ref(), self.counts, findings);
        self.criterion.name().clone_into(&mut verdict.verdict.workload);
        if verdict.outcome != RunOutcome::Violation {
            verdict.remarks.extend(
                untested::never_succeeded(&input.history.operations).map(|text| Topic::Remark.note(text)),
            );
        }
        if verdict.outcome == RunOutcome::Violation && initial.is_empty() {
            self.name_option(input, &mut verdict);
        }
        let mut remarks = input.remarks(self.reading);
        remarks.extend(initial_remark(&initial));
        let operations = &input.history.operations;
        let is_empty = |state: &Value| state.is_null() || state.as_array().is_some_and(Vec::is_empty);
        if self.reading.initial.as_ref().is_some_and(|state| !is_empty(state))
            && (0..operations.len()).all(|at| operations.process(at) != Process::ASSUMED)
        {
            remarks.push("--initial has no effect; the history is taken to begin empty".to_owned());
        }
        let how_checked = self.how_checked(input, &verdict);
        let assumed_initial = AssumedValue::all(initial);
        Ok(Draft { run: None, verdict, reason: None, depends: None, assumed_initial, remarks, how_checked })
    }

    /// The findings if the guessed initial state is not needed. The guess rests on real time, but a weaker
    /// claim lets a read return what is written later.
    fn valid_without_guess(&self, input: &Input) -> Option<Vec<Finding>> {
        let is_needed = matches!(self.criterion, Criterion::Model(_, claim) if claim.needs_times());
        if input.assumed.is_empty() || is_needed {
            return None;
        }

        let operations = input.history.operations.iter().filter(|row| !row.is_assumed()).collect();
        let history = History { header: input.history.header.clone(), operations };
        let alone = Run { history: &history, events: &[], promised: None };
        let findings = self.criterion.check(&alone, self.budget).ok()?;
        findings.iter().all(|finding| finding.result.outcome == CheckOutcome::Valid).then_some(findings)
    }

    /// Writes the initial state: the one that `--initial` names, or for a file of another tool what the first reads show. Returns what
    /// was assumed.
    fn begin(&self, input: &mut Input, model: &str) -> InitialState {
        if let Some(initial) = &self.reading.initial {
            let state = known_state(&input.history.operations, initial);
            write_initial_state(&mut input.history, model, &state);
            input.unify_numbers();
            return Vec::new();
        }
        if is_foreign(input) { assume_initial_state(&mut input.history, model) } else { Vec::new() }
    }

    /// Names the option for the initial state if a violation may be due to it.
    fn name_option(&self, input: &Input, verdict: &mut Decision) {
        let is_collection =
            matches!(self.model(), Some(Spec::Counter | Spec::Set | Spec::AppendList | Spec::ListAppend));
        if is_collection && self.reading.initial.is_none() && has_unexplained_state(&input.history.operations)
        {
            verdict.remarks.push(
                Topic::Remark.note("If it did not begin empty, name its initial state with --initial."),
            );
        }
    }

    fn how_checked(&self, input: &Input, verdict: &Verdict) -> Option<HowChecked> {
        let ([path], [reader]) = (self.paths, &input.readers[..]) else { return None };
        let history = &input.history;
        let option = if matches!(self.criterion, Criterion::Workload(_)) { "--workload" } else { "--model" };
        let (model, claim) = (self.criterion.name(), self.criterion.claim(verdict));
        let name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
        // Some checks have no separate claim.
        let consistency = if claim == model { String::new() } else { format!(" --consistency {claim}") };
        let command = format!("shakedown check {} {option} {model}{consistency}", quoted(&name));
        let info = HistoryInfo {
            reason: None,
            name,
            format: reader.format().to_string(),
            model: model.to_owned(),
            claim,
            claimed_by: claimed_by(self.reading, reader).to_owned(),
            has_times: history.header.as_ref().is_none_or(Header::has_times)
                && (history.operations.is_empty() || history.operations.call(0).line().is_none()),
            remarks: Vec::new(),
            command: command + &self.reading.arguments(),
        };
        let proof = reports::Proof::new(verdict, history);
        let reading = self.reading.clone();
        Some(HowChecked { path: path.clone(), reading, choices: reader.choices(), info, proof })
    }

    fn findings(&self, input: &Input) -> anyhow::Result<Vec<Finding>> {
        let alone = Run { history: &input.history, events: &[], promised: None };
        let mut findings = self.criterion.check(&alone, self.budget).map_err(|error| {
            let line = operation_of(&error).and_then(|index| input.line_of(index, self.reading));
            let line = line.map_or_else(String::new, |line| format!(":{line}"));
            anyhow::anyhow!("{}{line}: {error}{}", self.paths[0].display(), self.criterion.way_out(&error))
        })?;
        // Equal times hide the order in which a process did something. The session guarantees know it, and whatever is
        // linearizable keeps them. They do not know all functions.
        let is_linearizable = matches!(self.criterion, Criterion::Model(spec, Claim::Linearizable)
            if Claim::Sessions.supports(spec));
        if is_linearizable
            && input.has_equal_times()
            && findings.iter().all(|finding| finding.anomalies.is_empty())
        {
            let sessions = session_guarantees(&input.history, self.budget).unwrap_or_default();
            findings.extend(sessions.into_iter().filter(|finding| !finding.anomalies.is_empty()));
        }
        Ok(findings)
    }

    /// Whether a violation depends on the order of lines with equal times.
    fn by_times(&self, mut checked: Draft, input: &Input, nil: NilReadMeaning) -> anyhow::Result<Draft> {
        let has_ties =
            |file: &EventReader| file.order() == Order::Lines && file.ties() > 0 && !file.was_set_back();
        let is_open = checked.verdict.outcome == RunOutcome::Violation
            && self.reading.order.is_none()
            && input.readers.iter().any(has_ties)
            && self.paths.iter().all(|path| path.is_file());
        if !is_open {
            return Ok(checked);
        }
        let mut input = Input::read(self.paths, self.reading, Some(Order::Times))?;
        let Verdict { outcome, reason, .. } = self.once(&mut input, nil)?.verdict.render();
        if outcome == RunOutcome::Valid {
            let condition = "this depends on the order of equal times: the lines are taken for the order of events, and if \
                             equal times are concurrent (--order times) the history is valid.";
            checked.verdict.conditions.push(condition.to_owned());
            checked.depends = Some(AlternativeVerdict { option: "--order times", outcome, reason });
        }
        Ok(checked)
    }
}

/// The index of the operation that a checker has rejected.
fn operation_of(error: &CheckError) -> Option<u64> {
    match error {
        CheckError::UnknownFunction { index, .. }
        | CheckError::MalformedInput { index, .. }
        | CheckError::MalformedOutput { index, .. }
        | CheckError::NoCompletion { index }
        | CheckError::EndsBeforeCall { index } => Some(*index),
        CheckError::Program(_) => None,
    }
}

/// Objects of our own histories, and of those for isolation checkers, are known to begin empty.
fn is_foreign(input: &Input) -> bool {
    let begins_empty = |format| matches!(format, Format::Jsonl | Format::Plume | Format::Dbcop);
    input.readers.iter().any(|reader| !begins_empty(reader.format()))
}

/// What a read of `nil` finds if the object was never changed.
fn empty(spec: Spec) -> Option<Value> {
    match spec {
        Spec::Counter => Some(0.into()),
        Spec::Set | Spec::AppendList => Some(Value::Array(Vec::new())),
        _ => None,
    }
}

/// The initial state of every key, from a state for all of them or a map.
fn known_state(operations: &Operations, initial: &Value) -> InitialState {
    let mut keys: Vec<Value> = Vec::new();
    let mut known = HashSet::new();
    for row in operations.iter() {
        let steps = row.input.as_array().filter(|_| row.f == "txn").cloned();
        let of_steps = steps.map(|steps| steps.into_iter().map(|step| step[1].clone()).collect::<Vec<_>>());
        let new = of_steps.unwrap_or_else(|| vec![row.key.into()]).into_iter();
        keys.extend(new.filter(|key| known.insert(key.to_string())));
    }
    let state = |key: &Value| match initial {
        Value::Object(states) => {
            let name = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
            states.get(&name).cloned()
        }
        state => Some(state.clone()),
    };
    keys.into_iter().filter_map(|key| state(&key).map(|state| (key, state))).collect()
}

/// Whether a read of `nil` was invoked when its key certainly had a value.
fn has_nil_after_value(operations: &Operations) -> bool {
    let mut filled: HashMap<NameId, Nanos> = HashMap::new();
    for at in operations.with_outcome(Outcome::Ok).filter(|at| !found_nil(operations, *at)) {
        let Some(end) = operations.ret(at) else { continue };
        filled.entry(operations.key(at)).and_modify(|first| *first = end.min(*first)).or_insert(end);
    }

    let mut reads = (0..operations.len()).filter(|at| found_nil(operations, *at));
    reads.any(|at| filled.get(&operations.key(at)).is_some_and(|first| *first < operations.call(at)))
}

fn found_nil(operations: &Operations, at: usize) -> bool {
    let f = operations.names().get(operations.function(at));
    f == Some("read") && operations.outcome(at) == Outcome::Ok && operations.output(at) == ValueId::ABSENT
}

fn is_nil_read(row: &Operation) -> bool {
    row.f == "read" && row.outcome == Outcome::Ok && row.output.is_null()
}

/// Replaces the results of reads of `nil`.
fn fill_nil(operations: &mut Operations, empty: &Value) {
    let read = operations.names().find("read");
    let is_nil = |at| operations.output(at).is_absent() && Some(operations.function(at)) == read;
    if (0..operations.len()).any(is_nil) {
        let rows = operations.iter();
        let filled =
            rows.map(|row| if is_nil_read(&row) { Operation { output: empty.clone(), ..row } } else { row });
        *operations = filled.collect();
    }
}

fn claimed_by(reading: &Reading, reader: &EventReader) -> &'static str {
    match reader.header() {
        _ if reading.consistency.is_some() => "named by --consistency",
        Some(header) if !header.claim.is_empty() && reader.format() == Format::Jsonl => {
            "named by the header of the file"
        }
        _ => "which is the default",
    }
}

/// The name of a file as it is typed in a shell.
fn quoted(name: &str) -> String {
    internal::shell::quoted(&if name.starts_with('-') { format!("./{name}") } else { name.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_special_characters_are_quoted() {
        assert_eq!(quoted("history.edn.gz"), "history.edn.gz");
        assert_eq!(quoted("my history; it's"), r"'my history; it'\''s'");
        assert_eq!(quoted("-x"), "./-x");
    }
}
