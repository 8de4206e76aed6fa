//! The changes that a recovered system has refused while it served others. A shard or a function can stay broken after a crash.
//!
//! They are repeated after the last reads of a trial, when nothing is recorded any more, so they disturb no check.

use std::collections::{BTreeMap, BTreeSet};

use history::{Event, EventKind};
use workloads::{Completion, Invocation, Request};

use super::failure::Setback;
use super::nodes::{Nodes, Wait};
use crate::load::Load;
use crate::load::answers::{Failure, wording};
use crate::load::probes::{is_unconditional, preparation};
use crate::load::served::{Usual, UsualErrors};

/// Each may take the whole time limit.
const MOST_KEPT: usize = 4;

/// What a system has answered to each function in a recording, before any of its nodes was stopped.
pub(super) struct Habits(BTreeMap<String, UsualErrors>);

impl Habits {
    pub(super) fn of(events: &[Event]) -> Self {
        let mut functions = BTreeMap::<String, UsualErrors>::new();
        for event in events.iter().filter(|event| event.kind != EventKind::Invoke) {
            let Some(node) = &event.node else { continue };
            let error = (event.kind != EventKind::Ok).then(|| event.error.as_deref().unwrap_or_default());
            functions.entry(event.f.clone()).or_default().observe(node, error);
        }
        Self(functions)
    }

    fn serves(&self, function: &str) -> bool {
        self.0.get(function).is_some_and(UsualErrors::was_served)
    }

    pub(super) fn has(&self, function: &str, error: &str) -> bool {
        self.0.get(function).is_some_and(|errors| errors.usual(error) == Usual::OfServer)
    }
}

#[derive(Clone, Default)]
pub(super) struct Refusals {
    invocations: Vec<Invocation>,
    /// Those whose error is a habit. They can only become a doubt, so they must not displace the others.
    habitual: Vec<Invocation>,
    /// The functions and the [wording] of their errors, since the first start has acknowledged a change.
    while_serving: BTreeSet<(&'static str, String)>,
    is_serving: bool,
}

/// Why a change was not served in the end.
pub(super) struct Unserved {
    pub(super) setback: Setback,
    /// Whether the first start gave the same error while it served others. The second crash is then not its cause.
    pub(super) is_of_first_start: bool,
}

impl Refusals {
    pub(super) fn note(
        &mut self,
        load: &Load,
        habits: &Habits,
        invocation: Invocation,
        completion: &Completion,
    ) {
        self.is_serving |= completion.is_ok();
        let Some(Failure { error, .. }) = Failure::of(completion, false) else { return };
        let function = invocation.function();

        // The others depend on a session, a lease or a model of the user, so they may be refused for good.
        let can_repeat = is_unconditional(&invocation)
            || preparation(&invocation).is_some() && habits.serves("write")
            || matches!(invocation, Invocation::Request(Request::Transaction { .. }));
        // Such a workload writes each key once, and a system may refuse a second write.
        let may_be_done = load.workload.properties().reads_back && matches!(completion, Completion::Info(_));

        // A system that is still starting refuses everything, so the latest say the most.
        if can_repeat && !may_be_done && habits.serves(function) {
            let kept = if habits.has(function, &error) { &mut self.habitual } else { &mut self.invocations };
            kept.retain(|earlier| (earlier.function(), earlier.key()) != (function, invocation.key()));
            kept.insert(0, invocation);
            kept.truncate(MOST_KEPT);

            self.while_serving.extend(self.is_serving.then(|| (function, wording(&error))));
        }
    }

    /// Repeats each until it is served through some node.
    pub(super) async fn repeat(
        &self,
        load: &Load,
        habits: &Habits,
        nodes: &mut Nodes<'_>,
    ) -> Result<(), Unserved> {
        let others = self.invocations.iter().map(|invocation| (invocation, false));
        for (invocation, was_habit) in others.chain(self.habitual.iter().map(|invocation| (invocation, true)))
        {
            let key = invocation.key().map(|key| format!(" of key {key}")).unwrap_or_default();
            let what =
                format!("`{}`{key} kept failing, although other changes succeeded", invocation.function());

            let mut wait = Wait::new(nodes.limit);
            loop {
                let node = nodes.contact();
                if let Some(write) = preparation(invocation) {
                    write.perform(&mut *load.client(&node, true)).await;
                }
                let completion = invocation.perform(&mut *load.client(&node, true)).await;

                let Some(Failure { error, .. }) = Failure::of(&completion, false) else { break };
                nodes.circumstances.is_habit = was_habit && habits.has(invocation.function(), &error);
                nodes.retry(&mut wait, &what, &error).await.map_err(|setback| {
                    let is_same = self.while_serving.contains(&(invocation.function(), wording(&error)));
                    Unserved { is_of_first_start: is_same && setback.is_silence(), setback }
                })?;
            }
        }
        nodes.circumstances.is_habit = false;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Whether `503` is a habit after writes, each with its node and whether it was refused.
    fn is_habit(writes: &[&[(&str, bool)]]) -> bool {
        let event = |(node, is_refused): (&str, bool)| {
            let kind = if is_refused { "fail" } else { "ok" };
            let error = is_refused.then_some("503");
            let event = json!({"index": 0, "time": 0, "process": 0, "type": kind, "f": "write", "node": node, "error": error});
            serde_json::from_value(event).unwrap()
        };
        Habits::of(&Vec::from_iter(writes.concat().into_iter().map(event))).has("write", "503")
    }

    #[test]
    fn error_is_a_habit_only_if_a_serving_node_keeps_giving_it() {
        let served = [("n1", false); 40];

        assert!(is_habit(&[&served, &[("n1", true); 5]]));
        assert!(!is_habit(&[&served, &[("n1", true)]]), "it is rare");
        assert!(!is_habit(&[&[("n1", true); 20], &served]), "it has passed");
        assert!(!is_habit(&[&served, &[("n2", true); 20]]), "it is that of a follower");
    }
}
