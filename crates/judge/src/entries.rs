//! Makes the entries of a ledger. Each file of this folder has those of one kind of subject.

mod checks;
mod harness;
mod requirements;

use checker::symptom::Symptom;
use internal::lists::Order;

pub(crate) use self::checks::{block, conclude, of_check};
pub use self::harness::harness_error;
pub(crate) use self::harness::{end, errors, interrupted, waits};
pub(crate) use self::requirements::{Required, of_assessed};
use crate::Ledger;
use crate::incident::{Doubt, Incident, Standing};
use crate::ledger::{Entry, Lack, State, Subject};

/// An entry, with what the verdict says if it stays open.
pub(crate) struct Draft {
    pub(crate) entry: Entry,
    /// The doubts that stand for it among the incidents, so that other runs of a campaign do not make up for it.
    pub(crate) doubts: Vec<Incident>,
    /// Whether it explains why other requirements were not met.
    pub(crate) is_first_cause: bool,
}

impl From<Entry> for Draft {
    fn from(entry: Entry) -> Self {
        Self { entry, doubts: Vec::new(), is_first_cause: false }
    }
}

impl Draft {
    /// The doubt has the explanation of the entry.
    fn doubting(mut self, symptom: Symptom, why: Doubt) -> Self {
        self.doubts.push(Incident::new(symptom, Standing::Doubt(why), self.entry.explanation.clone()));
        self
    }

    /// What a failure has blocked is its consequence, and no doubt of its own.
    pub(crate) fn unless_blocked(self, block: Option<Lack>) -> Self {
        match block.filter(|_| self.entry.lack().is_some()) {
            Some(because) => Entry { state: State::Open { because }, ..self.entry }.into(),
            None => self,
        }
    }

    /// Lower is worse. Among equal outcomes a cause comes before its consequences.
    fn rank(&self) -> u8 {
        let lack = match &self.entry.state {
            State::Violated { .. } => return 0,
            State::Doubted => return 2,
            State::Shown => return u8::MAX,
            State::Open { because } => because,
        };
        match (lack, &self.entry.subject) {
            (Lack::Broken, _) => 1,
            // A failure that was seen says more than anything that is lacking.
            (Lack::Starved | Lack::Unanswered, _) => 2,
            (Lack::Undecided, _) if self.is_first_cause => 2,
            (Lack::Interrupted, _) => 3,
            _ if self.is_first_cause => 4,
            (Lack::MissingFault, _) => 5,
            (Lack::Untested, Subject::Stated) => 6,
            (Lack::Unfinished, _) => 7,
            (Lack::Untested | Lack::Unmet, _) => 8,
            (Lack::Idle | Lack::Undecided, _) => 9,
            (Lack::FailedFast, _) => 10,
            (Lack::TooFew { .. } | Lack::Unseen | Lack::Blocked { .. }, _) => 11,
        }
    }
}

/// The ledger, and the doubts of its open entries in the same order.
pub(crate) fn sorted(mut drafts: Vec<Draft>) -> (Ledger, Vec<Vec<Incident>>) {
    drafts.order_by_key(Draft::rank);
    let (entries, doubts) = drafts.into_iter().map(|draft| (draft.entry, draft.doubts)).unzip();
    (Ledger { entries }, doubts)
}
