//! Known kinds of anomalies, and the order in which all outputs show anomalies: one of each kind before any repeat, and unknown
//! kinds before known ones. Every output has a limit, so a frequent anomaly would otherwise hide a rare one.
//!
//! A new verdict is numbered in this order. A stored one keeps its identifiers, so that `A1` is the same
//! anomaly in `verdict.json` and everywhere else.

use std::collections::HashSet;

use crate::Reason;
use checker::assertions::covers;
use checker::{Anomaly, Expect, Verdict};

use crate::campaign_link::CampaignLink;

/// Whether `--expect` names the kind, or the campaign tolerates all of it in the cell of the run.
pub fn is_known(kind: &str, expect: &str, campaign: Option<&CampaignLink>) -> bool {
    let is_expected =
        matches!(expect.trim().parse(), Ok(Expect::Violation(Some(expected))) if covers(&expected, kind));
    is_expected || campaign.is_some_and(|campaign| campaign.tolerates(kind))
}

/// Sorts the anomalies, which keep their identifiers. The reason then describes the first one.
pub(crate) fn sort(verdict: &mut Verdict, is_known: &dyn Fn(&str) -> bool) {
    let Some(former) = verdict.anomalies.first().map(|first| first.explanation.clone()) else { return };
    let remarks = match Reason::of(verdict) {
        Some(Reason::Anomaly { remarks, .. }) => remarks.to_owned(),
        _ => String::new(),
    };

    crate::order::put_known_last(&mut verdict.anomalies, is_known);

    let explanation = &verdict.anomalies[0].explanation;
    if *explanation != former {
        verdict.reason = Reason::Anomaly { explanation, remarks: &remarks }.to_string();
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
        let known = |kind: &str| is_known(kind, "violation:old", None);
        let mut verdict = stored("old old lost lost crash");

        sort(&mut verdict, &known);
        assert_eq!(order(&verdict), "A3 lost, A5 crash, A1 old, A4 lost, A2 old");
        assert_eq!(verdict.reason, "It is lost. A remark.");

        sort(&mut verdict, &known);
        (1..).zip(&mut verdict.anomalies).for_each(|(number, anomaly)| anomaly.id = format!("A{number}"));
        assert_eq!(order(&verdict), "A1 lost, A2 crash, A3 old, A4 lost, A5 old");
    }
}
