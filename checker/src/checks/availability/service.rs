//! The one definition of "served", for verdicts, metrics and reports: reads and writes each have to succeed, where the load
//! sends them.
//!
//! A time without service lasts from a request until one of the same kind ends `ok`, or else until the last attempt. So a pause
//! of the load, and a load without writes, have none.

use history::{Declined, NameId, Nanos, Operations, Outcome, RunEvent, RunPhase, ValueId};
use rustc_hash::FxHashSet;
use serde::Serialize;

/// A refused client tries again within this time. After a longer one, the system may have served long before it was asked.
const RETRY: Nanos = Nanos::from_millis(250);

/// The two kinds of operations that a system has to serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// An operation that cannot change anything.
    Read,
    /// Any other.
    Write,
}

impl Access {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Read, Self::Write];

    /// `read` or `write`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

/// A time in which one kind of operation was requested and not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// What was not served.
    pub access: Access,
    /// The first request.
    pub from: Nanos,
    /// The next success, or the end of the last attempt.
    pub to: Nanos,
    /// Whether a request failed in it. Otherwise a response was only awaited.
    pub has_failure: bool,
    /// The longest time in it without an open request. The system may have served then.
    pub(super) longest_idle: Nanos,
    /// Whether that kind was not served again during the load.
    pub is_last: bool,
    /// The position of the last operation of its kind that was served before it, or else of its first request.
    pub(super) beside: usize,
}

impl Gap {
    /// How long it lasted.
    pub fn length(self) -> Nanos {
        self.to - self.from
    }

    fn within(self, from: Nanos, to: Nanos) -> Self {
        Self { from: self.from.max(from), to: self.to.min(to), ..self }
    }
}

/// When the reads and the writes of a load were served.
#[derive(Debug)]
pub struct Service {
    pub(super) load: (Nanos, Nanos),
    /// By [`Access`].
    kinds: [Kind; 2],
}

#[derive(Debug, Default)]
struct Kind {
    /// By invocation.
    requests: Vec<Request>,
    /// The ends of those that were served, in ascending order.
    successes: Vec<Nanos>,
    /// In ascending order, and disjoint.
    gaps: Vec<Gap>,
}

#[derive(Debug, Clone, Copy)]
struct Request {
    call: Nanos,
    end: Nanos,
    is_served: bool,
    position: usize,
}

impl Service {
    /// `own_readers` are the functions of a user's workload that are declared to only read.
    pub fn of(operations: &Operations, events: &[RunEvent], own_readers: &[&str]) -> Self {
        let start = RunPhase::Load.began(events).unwrap_or_default();
        let successes = (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok);
        let last_success = || successes.filter_map(|at| operations.ret(at)).max().unwrap_or_default();
        let end = RunPhase::Heal.began(events).unwrap_or_else(last_success);

        let pauses = crate::events::pauses(events);
        let mut kinds = <[Kind; 2]>::default();
        for (position, access) in requests(operations, own_readers) {
            let call = operations.call(position);
            if operations.is_final(position) || !(start..=end).contains(&call) {
                continue;
            }

            let end = operations.ret(position).unwrap_or(end).max(call);
            let is_served = operations.outcome(position) == Outcome::Ok;
            kinds[access as usize].requests.push(Request { call, end, is_served, position });
        }

        for (kind, access) in kinds.iter_mut().zip(Access::ALL) {
            kind.requests.sort_unstable_by_key(|request| request.call);
            kind.gaps = gaps_between_pauses(access, &kind.requests, &pauses, end);

            let served = kind.requests.iter().filter(|request| request.is_served);
            kind.successes = served.map(|request| request.end).collect();
            kind.successes.sort_unstable();
        }
        Self { load: (start, end), kinds }
    }

    /// Whether the load has such requests.
    pub fn sends(&self, access: Access) -> bool {
        !self.kinds[access as usize].requests.is_empty()
    }

    /// Whether such a request began and succeeded within a period.
    pub fn serves(&self, access: Access, from: Nanos, to: Nanos) -> bool {
        let requests = &self.kinds[access as usize].requests;
        let later = &requests[requests.partition_point(|request| request.call < from)..];
        let mut inside = later.iter().take_while(|request| request.call <= to);
        inside.any(|request| request.is_served && request.end <= to)
    }

    /// Whether that holds for each kind that the load sends, and it sends any.
    pub fn serves_all(&self, from: Nanos, to: Nanos) -> bool {
        let mut sent = Access::ALL.into_iter().filter(|access| self.sends(*access)).peekable();
        sent.peek().is_some() && sent.all(|access| self.serves(access, from, to))
    }

    /// The parts of the gaps of one kind that lie in a period, in ascending order. The wait for any response is a gap, too.
    pub fn gaps(&self, access: Access, from: Nanos, to: Nanos) -> impl Iterator<Item = Gap> {
        let gaps = &self.kinds[access as usize].gaps;
        let later = &gaps[gaps.partition_point(|gap| gap.to < from)..];
        later.iter().take_while(move |gap| gap.from <= to && from <= to).map(move |gap| gap.within(from, to))
    }

    /// The positions of the requests in a gap that failed or had to wait.
    pub(super) fn unserved_in(&self, gap: Gap) -> impl Iterator<Item = usize> {
        let earlier =
            self.kinds[gap.access as usize].requests.iter().take_while(move |request| request.call < gap.to);
        let inside = earlier.filter(move |request| request.end > gap.from);
        inside
            .filter(|request| !request.is_served || request.end > request.call + RETRY)
            .map(|request| request.position)
    }

    /// The first time at or after a moment at which such a request has succeeded.
    pub fn next_success(&self, access: Access, from: Nanos) -> Option<Nanos> {
        let successes = &self.kinds[access as usize].successes;
        successes.get(successes.partition_point(|success| *success < from)).copied()
    }
}

/// A pause of the load ends a gap at its last attempt: the load pauses only when the system serves.
fn gaps_between_pauses(
    access: Access,
    mut requests: &[Request],
    pauses: &[(Nanos, Nanos)],
    load_end: Nanos,
) -> Vec<Gap> {
    let mut all = Vec::new();
    for (pause, _) in pauses {
        let (before, after) = requests.split_at(requests.partition_point(|request| request.call < *pause));
        if after.is_empty() {
            break;
        }

        all.extend(gaps(access, before, *pause).into_iter().map(|gap| Gap { is_last: false, ..gap }));
        requests = after;
    }
    all.extend(gaps(access, requests, load_end));
    all
}

/// The gaps between the successes of one kind. A request from before a success shows nothing about the time after it.
fn gaps(access: Access, requests: &[Request], load_end: Nanos) -> Vec<Gap> {
    let served = requests.iter().filter(|request| request.is_served && request.end <= load_end);
    let mut successes = Vec::from_iter(served.map(|request| (request.end, Some(request.position))));
    successes.sort_unstable();
    successes.push((load_end, None));

    let mut gaps = Vec::new();
    let mut requests = requests.iter().peekable();
    let mut last_served = None;
    for (success, position) in successes {
        let mut open: Option<Gap> = None;
        while let Some(request) = requests.next_if(|request| request.call < success) {
            gaps.extend(open.take_if(|gap| request.is_served && request.call > gap.to + RETRY));

            let gap = open.get_or_insert(Gap {
                access,
                from: request.call,
                to: request.call,
                has_failure: false,
                longest_idle: Nanos(0),
                is_last: position.is_none(),
                beside: last_served.unwrap_or(request.position),
            });
            gap.longest_idle = gap.longest_idle.max(request.call.saturating_sub(gap.to));
            gap.to = gap.to.max(request.end.min(success));
            gap.has_failure |= !request.is_served && request.end <= success;
        }
        gaps.extend(open);
        last_served = position;
    }
    gaps
}

/// The positions of the operations that show whether the system is available, each with its kind.
///
/// The exceptions are operations of a log that only change its client, those that the workload gave up after the system
/// had answered, and writes that had nothing to change.
pub(super) fn requests<'a>(
    operations: &'a Operations,
    own_readers: &[&str],
) -> impl Iterator<Item = (usize, Access)> + use<'a> {
    let names = operations.names();
    let of_client = ["assign", "crash"].map(|function| names.find("poll").and(names.find(function)));
    let is_declined = move |at: usize| {
        operations.outcome(at) == Outcome::Fail
            && operations.get(at).error.is_some_and(|error| Declined::parse(&error).is_some())
    };

    let readers = readers(operations, own_readers);
    let transaction = names.find("txn");
    let values = operations.values();
    let is_read_step = move |step: &ValueId| {
        let function = values.elements(*step).first().and_then(|function| values.str(*function));
        matches!(function, Some("r" | "poll"))
    };
    let access = move |at: usize| {
        let function = operations.function(at);
        let steps = values.list(operations.input(at)).filter(|_| Some(function) == transaction);
        let only_reads = steps.map_or(readers.contains(&function), |steps| steps.iter().all(is_read_step));
        if only_reads { Access::Read } else { Access::Write }
    };

    (0..operations.len())
        .filter(move |at| !of_client.contains(&Some(operations.function(*at))) && !is_declined(*at))
        .map(move |at| (at, access(at)))
        .filter(|(at, access)| *access == Access::Read || !has_found_nothing_to_change(operations, *at))
}

/// Whether the name of a function says that it only reads.
pub fn is_reader(function: &str) -> bool {
    // As in `get_and_set` and `getAndAdd`.
    let also_writes = ["_and_", "-and-", "And"].iter().any(|word| function.contains(word));

    ["read", "get"].iter().any(|start| function.starts_with(start)) && !also_writes
        || matches!(function, "scan" | "list" | "poll" | "assign" | "peek" | "watch" | "leader" | "members")
}

/// Declarations take the place of names. Whatever a user has named it, a function also reads if the final phase calls it without an argument.
fn readers(operations: &Operations, own_readers: &[&str]) -> FxHashSet<NameId> {
    let last = (0..operations.len()).filter(|at| operations.is_final(*at));
    let without_argument = last.filter(|at| operations.get(*at).input.is_null());
    let final_calls = FxHashSet::from_iter(without_argument.map(|at| operations.function(at)));

    let mut functions = FxHashSet::from_iter((0..operations.len()).map(|at| operations.function(at)));
    functions.retain(|function| match operations.names().get(*function) {
        Some(name) if own_readers.contains(&name) || own_readers.is_empty() && is_reader(name) => true,
        Some("generate" | "dequeue" | "receive" | "acquire") | None => false,
        Some(_) => final_calls.contains(function),
    });
    functions
}

/// A system that can write nothing may still refuse a compare-and-set, or report an empty queue.
fn has_found_nothing_to_change(operations: &Operations, at: usize) -> bool {
    if operations.outcome(at) != Outcome::Ok {
        return false;
    }

    let values = operations.values();
    let output = operations.output(at);
    match operations.names().get(operations.function(at)) {
        Some("cas") => values.bool(output) == Some(false),
        Some("dequeue" | "receive") => values.get(output).is_none_or(|element| element.is_null()),
        _ => false,
    }
}
