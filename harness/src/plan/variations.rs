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

        Variation::ManyKeys | Variation::HotKey | Variation::SplitClients | Variation::Bursts => None,
    }
}

pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    for variation in &plan.options.vary {
        if let Some(reason) = obstacle(plan, **variation) {
            bail!("--vary {variation}: {reason}");
        }
    }
    Ok(())
}
