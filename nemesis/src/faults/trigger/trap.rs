//! Holds an event from the moment at which it is seen until the fault is active.
//!
//! What has seen the event does this itself, before the system goes on: a link keeps the bytes that it has received, and
//! a disk lets no fsync end. If the fault is a power failure, the disks of its nodes save nothing from the same moment on:
//! the failure takes milliseconds, and an fsync would be faster.

use std::fmt;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::{NodeId, Process};
use internal::text::count;
use machine::disk::Failures;
use machine::links::{Endpoint, FaultId, Links, Rule};
use machine::operations::Operation;
use machine::process::{Processes, SiteUse};
use machine::tap::{Burst, FileStep, Observation};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::detector::{Detector, Setting, Unsaved};
use super::traffic::{Replies, Transfer};
use super::{Ambush, Event, SiteChoice, Trigger, aim_at, name_of, steady_phase};
use crate::Cluster;
use crate::terms::quorum::majority;

/// The rules of a trigger are separate from those of its fault, which may be about the same links.
const OWN_RULES: u32 = 1 << 31;
/// An event is held for at most this part of the time that a client waits for an answer.
const HELD_SHARE: u32 = 2;

/// A trigger that waits for its event, until it is dropped.
pub(crate) struct Trap(Arc<Shared>, Mutex<JoinSet<()>>);

/// The nodes whose power fails at the event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Powerless {
    These(Vec<NodeId>),
    /// The node that the event comes from.
    Source,
}

struct Shared {
    id: FaultId,
    links: Links,
    trigger: Trigger,
    disks: Vec<(NodeId, Arc<Failures>)>,
    state: Mutex<State>,
    /// Whether an event is held.
    holds: watch::Sender<bool>,
}

struct State {
    detector: Detector,
    /// The number of events so far.
    seen: u32,
    /// The rare steps among them. One that comes again does not count again.
    steps: Vec<FileStep>,
    /// The nodes whose events count; `None` for all.
    sources: Option<Vec<NodeId>>,
    /// What to do at the next event; `None` while none must be held.
    aim: Option<Powerless>,
    /// The event that is held, and the disks that are frozen for it.
    held: Option<(Caught, Vec<Arc<Failures>>)>,
}

/// Where an event was seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) node: NodeId,
    /// The receiver, if it was a message.
    pub(crate) to: Option<Endpoint>,
}

/// An event that is or was held.
pub(crate) struct Caught {
    pub(crate) trigger: Trigger,
    /// Which one it was.
    pub(crate) number: u32,
    pub(crate) since: Instant,
    pub(crate) lasted: Duration,
    pub(crate) place: Place,
    /// Whether the fault was active when the event was released.
    was_in_time: bool,
    /// The writes that were open when it was held and when it was released.
    writes: Vec<Arc<Operation>>,
    /// If fsyncs are held instead of an answer: the number of writes that have succeeded without them.
    early: usize,
    /// The file operation, or the name of the site; empty for other events.
    what: String,
    /// See [`aim_at`].
    pub(crate) aim: Option<String>,
    /// The same without numbers, if it is a rare step.
    pub(crate) step: Option<String>,
}

impl Trap {
    /// Begins to look for the event. It is not held before [`Self::aim`]. Majorities are those of `role`.
    pub(crate) fn set(trigger: Trigger, fault: u32, cluster: &dyn Cluster, role: &str) -> Self {
        let (id, links, processes) =
            (FaultId(fault | OWN_RULES), cluster.links().clone(), cluster.processes());
        links.operations().watch();
        let nodes = processes.nodes();
        let setting = Setting {
            election_timeout: cluster.election_timeout(),
            begun: Instant::now(),
            majority: majority(cluster.roles().named(role).map_or(nodes.len(), |role| role.nodes.len())),
            operations: links.operations().clone(),
        };
        let disk = |node: NodeId| Some((node.clone(), Arc::clone(&processes.disk(&node)?.failures)));
        let disks: Vec<_> = nodes.into_iter().filter_map(disk).collect();
        for (node, disk) in disks.iter().filter(|_| trigger.event.needs_disks()) {
            disk.show_to(links.tap(), node);
        }
        let detector = Detector::new(trigger.event, setting);
        let state =
            Mutex::new(State { detector, seen: 0, steps: Vec::new(), sources: None, aim: None, held: None });
        let shared = Arc::new(Shared { id, links, trigger, disks, state, holds: watch::Sender::new(false) });
        let seen_by = Arc::clone(&shared);
        shared.links.tap().open(id, Arc::new(move |sight: &Observation<'_>| seen_by.sees(sight)));
        Self(shared, Mutex::default())
    }

    /// Arms the sites of these nodes, for the event `code`. That ends with the trap.
    ///
    /// # Errors
    /// A clause on why none of them has such a site.
    pub(crate) async fn arm_sites(
        &self,
        cluster: &dyn Cluster,
        nodes: &[NodeId],
        aims: &[String],
    ) -> Result<(), String> {
        let choice = SiteChoice { name: self.0.trigger.name.clone(), aims: aims.to_vec() };
        let mut obstacle = "no node can be chosen".to_owned();
        for node in nodes {
            let kind = (SiteUse::Sweep, steady_phase(cluster, node).await);
            let watch = cluster.processes().watch_sites(node).await.map(|mut watch| {
                watch.hold_limit = cluster.request_timeout() / HELD_SHARE;
                watch
            });
            match watch.and_then(|watch| Ambush::new(watch, kind, &choice)) {
                Ok(ambush) => _ = self.1.lock().spawn(Arc::clone(&self.0).hold_threads(ambush)),
                Err(why) => obstacle = format!("{node}: {why}"),
            }
        }
        if self.1.lock().is_empty() { Err(obstacle) } else { Ok(()) }
    }

    /// Ignores the events of other nodes.
    pub(crate) fn only_from(&self, nodes: Vec<NodeId>) {
        self.0.state.lock().sources = Some(nodes);
    }

    /// The same for one node. A transfer counts if it goes to that node.
    pub(crate) fn only_on(&self, node: NodeId) {
        match self.0.trigger.event {
            Event::Bulk => self.0.state.lock().detector = Detector::Transfer(Transfer::to(node)),
            Event::Answer => self.0.state.lock().detector = Detector::Replies(Replies::of(node)),
            _ => self.only_from(vec![node]),
        }
    }

    /// How often the event has come.
    pub(crate) fn seen(&self) -> u32 {
        self.0.state.lock().seen
    }

    /// Until [`Self::lower`] a majority of `members`, taken from the first of these nodes, saves nothing, and an acknowledgement is
    /// only an event if they lack its write.
    pub(crate) fn search_unsaved(&self, nodes: &[NodeId], members: usize) {
        let Some(nodes) = nodes.get(..majority(members)) else { return };
        let mut state = self.0.state.lock();
        state.seen = 0;
        state.detector.search(Some(Unsaved::search(self.0.disks_of(&|node| nodes.contains(node)))));
    }

    /// The next event is held, and these nodes save nothing from then on.
    pub(crate) fn aim(&self, powerless: Powerless, processes: &Processes) {
        let mut down = processes.nodes();
        down.retain(|node| processes.identity(node).is_none());
        let mut state = self.0.state.lock();
        state.detector.are_down(down);
        state.aim = Some(powerless);
    }

    /// Holds no event until the next [`Self::aim`]; returns where one is held already. If a search has seen an unsaved write succeed
    /// and no answer after it, its disks go on saving nothing, and that is the event.
    pub(crate) fn lower(&self) -> Option<Place> {
        let mut state = self.0.state.lock();
        if let (Some(powerless), Some(search)) = (state.aim.take(), state.detector.search(None))
            && let Some(node) = search.early.first()
        {
            let (held, frozen) = self.0.hold(Place { node: node.clone(), to: None }, &powerless, 1);
            let (since, early) = (search.since, search.early.len());
            state.held = Some((Caught { since, writes: Vec::new(), early, ..held }, frozen));
        }
        state.held.as_ref().map(|(held, _)| held.place.clone())
    }

    /// Waits until an event is held.
    pub(crate) async fn holds(&self) {
        // The sender lives as long as this.
        let _ = self.0.holds.subscribe().wait_for(|holds| *holds).await;
    }

    /// Holds the event until a fault is applied, or until a client would not wait much longer.
    pub(crate) async fn hold_while<T, E>(
        self,
        cluster: &dyn Cluster,
        applied: impl Future<Output = Result<T, E>>,
    ) -> (Result<T, E>, Option<Caught>) {
        let mut applied = pin!(applied);
        let since =
            self.0.state.lock().held.as_ref().and_then(|(held, _)| (held.early == 0).then_some(held.since));
        let age = since.map_or(Duration::ZERO, |since| since.elapsed());
        let limit = (cluster.request_timeout() / HELD_SHARE).saturating_sub(age);
        let in_time = timeout(limit, &mut applied).await;
        let caught = self.release(matches!(in_time, Ok(Ok(_))));
        (if let Ok(result) = in_time { result } else { applied.await }, caught)
    }

    /// Lets the event go on. `is_active` says whether the fault is active. `None` if no event is held.
    pub(crate) fn release(&self, is_active: bool) -> Option<Caught> {
        let (mut held, frozen) = self.0.state.lock().held.take()?;
        held.writes.retain(|write| !write.has_ended());
        frozen.iter().for_each(|disk| disk.thaw());
        self.0.links.lift(self.0.id);
        self.0.holds.send_replace(false);
        Some(Caught { lasted: held.since.elapsed(), was_in_time: is_active, ..held })
    }
}

impl Drop for Trap {
    fn drop(&mut self) {
        self.0.links.tap().close(self.0.id);
        self.lower();
        self.release(false);
        self.0.links.operations().unwatch();
    }
}

impl Shared {
    /// Each thread that reaches a site is an event. It waits for as long as that is held.
    async fn hold_threads(self: Arc<Self>, mut ambush: Ambush) {
        let node = ambush.watch.node.clone();
        let program = ambush.watch.program.clone();

        while let Ok(hit) = ambush.next(Duration::ZERO).await {
            let is_held = {
                let mut state = self.state.lock();
                state.seen += 1;
                let powerless = (state.seen >= self.trigger.number).then(|| state.aim.take()).flatten();
                if let Some(powerless) = &powerless {
                    let (caught, frozen) =
                        self.hold(Place { node: node.clone(), to: None }, powerless, state.seen);
                    let caught = Caught {
                        what: name_of(&program, hit.site),
                        aim: Some(aim_at(&program, hit.site)),
                        ..caught
                    };
                    state.held = Some((caught, frozen));
                    self.holds.send_replace(true);
                }
                powerless.is_some()
            };

            if is_held {
                let _ = self.holds.subscribe().wait_for(|holds| !holds).await;
            }
            ambush.watch.release();
        }
    }

    fn sees(&self, sight: &Observation<'_>) {
        let mut state = self.state.lock();
        if !state.detector.sees(sight) {
            return;
        }
        let (node, to) = match *sight {
            Observation::Bytes(Burst { link, .. }) => (link.source.node(), Some(link.destination.clone())),
            Observation::File { node, .. } | Observation::Asked(node) => (Some(node), None),
        };
        let is_source = state.sources.as_ref().zip(node).is_none_or(|(sources, node)| sources.contains(node));

        let is_named = match (*sight, &self.trigger.name) {
            (Observation::File { name, .. }, Some(file)) => name.to_string_lossy().contains(file),
            _ => true,
        };
        if !is_source || !is_named {
            return;
        }

        let step = match *sight {
            Observation::File { step, .. } if self.trigger.event == Event::Unusual => step,
            _ => None,
        };
        if step.is_some_and(|step| !self.counts(step, &mut state)) {
            return;
        }
        state.seen += 1;

        // Messages of clients come from no node.
        let Some(node) = node.filter(|_| state.seen >= self.trigger.number) else { return };
        let Some(powerless) = state.aim.take() else { return };
        step.inspect(|step| self.links.tap().file_steps.lock().hit(node, step));

        let (mut caught, frozen) = self.hold(Place { node: node.clone(), to }, &powerless, state.seen);
        match sight {
            Observation::Bytes(Burst { link, .. }) => {
                let has_packets = self.links.are_switched() && link.is_between_nodes();
                self.links.impose(self.id, link, if has_packets { Rule::PAUSE } else { Rule::HOLD });
            }
            Observation::File { call, name, .. } => {
                caught.what = format!("{call} {}", Path::new(".").join(name).display());
                caught.step = step.map(FileStep::name);
            }
            Observation::Asked(_) => {}
        }
        state.held = Some((caught, frozen));
        self.holds.send_replace(true);
    }

    /// A trigger that names its step by a number or a file gets that one. Any other takes the steps in turn.
    fn counts(&self, step: &FileStep, state: &mut State) -> bool {
        let mut known = self.links.tap().file_steps.lock();
        known.list(step);
        if self.trigger.number == 1 {
            return self.trigger.name.is_some() || known.has_turn(step);
        }

        let is_new = !state.steps.contains(step);
        state.steps.extend(is_new.then(|| step.clone()));
        is_new
    }

    /// Freezes the disks that must save nothing from now on.
    fn hold(&self, place: Place, powerless: &Powerless, number: u32) -> (Caught, Vec<Arc<Failures>>) {
        let frozen = self.disks_of(&|node| match powerless {
            _ if self.trigger.event.needs_disks() && *node == place.node => true,
            Powerless::These(nodes) => nodes.contains(node),
            Powerless::Source => *node == place.node,
        });
        frozen.iter().for_each(|disk| disk.freeze());
        let trigger = self.trigger.clone();
        let writes = self.links.operations().writes();
        let (since, lasted) = (Instant::now(), Duration::ZERO);
        (
            Caught {
                trigger,
                number,
                since,
                lasted,
                place,
                was_in_time: false,
                writes,
                early: 0,
                what: String::new(),
                aim: None,
                step: None,
            },
            frozen,
        )
    }

    fn disks_of(&self, is_wanted: &dyn Fn(&NodeId) -> bool) -> Vec<Arc<Failures>> {
        self.disks.iter().filter(|(node, _)| is_wanted(node)).map(|(_, disk)| Arc::clone(disk)).collect()
    }
}

impl Caught {
    /// The processes whose writes were open when the event was held, and ended with success after the fault was active.
    pub(crate) fn acknowledged(&self) -> Vec<Process> {
        let is_promise = self.was_in_time && self.trigger.event == Event::Acked;
        let succeeded = self.writes.iter().filter(|write| is_promise && write.has_succeeded());
        succeeded.map(|write| write.process).collect()
    }

    /// The effect of the fault on the system, given what the fault itself reports. A fault that waited for an
    /// acknowledgement has none unless a write ended with success after it, or while the fsyncs were held.
    pub(crate) fn effect(&self, of_fault: Option<String>) -> Option<String> {
        if self.trigger.event != Event::Acked {
            return of_fault;
        }
        let promised = match ended_ok(self.early).filter(|_| self.was_in_time) {
            Some(ended) => format!("{ended} while fsyncs were held"),
            None => format!("{} after it", ended_ok(self.acknowledged().len())?),
        };
        Some(of_fault.map_or(promised.clone(), |effect| format!("{promised}; {effect}")))
    }

    /// What was held and for how long, and what was done `meanwhile`.
    pub(crate) fn sentence(&self, meanwhile: &str) -> String {
        if self.trigger.event == Event::Asked {
            return format!("{self}; the fault ({meanwhile}) was applied {:.0?} later", self.lasted);
        }
        let held = format!("{self} for {:.0?}", self.lasted);
        if !self.was_in_time {
            return format!("{held}, but the fault ({meanwhile}) was not active by then");
        }
        let then = match (self.trigger.event, ended_ok(self.early)) {
            (_, Some(ended)) => format!("; {ended} meanwhile"),
            (Event::Acked, None) => ended_ok(self.acknowledged().len()).map_or_else(
                || "; then it arrived, but no write that was open ended ok".to_owned(),
                |ended| format!("; then it arrived, and {ended}"),
            ),
            _ => String::new(),
        };
        format!("{held}, until the fault ({meanwhile}) was active{then}")
    }
}

/// What was held: `the answer of n1 to a client was held`.
impl fmt::Display for Caught {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Place { node, to } = &self.place;
        match (to, self.trigger.event) {
            (Some(Endpoint::Clients), _) => write!(f, "the answer of {node} to a client was held"),
            (Some(Endpoint::Node(to)), _) => write!(f, "the message of {node} to {to} was held"),
            (None, Event::Acked) => write!(f, "the fsyncs of a majority were held"),
            (None, Event::Sync | Event::Names | Event::Unusual) => {
                write!(f, "`{}` of {node} was held", self.what.escape_debug())
            }
            (None, Event::Code) => write!(f, "a thread of {node} was held in `{}`", self.what),
            (None, _) => write!(f, "another fault sent a request to {node}"),
        }
    }
}

/// `2 writes ended ok`; `None` if none did.
fn ended_ok(writes: usize) -> Option<String> {
    (writes > 0).then(|| format!("{} ended ok", count(writes, "write")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgement_has_an_effect_only_with_a_timely_fault_and_a_successful_write() {
        let (operations, node) = (machine::operations::OpenOperations::default(), NodeId::numbered(1));
        operations.watch();
        for (event, was_in_time, succeeds, early, acknowledged, effect) in [
            ("acked", true, true, 0, 1, Some("1 write ended ok after it; own")),
            ("acked", true, false, 2, 0, Some("2 writes ended ok while fsyncs were held; own")),
            ("acked", true, false, 0, 0, None),
            ("acked", false, true, 2, 0, None),
            ("sync", true, true, 0, 0, Some("own")),
        ] {
            let (write, writes) = (operations.begin(Process(0), &node, true), operations.writes());
            write.end(succeeds);
            let (trigger, place) = (event.parse().unwrap(), Place { node: node.clone(), to: None });
            let (since, lasted) = (Instant::now(), Duration::ZERO);
            let caught = Caught {
                trigger,
                number: 1,
                since,
                lasted,
                place,
                was_in_time,
                writes,
                early,
                what: String::new(),
                aim: None,
                step: None,
            };
            assert_eq!(caught.acknowledged().len(), acknowledged, "{effect:?}");
            assert_eq!(caught.effect(Some("own".to_owned())).as_deref(), effect);
            assert_eq!(caught.sentence("kill").ends_with("was not active by then"), !was_in_time);
        }
    }
}
