//! The progress line during the load: time, operations and active faults.

use std::sync::atomic::Ordering;
use std::time::Duration;

use internal::text::count;

use crate::progress::Progress;
use crate::recorder::{LiveCounts, Recorder};

/// Shows the load until the task is aborted.
pub(super) async fn show(progress: Progress, recorder: Recorder, limit: Duration) {
    let start = recorder.clock.now();
    let limit = limit.as_secs_f64();

    // The first tick is immediate.
    let mut ticks = tokio::time::interval(progress.period());
    ticks.tick().await;

    loop {
        ticks.tick().await;

        let elapsed = (recorder.clock.now() - start).as_secs_f64();
        let counted = counted(&recorder.counts);
        let text = format!("{elapsed:>5.1}/{limit} s  {counted}{}", progress.active_faults());
        progress.update("Running", &text);
    }
}

fn counted(counts: &LiveCounts) -> String {
    let get = |counter: &std::sync::atomic::AtomicU64| counter.load(Ordering::Relaxed);
    let [ok, fail, info, faults] = [&counts.ok, &counts.fail, &counts.info, &counts.faults].map(get);
    format!("{ok} ok  {fail} fail  {info} info  {}", count(faults as usize, "fault"))
}
