//! The order of the anomalies of a verdict. Some readers see only the first, and every output has a limit.

use std::borrow::Borrow;

use checker::Anomaly;
use checker::events::windows;
use checker::order::{TimeSpan, repetitions};
use checker::symptom::REFUSED_FUNCTION;
use checker::verdict::{LOSSES, LOST_WRITE};
use history::{History, Nanos, RunEvent};
use internal::lists::Order;
use rustc_hash::FxHashSet;

use crate::run_health::first_acknowledged;

struct Ranked<T> {
    item: T,
    span: Option<TimeSpan>,
    /// Every operation, every fault at that time and every second makes a proof harder to follow.
    difficulty: usize,
}

impl<T: Borrow<Anomaly>> Ranked<T> {
    fn anomaly(&self) -> &Anomaly {
        self.item.borrow()
    }

    fn is_loss(&self) -> bool {
        LOSSES.contains(&&*self.anomaly().kind)
    }

    /// Whether it says only that requests were not served.
    fn is_unserved(&self) -> bool {
        ["unavailable", REFUSED_FUNCTION].contains(&&*self.anomaly().kind)
    }

    /// Whether the crash happened during the proof, or before data was found to be missing.
    fn follows(&self, crash: Nanos) -> bool {
        let lacks_data = self.is_loss() || self.anomaly().kind == "wrong-sum";
        self.span.is_some_and(|span| crash <= span.last && (lacks_data || span.first <= crash))
    }
}

/// Puts one anomaly of each kind before any repeat, and within a kind lost writes and then the shortest proof first.
///
/// Among kinds, lost writes come first, because others may be their consequence, and those without operations
/// last. Only requests that were not served come behind these, because they often are a consequence of a crash. A crash
/// comes before the losses that follow it. Equally clear anomalies keep their order.
pub(crate) fn sort<T: Borrow<Anomaly>>(anomalies: &mut Vec<T>, history: &History, events: &[RunEvent]) {
    if anomalies.len() < 2 {
        return;
    }

    let faults = windows(&history.operations, events);
    let mut ranked = Vec::from_iter(anomalies.drain(..).map(|item| {
        let anomaly = item.borrow();
        let span = TimeSpan::of(anomaly, &history.operations);
        let difficulty = span.map_or(0, |span| {
            let active = faults.iter().filter(|fault| fault.from <= span.last && span.first <= fault.to);
            anomaly.operations.len() + active.count() + span.seconds()
        });
        Ranked { item, span, difficulty }
    }));
    // One kind can have both titles, and a stale read is the weaker statement about the same bug.
    let is_named_loss = |one: &Ranked<T>| one.anomaly().title == LOST_WRITE;
    ranked.order_by_key(|one| {
        (!is_named_loss(one), one.span.map_or(usize::MAX, TimeSpan::seconds), one.difficulty)
    });

    let rounds = repetitions(ranked.iter().map(|one| &*one.anomaly().kind));
    let mut ranked = Vec::from_iter(rounds.into_iter().zip(ranked));
    ranked.order_by_key(|(round, one)| {
        (*round, one.is_unserved(), one.span.is_none(), !one.is_loss(), one.difficulty)
    });

    if let Some(time) = first_crash(events)
        && let Some(crash) = ranked.iter().position(|(_, one)| one.anomaly().kind == "crash")
        && let Some(loss) = ranked[..crash].iter().position(|(_, one)| one.follows(time))
    {
        ranked[loss..=crash].rotate_right(1);
    }
    anomalies.extend(ranked.into_iter().map(|(_, one)| one.item));
}

fn first_crash(events: &[RunEvent]) -> Option<Nanos> {
    let start = first_acknowledged(events)?;
    let exits = events.iter().filter(|event| matches!(event, RunEvent::Exited { licensed: false, .. }));
    exits.map(RunEvent::time).filter(|time| *time >= start).min()
}

/// Puts one anomaly of each kind before any repeat, and unknown kinds before known ones.
pub fn put_known_last<T: Borrow<Anomaly>>(anomalies: &mut Vec<T>, is_known: &dyn Fn(&str) -> bool) {
    let mut kinds = FxHashSet::default();
    let mut titles = FxHashSet::default();
    let mut ranked = Vec::new();
    for item in anomalies.drain(..) {
        let Anomaly { kind, title, .. } = item.borrow();
        let repeats_kind = !kinds.insert(kind.clone());
        // One kind can have several titles: a stale read and a lost write are both `nonlinearizable`.
        let repeats_title = !titles.insert((kind.clone(), title.clone()));
        ranked.push(((repeats_kind, is_known(kind), repeats_title), item));
    }

    ranked.order_by_key(|(rank, _)| *rank);
    anomalies.extend(ranked.into_iter().map(|(_, item)| item));
}
