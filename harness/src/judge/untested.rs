//! What a run has not tested, as far as its history and its record show it.

use checker::{RunOutcome, Verdict};
use history::{Caveat, History};
use serde::{Deserialize, Serialize};
use workloads::{Workload, evidence};

use crate::plan::Plan;

/// `evidence` in `run.json`. Runs of earlier versions lack it, and keep their verdicts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EvidenceRecord {
    /// Functions of the workload that the client of the description lacks.
    unsent: Vec<String>,
}

/// The gaps of one run.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// Those that prevent `valid`.
    pub(super) caveats: Vec<Caveat>,
    remarks: Vec<String>,
}

impl EvidenceRecord {
    pub(crate) fn of(plan: &Plan) -> Self {
        let unsent = plan.target.system().map(|_| evidence::unsent(&*plan.workload, plan.target.offers()));
        Self { unsent: unsent.into_iter().flatten().map(str::to_owned).collect() }
    }

    pub(super) fn gaps(&self, workload: &dyn Workload, history: &History) -> Gaps {
        let mut gaps = Gaps::default();
        for caveat in evidence::missing(workload, &history.operations) {
            match caveat {
                Caveat::Remark { detail } => gaps.remarks.push(detail),
                required => gaps.caveats.push(required),
            }
        }

        if !self.unsent.is_empty() {
            gaps.remarks
                .push(format!("Not offered by the client, and not tested: `{}`.", self.unsent.join("`, `")));
        }
        gaps
    }
}

impl Gaps {
    /// Adds the remarks to a `valid` verdict. They would distract from the cause of any other.
    pub(super) fn qualify(&self, mut verdict: Verdict) -> Verdict {
        if verdict.outcome == RunOutcome::Valid {
            self.remarks.iter().for_each(|remark| verdict.reason += &format!(" {remark}"));
        }
        verdict
    }
}
