//! The requests that show whether each [function of the load](super::served) is served again after the faults.
//!
//! They disturb no check. Before the final reads, a probe uses keys that no operation of the history has. If it cannot, because there
//! is only one object or the function is the user's, it is recorded like any other operation. Old keys are asked only after the final
//! reads, when nothing is recorded any more.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use history::NodeId;
use internal::lists::{Order, distinct};
use parking_lot::Mutex;
use workloads::outcome::{Exchange, is_silence};
use workloads::own::OwnTemplate;
use workloads::template::Observed;
use workloads::{Client, Completion, Invocation, Request, Template};

use super::answers::Failure;
use super::served::{Example, ServedFunction, ServedFunctions, Usual};
use super::{Load, Session};
use crate::cluster::PROMPT_ERROR;

/// The keys of each function in a sample. A slow system gets only the least, and the old keys that have failed.
const NEW_KEYS: u64 = 16;
const OLD_KEYS: usize = 48;
const LEAST_KEYS: usize = 8;
/// The most probes at a time, if the load has so many clients.
const MOST_CLIENTS: u32 = 6;
/// The least number of a new key and of a value. It is above those of the kept keys.
const FIRST_NUMBER: u64 = 1_000_000;
/// The templates of a user's workload in which new keys are looked for.
const OWN_TEMPLATES: u64 = 320;
/// How often the operations are tried whose results the argument of a user's function needs, and the longest chain of them.
const PREREQUISITE_ATTEMPTS: usize = 20;
const LONGEST_CHAIN: usize = 8;
/// The process numbers of recorded probes follow those of the client of scenarios.
const GENERATION: u32 = 20_000;

/// Which probes are wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sample {
    /// One for each function of the user, on any key.
    OwnFunctions,
    /// Each function on new keys, on old ones after the final reads, and through each node if all served it.
    Keys,
}

/// One thing that the system has to serve. It may take several attempts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Probe {
    /// Tells functions of the same name apart.
    pub(crate) kind: usize,
    pub(crate) function: &'static str,
    pub(crate) key: ProbedKey,
    /// `None` if any node may serve it.
    pub(crate) node: Option<NodeId>,
    /// Whether it is left out if the sample takes long.
    pub(crate) is_optional: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbedKey {
    /// Each attempt may take another.
    Any,
    /// With its number, or that of a template of the user that has it.
    New(u64),
    /// With its position among the examples.
    Old(usize),
}

/// The result of an attempt.
#[derive(Debug, Clone)]
pub(crate) enum Attempt {
    /// With any result, such as a mismatch or an empty queue.
    Served,
    Refused(Refusal),
    /// Its argument needs a result that did not come.
    Unsent,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Refusal {
    pub(crate) key: Option<String>,
    /// Where a client that routes has sent the request in place of its own node; perhaps [`NodeId::UNKNOWN`].
    pub(crate) elsewhere: Option<NodeId>,
    pub(crate) error: String,
    /// Whether it is a response that came too soon to stand for a timeout.
    pub(crate) is_prompt: bool,
    /// Whether it may be a result of a user's function, such as "sold out".
    pub(crate) may_be_result: bool,
    pub(crate) usual: Usual,
    /// Whether it may depend on what the key holds, such as the renewal of a lease that has ended.
    pub(crate) may_be_of_state: bool,
}

/// How long a request took, and [`Refusal::elsewhere`].
struct Way {
    took: Duration,
    elsewhere: Option<NodeId>,
}

pub(crate) struct Prober<'a> {
    load: &'a Arc<Load>,
    functions: ServedFunctions,
    /// How many templates are used up.
    used: &'a AtomicU64,
    is_after_final_reads: bool,
    /// The number of the first new key.
    first_key: u64,
    idle_clients: Mutex<Vec<(NodeId, Box<dyn Client>)>>,
    /// That of the recorded probes.
    session: tokio::sync::Mutex<Option<Session>>,
}

impl<'a> Prober<'a> {
    pub(crate) fn new(load: &'a Arc<Load>, used: &'a AtomicU64, is_after_final_reads: bool) -> Self {
        let mut prober = Self {
            load,
            functions: load.served.as_ref().map(|served| served.lock().clone()).unwrap_or_default(),
            used,
            is_after_final_reads,
            first_key: 0,
            idle_clients: Mutex::default(),
            session: tokio::sync::Mutex::default(),
        };
        prober.first_key = prober.numbers(2 * NEW_KEYS);
        prober
    }

    pub(crate) fn concurrency(&self) -> usize {
        self.load.clients().clamp(1, MOST_CLIENTS) as usize
    }

    /// In the order in which they are to be sent.
    pub(crate) fn probes(&self, sample: Sample) -> Vec<Probe> {
        let has_keys = sample == Sample::Keys;
        let own_keys = if has_keys { self.new_own_keys() } else { Vec::new() };

        let mut ranked = Vec::new();
        for (kind, function) in self.functions.all.iter().enumerate() {
            let is_own = self.functions.own.contains_key(function.name);
            let is_asked =
                if self.functions.own.is_empty() { has_keys && function.was_steady() } else { is_own };
            if !is_asked || function.examples().is_empty() {
                continue;
            }

            let mut add = |rank: usize, key, node: Option<&NodeId>| {
                let is_optional = rank >= LEAST_KEYS;
                let probe = Probe { kind, function: function.name, key, node: node.cloned(), is_optional };
                // Some clients cannot read a key before it is written.
                ranked.push(((rank, function.is_read), probe));
            };
            add(0, ProbedKey::Any, None);
            if !has_keys {
                continue;
            }

            let new_keys = if is_own { own_keys.clone() } else { self.new_keys(function) };
            for (rank, number) in new_keys.into_iter().enumerate() {
                add(rank, ProbedKey::New(number), None);
            }
            for (position, is_failing) in self.old_keys(function).into_iter().enumerate() {
                add(if is_failing { 0 } else { position }, ProbedKey::Old(position), None);
            }

            let nodes = &self.load.client_nodes;
            if nodes.len() > 1 && function.was_served_by_all(nodes) {
                nodes.iter().for_each(|node| add(LEAST_KEYS - 1, ProbedKey::Any, Some(node)));
            }
        }

        ranked.order_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, probe)| probe).collect()
    }

    fn new_keys(&self, function: &ServedFunction) -> Vec<u64> {
        let numbers = self.first_key..self.first_key + NEW_KEYS;
        numbers.filter(|number| self.on_new_key(function, *number).is_some()).collect()
    }

    /// The templates of a user's workload in which the latest keys first occur. The final reads cover these keys too.
    fn new_own_keys(&self) -> Vec<u64> {
        let first = self.used.load(Ordering::Relaxed);
        if self.functions.own.is_empty() || self.key_of_template(first).is_none() {
            return Vec::new();
        }
        self.used.fetch_add(OWN_TEMPLATES, Ordering::Relaxed);

        let keys = Vec::from_iter((first..first + OWN_TEMPLATES).map(|i| self.key_of_template(i)));
        let firsts = distinct(keys.iter().filter_map(|key| keys.iter().position(|other| other == key)));
        firsts.into_iter().rev().take(NEW_KEYS as usize).map(|position| first + position as u64).collect()
    }

    /// For each, whether it has failed since it was served.
    fn old_keys(&self, function: &ServedFunction) -> Vec<bool> {
        let examples = function.examples();

        // These operations are sent only once for a key, so a system may refuse a second one.
        let is_once = is_grant(&examples[0].invocation)
            || self.load.workload.properties().reads_back && !function.is_read;
        let has_keys = examples.iter().any(|example| example.invocation.first_key().is_some());
        if !self.is_after_final_reads || is_once || !has_keys {
            return Vec::new();
        }
        examples.iter().take(OLD_KEYS).map(|example| example.is_failing).collect()
    }

    /// Sends a probe through a node, once.
    pub(crate) async fn attempt(&self, probe: &Probe, node: &NodeId) -> Attempt {
        let function = &self.functions.all[probe.kind];
        if let Some(template) = self.functions.own.get(function.name) {
            return self.attempt_own(function, template, probe.key, node).await;
        }

        let examples = function.examples();
        let new = match probe.key {
            ProbedKey::Old(_) => None,
            // A lease cannot be granted again after an unknown outcome.
            _ if is_grant(&examples[0].invocation) => self.on_new_key(function, self.numbers(1)),
            ProbedKey::New(number) => self.on_new_key(function, number),
            ProbedKey::Any => {
                let turn = self.load.probed_numbers.fetch_add(1, Ordering::Relaxed);
                self.on_new_key(function, self.first_key + turn % LEAST_KEYS as u64)
            }
        };
        let is_new = new.is_some();
        let position = if let ProbedKey::Old(position) = probe.key { position } else { 0 };
        let invocation = new.unwrap_or_else(|| examples[position].invocation.clone());

        // The key is too long for a new number, and an old one has to wait for the final reads.
        let is_old = !is_new && invocation.on_key(self.first_key).is_some();
        if is_old && !self.is_after_final_reads {
            return Attempt::Unsent;
        }

        let invocation = invocation.with_values(|| self.numbers(1).cast_signed());
        if is_new || self.is_after_final_reads {
            self.prepare(&invocation, node).await;
        }

        let is_recorded = !is_new && !function.is_read && !self.is_after_final_reads;
        let (completion, way) = self.perform(&invocation, node, is_recorded).await;
        self.result(function, &invocation, &completion, way)
    }

    async fn prepare(&self, invocation: &Invocation, node: &NodeId) {
        if let Some(write) = preparation(invocation).filter(|_| self.has_writes()) {
            self.perform(&write, node, false).await;
        }
    }

    fn has_writes(&self) -> bool {
        let is_write = |one: &&Example| matches!(one.invocation, Invocation::Request(Request::Write { .. }));
        self.functions.all.iter().any(|function| function.examples().iter().any(is_write))
    }

    async fn attempt_own(
        &self,
        function: &ServedFunction,
        template: &OwnTemplate,
        key: ProbedKey,
        node: &NodeId,
    ) -> Attempt {
        let attempts = if key == ProbedKey::Any { PREREQUISITE_ATTEMPTS } else { 1 };
        for _ in 0..attempts {
            let key = match key {
                ProbedKey::Any => self.key_of_template(self.used.fetch_add(1, Ordering::Relaxed)),
                ProbedKey::New(i) => self.key_of_template(i),
                ProbedKey::Old(position) => function.examples()[position].invocation.key().map(str::to_owned),
            };

            let mut observed = Observed::default();
            for (position, template) in self.chain(template).into_iter().enumerate().rev() {
                let again =
                    Template::Own(template.again(key.clone(), self.used.fetch_add(1, Ordering::Relaxed)));
                let invocation = observed.resolve(&again).filter(|_| self.load.is_wanted(&again));
                let Some(invocation) = invocation else { continue };

                let (completion, way) = self.perform(&invocation, node, !self.is_after_final_reads).await;
                observed.learn(&invocation, &completion);
                match self.result(function, &invocation, &completion, way) {
                    result if position == 0 => return result,
                    Attempt::Refused(refusal) => {
                        let usual = self.usual_of(invocation.function(), &refusal.error);
                        let error =
                            format!("{} (of `{}`, which it needs)", refusal.error, invocation.function());
                        return Attempt::Refused(Refusal { error, usual, ..refusal });
                    }
                    Attempt::Served | Attempt::Unsent => {}
                }
            }
        }
        Attempt::Unsent
    }

    /// A template of the user, followed by those whose results it needs, directly or through others.
    fn chain<'t>(&'t self, template: &'t OwnTemplate) -> Vec<&'t OwnTemplate> {
        let mut chain = vec![template];
        let mut next = 0;
        while next < chain.len().min(LONGEST_CHAIN) {
            let needs = chain[next].needs();
            chain.extend(needs.iter().filter_map(|name| self.functions.own.get(name.as_str())));
            next += 1;
        }
        chain
    }

    fn usual_of(&self, name: &str, error: &str) -> Usual {
        let named = self.functions.all.iter().filter(|function| function.name == name);
        named.map(|function| function.errors.usual(error)).max().unwrap_or_default()
    }

    fn on_new_key(&self, function: &ServedFunction, number: u64) -> Option<Invocation> {
        let fits = |new: &Invocation| new.first_key().is_some_and(|key| key.len() <= self.load.key_room);

        // The probes of other functions would replace the value that a compare-and-set expects.
        let moved = |example: &&Example| match example.invocation {
            Invocation::Request(Request::Cas { .. }) => example.invocation.on_key(number + NEW_KEYS),
            _ => example.invocation.on_key(number),
        };
        function.examples().iter().find_map(moved).filter(fits)
    }

    fn key_of_template(&self, i: u64) -> Option<String> {
        let load = self.load;
        load.workload.template(load.seed, 0, load.workers, i).keys().first().map(|key| (*key).to_owned())
    }

    /// The first of so many numbers that no key and no value of the load has, or will have in its last operations.
    fn numbers(&self, count: u64) -> u64 {
        let of_load = self.used.load(Ordering::Relaxed) * u64::from(self.load.workers);
        FIRST_NUMBER.max(2 * of_load) + self.load.probed_numbers.fetch_add(count, Ordering::Relaxed)
    }

    async fn perform(&self, invocation: &Invocation, node: &NodeId, is_recorded: bool) -> (Completion, Way) {
        let load = self.load;
        let way = |took, asked: NodeId| Way { took, elsewhere: (asked != *node).then_some(asked) };
        if is_recorded {
            let mut session = self.session.lock().await;
            let session = session.get_or_insert_with(|| {
                let after =
                    (load.process_stride * GENERATION).max(load.unused_process() + load.process_stride);
                Session::open(load.clone(), after - 1, node.clone(), true)
            });
            if session.node() != node {
                session.go_to(node.clone());
            }

            let began = Instant::now();
            let completion = session.perform(invocation.clone(), load.recorder.clock.now(), false).await;
            return (completion, way(began.elapsed(), session.asked.clone()));
        }

        let mut client = self.client(node);
        let began = Instant::now();
        let mut completion = invocation.perform(&mut *client).await;
        let way = way(began.elapsed(), load.asked(node, client.responder()));
        if let Some((_, release)) = invocation.release(&completion) {
            completion = release.perform(&mut *client).await;
        }

        // After an error the connection may be in any state.
        if completion.is_ok() {
            self.idle_clients.lock().push((node.clone(), client));
        }
        (completion, way)
    }

    /// A new client replaces an idle one, so that there are never more than in the load.
    fn client(&self, node: &NodeId) -> Box<dyn Client> {
        let mut idle = self.idle_clients.lock();
        if let Some(position) = idle.iter().position(|(home, _)| home == node) {
            return idle.swap_remove(position).1;
        }
        idle.pop();
        self.load.client(node, true)
    }

    fn result(
        &self,
        function: &ServedFunction,
        invocation: &Invocation,
        completion: &Completion,
        Way { took, elsewhere }: Way,
    ) -> Attempt {
        let timeout = self.load.request_timeout;
        let Some(Failure { error, may_be_rightful }) = Failure::of(completion, took >= timeout) else {
            return Attempt::Served;
        };

        // These are answers. The final reads have the same, and the judge says what is wrong with them.
        let is_answer = match Exchange::parse(&error) {
            Some(Exchange::Compacted(_)) => true,
            Some(Exchange::Unreadable(_) | Exchange::WrongBytes(..)) => {
                invocation.is_read() && self.functions.own.is_empty()
            }
            _ => false,
        };
        if is_answer {
            return Attempt::Served;
        }

        Attempt::Refused(Refusal {
            key: invocation.first_key().map(str::to_owned),
            elsewhere,
            is_prompt: !is_silence(&error) && took < PROMPT_ERROR.min(timeout),
            may_be_result: may_be_rightful && !self.functions.own.is_empty(),
            usual: function.errors.usual(&error),
            may_be_of_state: !is_unconditional(invocation),
            error: error.lines().take(1).collect(),
        })
    }
}

/// The write after which a compare-and-set matches, or a deletion finds its key. A mismatch does not show that the system can still
/// commit, and an absent key can have an error of its own.
pub(crate) fn preparation(invocation: &Invocation) -> Option<Invocation> {
    let (key, value) = match invocation {
        Invocation::Request(Request::Cas { key, expected, .. }) => (key, *expected),
        Invocation::Request(Request::Delete { key }) => (key, FIRST_NUMBER.cast_signed()),
        _ => return None,
    };
    Some(Request::Write { key: key.clone(), value }.into())
}

/// Whether it is a change that a system accepts whatever the key holds.
pub(crate) fn is_unconditional(invocation: &Invocation) -> bool {
    use Request::*;

    matches!(
        invocation,
        Invocation::Request(
            Write { .. }
                | Put { .. }
                | Add { .. }
                | Enqueue { .. }
                | Publish { .. }
                | Send { .. }
                | Increment { .. }
                | Generate { .. }
        )
    )
}

fn is_grant(invocation: &Invocation) -> bool {
    matches!(invocation, Invocation::Request(Request::Grant { .. }))
}
