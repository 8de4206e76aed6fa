//! Clients with sessions: several writes in flight, retries to other nodes, and delayed duplicates.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::Coverage;
use super::oracle::Oracle;
use super::rng::Rng;
use node::codec::Codec;
use node::machine::{
    Action, Applied, Command, Expected, Proposal, SESSION_TTL_MS, SessionError, SessionWrite,
};
use node::raft::RequestId;

const CLIENTS: usize = 4;
const IN_FLIGHT: usize = 4;
const KEYS: u64 = 6;
/// The number of old requests that may be delivered again.
const DELAYED_REQUESTS: usize = 24;

/// Identifies a write across retries. It is also the written value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WriteId(u64);

impl WriteId {
    fn value(self) -> Bytes {
        self.0.to_string().into()
    }

    pub(crate) fn read(value: &Bytes) -> Self {
        Self(String::from_utf8_lossy(value).parse().expect("a value that a client wrote"))
    }
}

#[derive(Clone, Copy, Debug)]
enum Purpose {
    /// A session for this client.
    Register(usize),
    /// A write. Without a session it is sent only once.
    Write(WriteId, Option<SessionWrite>),
}

#[derive(Debug, Default)]
struct Client {
    session: Option<u64>,
    last_sequence: u64,
    /// The writes without a response, by their number.
    open: BTreeMap<u64, (WriteId, Command)>,
}

#[derive(Default)]
pub(crate) struct Clients {
    clients: [Client; CLIENTS],
    sent: BTreeMap<RequestId, Purpose>,
    late: VecDeque<(Purpose, Bytes)>,
    writes: u64,
    /// Writes that were acknowledged to clients.
    pub(crate) acknowledged: BTreeSet<WriteId>,
}

impl Clients {
    /// The next request of a random client.
    pub(crate) fn next(&mut self, request: RequestId, rng: &mut Rng, coverage: &mut Coverage) -> Bytes {
        let (purpose, command) = match rng.below(20) {
            0..4 if !self.late.is_empty() => {
                coverage.delayed_duplicates += 1;
                self.late[rng.below(self.late.len())].clone()
            }
            4 => self.plain(rng),
            _ => self.session_write(rng, coverage),
        };
        self.sent.insert(request, purpose);
        // A write without a session is applied as often as it arrives, so it is never sent again.
        if !matches!(purpose, Purpose::Write(_, None)) {
            self.late.push_back((purpose, command.clone()));
        }
        if self.late.len() > DELAYED_REQUESTS {
            self.late.remove(rng.below(DELAYED_REQUESTS));
        }
        command
    }

    fn new_write(&mut self, rng: &mut Rng) -> (WriteId, Command) {
        self.writes += 1;
        let id = WriteId(self.writes);
        let other = WriteId(1 + rng.next_u64() % self.writes);
        let expected = match rng.below(5) {
            0 => Expected::Absent,
            1 => Expected::Value(other.value()),
            _ => Expected::Anything,
        };
        let key = format!("k{}", rng.next_u64() % KEYS).into();
        (id, Command::Put { key, expected, value: id.value() })
    }

    fn plain(&mut self, rng: &mut Rng) -> (Purpose, Bytes) {
        let (id, command) = self.new_write(rng);
        let action = Action::Write { in_session: None, command };
        (Purpose::Write(id, None), encode(action, rng))
    }

    fn session_write(&mut self, rng: &mut Rng, coverage: &mut Coverage) -> (Purpose, Bytes) {
        let number = rng.below(CLIENTS);
        let Some(session) = self.clients[number].session else {
            return (Purpose::Register(number), encode(Action::Register, rng));
        };
        let is_new = self.clients[number].open.len() < IN_FLIGHT && rng.percent(60);
        let sequence = if is_new || self.clients[number].open.is_empty() {
            let write = self.new_write(rng);
            let client = &mut self.clients[number];
            client.last_sequence += 1;
            client.open.insert(client.last_sequence, write);
            client.last_sequence
        } else {
            coverage.repeats += 1;
            let open = &self.clients[number].open;
            *open.keys().nth(rng.below(open.len())).expect("it is in range")
        };
        let client = &self.clients[number];
        let (id, command) = client.open[&sequence].clone();
        let in_session = Some(SessionWrite { session, sequence, answered: client.answered() });
        (Purpose::Write(id, in_session), encode(Action::Write { in_session, command }, rng))
    }

    pub(crate) fn answered(&mut self, request: RequestId, applied: Applied, oracle: &Oracle) {
        match (self.sent.remove(&request), applied) {
            (None, _) => {}
            (Some(Purpose::Register(client)), Applied::Registered(session)) => {
                self.clients[client].session.get_or_insert(session);
            }
            (Some(Purpose::Write(id, in_session)), Applied::Written(outcome)) => {
                self.acknowledged.insert(id);
                oracle.check_applied_at(id, outcome.position);
                if let Some(write) = in_session
                    && let Some(client) = self.sender(write)
                {
                    client.open.remove(&write.sequence);
                }
            }
            (Some(Purpose::Write(id, Some(write))), Applied::Rejected(error)) => {
                match (error, self.sender(write)) {
                    (SessionError::Expired | SessionError::Acknowledged, None) => {}
                    (SessionError::Expired, Some(client)) => *client = Client::default(),
                    (SessionError::Acknowledged, Some(client)) if write.sequence <= client.answered() => {}
                    _ => panic!("{id:?} is rejected with {error:?}"),
                }
            }
            (Some(purpose), applied) => panic!("{purpose:?} is answered with {applied:?}"),
        }
    }

    /// The client that sent a write, unless it has left that session.
    fn sender(&mut self, write: SessionWrite) -> Option<&mut Client> {
        self.clients.iter_mut().find(|client| client.session == Some(write.session))
    }

    pub(crate) fn unanswered(&mut self, request: RequestId) {
        self.sent.remove(&request);
    }

    /// Handles the early acknowledgement of mutant B6.
    #[cfg(feature = "mutants")]
    pub(crate) fn acknowledged_early(&mut self, request: RequestId) {
        if let Some(Purpose::Write(id, _)) = self.sent.remove(&request) {
            self.acknowledged.insert(id);
        }
    }
}

impl Client {
    /// All responses up to this number have arrived.
    fn answered(&self) -> u64 {
        self.open.keys().next().map_or(self.last_sequence, |first| first - 1)
    }
}

/// Encodes a proposal. Usually little log time passes, and rarely so much that all sessions expire.
fn encode(action: Action, rng: &mut Rng) -> Bytes {
    let elapsed_ms = if rng.below(400) == 0 { SESSION_TTL_MS + 1 } else { rng.next_u64() % 5 };
    Proposal { elapsed_ms, action }.encode()
}
