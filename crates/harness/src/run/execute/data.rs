//! Varied values and names of keys in a run: the limits before the load, and what was sent after it.

use history::Caveat;
use internal::text::count;
use judge::requirement::Step;

use super::Run;
use crate::load::limits::{FoundLimits, mebibytes};
use crate::load::stop::Reason;
use crate::store::Record;

impl Run<'_> {
    pub(super) async fn vary_data(&self) -> anyhow::Result<()> {
        let Self { plan, cluster, sink, .. } = self;
        if !plan.varies_bytes() {
            return Ok(());
        }

        let found = FoundLimits::probe(plan, cluster).await;
        let summary = found.summary(plan);
        self.progress.line("Varying", &summary);
        cluster.vary_data(plan, &found.limits, found.failed.clone());
        Record::update(self.paths, |record| found.add_to(record))?;

        sink.caveat(Caveat::Remark { detail: format!("The load had {summary}.") });
        for caveat in found.caveats {
            if plan.fails_fast_at(checker::wrong_bytes::KIND) && matches!(caveat, Caveat::WrongBytes { .. }) {
                self.stop.request(Reason::Violated);
            }
            sink.caveat(caveat);
        }
        self.step_ended(Step::Samples, found.problems);
        Ok(())
    }

    pub(super) fn report_data(&self) {
        let Some(varied) = self.cluster.data.get() else { return };

        // Without the file, proofs only lack the sizes of their values.
        let _not_stored = crate::judge::varied::store(self.paths, &varied.data);
        if !varied.limits.has_texts() {
            return;
        }

        let (values, bytes) = varied.data.spent();
        let detail = format!("Clients sent {} with {}.", count(values, "large value"), mebibytes(bytes));
        self.sink.caveat(Caveat::Remark { detail });
    }
}
