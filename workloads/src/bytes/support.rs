//! Which workloads can have other values and names. That follows from what they send, so a new workload needs no entry.

use std::collections::BTreeSet;

use super::numbered;
use crate::template::Observed;
use crate::{Feature, Invocation, Request, Template, Workload};

/// Enough for every kind of operation to occur.
const TEMPLATES: u64 = 300;
const WORKERS: u32 = 3;

/// Whether it writes registers, and uses them in no other way than by single reads and writes.
pub fn can_vary_values(workload: &dyn Workload, offers: &[Feature]) -> bool {
    let mut written = BTreeSet::new();
    let mut of_others = BTreeSet::new();
    for invocation in sample(workload, offers) {
        match invocation {
            Invocation::Request(Request::Write { key, .. }) => _ = written.insert(key),
            Invocation::Request(
                Request::Read { .. } | Request::Cas { .. } | Request::Create { .. } | Request::Delete { .. },
            ) => {}
            Invocation::Request(_) => {
                of_others.extend(Template::Known(invocation).keys().into_iter().map(str::to_owned));
            }
            _ => return false,
        }
    }
    written.iter().any(|key| numbered(key).is_some()) && written.is_disjoint(&of_others)
}

/// Whether it has numbered keys, and all are those of a key-value store. The names of queues and partitions have other
/// limits, and the functions of a user may give keys any meaning.
pub fn can_vary_key_names(workload: &dyn Workload, offers: &[Feature]) -> bool {
    let mut has_numbered_key = false;
    for invocation in sample(workload, offers) {
        let is_foreign = |feature: &Feature| {
            use Feature::{Function, Logs, MessageQueues, Messages, Queues};
            matches!(feature, Queues | MessageQueues | Logs | Messages | Function(_))
        };
        has_numbered_key |= match &invocation {
            Invocation::Request(request) if !request.features().iter().any(is_foreign) => {
                Template::Known(invocation).keys().into_iter().any(|key| numbered(key).is_some())
            }
            Invocation::Update(update) => update.reads.iter().any(|key| numbered(key).is_some()),
            _ => return false,
        };
    }
    has_numbered_key
}

fn sample(workload: &dyn Workload, offers: &[Feature]) -> impl Iterator<Item = Invocation> {
    let template = |i| workload.template(0, i as u32 % WORKERS, WORKERS, i / u64::from(WORKERS));
    let resolved = (0..TEMPLATES).filter_map(move |i| Observed::default().resolve(&template(i)));
    resolved.map(|invocation| invocation.for_target(offers))
}
