//! One step of the model: a server handles an event.
//!
//! The clock of a server is reset to zero after every step (`Core::rebase`), so the time of a step alone
//! decides which timeouts have passed.

use node::raft::{
    Body, Committed, Input, Jitter, Message, Millis, NodeId, Payload, RequestId, Response, RoleName,
};
use stateright::semantics::register::RegisterRet;

use crate::cluster::{Hashed, Operation, World};
use crate::describe::parse_change;
use crate::host::{Host, id, number_of};
use crate::safety::Safety;
use crate::scope::{ELECTION, HEARTBEAT, Scope};

const TICK: Input = Input::Tick(Jitter(0));

/// A message in the network.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct Packet {
    pub(crate) from: NodeId,
    pub(crate) to: usize,
    pub(crate) message: Message,
}

/// What can happen to a server.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Event {
    Deliver(Hashed<Packet>),
    /// The next request of this client arrives.
    Request(usize, Operation),
    /// An operator requests this change.
    Change(&'static str),
    /// The election timeout, or the check-quorum timeout of a leader.
    Election,
    Heartbeat,
    /// The oldest write becomes durable.
    Sync,
    /// The server crashes and starts from its disk.
    Restart,
    /// The server restarts with an empty disk.
    Damage,
}

/// The world after an event at a server.
pub(crate) fn after(scope: &Scope, world: &World, server: usize, event: &Event) -> World {
    let (host, safety) = (world.server(server).clone(), Safety::clone(&world.safety));
    let mut step = Step { world: world.clone(), host, safety };
    step.handle(scope, server, event);
    while !scope.slow_disks && !step.host.writes.is_empty() {
        step.handle(scope, server, &Event::Sync);
    }
    step.world.servers[server - 1].set(step.host);
    step.world.safety.set(step.safety);
    step.world
}

/// The next world, with copies of the parts that a step may change several times.
struct Step {
    world: World,
    host: Host,
    safety: Safety,
}

impl Step {
    fn handle(&mut self, scope: &Scope, server: usize, event: &Event) {
        let leads = self.host.is(RoleName::Leader);
        match event {
            // On a follower the election timeout has passed, so that it never rejects a candidate because of
            // an active leader: such a rejection changes nothing and is equivalent to a lost message. On a
            // leader no time has passed since the last responses.
            Event::Deliver(packet) => {
                let now = if leads { Millis(0) } else { ELECTION };
                self.take(now, Input::Receive { from: packet.from, message: packet.message.clone() });
            }
            Event::Request(client, operation) => {
                self.world.clients = Hashed::new(self.world.clients.invoke(*client, operation.clone()));
                let request = RequestId(*client as u64);
                let input = match operation {
                    Operation::Write(value) => Input::Propose(request, vec![*value].into()),
                    Operation::Read => Input::Read(request),
                };
                self.take(Millis(0), input);
            }
            Event::Change(change) => {
                self.take(Millis(0), Input::Change(RequestId(0), parse_change(change)));
            }
            Event::Election if leads => self.take(Millis(2 * ELECTION.0), TICK),
            Event::Election if scope.pre_votes => self.take(Millis(0), TICK),
            Event::Election => self.campaign(id(server)),
            Event::Heartbeat => self.take(HEARTBEAT, TICK),
            Event::Sync => self.host.sync().into_iter().for_each(|input| self.take(Millis(0), input)),
            Event::Restart => self.host = scope.start(server, self.host.storage.clone()),
            Event::Damage => self.host = scope.start(server, self.host.storage.lost()),
        }
    }

    /// The election timeout, with all pre-votes granted at once. The pre-vote requests are not sent.
    fn campaign(&mut self, me: NodeId) {
        let sent = self.world.network.len();
        self.take(Millis(0), TICK);
        self.world.network.truncate(sent);
        for from in self.host.core().log().members().all_voters() {
            if from != me && self.host.is(RoleName::PreCandidate) {
                let message = Message { term: self.host.term(), body: Body::PreVoteReply { granted: true } };
                self.take(Millis(0), Input::Receive { from, message });
            }
        }
    }

    fn take(&mut self, now: Millis, input: Input) {
        let effects = self.host.step(now, [input], &mut self.safety);
        assert!(effects.store.is_none() && effects.install.is_none(), "the model has no snapshots");
        for (to, message) in effects.messages {
            let packet = Packet { from: self.host.core().config().id, to: number_of(to), message };
            if !self.world.network.iter().any(|sent| **sent == packet) {
                self.world.network.push(Hashed::new(packet));
            }
        }
        for Committed { entry, request } in effects.committed {
            if let (Some(request), Payload::Command(_)) = (request, entry.payload) {
                self.respond(request, RegisterRet::WriteOk);
            }
        }
        for (request, response) in effects.responses {
            if response == Response::ReadReady {
                self.respond(request, RegisterRet::ReadOk(self.register()));
            }
        }
        self.host.core.iter_mut().for_each(|core| core.rebase());
        (1..).zip(&mut self.host.writes).for_each(|(sequence, write)| write.io.sequence = sequence);
    }

    fn respond(&mut self, request: RequestId, result: RegisterRet<u8>) {
        self.world.clients = Hashed::new(self.world.clients.complete(request.0 as usize, result));
    }

    /// The value of the register after all applied entries.
    fn register(&self) -> u8 {
        let core = self.host.core();
        let applied = core.log().entries().iter().take(core.status().applied.0 as usize);
        applied.fold(0, |value, entry| match &entry.payload {
            Payload::Command(command) => command[0],
            Payload::Noop | Payload::Members(_) => value,
        })
    }
}
