//! The checked model: servers, clients and a network, with reductions that merge equivalent states.
//!
//! The properties are about the actions of nodes and the observations of clients. These reductions keep all
//! behaviours that matter to them:
//!
//! * The network keeps every message and delivers it at any time, in any order, any number of times. A lost
//!   message is one that is never delivered.
//! * Messages that can have no further effect are removed (`is_dead`), and so are those that the scope drops.
//! * A crashed server restarts before any other action. A server that is down longer behaves like one that
//!   receives its messages late.
//! * Clients receive responses at once, and invoke an operation when a leader receives the request. Longer
//!   operations would overlap with more others, which allows more results.
//! * All servers are equal in the initial state, so the first election timeout is that of the first server.
//! * There are no further actions after a violation.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use node::raft::{Body, Log, Message, RoleName};
use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};
use stateright::{Model, Property};

use crate::describe;
use crate::host::Host;
use crate::safety::{
    ASSERTIONS, ELECTION_SAFETY, LEADER_COMPLETENESS, LINEARIZABILITY, STATE_MACHINE_SAFETY, Safety,
};
use crate::scope::Scope;
use crate::step::{self, Event, Packet};

/// If two logs have an entry with the same index and term, they are equal up to that entry.
pub(crate) const LOG_MATCHING: &str = "log matching";

/// A named condition for a state.
pub(crate) type Condition = (&'static str, fn(&Scope, &World) -> bool);
/// An event at a server. Servers count from 1.
type Action = (usize, Event);
pub(crate) type Path = stateright::Path<World, Action>;

const PROPERTIES: [Condition; 6] = [
    (ELECTION_SAFETY, |_, world| world.upholds(ELECTION_SAFETY)),
    (LOG_MATCHING, |_, world| world.logs_match()),
    (LEADER_COMPLETENESS, |_, world| world.upholds(LEADER_COMPLETENESS) && world.leaders_are_complete()),
    (STATE_MACHINE_SAFETY, |_, world| world.upholds(STATE_MACHINE_SAFETY)),
    (LINEARIZABILITY, |_, world| world.clients.is_linearizable),
    (ASSERTIONS, |_, world| world.upholds(ASSERTIONS)),
];

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct World {
    pub(crate) servers: Vec<Hashed<Host>>,
    /// Without duplicates. Sorted after every action, so that the order of sending makes no difference.
    pub(crate) network: Vec<Hashed<Packet>>,
    pub(crate) clients: Hashed<Clients>,
    pub(crate) safety: Hashed<Safety>,
}

impl World {
    pub(crate) fn server(&self, number: usize) -> &Host {
        &self.servers[number - 1]
    }

    /// The number of crashes so far.
    pub(crate) fn crashes(&self) -> u64 {
        self.servers.iter().map(|host| host.storage.starts - 1 - host.storage.losses).sum()
    }

    /// The number of lost disks so far.
    pub(crate) fn damages(&self) -> u64 {
        self.servers.iter().map(|host| host.storage.losses).sum()
    }

    /// Whether it does not matter which server has an election timeout.
    fn is_symmetric(&self) -> bool {
        let is_new = |host: &Hashed<Host>| host.term().0 == 0 && host.is(RoleName::Follower);
        self.network.is_empty() && self.servers.iter().all(is_new) && self.crashes() + self.damages() == 0
    }

    fn deliveries(&self) -> impl Iterator<Item = Action> {
        self.network.iter().map(|packet| (packet.to, Event::Deliver(packet.clone())))
    }

    fn upholds(&self, property: &str) -> bool {
        self.safety.violations.iter().all(|(violated, _)| *violated != property)
    }

    fn logs_match(&self) -> bool {
        let matches = |one: &Log, other: &Log| {
            let pairs = one.entries().iter().zip(other.entries()).rev();
            pairs.skip_while(|(one, other)| one.term != other.term).all(|(one, other)| one == other)
        };
        let logs = || self.servers.iter().map(|host| host.core().log());
        logs().enumerate().all(|(earlier, one)| logs().take(earlier).all(|other| matches(one, other)))
    }

    /// Also for entries that an earlier leader commits after the election of a later one.
    fn leaders_are_complete(&self) -> bool {
        let mut leaders = self.servers.iter().filter(|host| host.is(RoleName::Leader));
        leaders.all(|host| self.safety.missing(host.core(), 0).is_none())
    }
}

impl Scope {
    /// The events that the scope allows at a server, besides deliveries.
    fn events(&self, world: &World, server: usize) -> Vec<Event> {
        let (host, mut events) = (world.server(server), Vec::new());
        events.extend((!host.writes.is_empty()).then_some(Event::Sync));
        events.extend((world.crashes() < self.crashes).then_some(Event::Restart));
        events.extend((world.damages() < self.damages).then_some(Event::Damage));
        if !host.is(RoleName::Leader) {
            let may_campaign = host.term().0 < self.terms && (server == 1 || !world.is_symmetric());
            events.extend(may_campaign.then_some(Event::Election));
            return events;
        }
        let (status, members) = (host.core().status(), host.core().log().members());
        events.extend(self.check_quorum.then_some(Event::Election));
        events.extend((self.heartbeats && status.commit == status.last.index).then_some(Event::Heartbeat));
        if !members.is_joint() && members.voters == self.founders.voters {
            events.extend(self.change.map(Event::Change));
        }
        for (client, operations) in self.clients.iter().enumerate() {
            let invoked = world.clients.invoked[client];
            let next = operations.get(invoked).filter(|_| invoked == world.clients.completed[client]);
            events.extend(next.map(|operation| Event::Request(client, operation.clone())));
        }
        events
    }

    /// Whether a message can have no further effect on its receiver, not even after a crash, which restores
    /// the durable term.
    fn is_dead(&self, message: &Message, receiver: &Host) -> bool {
        let durable = receiver.storage.hard_state.term;
        let is = |role: RoleName| receiver.term() == message.term && receiver.is(role);
        match message.body {
            _ if message.term > durable => false,
            // These only spread the term.
            Body::Outdated | Body::PreVoteReply { granted: false } | Body::VoteReply { granted: false } => {
                true
            }
            Body::PreVoteReply { granted: true } | Body::TimeoutNow => message.term < durable,
            // A node is a candidate at most once per term.
            Body::VoteReply { granted: true } => !is(RoleName::Candidate),
            Body::HeartbeatReply { round } => round.0 == 0 || !is(RoleName::Leader),
            Body::AppendReply(_) | Body::ChunkReply { .. } | Body::Damaged { .. } => !is(RoleName::Leader),
            Body::PreVote { .. }
            | Body::Vote { .. }
            | Body::Append(_)
            | Body::Heartbeat { .. }
            | Body::Chunk(_) => message.term < durable && !self.old_requests,
            Body::Restored { .. } => !receiver.core().is_damaged(),
        }
    }

    /// Makes writes durable and delivers messages, oldest first, until none of them changes a server.
    fn settle(&self, world: World) -> World {
        let actions = (1..=self.servers).map(|server| (server, Event::Sync)).chain(world.deliveries());
        let changed = actions
            .map(|(server, event)| step::after(self, &world, server, &event))
            .find(|next| next.servers != world.servers);
        changed.map_or(world, |next| self.settle(next))
    }
}

impl Model for Scope {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let disk = |server: usize| self.disks.get(server - 1).cloned().unwrap_or_default();
        let mut world = World {
            servers: (1..=self.servers).map(|server| Hashed::new(self.start(server, disk(server)))).collect(),
            network: Vec::new(),
            clients: Hashed::new(Clients::new(self.clients.len())),
            safety: Hashed::new(Safety::default()),
        };
        for event in &self.prologue {
            world = self.settle(step::after(self, &world, 1, event));
        }
        world.network.clear();
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if PROPERTIES.iter().all(|(_, holds)| holds(self, world)) {
            actions.extend(world.deliveries());
            for server in 1..=self.servers {
                actions.extend(self.events(world, server).into_iter().map(|event| (server, event)));
            }
        }
    }

    fn next_state(&self, world: &World, (server, event): Action) -> Option<World> {
        let mut next = step::after(self, world, server, &event);
        // A server that loses its disk starts again in term 0, where old messages have an effect.
        if next.damages() == self.damages {
            next.network.retain(|packet| !self.is_dead(&packet.message, &next.servers[packet.to - 1]));
        }
        next.network.sort_unstable_by_key(|packet| packet.hash);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let goals = self.goals.iter().map(|&(name, is_reached)| Property::sometimes(name, is_reached));
        PROPERTIES.into_iter().map(|(name, holds)| Property::always(name, holds)).chain(goals).collect()
    }
}

/// The actions of a path, and the final state of the servers.
pub(crate) fn describe_path(path: &Path) -> String {
    let steps = path.clone().into_actions().into_iter().map(|(server, event)| match event {
        Event::Deliver(sent) => {
            format!("\n  {} -> {server}: {}", sent.from, describe::message(&sent.message))
        }
        event => format!("\n  {server}: {event:?}"),
    });
    let ends = path.last_state().servers.iter().map(|host| describe::node(host.core()));
    steps.chain((1..).zip(ends).map(|(server, end)| format!("\n    {server}: {end}"))).collect()
}

/// An operation of a client. The register is 0 before the first write.
pub(crate) type Operation = RegisterOp<u8>;

/// The clients of a register, and the linearizability of what they have seen.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct Clients {
    /// The number of invoked operations of each client.
    pub(crate) invoked: Vec<usize>,
    /// The number of those that are complete.
    pub(crate) completed: Vec<usize>,
    register: LinearizabilityTester<usize, Register<u8>>,
    pub(crate) is_linearizable: bool,
}

impl Clients {
    pub(crate) fn new(count: usize) -> Self {
        let register = LinearizabilityTester::new(Register(0));
        Self { invoked: vec![0; count], completed: vec![0; count], register, is_linearizable: true }
    }

    /// The clients after a request has reached a leader.
    pub(crate) fn invoke(&self, client: usize, operation: Operation) -> Self {
        let mut next = self.clone();
        next.invoked[client] += 1;
        next.register.on_invoke(client, operation).expect("a client has one operation at a time");
        next
    }

    /// The clients after a response.
    pub(crate) fn complete(&self, client: usize, result: RegisterRet<u8>) -> Self {
        let mut next = self.clone();
        next.completed[client] += 1;
        next.register.on_return(client, result).expect("only invoked operations return");
        next.is_linearizable &= next.register.is_consistent();
        next
    }
}

/// A shared value with a cached hash, which is cheap to clone, hash and compare. A step of the model changes
/// one node and a few messages, but the checker clones and hashes the whole state.
#[derive(Clone, Debug, PartialEq, derive_more::Deref)]
pub(crate) struct Hashed<T> {
    pub(crate) hash: u64,
    #[deref(forward)]
    value: Arc<T>,
}

impl<T: Hash + PartialEq> Hashed<T> {
    pub(crate) fn new(value: T) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self { hash: hasher.finish(), value: Arc::new(value) }
    }

    /// Replaces the value. Most steps change nothing, and comparing is faster than hashing.
    pub(crate) fn set(&mut self, value: T) {
        if *self.value != value {
            *self = Self::new(value);
        }
    }
}

impl<T> Hash for Hashed<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}
