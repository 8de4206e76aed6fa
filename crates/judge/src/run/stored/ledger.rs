//! `verdict.json` of formats 1 and 2, which has no ledger. Its requirements are only sentences, so their entries have no subject.

use crate::ledger::{Entry, Lack, State, Subject};
use checker::{CheckOutcome, CheckResult, RunOutcome};
use internal::lists::Order;

use crate::run::StoredVerdict;

pub(super) fn added(mut stored: StoredVerdict) -> StoredVerdict {
    let verdict = &stored.verdict;
    let open = |outcome, explanation: &String| match outcome {
        RunOutcome::Infrastructure => Entry::open(Subject::Harness, Lack::Broken, explanation.clone()),
        _ => Entry::open(Subject::End, Lack::Unseen, explanation.clone()),
    };

    let mut entries = Vec::new();
    match verdict.outcome {
        RunOutcome::Valid => entries.push(Entry::shown(Subject::End, String::new())),
        RunOutcome::Unknown | RunOutcome::Infrastructure => {
            entries.push(open(verdict.outcome, &verdict.reason))
        }
        RunOutcome::Violation => {
            // The file does not say which check has found which anomaly.
            let anomalies = verdict.anomalies.iter().map(|anomaly| anomaly.id.clone()).collect();
            entries.push(Entry {
                state: State::Violated { anomalies },
                ..Entry::shown(Subject::End, String::new())
            });
            entries.extend(stored.remainder.iter().map(|rest| open(rest.outcome, &rest.reason)));
        }
    }

    // Without a remainder, the violations have explained all that is missing.
    let blocking = verdict.anomalies.first().filter(|_| stored.remainder.is_none());
    let lack = blocking.map_or(Lack::Unseen, |first| Lack::Blocked {
        by: first.kind.clone(),
        node: None,
        anomaly: Some(first.id.clone()),
    });
    let coverage = &verdict.coverage;
    entries
        .extend(coverage.missing.iter().map(|text| Entry::open(Subject::Stated, lack.clone(), text.clone())));
    entries.extend(coverage.met.iter().map(|text| Entry::shown(Subject::Stated, text.clone())));
    entries.extend(verdict.checks.iter().filter_map(satisfied));

    entries.order_by_key(|entry| std::cmp::Reverse(entry.outcome()));
    stored.ledger.entries = entries;
    stored.verdict.schema = StoredVerdict::SCHEMA;
    stored
}

fn satisfied(check: &CheckResult) -> Option<Entry> {
    let subject = Subject::Check { name: check.name.clone() };
    (check.outcome == CheckOutcome::Valid).then(|| Entry::shown(subject, String::new()))
}
