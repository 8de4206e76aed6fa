//! The changes that a recovered system has refused while it served others. A shard or a function can stay broken after a crash.
//!
//! They are repeated after the last reads of a trial, when nothing is recorded any more, so they disturb no check.

use history::{Event, EventKind};
use workloads::{Completion, Invocation, Request};

use super::failure::Setback;
use super::nodes::{Nodes, Wait};
use crate::load::Load;
use crate::load::answers::{Failure, wording};

/// Each may take the whole time limit.
const MOST_KEPT: usize = 4;

#[derive(Clone, Default)]
pub(super) struct Refusals(Vec<(Invocation, String)>);

impl Refusals {
    pub(super) fn note(&mut self, load: &Load, invocation: Invocation, completion: &Completion) {
        let Some(Failure { error, .. }) = Failure::of(completion, false) else { return };

        // The others depend on a session, a lease or a model of the user, so they may be refused for good.
        let is_plain = matches!(
            invocation,
            Invocation::Request(
                Request::Write { .. }
                    | Request::Cas { .. }
                    | Request::Create { .. }
                    | Request::Delete { .. }
                    | Request::Add { .. }
                    | Request::Enqueue { .. }
                    | Request::Transaction { .. }
            )
        );
        // Such a workload writes each key once, and a system may refuse a second write.
        let may_be_done = load.workload.properties().reads_back && matches!(completion, Completion::Info(_));

        // A system that is still starting refuses everything, so the latest say the most.
        if is_plain && !may_be_done {
            self.0.insert(0, (invocation, error));
            self.0.truncate(MOST_KEPT);
        }
    }

    /// Repeats those that the `recording` shows to work, until each is served through some node.
    pub(super) async fn repeat(
        &self,
        load: &Load,
        recording: &[Event],
        nodes: &mut Nodes<'_>,
    ) -> Result<(), Setback> {
        for (invocation, _) in self.0.iter().filter(|(one, error)| has_worked(one, error, recording)) {
            let key = invocation.key().map(|key| format!(" of key {key}")).unwrap_or_default();
            let what =
                format!("`{}`{key} kept failing, although other changes succeeded", invocation.function());

            let mut wait = Wait::new(nodes.limit);
            loop {
                let mut client = (load.connect)(&nodes.contact(), true);
                let completion = invocation.perform(&mut *client).await;

                let Some(Failure { error, .. }) = Failure::of(&completion, false) else { break };
                nodes.retry(&mut wait, &what, &error).await?;
            }
        }
        Ok(())
    }
}

/// An error that the function gave without a crash too may depend on the key, or on its value.
fn has_worked(invocation: &Invocation, error: &str, recording: &[Event]) -> bool {
    let own = || recording.iter().filter(|event| event.f == invocation.function());
    let is_usual =
        |event: &Event| event.error.as_deref().is_some_and(|other| wording(other) == wording(error));

    own().any(|event| event.kind == EventKind::Ok) && !own().any(is_usual)
}
