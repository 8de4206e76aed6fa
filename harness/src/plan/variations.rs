//! Which variations of data and clients a run can have.

use anyhow::bail;
use workloads::Variation;

use super::Plan;

impl Plan {
    pub(crate) fn varies(&self, variation: Variation) -> bool {
        self.options.vary.iter().any(|named| **named == variation)
    }
}

/// Why a plan cannot have a variation, if that is so.
pub(crate) fn obstacle(plan: &Plan, variation: Variation) -> Option<String> {
    if plan.commands.is_some() {
        return Some("test commands choose their own data".to_owned());
    }

    match variation {
        Variation::Values | Variation::KeyNames => None,

        Variation::ManyKeys | Variation::HotKey | Variation::SplitClients | Variation::Bursts => {
            shape_obstacle(plan, variation)
        }
    }
}

fn shape_obstacle(plan: &Plan, variation: Variation) -> Option<String> {
    if let Some(reason) = workloads::shape::obstacle(&*plan.workload, variation) {
        return Some(format!("the workload `{}` {reason}", plan.workload.name()));
    }

    let is_sweep = plan.sweep.is_some();
    let reason = match variation {
        // Some keys of the workload would never be written.
        _ if plan.target.properties().clients.lacks_absent => "the `read` of the client has no `absent`",
        Variation::ManyKeys if is_sweep => "every crash state would have to read all keys",
        Variation::SplitClients if is_sweep => "crash states differ only in what was written",
        Variation::SplitClients | Variation::Bursts if plan.options.availability.is_some() => {
            "times without writes would count against the promised availability"
        }
        Variation::SplitClients if plan.concurrency < 3 => "it needs a --concurrency of at least 3",
        Variation::Bursts if plan.concurrency < 2 => "it needs a --concurrency of at least 2",
        Variation::Bursts if plan.rate == 0.0 => "with --rate 0 clients never pause",
        _ => return None,
    };
    Some(reason.to_owned())
}

pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    for variation in &plan.options.vary {
        if let Some(reason) = obstacle(plan, **variation) {
            bail!("--vary {variation}: {reason}");
        }
    }
    Ok(())
}
