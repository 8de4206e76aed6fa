//! Sends the samples of varied data, so that a description has its `[limits]` before the first exploration.

use workloads::{Feature, Variation};

use super::output::Output;
use crate::cluster::RunCluster;
use crate::load::limits::FoundLimits;
use crate::plan::{Plan, variations};

/// It comes last, because a sample may end a server. An existing cluster gets such data only on request.
pub(super) async fn send(plan: &Plan, cluster: &RunCluster, output: &Output<'_>) {
    let is_possible = |variation: &Variation| variations::obstacle(plan, *variation).is_none();
    let mut varied = plan.clone();
    varied.options.vary =
        [Variation::Values, Variation::KeyNames].into_iter().filter(is_possible).map(Into::into).collect();
    if !varied.varies_bytes() || !plan.starts_nodes() || !plan.target.offers().contains(&Feature::Registers) {
        return;
    }

    let Some(failed) = FoundLimits::probe(&varied, cluster).await.failed else { return };
    for sentence in failed.changed.iter().chain(&failed.undecided) {
        output.line("Sample", sentence);
    }
    output.line(
        "Limits",
        &format!("if these are limits of the system, add to its description:\n{}", failed.table()),
    );
}
