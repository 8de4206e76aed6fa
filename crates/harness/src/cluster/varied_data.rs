//! The values and names of keys that the clients of a cluster send under `--vary`.

use std::sync::Arc;

use campaign::FailedSamples;
use history::{Caveat, Nanos};
use workloads::bytes::{Data, Limits};

use super::RunCluster;
use crate::plan::Plan;

/// What the clients of a cluster send.
pub(crate) struct VariedData {
    pub(crate) limits: Limits,
    pub(crate) failed_samples: Option<FailedSamples>,
    pub(crate) data: Arc<Data>,
}

impl RunCluster {
    /// From now on, the clients of a load send data within these limits.
    pub(crate) fn vary_data(&self, plan: &Plan, limits: &Limits, failed_samples: Option<FailedSamples>) {
        let data = Data::new(plan.seed, limits.clone(), plan.large_values(), is_built_in(plan));
        self.data.get_or_init(|| VariedData { limits: limits.clone(), failed_samples, data: Arc::new(data) });
    }

    /// The excuse of a cluster that fails with these errors, if varied data has used up its quota.
    pub(crate) fn exhausted_quota(&self, time: Nanos, errors: &str) -> Option<Caveat> {
        self.data.get().filter(|_| targets::quota::is_exhausted(errors))?;

        let fix = "raise it, or send less with a shorter --time-limit or `total_bytes` in [limits]";
        let detail = format!("the system has used up its quota of storage; {fix}. {errors}");
        Some(Caveat::MachineFailure { time, node: None, detail })
    }
}

pub(crate) fn is_built_in(plan: &Plan) -> bool {
    !plan.target.properties().clients.declares_functions
}
