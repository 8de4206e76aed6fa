//! The order of the anomalies of a verdict. Some readers see only the first, and every output has a limit.

use history::{History, Nanos, Operations, RunEvent};
use internal::lists::Order;
use rustc_hash::FxHashMap;

use crate::Anomaly;
use crate::coverage::windows;
use crate::run_health::first_acknowledged;
use crate::verdict::{LOSSES, LOST_WRITE};

/// From the first invocation of a proof to its last event.
#[derive(Clone, Copy)]
pub(crate) struct TimeSpan {
    pub(crate) first: Nanos,
    pub(crate) last: Nanos,
}

impl TimeSpan {
    /// `None` for an anomaly without recorded operations.
    pub(crate) fn of(anomaly: &Anomaly, operations: &Operations) -> Option<Self> {
        let positions = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
        let recorded = positions.filter(|at| !operations.get(*at).is_assumed());
        Self::around(recorded.flat_map(|at| [Some(operations.call(at)), operations.ret(at)]).flatten())
    }

    pub(crate) fn around(times: impl IntoIterator<Item = Nanos>) -> Option<Self> {
        let moments = times.into_iter().map(|time| Self { first: time, last: time });
        moments.reduce(|all, one| Self { first: all.first.min(one.first), last: all.last.max(one.last) })
    }

    /// Whole seconds: a smaller difference does not make a proof easier to follow. 0 without a clock.
    pub(crate) fn seconds(self) -> usize {
        if self.first.line().is_some() { 0 } else { (self.last - self.first).as_secs_f64() as usize }
    }
}

/// For each name, how often it has occurred before.
pub(crate) fn repetitions<'a>(names: impl Iterator<Item = &'a str>) -> Vec<usize> {
    let mut seen: FxHashMap<&str, usize> = FxHashMap::default();
    names.map(|name| *seen.entry(name).and_modify(|times| *times += 1).or_default()).collect()
}

struct Ranked {
    anomaly: Anomaly,
    span: Option<TimeSpan>,
    /// Every operation, every fault at that time and every second makes a proof harder to follow.
    difficulty: usize,
}

impl Ranked {
    fn is_loss(&self) -> bool {
        LOSSES.contains(&&*self.anomaly.kind)
    }

    /// Whether the crash happened during the proof, or before data was found to be missing.
    fn follows(&self, crash: Nanos) -> bool {
        let lacks_data = self.is_loss() || self.anomaly.kind == "wrong-sum";
        self.span.is_some_and(|span| crash <= span.last && (lacks_data || span.first <= crash))
    }
}

/// Puts one anomaly of each kind before any repeat, and within a kind lost writes and then the shortest proof first.
///
/// Among kinds, lost writes come first, because others may be their consequence, and those without operations
/// last. Only unavailability comes behind these, because it often is a consequence of a crash. A crash comes
/// before the losses that follow it. Equally clear anomalies keep their order.
pub(super) fn sort(anomalies: &mut Vec<Anomaly>, history: &History, events: &[RunEvent]) {
    if anomalies.len() < 2 {
        return;
    }

    let faults = windows(&history.operations, events);
    let mut ranked = Vec::from_iter(anomalies.drain(..).map(|anomaly| {
        let span = TimeSpan::of(&anomaly, &history.operations);
        let difficulty = span.map_or(0, |span| {
            let active = faults.iter().filter(|fault| fault.from <= span.last && span.first <= fault.to);
            anomaly.operations.len() + active.count() + span.seconds()
        });
        Ranked { anomaly, span, difficulty }
    }));
    // One kind can have both titles, and a stale read is the weaker statement about the same bug.
    let is_named_loss = |one: &Ranked| one.anomaly.title == LOST_WRITE;
    ranked.order_by_key(|one| {
        (!is_named_loss(one), one.span.map_or(usize::MAX, TimeSpan::seconds), one.difficulty)
    });

    let rounds = repetitions(ranked.iter().map(|one| &*one.anomaly.kind));
    let mut ranked = Vec::from_iter(rounds.into_iter().zip(ranked));
    ranked.order_by_key(|(round, one)| {
        (*round, one.anomaly.kind == "unavailable", one.span.is_none(), !one.is_loss(), one.difficulty)
    });

    if let Some(time) = first_crash(events)
        && let Some(crash) = ranked.iter().position(|(_, one)| one.anomaly.kind == "crash")
        && let Some(loss) = ranked[..crash].iter().position(|(_, one)| one.follows(time))
    {
        ranked[loss..=crash].rotate_right(1);
    }
    anomalies.extend(ranked.into_iter().map(|(_, one)| one.anomaly));
}

fn first_crash(events: &[RunEvent]) -> Option<Nanos> {
    let start = first_acknowledged(events)?;
    let exits = events.iter().filter(|event| matches!(event, RunEvent::Exited { licensed: false, .. }));
    exits.map(RunEvent::time).filter(|time| *time >= start).min()
}
