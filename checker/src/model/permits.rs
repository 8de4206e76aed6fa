//! A lock or semaphore whose permits belong to the clients that acquired them.

use super::{Effect, Model, MutexOp, MutexRet, SequentialSpec};

/// A client, by number.
pub type Client = u32;

/// A client that is not known. It may be any of the others.
pub const ANYONE: Client = 0;

/// The held permits, with the rules for more of them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Permits {
    /// The most permits that can be held.
    pub limit: u32,
    /// Whether several clients can hold permits at once, as those of a semaphore. Otherwise the holder can acquire more.
    pub is_shared: bool,
    /// The clients that hold permits, with the number of them, in ascending order.
    pub held: Vec<(Client, u32)>,
    /// The largest fencing token so far. A client that acquires again can get the same one.
    pub token: u64,
}

/// The input of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PermitsOp {
    /// The client that acquires or releases a permit.
    pub client: Client,
    /// What it does.
    pub op: MutexOp,
}

impl Permits {
    /// A lock or semaphore that no client holds.
    pub fn free(limit: u32, is_shared: bool) -> Self {
        Self { limit, is_shared, held: Vec::new(), token: 0 }
    }

    /// The number of held permits.
    pub fn total(&self) -> u32 {
        self.held.iter().map(|(_, permits)| permits).sum()
    }

    /// The place of the permits that a client can release: its own, or else those of an unknown client.
    fn of(&self, client: Client) -> Option<usize> {
        let place = |wanted| self.held.iter().position(|(holder, _)| *holder == wanted);
        let is_any = client == ANYONE && !self.is_shared && !self.held.is_empty();
        place(client).or_else(|| place(ANYONE)).or_else(|| is_any.then_some(0))
    }

    fn acquire(&mut self, client: Client) -> bool {
        let place = self.of(client);
        if self.total() >= self.limit || !(self.is_shared || self.held.is_empty() || place.is_some()) {
            return false;
        }
        match place.filter(|place| !self.is_shared || self.held[*place].0 == client) {
            Some(place) => {
                self.held[place].1 += 1;
                self.recognize(place, client);
            }
            None => self.held.insert(self.held.partition_point(|(holder, _)| *holder < client), (client, 1)),
        }
        true
    }

    fn release(&mut self, client: Client) -> bool {
        let Some(place) = self.of(client) else { return false };
        self.held[place].1 -= 1;
        self.recognize(place, client);
        self.held.retain(|(_, permits)| *permits > 0);
        true
    }

    /// The unknown holder of a lock is the client that acquires it again or releases it.
    fn recognize(&mut self, place: usize, client: Client) {
        if !self.is_shared && self.held[place].0 == ANYONE {
            self.held[place].0 = client;
        }
    }
}

impl SequentialSpec for Permits {
    type Op = PermitsOp;
    type Ret = MutexRet;

    fn invoke(&mut self, PermitsOp { client, op }: &PermitsOp) -> MutexRet {
        match op {
            MutexOp::Acquire if self.acquire(*client) => MutexRet::Acquired(None),
            MutexOp::Release if self.release(*client) => MutexRet::Released,
            _ => MutexRet::Refused,
        }
    }

    fn is_valid_step(&mut self, PermitsOp { client, op }: &PermitsOp, ret: &MutexRet) -> bool {
        match (op, ret) {
            (MutexOp::Acquire, MutexRet::Acquired(token)) => {
                let smallest = self.token + u64::from(self.held.is_empty());
                let fits = token.is_none_or(|token| token >= smallest);
                self.token = token.unwrap_or(self.token);
                fits && self.acquire(*client)
            }
            (MutexOp::Release, MutexRet::Released) => self.release(*client),
            // Locks can limit how often their holder acquires them.
            (MutexOp::Acquire, MutexRet::Refused) if !self.is_shared => !self.held.is_empty(),
            (MutexOp::Acquire, MutexRet::Refused) => self.total() >= self.limit,
            // Which client was refused is not always certain.
            (MutexOp::Release, MutexRet::Refused) => true,
            _ => false,
        }
    }
}

impl Model for Permits {
    fn effect(_op: &PermitsOp, ret: Option<&MutexRet>) -> Effect {
        if ret == Some(&MutexRet::Refused) { Effect::Pure } else { Effect::General }
    }
}
