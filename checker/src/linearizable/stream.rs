//! Checks a growing history with memory for its open end only.
//!
//! Events arrive in the order of the file. An operation is added when it completes, because only then its
//! result is known. Up to the earliest moment at which an open operation began, nothing new can happen. So
//! every key is checked up to that moment (`frontier`), and earlier operations are discarded. The stream keeps
//! operations that are open or completed after that moment, pending operations whose effect was not observed,
//! and the possible configurations of every key.
//!
//! A recorder writes lines in nearly the order of their timestamps. So the most recent events are held back
//! ([`SLACK`], [`HELD_BACK_EVENTS`]). A later operation makes its key *lost*: the stream can no longer check
//! it. A key is also lost when too many configurations are possible. Nothing is known about lost keys until the
//! whole file is checked.
//!
//! The case that needs it: `check --follow` of 10 million operations on 100 registers takes 13 MiB of memory. Reading the whole
//! file, which every other model needs, takes 660 MiB.
//!
//! Only objects with a small state are supported, see [`Stream::new`]. The state of a set, a list or a queue
//! contains all its elements.

use std::collections::VecDeque;
use std::sync::LazyLock;

use history::operation::{PairError, Pairing};
use history::{Event, Nanos, Operations};
use rustc_hash::FxHashMap;

use super::calls::call_of;
use super::frontier::Frontier;
use super::numbers::Numbers;
use super::object::{CallOf, Object, Rename};
use super::objects::counter::CounterObject;
use super::objects::mutex::MutexObject;
use super::objects::register::RegisterObject;
use super::objects::versioned::VersionedObject;
use super::{NAME, NOTHING_COMPLETED};
use crate::meter::Meter;
use crate::text::{count, notes};
use crate::{Anomaly, Budget, CheckError, Counts, Extent, Finding, Spec};
use kv::PlainKv;

pub(in crate::linearizable) mod kv;
#[cfg(test)]
pub(in crate::linearizable) mod tests;

/// An empty history, for objects that borrow one.
static EMPTY: LazyLock<Operations> = LazyLock::new(Operations::default);

/// How long events are held back, relative to the latest timestamp.
const SLACK: Nanos = Nanos::from_millis(250);

/// The maximum number of events that are held back.
const HELD_BACK_EVENTS: usize = 1 << 14;

/// The number of events per recorded maximum of the timestamps.
const EVENTS_PER_NOTE: usize = 1 << 10;

/// Completed operations are discarded when there are this many, and more than open ones.
const DISCARD_AT_ONCE: usize = 1 << 12;

/// Checks a history while it grows.
pub struct Stream {
    pairing: Pairing,
    keys: Box<dyn Judge + Send>,
    counts: Counts,
    seen: crate::Observations,
    clock: HeldBack,
    meter: Meter,
    budget: Budget,
}

/// Why an event is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The event breaks a rule of histories.
    #[error(transparent)]
    Pairing(#[from] PairError),
    /// The operation is not one of the model.
    #[error(transparent)]
    Operation(#[from] CheckError),
}

/// The result so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Standing {
    /// The first violation that was found.
    pub broken: Option<Broken>,
    /// The number of keys that can no longer be checked, and the reason for the first one.
    pub lost: Option<(usize, String)>,
    /// The time up to which every key was checked.
    pub until: Nanos,
    /// The memory in use beside the table of values, in bytes.
    pub held_bytes: u64,
}

/// A key with a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The key.
    pub key: Option<String>,
    /// The index of the invocation of the operation whose return no configuration survives.
    pub index: u64,
    /// When the operation completed.
    pub time: Nanos,
}

impl Stream {
    /// Starts with an empty history; `None` when the model is not supported. Only the memory of the budget is a
    /// limit, not its time.
    pub fn new(spec: Spec, budget: &Budget) -> Option<Self> {
        let keys: Box<dyn Judge + Send> = match spec {
            Spec::Register => Box::new(Keys::new(RegisterObject(&EMPTY))),
            Spec::VersionedRegister => Box::new(Keys::new(VersionedObject(&EMPTY))),
            Spec::Kv => Box::new(Keys::new(PlainKv)),
            Spec::Counter => Box::new(Keys::new(CounterObject)),
            Spec::Mutex => Box::new(Keys::new(MutexObject)),
            Spec::Set | Spec::Queue | Spec::UnorderedQueue | Spec::Stack | Spec::AppendList => return None,
            Spec::ListAppend | Spec::RwRegister => return None,
        };
        Some(Self {
            pairing: Pairing::default(),
            keys,
            counts: Counts::default(),
            seen: crate::Observations::default(),
            clock: HeldBack::default(),
            meter: Meter::start(budget),
            budget: budget.clone(),
        })
    }

    /// Adds the next event, and checks its key when enough operations are waiting.
    ///
    /// # Errors
    /// When the event breaks a rule of histories, or completes an operation that is not one of the model.
    pub fn push(&mut self, event: Event) -> Result<(), StreamError> {
        self.clock.see(event.time);
        let Some(at) = self.pairing.push(event)? else { return Ok(()) };
        self.counts.add(self.pairing.operations().outcome(at));
        self.seen.add(self.pairing.operations(), at);
        if let Some(due) = self.keys.take(self.pairing.operations(), at)? {
            self.keys.judge(due, self.settled_until());
        }
        let len = self.pairing.operations().len();
        if len >= DISCARD_AT_ONCE && len >= 2 * self.pairing.open().len() {
            self.forget_completed();
        }
        Ok(())
    }

    /// Checks everything that can be checked so far.
    pub fn judge(&mut self) {
        self.judge_until(self.settled_until());
    }

    /// Ends the history and checks everything. Open operations are of unknown outcome.
    ///
    /// # Errors
    /// When an open operation is not one of the model.
    pub fn end(&mut self) -> Result<(), StreamError> {
        for at in self.pairing.open() {
            self.counts.add(self.pairing.operations().outcome(at));
            self.keys.take(self.pairing.operations(), at)?;
        }
        self.judge_until(Nanos(u64::MAX));
        Ok(())
    }

    /// The result so far.
    pub fn standing(&self) -> Standing {
        self.keys.standing()
    }

    /// The outcomes of the operations so far.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The result as a finding. Explanations are short and a violation is partial, because earlier operations were
    /// discarded: [`linearizable()`](crate::linearizable()) classifies it.
    pub fn finding(&self) -> Finding {
        let Standing { broken, lost, .. } = self.standing();
        let extent = Some(self.keys.extent());
        let anomalies = Vec::from_iter(broken.iter().map(|broken| Anomaly { extent, ..broken.anomaly() }));
        let doubt = match lost {
            Some((keys, why)) => Some(format!("{} could not be followed: {why}", count(keys, "key"))),
            None => (self.counts.ok == 0).then(|| NOTHING_COMPLETED.to_owned()),
        };
        let unclassified = broken.map(|_| "a key is followed only up to its first violation".to_owned());
        let doubt = notes([doubt, unclassified]);
        Finding::new(NAME, self.counts.all(), anomalies, doubt).measured_by(&self.meter)
    }

    /// What the operations so far have observed.
    #[doc(hidden)]
    pub fn observations(&self) -> crate::Observations {
        self.seen
    }

    /// The time up to which nothing new can happen.
    fn settled_until(&self) -> Nanos {
        let open = self.pairing.open().into_iter().map(|at| self.pairing.operations().call(at));
        open.fold(self.clock.settled(), Nanos::min)
    }

    fn judge_until(&mut self, until: Nanos) {
        self.keys.judge_all(until);
        if let Err(limit) = self.meter.check_memory(self.keys.standing().held_bytes) {
            self.keys.mark_all_lost(&limit.note(&self.budget));
        }
    }

    fn forget_completed(&mut self) {
        let before = self.pairing.forget_completed();
        let values = before.values();
        self.keys.rename(&mut |id| self.pairing.intern(&values.get(id).unwrap_or_default()));
    }
}

impl Broken {
    fn anomaly(&self) -> Anomaly {
        let (time, index) = (self.time, self.index);
        let sentence =
            format!("no order of the operations up to {time} explains the result of operation {index}.");
        Anomaly::new(super::explain::KIND, self.key.as_deref(), &sentence, vec![index])
    }
}

/// The timestamps so far, of which the most recent ones are held back.
#[derive(Debug, Default)]
struct HeldBack {
    latest: Nanos,
    events: usize,
    /// The latest timestamp at regular numbers of events, the newest last.
    notes: VecDeque<Nanos>,
}

impl HeldBack {
    fn see(&mut self, time: Nanos) {
        self.latest = self.latest.max(time);
        self.events += 1;
        if self.events.is_multiple_of(EVENTS_PER_NOTE) {
            self.notes.push_back(self.latest);
            if self.notes.len() > HELD_BACK_EVENTS / EVENTS_PER_NOTE {
                self.notes.pop_front();
            }
        }
    }

    /// A lower bound for the timestamps of future events.
    fn settled(&self) -> Nanos {
        let long_ago = self.notes.front().filter(|_| self.notes.len() >= HELD_BACK_EVENTS / EVENTS_PER_NOTE);
        self.latest.saturating_sub(SLACK).max(long_ago.copied().unwrap_or_default())
    }
}

/// The keys of any object.
trait Judge {
    /// Adds an operation that completed or never will; returns the number of its key when that should be checked.
    ///
    /// # Errors
    /// When it is not one of the object's.
    fn take(&mut self, operations: &Operations, at: usize) -> Result<Option<usize>, CheckError>;

    fn judge(&mut self, key: usize, until: Nanos);

    fn judge_all(&mut self, until: Nanos);

    fn mark_all_lost(&mut self, why: &str);

    /// Renumbers the values.
    fn rename(&mut self, new: &mut Rename<'_>);

    /// The result so far.
    fn standing(&self) -> Standing;

    /// How many keys are violated.
    fn extent(&self) -> Extent;
}

struct Keys<O: Object> {
    object: O,
    keys: Vec<Key<O>>,
    places: FxHashMap<Option<String>, usize>,
    until: Nanos,
}

impl<O: Object> Keys<O> {
    fn new(object: O) -> Self {
        Self { object, keys: Vec::new(), places: FxHashMap::default(), until: Nanos(0) }
    }
}

impl<O: Object> Judge for Keys<O> {
    fn take(&mut self, operations: &Operations, at: usize) -> Result<Option<usize>, CheckError> {
        let Some(mut call) = call_of(&self.object, operations, at)? else { return Ok(None) };
        call.position = u32::try_from(operations.index(at)).expect("invariant: fewer than 2^32 events");
        let name = operations.names().get(operations.key(at)).map(str::to_owned);
        let key = *self.places.entry(name).or_insert_with_key(|name| {
            self.keys.push(Key::new(name.clone(), &self.object));
            self.keys.len() - 1
        });
        Ok(self.keys[key].take(call).then_some(key))
    }

    fn judge(&mut self, key: usize, until: Nanos) {
        self.keys[key].judge(&self.object, until);
    }

    fn judge_all(&mut self, until: Nanos) {
        self.until = self.until.max(until);
        for key in self.keys.iter_mut().filter(|key| !key.is_idle()) {
            key.judge(&self.object, until);
        }
    }

    fn mark_all_lost(&mut self, why: &str) {
        self.keys.iter_mut().for_each(|key| key.mark_lost(why.to_owned()));
    }

    fn rename(&mut self, new: &mut Rename<'_>) {
        for key in &mut self.keys {
            let calls = key.open.iter_mut().chain(&mut key.waiting);
            calls.for_each(|call| O::rename_call(&mut call.op, &mut call.ret, new));
            key.states.iter_mut().for_each(|state| O::rename_state(state, new));
        }
    }

    fn standing(&self) -> Standing {
        let mut standing = Standing { until: self.until, ..Standing::default() };
        for key in &self.keys {
            standing.held_bytes += key.bytes();
            match &key.status {
                Status::Legal => {}
                Status::Broken(broken) => _ = standing.broken.get_or_insert_with(|| broken.clone()),
                Status::Lost(why) => standing.lost.get_or_insert_with(|| (0, why.clone())).0 += 1,
            }
        }
        standing
    }

    fn extent(&self) -> Extent {
        let broken = self.keys.iter().filter(|key| matches!(key.status, Status::Broken(_)));
        Extent::of_keys(broken.count(), self.keys.len())
    }
}

/// The number of completed operations that triggers a check of the key.
const BATCH: usize = 256;

enum Status {
    /// The key is legal so far.
    Legal,
    /// No order explains the results.
    Broken(Broken),
    /// The key can no longer be checked.
    Lost(String),
}

/// One key: the operations and configurations that can still matter, and operations that wait to be checked.
struct Key<O: Object> {
    name: Option<String>,
    status: Status,
    /// The key was checked up to this time.
    until: Nanos,
    /// Calls before that time that can still take effect. The obligations of the frontier belong to them.
    open: Vec<CallOf<O>>,
    frontier: Frontier,
    /// The state of each configuration of the frontier.
    states: Vec<O::State>,
    /// Calls since that time.
    waiting: Vec<CallOf<O>>,
    /// The number of waiting calls that triggers the next check.
    due_at: usize,
}

impl<O: Object> Key<O> {
    fn new(name: Option<String>, object: &O) -> Self {
        Self {
            name,
            status: Status::Legal,
            until: Nanos(0),
            open: Vec::new(),
            frontier: Frontier::initial(),
            states: vec![object.initial()],
            waiting: Vec::new(),
            due_at: BATCH,
        }
    }

    /// Adds an operation; `true` when the key should be checked.
    fn take(&mut self, call: CallOf<O>) -> bool {
        if call.start < self.until {
            let (index, start) = (call.position, call.start);
            self.mark_lost(format!("operation {index} was recorded long after it began, at {start}"));
        }
        if matches!(self.status, Status::Legal) {
            self.waiting.push(call);
        }
        self.waiting.len() >= self.due_at
    }

    /// Whether there is nothing to check.
    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && !self.open.iter().any(CallOf::<O>::is_certain)
    }

    fn mark_lost(&mut self, why: String) {
        if matches!(self.status, Status::Legal) {
            self.end(Status::Lost(why));
        }
    }

    fn end(&mut self, status: Status) {
        (self.status, self.frontier) = (status, Frontier::initial());
        (self.open, self.states, self.waiting) = Default::default();
    }

    /// Checks everything before a moment; all calls before it must have been added.
    fn judge(&mut self, object: &O, until: Nanos) {
        if matches!(self.status, Status::Legal) && until > self.until {
            self.until = until;
            self.open.extend(self.waiting.extract_if(.., |call| call.start < until));
            self.waiting.shrink_to_fit();
            self.advance(object).unwrap_or_else(|status| self.end(status));
        }
        // Pending operations are processed in every check, so the more there are, the larger the next batch.
        self.due_at = self.waiting.len() + BATCH.max(self.open.len() / 2);
    }

    /// Carries the frontier past the open calls, without the pending ones that can be deferred.
    fn advance(&mut self, object: &O) -> Result<(), Status> {
        let mut is_deferred = object.can_defer(&self.open, &self.states);
        let (mut deferred, mut active) = (Vec::new(), Vec::new());
        for (at, call) in std::mem::take(&mut self.open).into_iter().enumerate() {
            is_deferred[at] = is_deferred[at] && !call.is_certain() && !self.frontier.has_linearized(at);
            if is_deferred[at] { deferred.push(call) } else { active.push(call) }
        }
        self.frontier.remove(&is_deferred);
        let numbers = Numbers::new(object);
        let states: Vec<_> = self.states.drain(..).map(|state| numbers.state(state)).collect();
        let calls = numbers.calls(active.clone());
        let (states, open) = match self.frontier.advance(&numbers, &calls, &states, self.until) {
            Ok(reached) => reached,
            Err(call) if self.frontier.is_complete => {
                let (index, time) = (calls[call].position.into(), calls[call].end_or_never());
                return Err(Status::Broken(Broken { key: self.name.clone(), index, time }));
            }
            Err(_) => return Err(Status::Lost(format!("too many orders are possible at {}", self.until))),
        };
        self.frontier.add_optional(deferred.len());
        self.open = open.into_iter().map(|at| active[at].clone()).chain(deferred).collect();
        self.states = numbers.typed_states(&states);
        Ok(())
    }

    fn bytes(&self) -> u64 {
        let calls = (self.open.capacity() + self.waiting.capacity()) * size_of::<CallOf<O>>();
        (size_of::<Self>() + calls + size_of_val(&self.states[..]) + self.frontier.bytes()) as u64
    }
}
