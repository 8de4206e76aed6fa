//! The keys of a growing history.

use history::{Nanos, Operations};
use rustc_hash::FxHashMap;

use super::super::calls::call_of;
use super::super::frontier::Frontier;
use super::super::numbers::Numbers;
use super::super::object::{CallOf, Object, Rename};
use super::{Broken, Standing};
use crate::CheckError;

/// The keys of any object.
pub(super) trait Judge {
    /// Adds an operation that completed or never will; `true` when its key should be checked.
    ///
    /// # Errors
    /// When it is not one of the object's.
    fn take(&mut self, operations: &Operations, at: usize) -> Result<bool, CheckError>;

    /// Checks the key of the last operation.
    fn judge_due(&mut self, until: Nanos);

    fn judge_all(&mut self, until: Nanos);

    fn mark_all_lost(&mut self, why: &str);

    /// Renumbers the values.
    fn rename(&mut self, new: &mut Rename<'_>);

    /// The result so far.
    fn standing(&self) -> Standing;
}

pub(super) struct Keys<O: Object> {
    object: O,
    keys: Vec<Key<O>>,
    places: FxHashMap<Option<String>, usize>,
    last: usize,
    until: Nanos,
}

impl<O: Object> Keys<O> {
    pub(super) fn new(object: O) -> Self {
        Self { object, keys: Vec::new(), places: FxHashMap::default(), last: 0, until: Nanos(0) }
    }
}

impl<O: Object> Judge for Keys<O> {
    fn take(&mut self, operations: &Operations, at: usize) -> Result<bool, CheckError> {
        let Some(mut call) = call_of(&self.object, operations, at)? else { return Ok(false) };
        call.position = u32::try_from(operations.index(at)).expect("invariant: fewer than 2^32 events");
        let name = operations.names().get(operations.key(at)).map(str::to_owned);
        self.last = *self.places.entry(name).or_insert_with_key(|name| {
            self.keys.push(Key::new(name.clone(), &self.object));
            self.keys.len() - 1
        });
        Ok(self.keys[self.last].take(call))
    }

    fn judge_due(&mut self, until: Nanos) {
        self.keys[self.last].judge(&self.object, until);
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
