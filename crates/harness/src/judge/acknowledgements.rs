//! Whether a violation rests on changes that count as `ok`, although their response may be a refusal in unknown words.
//!
//! A form of response is a true acknowledgement if a change that got it was read back. For a write with a value of its own, a read
//! shows that. For counters, deletes and a user's functions, the checks of the workload do: they object if the changes count as `fail`.
//! The changes with any other form count as `info`, and the anomalies that vanish then are doubts.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use checker::{Anomaly, Finding};
use history::{Caveat, History, Operation, Operations, Outcome, ResponseForm};
use internal::lists::{Order, distinct};
use judge::seen::Proof;
use judge::{Fact, Seen, Sign};
use rustc_hash::{FxHashMap, FxHashSet};

/// The most forms that are tested by a check of the whole history. Rarer ones count as not read back.
const TESTED_FORMS: usize = 8;

/// The checks of the workload; `None` if they have not worked.
type Check<'a> = &'a dyn Fn(&History) -> Option<Vec<Finding>>;

struct Form<'a> {
    recorded: &'a ResponseForm,
    /// The positions of its changes, ascending.
    changes: Vec<usize>,
    functions: Vec<&'a str>,
}

/// Replaces the findings with anomalies by those that hold without unusual acknowledgements, and returns the doubts.
pub(super) fn recheck(
    findings: &mut [Finding],
    history: &History,
    caveats: &[Caveat],
    check: Check<'_>,
) -> Vec<Seen> {
    if !findings.iter().any(is_violated) {
        return Vec::new();
    }

    let forms = forms(&history.operations, caveats);
    let unusual = if forms.is_empty() { Vec::new() } else { unusual(&forms, history, check) };
    if unusual.is_empty() {
        return Vec::new();
    }

    let mut relaxed = check(&changed(history, &unusual, None)).unwrap_or_default();
    let mut doubts = Vec::new();
    for finding in findings.iter_mut().filter(|finding| is_violated(finding)) {
        let name = finding.result.name.clone();
        let rest = relaxed.extract_if(.., |other| other.result.name == name).next();
        let rest = rest.unwrap_or_else(|| Finding::new(&name, finding.result.examined, Vec::new(), None));

        let first = std::mem::replace(finding, rest);
        let has_vanished = |one: &Anomaly| finding.anomalies.iter().all(|other| other.kind != one.kind);
        let vanished = first.anomalies.into_iter().filter(has_vanished);
        doubts.extend(vanished.map(|anomaly| doubt(anomaly, &name, &unusual, &history.operations)));
    }
    doubts
}

/// Availability is left out, because fewer successes only make it worse.
fn is_violated(finding: &Finding) -> bool {
    !finding.anomalies.is_empty() && finding.result.name != "availability"
}

/// The most frequent one first.
fn forms<'a>(operations: &Operations, caveats: &'a [Caveat]) -> Vec<Form<'a>> {
    let mut forms = Vec::new();
    let mut spans = FxHashMap::<_, Vec<_>>::default();
    for caveat in caveats {
        let Caveat::ResponseForm(recorded) = caveat else { continue };
        for one in &recorded.changes {
            spans.entry((one.process, &*one.f)).or_default().push((one.from, one.to, forms.len()));
        }
        let functions = distinct(recorded.changes.iter().map(|one| &*one.f));
        forms.push(Form { recorded, changes: Vec::new(), functions });
    }
    if forms.is_empty() {
        return forms;
    }

    spans.values_mut().for_each(|own| own.sort_unstable());
    for (at, operation) in operations.iter().enumerate().filter(|(_, one)| one.outcome == Outcome::Ok) {
        let Some(own) = spans.get(&(operation.process, &*operation.f)) else { continue };
        let begun = &own[..own.partition_point(|(from, ..)| *from <= operation.call)];
        if let Some((_, _, form)) = begun.last().filter(|(_, to, _)| operation.call <= *to) {
            forms[*form].changes.push(at);
        }
    }

    forms.retain(|form| !form.changes.is_empty());
    forms.order_by_key(|form| Reverse(form.changes.len()));
    forms
}

/// The forms that were not read back, and that stand beside one that was, or beside a more frequent one, or whose refusal explains the history.
fn unusual<'a>(forms: &'a [Form<'a>], history: &History, check: Check<'_>) -> Vec<&'a Form<'a>> {
    // This comes first, because a check of registers can take very long if most writes are `info`.
    let seen = read_writes(&history.operations);
    let mut is_read_back =
        Vec::from_iter(forms.iter().map(|form| form.changes.iter().any(|at| seen.contains(at))));

    let unread = Vec::from_iter((0..forms.len()).filter(|at| !is_read_back[*at]));
    let unknown = Vec::from_iter(unread.iter().map(|at| &forms[*at]));
    let has_violation = |refused| Some(check(&changed(history, &unknown, refused))?.iter().any(is_violated));
    if !unread.is_empty() && has_violation(None) == Some(false) {
        for at in unread.into_iter().take(TESTED_FORMS) {
            is_read_back[at] = has_violation(Some(&forms[at])) == Some(true);
        }
    }

    let is_unusual = |at: &usize| {
        let own = &forms[*at];
        let is_rival = |other: &usize| forms[*other].functions.iter().any(|f| own.functions.contains(f));
        let stands_out = || (0..forms.len()).filter(is_rival).any(|other| is_read_back[other] || other < *at);

        // The most frequent form can be the refusal too, as when two of three nodes are followers.
        let explains_all =
            || check(&changed(history, &[], Some(own))).is_some_and(|all| !all.iter().any(is_violated));
        !is_read_back[*at] && (stands_out() || explains_all())
    };
    (0..forms.len()).filter(is_unusual).map(|at| &forms[at]).collect()
}

/// The positions of the writes whose value a read has returned, and no other write can have stored.
fn read_writes(operations: &Operations) -> FxHashSet<usize> {
    let mut writers = FxHashMap::<_, Vec<_>>::default();
    let mut results = Vec::new();
    for (at, Operation { f, key, input, output, .. }) in operations.iter().enumerate() {
        let written = match &*f {
            "write" => input.as_i64(),
            "cas" => input[1].as_i64(),
            _ => None,
        };
        match (written, output.as_i64()) {
            (Some(value), _) => writers.entry((key, value)).or_default().push(at),
            (None, Some(value)) if f == "read" => results.push((key, value)),
            _ => {}
        }
    }

    let of_results = results.iter().filter_map(|result| writers.get(result));
    of_results.filter(|all| all.len() == 1).map(|all| all[0]).collect()
}

/// The history in which the changes of some forms are `info`, and those of one form are `fail`.
fn changed(history: &History, unknown: &[&Form<'_>], refused: Option<&Form<'_>>) -> History {
    let outcomes =
        unknown.iter().map(|form| (*form, Outcome::Info)).chain(refused.map(|form| (form, Outcome::Fail)));

    let mut new = FxHashMap::default();
    for (form, outcome) in outcomes {
        new.extend(form.changes.iter().map(|at| (*at, (outcome, &form.recorded.response))));
    }

    let change = |(at, operation): (usize, Operation)| match new.get(&at) {
        Some(&(outcome, response)) => {
            Operation { outcome, output: serde_json::Value::Null, error: Some(response.clone()), ..operation }
        }
        None => operation,
    };
    History {
        header: history.header.clone(),
        operations: history.operations.iter().enumerate().map(change).collect(),
    }
}

impl Form<'_> {
    fn is_in(&self, anomaly: &Anomaly, operations: &Operations) -> bool {
        let mut proof = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
        proof.any(|at| self.changes.binary_search(&at).is_ok())
    }
}

fn doubt(anomaly: Anomaly, check: &str, unusual: &[&Form<'_>], operations: &Operations) -> Seen {
    let form = unusual.iter().find(|form| form.is_in(&anomaly, operations)).unwrap_or(&unusual[0]);
    let ResponseForm { response, line, .. } = form.recorded;

    let explanation = format!(
        "The response {response} counts as `ok`, but no change that got it was read back. If it is a refusal, add `{line}` to `{}` in \
         [client.http]. If it is an acknowledgement, name it in `ok`, and this is a violation: {}",
        form.functions.join("`, `"),
        anomaly.explanation
    );
    let seen = Seen::of_anomaly(Sign::WrongResult, check, anomaly);
    Seen { explanation, proof: Proof::Explanation, ..seen }.with([Fact::UnusualResponse])
}
