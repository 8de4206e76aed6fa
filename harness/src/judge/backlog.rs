//! What it means that a system was still working off a backlog at its final reads: work that is missing there is no loss.

use checker::Finding;
use checker::incident::{Doubt, Incident, Standing};
use checker::symptom::Symptom;
use history::Caveat;

/// Replaces the anomalies that were still becoming fewer by a doubt. All others stay.
pub(super) fn withdraw(findings: &mut [Finding], caveats: &[Caveat]) -> Option<Incident> {
    let (waited, kinds) = caveats.iter().find_map(|caveat| match caveat {
        Caveat::Backlog { waited, anomalies } => Some((waited, anomalies)),
        _ => None,
    })?;

    let mut withdrawn = 0;
    for finding in findings {
        let mut others = finding.anomalies.clone();
        others.retain(|anomaly| !kinds.contains(&anomaly.kind));
        if others.len() == finding.anomalies.len() {
            continue;
        }

        withdrawn += finding.anomalies.len() - others.len();
        let doubt = "the system was still working off a backlog".to_owned();
        *finding = Finding::new(&finding.result.name, finding.result.examined, others, Some(doubt));
    }

    let text = format!(
        "The system was still working off a backlog after {waited} to settle: the check reported `{}` less and less often, \
         and {} at the end. Use a lower --rate, or a longer --settle.",
        kinds.join("`, `"),
        internal::text::count(withdrawn, "time")
    );
    (withdrawn > 0)
        .then(|| Incident::new(Symptom::of_kind("undecided-check"), Standing::Doubt(Doubt::Undecided), text))
}
