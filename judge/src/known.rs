//! Known kinds of anomalies, and the order in which all outputs show anomalies: one of each kind before any repeat, and unknown
//! kinds before known ones. Every output has a limit, so a frequent anomaly would otherwise hide a rare one.
//!
//! A new verdict is numbered in this order. A stored one keeps its identifiers, so that `A1` is the same
//! anomaly in `verdict.json` and everywhere else.

use std::collections::HashSet;

use crate::Reason;
use checker::{Anomaly, Expect, Verdict};

use crate::campaign_link::CampaignLink;

/// The kinds of anomalies that the user knows of.
#[derive(Debug, Clone, Default)]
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

    /// The kinds for which the campaign has any entry in the cell of the run. The name of a symptom is certain only after the
    /// run, so no anomaly of these kinds ends it early.
    pub fn with_entries(campaign: Option<&CampaignLink>) -> Self {
        Self(
            campaign
                .iter()
                .flat_map(|campaign| campaign.known.iter().chain(&campaign.partly_known))
                .cloned()
                .collect(),
        )
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether any of the anomalies has another kind.
    pub fn lacks_any<'a>(&self, anomalies: impl IntoIterator<Item = &'a Anomaly>) -> bool {
        anomalies.into_iter().any(|anomaly| !self.contains(&anomaly.kind))
    }

    pub fn contains(&self, kind: &str) -> bool {
        self.0.iter().any(|known| checker::assertions::covers(known, kind))
    }

    /// Sorts the anomalies, which keep their identifiers. The reason then describes the first one.
    pub fn sort(&self, verdict: &mut Verdict) {
        let Some(former) = verdict.anomalies.first().map(|first| first.explanation.clone()) else { return };
        let remarks = match Reason::of(verdict) {
            Some(Reason::Anomaly { remarks, .. }) => remarks.to_owned(),
            _ => String::new(),
        };

        crate::order::put_known_last(&mut verdict.anomalies, &|kind| self.contains(kind));

        let explanation = &verdict.anomalies[0].explanation;
        if *explanation != former {
            verdict.reason = Reason::Anomaly { explanation, remarks: &remarks }.to_string();
        }
    }
}

pub fn first_of_each_kind(anomalies: &[Anomaly]) -> impl Iterator<Item = &Anomaly> {
    let mut kinds = HashSet::new();
    anomalies.iter().filter(move |anomaly| kinds.insert(&anomaly.kind))
}

#[cfg(test)]
mod tests {
    use crate::Decision;
    use checker::Counts;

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
        Verdict { anomalies, reason, ..Decision::of_counted(None, Counts::default(), Vec::new()).render() }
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

        known.sort(&mut verdict);
        (1..).zip(&mut verdict.anomalies).for_each(|(number, anomaly)| anomaly.id = format!("A{number}"));
        assert_eq!(order(&verdict), "A1 lost, A2 crash, A3 old, A4 lost, A5 old");
    }
}
