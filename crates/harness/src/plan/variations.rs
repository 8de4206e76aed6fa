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
        Variation::Values => plan.obstacle_to_values(),
        Variation::KeyNames => plan.obstacle_to_key_names(),

        Variation::ManyKeys | Variation::HotKey | Variation::SplitClients | Variation::Bursts => {
            shape_obstacle(plan, variation)
        }
    }
}

fn shape_obstacle(plan: &Plan, variation: Variation) -> Option<String> {
    if let Some(reason) = workloads::shape::obstacle(&*plan.workload, variation) {
        return Some(format!("the workload `{}` {reason}", plan.workload.name()));
    }

    let size = workloads::shape::added_size(variation);
    if let Some(limit) = size.and_then(|size| plan.exceeded_limit(size)) {
        return Some(format!("what it writes exceeds {limit}"));
    }

    let is_sweep = plan.sweep.is_some();
    let reason = match variation {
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

#[cfg(test)]
mod shape_tests {
    use crate::plan::arguments::tests::plan_of;

    #[test]
    fn shape_is_refused_where_it_would_test_nothing_or_mislead() {
        for (options, is_possible) in [
            ("--vary many-keys,hot-key,split-clients,bursts", true),
            ("--workload durability --vary many-keys,split-clients,bursts", true),
            ("--workload durability --vary hot-key", false),
            ("--workload lease --vary bursts", false),
            ("--workload set --vary split-clients", false),
            ("--workload availability --vary bursts", false),
            ("--rate 0 --vary bursts", false),
            ("--crashes --vary hot-key,bursts", true),
            ("--crashes --vary many-keys", false),
        ] {
            assert_eq!(plan_of(&format!("raft {options}")).is_ok(), is_possible, "{options}");
        }
    }
}
