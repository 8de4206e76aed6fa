//! The order in which all outputs show anomalies: one of each kind before any repeat, and unknown kinds
//! before known ones. Every output has a limit, so a frequent anomaly would otherwise hide a rare one.
//!
//! A new verdict is numbered in this order. A stored one keeps its identifiers, so that `A1` is the same
//! anomaly in `verdict.json` and everywhere else.

use std::collections::{HashMap, HashSet};

use checker::{Anomaly, Expect, Reason, Verdict};
use internal::lists::Order;

use crate::campaign::CampaignLink;
use crate::text::{clip, grouped, plural};

/// How many kinds a sentence names, and how many characters of each.
const MAX_KINDS: usize = 20;
const KIND_CHARACTERS: usize = 100;

/// The kinds of anomalies that the user knows of.
#[derive(Debug, Default)]
pub struct KnownKinds(Vec<String>);

impl KnownKinds {
    /// The kind that `--expect` names, and those that the campaign tolerates in the cell of the run.
    pub fn of_run(expect: &str, campaign: Option<&CampaignLink>) -> Self {
        let mut kinds = campaign.map(|campaign| campaign.known.clone()).unwrap_or_default();
        if let Ok(Expect::Violation(Some(kind))) = expect.trim().parse() {
            kinds.push(kind);
        }
        Self(kinds)
    }

    fn contains(&self, kind: &str) -> bool {
        self.0.iter().any(|known| checker::assertions::covers(known, kind))
    }

    /// Sorts and numbers the anomalies of a verdict that has not been shown or stored yet.
    pub fn sort_and_number(&self, verdict: &mut Verdict) {
        self.sort(verdict);
        for (number, anomaly) in (1..).zip(&mut verdict.anomalies) {
            anomaly.id = format!("A{number}");
        }
    }

    /// Sorts the anomalies, which keep their identifiers. The reason then describes the first one.
    pub fn sort(&self, verdict: &mut Verdict) {
        let Some(former) = verdict.anomalies.first().map(|first| first.explanation.clone()) else { return };
        let remarks = match Reason::of(verdict) {
            Some(Reason::Anomaly { remarks, .. }) => remarks.to_owned(),
            _ => String::new(),
        };

        let mut kinds = HashSet::new();
        let mut titles = HashSet::new();
        let mut ranked = Vec::new();
        for anomaly in verdict.anomalies.drain(..) {
            let repeats_kind = !kinds.insert(anomaly.kind.clone());
            // One kind can have several titles: a stale read and a lost write are both `nonlinearizable`.
            let repeats_title = !titles.insert((anomaly.kind.clone(), anomaly.title.clone()));
            ranked.push(((repeats_kind, self.contains(&anomaly.kind), repeats_title), anomaly));
        }
        ranked.order_by_key(|(rank, _)| *rank);
        verdict.anomalies.extend(ranked.into_iter().map(|(_, anomaly)| anomaly));

        let explanation = &verdict.anomalies[0].explanation;
        if *explanation != former {
            verdict.reason = Reason::Anomaly { explanation, remarks: &remarks }.to_string();
        }
    }

    /// How many anomalies each kind has, in their order: `1 crash, 500 stale (known)`.
    pub(crate) fn tally(&self, anomalies: &[Anomaly]) -> String {
        let mut counts: HashMap<&str, u64> = HashMap::new();
        for anomaly in anomalies {
            *counts.entry(&anomaly.kind).or_default() += 1;
        }

        let mut parts = Vec::new();
        for Anomaly { kind, .. } in first_of_each_kind(anomalies).take(MAX_KINDS) {
            let mark = if self.contains(kind) { " (known)" } else { "" };
            let name = clip(kind, KIND_CHARACTERS).replace('\n', " ");
            parts.push(format!("{} {name}{mark}", grouped(counts[kind.as_str()])));
        }
        if counts.len() > MAX_KINDS {
            parts.push(format!("and {}", plural(counts.len() - MAX_KINDS, "other kind")));
        }
        parts.join(", ")
    }
}

pub fn first_of_each_kind(anomalies: &[Anomaly]) -> impl Iterator<Item = &Anomaly> {
    let mut kinds = HashSet::new();
    anomalies.iter().filter(move |anomaly| kinds.insert(&anomaly.kind))
}

/// The line after the first anomalies, if there are more: `… and 3 more in the report: 1 crash, 2 stale`.
pub(crate) fn omitted(anomalies: &[Anomaly], shown: usize, place: &str) -> Option<String> {
    let rest = anomalies.get(shown..).filter(|rest| !rest.is_empty())?;
    Some(format!("… and {} more in {place}: {}", rest.len(), KnownKinds::default().tally(rest)))
}

#[cfg(test)]
mod tests {
    use checker::{Counts, decide_counted};

    use super::*;

    fn stored(kinds: &str) -> Verdict {
        let anomaly = |(number, kind): (u32, &str)| Anomaly {
            id: format!("A{number}"),
            kind: kind.into(),
            explanation: format!("It is {kind}"),
            ..Anomaly::default()
        };
        let anomalies: Vec<Anomaly> = (1..).zip(kinds.split(' ')).map(anomaly).collect();
        let reason = format!("{}. A remark.", anomalies[0].explanation);
        Verdict { anomalies, reason, ..decide_counted(None, Counts::default(), Vec::new()) }
    }

    fn order(verdict: &Verdict) -> String {
        Vec::from_iter(verdict.anomalies.iter().map(|one| format!("{} {}", one.id, one.kind))).join(", ")
    }

    #[test]
    fn each_kind_comes_before_repeats_and_unknown_before_known() {
        let known = KnownKinds::of_run("violation:old", None);
        let mut verdict = stored("old old lost lost crash");

        known.sort(&mut verdict);
        assert_eq!(order(&verdict), "A3 lost, A5 crash, A1 old, A4 lost, A2 old");
        assert_eq!(verdict.reason, "It is lost. A remark.");
        assert_eq!(known.tally(&verdict.anomalies), "2 lost, 1 crash, 2 old (known)");

        known.sort_and_number(&mut verdict);
        assert_eq!(order(&verdict), "A1 lost, A2 crash, A3 old, A4 lost, A5 old");
    }

    #[test]
    fn kinds_beyond_a_limit_are_named() {
        let anomalies = stored("a b c a a").anomalies;
        assert_eq!(omitted(&anomalies, 2, "it").unwrap(), "… and 3 more in it: 1 c, 2 a");
        assert_eq!(omitted(&anomalies, 5, "it"), None);
    }
}
