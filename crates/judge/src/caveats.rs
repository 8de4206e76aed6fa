//! What the [caveats](history::Caveat) of a run mean for its verdict, and the sentences that say so.

use checker::Anomaly;
use history::{Caveat, MissingFault, Nanos, Note, Operations};
use internal::lists::distinct;

use crate::Need;

/// The caveats of one run.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Caveats<'a>(pub(super) &'a [Caveat]);

impl<'a> Caveats<'a> {
    fn missing_faults(self) -> impl Iterator<Item = &'a MissingFault> {
        self.0.iter().filter_map(Caveat::missing_fault)
    }

    pub(super) fn is_missing(self, fault: &str) -> bool {
        self.missing_faults().any(|missing| missing.fault == fault)
    }

    /// Whether a requirement is about a missing fault, whose injections prove nothing.
    pub(super) fn replaces(self, need: &Need) -> bool {
        matches!(need, Need::Verified(fault) | Need::Effect(fault) if self.is_missing(fault))
    }

    /// The kinds of the faults without which the run cannot be valid.
    pub(super) fn required_faults(self) -> Vec<&'a str> {
        let required = self.missing_faults().filter(|missing| missing.required);
        distinct(required.filter_map(|missing| missing.fault.split([':', '@', ' ']).next()))
    }

    /// Names all missing faults with cause and fix, such as ``without `power` (CAUSE; FIX)``.
    pub(super) fn without(self) -> Option<String> {
        let groups = MissingFault::grouped(self.missing_faults());
        (!groups.is_empty()).then(|| format!("without {}", groups.join(" and without ")))
    }

    /// The same as a sentence.
    pub(super) fn tested_without(self) -> Option<String> {
        self.without().map(|without| format!("The system was tested {without}."))
    }

    pub(super) fn notes(self) -> impl Iterator<Item = Note> {
        self.0.iter().filter_map(Caveat::note)
    }

    /// Adds the possible causes of lost data to an anomaly that operations prove.
    pub(super) fn add_hints(self, anomaly: &mut Anomaly, operations: &Operations) {
        // The failure of a command does not say that data was lost.
        let may_be_loss = !anomaly.operations.is_empty() && !checker::commands::has_failed(anomaly);

        for caveat in self.0.iter().filter(|_| may_be_loss) {
            if let Caveat::LossHint { detail } = caveat {
                anomaly.explanation += &format!(" {detail}");
            }
        }

        let proof =
            Vec::from_iter(anomaly.operations.iter().filter_map(|index| operations.position_of(*index)));
        let began = proof.iter().map(|at| operations.call(*at)).min();
        let ended = proof.iter().filter_map(|at| operations.ret(*at)).max();
        if let Some((began, ended)) = began.zip(ended).filter(|_| may_be_loss) {
            anomaly
                .explanation
                .extend(self.first_power_loss(began, ended).map(|detail| format!(" {detail}")));
        }
    }

    /// A write that no fsync saves is lost in the first power failure after it.
    fn first_power_loss(self, began: Nanos, ended: Nanos) -> Option<&'a str> {
        let losses = self.0.iter().filter_map(|caveat| match caveat {
            Caveat::PowerLoss { times, detail } => {
                Some((times.iter().filter(|time| (began..=ended).contains(*time)).min()?, &**detail))
            }
            _ => None,
        });
        losses.min().map(|(_, detail)| detail)
    }
}
