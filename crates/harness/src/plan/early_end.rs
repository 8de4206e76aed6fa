//! Which violations end a run or a crash test before its planned end.

use checker::Expect;

use super::Plan;

impl Plan {
    /// Whether more time is in vain after a violation. A campaign may know the failure, or find it on the baseline too, and then
    /// needs all else that the run has to show.
    pub(crate) fn is_decided_by_violation(&self) -> bool {
        self.labels.campaign.is_none() || *self.expect != Expect::Valid
    }

    /// Whether `--fail-fast` ends the load. A campaign needs the whole upgrade, because the violation may be that of the baseline.
    pub(crate) fn fails_fast(&self) -> bool {
        self.fail_fast && (self.is_decided_by_violation() || !self.upgrades_once())
    }

    /// Whether it does so at a violation of this kind.
    pub(crate) fn fails_fast_at(&self, kind: &str) -> bool {
        self.fails_fast()
            && self.labels.campaign.as_ref().is_none_or(|campaign| !campaign.has_entry_for(kind))
    }
}
