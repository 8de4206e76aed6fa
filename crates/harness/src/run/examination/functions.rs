//! Whether each function that worked before the faults works after them: on every key of a sample, and through every node that has to.
//!
//! One success of a [`Probe`] is enough. It fails only if it was refused for the whole limit, through every node that may serve it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use history::{Caveat, Nanos, NodeId};
use internal::lists::distinct;
use internal::text::shortened;
use targets::NODE_LIMIT;

use super::service::NOT_RECOVERED;
use super::wait::{Expired, LEAST_ATTEMPTS, Mark, Wait};
use super::{Examination, ExaminedSystem, Moment, Observation, Question};
use crate::load::probes::{Attempt, Probe, ProbedKey, Refusal, Sample};
use crate::load::served::Usual;

const AWAITED: &str = "each function to be served";
/// No optional probe begins after this time.
const SAMPLE_TIME: Duration = Duration::from_millis(400);
/// While so many probes of a function fail, its others wait: each may take a whole timeout.
const MOST_FAILING: usize = 4;
const SHOWN_CHARS: usize = 300;

/// A probe that was not served yet.
#[derive(Clone)]
struct Pending {
    probe: Probe,
    /// The last one of each node.
    refusals: BTreeMap<NodeId, Refusal>,
    attempts: u32,
    /// The position of the node for the next attempt.
    next_node: Option<usize>,
}

/// What became of some probes.
#[derive(Default)]
pub(super) struct Probed {
    served: Vec<Probe>,
    unsent: Vec<Probe>,
    failed: Vec<Pending>,
    /// Those that stayed refused, but perhaps with a result: that of a user's function, or that of a key which does not exist.
    declined: Vec<Pending>,
    /// Why these two were not repeated.
    pub(super) expired: Option<Expired>,
}

impl<S: ExaminedSystem> Examination<'_, S> {
    /// Asks for a sample of keys in a system that serves. Returns whether everything was served in the end.
    pub(in crate::run) async fn functions(&self) -> bool {
        let mut since = self.system.now();
        let mut probed = self.ask_sample().await;

        if probed.expired == Some(Expired::Stuck)
            && !probed.failed.is_empty()
            && self.restart_refusing(&probed, since).await
        {
            if self.serves().await.is_none() {
                return false;
            }
            since = self.system.now();
            probed = self.ask_sample().await;
        }

        self.record_declined(&probed).await;
        let time = self.system.now();
        let caveats = match probed.expired {
            _ if probed.failed.is_empty() => return probed.declined.is_empty(),
            Some(Expired::Starved) => vec![Caveat::Starved { time, awaited: Some(AWAITED.to_owned()) }],
            Some(Expired::Slow) => {
                let function = probed.failed[0].probe.function;
                let detail = format!(
                    "More and more keys were served after the faults, but `{function}` not yet on all."
                );
                vec![Caveat::Untested { detail }]
            }
            Some(Expired::Stuck) | None => {
                let mut found = self.found.lock();
                found.has_violation = true;
                found.has_stuck_node = true;
                probed.failures(since, time)
            }
        };
        for caveat in caveats {
            self.system.record(Observation::Caveat(caveat)).await;
        }
        false
    }

    async fn ask_sample(&self) -> Probed {
        let mut probes = self.system.probes(Sample::Keys);

        // A node with a recorded failure has a reason to refuse.
        let is_well =
            |node: &NodeId| !Question::ALL.into_iter().any(|question| self.has_failed(question, node));
        probes.retain(|probe| probe.node.as_ref().is_none_or(is_well));
        probes.retain(|probe| !self.earlier.lock().declined.contains(probe.function));

        self.ask(probes, self.wait(self.time_to_recover(), AWAITED.to_owned())).await
    }

    /// Restarts the nodes that may refuse work after a fault, and records what they have caused. Returns whether there were any.
    async fn restart_refusing(&self, probed: &Probed, since: Nanos) -> bool {
        let time = self.system.now();
        let nodes = self.system.roles().into_iter().flat_map(|role| role.nodes);

        // A node that serves other keys may not have got over its fault, so its refusals prove nothing.
        for node in nodes.filter(|node| self.system.was_exposed(node)) {
            let is_asked = self.system.client_nodes().contains(&node);
            let refusals = probed.failed.iter().flat_map(|pending| &pending.refusals);
            let mut own = refusals
                .filter(|(through, one)| !is_asked || *one.elsewhere.as_ref().unwrap_or(through) == node);

            if let Some((_, refusal)) =
                own.find(|(_, refusal)| refusal.is_prompt && refusal.usual == Usual::No)
            {
                self.note_errors(&node, NOT_RECOVERED, refusal.error.clone()).await;
            }
        }
        let refusing = self.found.lock().excused.clone();
        if refusing.is_empty() {
            return false;
        }

        if let Some(node) = refusing.iter().find(|node| !self.system.may_have_exited(node)) {
            let function = probed.failed[0].probe.function;
            let detail = format!(
                "`{function}` kept failing until {node} was restarted. It is unknown whether the cause was a fault under which \
                 {node} may exit, because it had served other requests since then."
            );
            self.system.record(Observation::Caveat(Caveat::Untested { detail })).await;
        }

        // What such a node alone has failed is recorded as its errors.
        let mut failed = probed.failed.clone();
        failed.retain(|pending| pending.probe.node.as_ref().is_none_or(|node| !refusing.contains(node)));
        if failed.is_empty() {
            return self.restart_excused().await;
        }

        let probes = Vec::from_iter(failed.iter().map(|pending| pending.probe.clone()));
        let others_serve = async {
            let again = self.ask(probes, self.wait(self.time_to_recover(), AWAITED.to_owned())).await;
            again.expired.map_or(Ok(()), Err)
        };
        let failures =
            Probed { failed, served: probed.served.clone(), ..Probed::default() }.failures(since, time);
        self.restart_after_outage(failures, time, others_serve).await;
        true
    }

    /// Repeats probes until each was served, or the wait has ended.
    pub(super) async fn ask(&self, probes: Vec<Probe>, mut wait: Wait<'_, S>) -> Probed {
        let began = Mark::now(self.system);
        let nodes = self.system.client_nodes();
        let serving = AtomicUsize::new(0);

        let mut probed = Probed::default();
        let mut fresh = VecDeque::from(probes);
        loop {
            let failed = std::mem::take(&mut probed.failed);
            let served = probed.served.len();
            for some in failed.chunks(self.system.probes_at_once()) {
                self.attempt_all(some.to_vec(), &nodes, &serving, &mut probed).await;
            }

            // The probes that have waited get the whole limit too.
            if probed.served.len() > served || probed.failed.len() < failed.len() {
                wait.renew();
            }

            loop {
                let is_late = began.passed(self.system).saturating_sub(began.lost(self.system)) > SAMPLE_TIME;
                let next = probed.take_next(&mut fresh, self.system.probes_at_once(), is_late);
                if next.is_empty() {
                    break;
                }
                self.attempt_all(next, &nodes, &serving, &mut probed).await;
            }

            if probed.failed.is_empty() {
                return probed;
            }
            let is_tried =
                |pending: &Pending| pending.attempts >= LEAST_ATTEMPTS && pending.has_asked_all(&nodes);
            if let Err(expired) = wait.again().await
                && probed.failed.iter().all(is_tried)
            {
                let may_be_result = |pending: &mut Pending| {
                    let refusals = pending.decisive();
                    let is_served = probed.served.iter().any(|probe| probe.kind == pending.probe.kind);

                    // An error from before the faults may depend on the key, as that of an absent one does.
                    let is_of_key = |one: &&Refusal| match pending.probe.key {
                        ProbedKey::New(_) => one.usual >= Usual::Passing,
                        ProbedKey::Old(_) => one.usual >= Usual::Passing && one.may_be_of_state,
                        ProbedKey::Any => one.usual == Usual::OfServer,
                    };
                    is_served && refusals.iter().all(is_of_key)
                        || refusals.iter().any(|one| one.may_be_result)
                };
                probed.declined = probed.failed.extract_if(.., may_be_result).collect();
                probed.expired = Some(expired);
                return probed;
            }
        }
    }

    async fn attempt_all(
        &self,
        some: Vec<Pending>,
        nodes: &[NodeId],
        serving: &AtomicUsize,
        probed: &mut Probed,
    ) {
        let attempts = some.into_iter().map(|pending| self.attempt(pending, nodes, serving));
        for (pending, attempt) in join_all(attempts).await {
            let has_left = pending.probe.node.as_ref().is_some_and(|node| !self.system.is_member(node));
            match attempt {
                Attempt::Served => probed.served.push(pending.probe),
                Attempt::Unsent => probed.unsent.push(pending.probe),
                Attempt::Refused(_) if has_left || probed.is_result(&pending, nodes) => {}
                Attempt::Refused(_) => probed.failed.push(pending),
            }
        }
    }

    /// Begins with the node that has last served, and goes on to the next while they refuse at once, as followers do.
    async fn attempt(
        &self,
        mut pending: Pending,
        nodes: &[NodeId],
        serving: &AtomicUsize,
    ) -> (Pending, Attempt) {
        pending.attempts += 1;

        let mut left = if pending.probe.node.is_some() { 1 } else { nodes.len() };
        loop {
            let position = pending.next_node.unwrap_or_else(|| serving.load(Ordering::Relaxed));
            let node = pending.probe.node.clone().unwrap_or_else(|| nodes[position].clone());
            let attempt = self.system.attempt(&pending.probe, &node).await;

            let Attempt::Refused(refusal) = &attempt else {
                if pending.probe.node.is_none() {
                    serving.store(position, Ordering::Relaxed);
                }
                return (pending, attempt);
            };
            pending.refusals.insert(node, refusal.clone());
            pending.next_node = Some((position + 1) % nodes.len());

            left -= 1;
            if left == 0 || !refusal.is_prompt {
                return (pending, attempt);
            }
        }
    }

    pub(super) async fn record_declined(&self, probed: &Probed) {
        for function in distinct(probed.declined.iter().map(|pending| pending.probe.function)) {
            let Some(pending) = probed.declined.iter().find(|pending| pending.probe.function == function)
            else {
                continue;
            };
            let sentences = format!(
                "`{function}` succeeded during the load, but was refused after all faults were healed ({}). The system may \
                 not have recovered. If that refusal is a result, such as \"sold out\", name the response in `mismatch` of \
                 the function, or let the client program answer `ok` with false.",
                pending.errors()
            );
            self.earlier.lock().declined.insert(function);
            self.system.record(Observation::Declined(sentences)).await;
        }

        let is_unsent = |function: &&str| probed.served.iter().all(|probe| probe.function != *function);
        let unsent = distinct(probed.unsent.iter().map(|probe| probe.function).filter(is_unsent));
        for function in unsent.into_iter().filter(|_| self.moment == Moment::Last) {
            let detail =
                format!("`{function}` could not be sent after the faults, so its recovery was not tested.");
            self.system.record(Observation::Caveat(Caveat::gap(detail))).await;
        }
    }
}

impl Pending {
    fn has_asked_all(&self, nodes: &[NodeId]) -> bool {
        self.probe.node.is_some() || self.refusals.len() == nodes.len()
    }

    /// The refusals without those that followers always give, unless there are no others.
    fn decisive(&self) -> Vec<&Refusal> {
        let others =
            Vec::from_iter(self.refusals.values().filter(|refusal| refusal.usual != Usual::OfFollower));
        if others.is_empty() { self.refusals.values().collect() } else { others }
    }

    /// Each error with its node. That which says most comes first.
    fn errors(&self) -> String {
        let (usual, others): (Vec<_>, Vec<_>) =
            self.refusals.iter().partition(|(_, one)| one.usual != Usual::No);
        let shown = others.into_iter().chain(usual).map(|(through, one)| {
            let error = shortened(one.error.trim_end_matches('.'), SHOWN_CHARS);
            match one.elsewhere.as_ref().unwrap_or(through) {
                node if node.0 == NodeId::UNKNOWN => error,
                node => format!("{node}: {error}"),
            }
        });
        let mut seen = BTreeSet::new();
        Vec::from_iter(shown.filter(|error| seen.insert(error.clone())).take(NODE_LIMIT)).join("; ")
    }

    /// The node that had to serve it, unless the client has sent it to another one.
    fn refusing_node(&self) -> Option<NodeId> {
        self.probe.node.clone().filter(|_| self.refusals.values().all(|one| one.elsewhere.is_none()))
    }
}

impl Probed {
    /// The next probes whose function is not failing on enough keys already.
    fn take_next(&self, fresh: &mut VecDeque<Probe>, most: usize, is_late: bool) -> Vec<Pending> {
        let failing = |probe: &Probe| {
            self.failed
                .iter()
                .filter(|other| other.probe.kind == probe.kind && other.probe.node == probe.node)
                .count()
        };
        fresh.retain(|probe| !(is_late && probe.is_optional));

        let mut next = Vec::new();
        while next.len() < most
            && let Some(position) = fresh.iter().position(|probe| failing(probe) < MOST_FAILING)
            && let Some(probe) = fresh.remove(position)
        {
            next.push(Pending { probe, refusals: BTreeMap::new(), attempts: 0, next_node: None });
        }
        next
    }

    /// Whether the system serves this function of the user, and its refusal is a result such as "sold out".
    fn is_result(&self, pending: &Pending, nodes: &[NodeId]) -> bool {
        if !pending.has_asked_all(nodes) || self.served.iter().all(|probe| probe.kind != pending.probe.kind) {
            return false;
        }

        let refusals = pending.decisive();
        match pending.probe.key {
            // The load may have brought an old key into a state in which a user's function is rightly refused.
            ProbedKey::Old(_) => refusals.iter().any(|refusal| refusal.may_be_result),
            ProbedKey::New(_) | ProbedKey::Any => {
                refusals.iter().all(|refusal| refusal.may_be_result && refusal.usual == Usual::OfServer)
            }
        }
    }

    /// The functions that have failed, or else those that were served; none if one was declined.
    pub(super) fn asked(&self) -> Vec<String> {
        let names = match (self.failed.is_empty(), self.declined.is_empty()) {
            (false, _) => distinct(self.failed.iter().map(|pending| pending.probe.function)),
            (true, true) => distinct(self.served.iter().map(|probe| probe.function)),
            (true, false) => Vec::new(),
        };
        BTreeSet::from_iter(names).into_iter().map(str::to_owned).collect()
    }

    /// A sentence on the first failure.
    pub(super) fn first_failure(&self) -> Option<String> {
        let pending = self.failed.first()?;
        Some(format!(
            "In the last attempts, `{}` failed through {}.",
            pending.probe.function,
            pending.errors()
        ))
    }

    /// One for each function, or for each of its nodes if the others serve it.
    fn failures(&self, since: Nanos, time: Nanos) -> Vec<Caveat> {
        let is_general = |function| {
            self.failed.iter().any(|one| one.probe.function == function && one.refusing_node().is_none())
        };
        let places = self.failed.iter().map(|pending| (pending.probe.function, pending.refusing_node()));
        let places = places.filter(|(function, node)| node.is_none() || !is_general(*function));

        let failure = |(function, node): (&str, Option<NodeId>)| {
            let is_here = |probe: &Probe| probe.function == function && probe.node == node;
            let failed = Vec::from_iter(
                self.failed
                    .iter()
                    .filter(|one| one.probe.function == function && one.refusing_node() == node),
            );
            let served =
                self.served.iter().filter(|probe| is_here(probe) && probe.key != ProbedKey::Any).count();

            let on_keys = failed.iter().filter(|pending| pending.probe.key != ProbedKey::Any);
            let keys = distinct(on_keys.filter_map(|pending| pending.decisive()[0].key.clone()));
            let extent = match &node {
                Some(node) => format!(" through {node}, which had served it before the faults"),
                None if served == 0 || keys.is_empty() => String::new(),
                None => format!(
                    " on {} of {} keys that were asked ({})",
                    keys.len(),
                    keys.len() + served,
                    keys.join(", ")
                ),
            };

            Caveat::NotServed {
                since,
                time,
                function: Some(function.to_owned()),
                error: shortened(&failed[0].decisive()[0].error, SHOWN_CHARS),
                detail: format!(
                    "`{function}` kept failing{extent}. Its last errors were {}.",
                    failed[0].errors()
                ),
                node,
            }
        };
        distinct(places).into_iter().map(failure).collect()
    }
}
