//! Checks how long the system was unavailable: while active faults left a majority, and after faults were
//! healed.
//!
//! All functions count; an operation is served when it ends `ok`. The exceptions are operations of a log that only
//! change its client, and those that the workload gave up after the system had answered. The limits are those that the system
//! guarantees.
//!
//! * `unavailable`: a fault was active that left a connected majority, and for longer than the limit no
//!   operation was served, although there were requests;
//! * `slow-recovery`: a fault was healed, no other was active or began, and for longer than the limit no
//!   operation was served, although there were requests.
//!
//! The steps of a scenario say whether they leave such a majority. The first rule applies only to the steps that do.
//!
//! After the load, only the first acknowledged write after all faults were healed counts. Times in which the
//! harness itself was stalled are ignored, and so are times in which any fault removed the majority.
//!
//! [`longest_silence`] measures the same for any run, without limits.

use std::time::Duration;

use history::{
    Declined, FaultPhase, History, NameId, Nanos, Operation, Operations, Outcome, RunEvent, RunPhase,
};
use internal::lists::merge_ranges;
use rustc_hash::FxHashSet;

use crate::checks::inspection::{Doubt, Inspection, Proof, doubt_if, inspect};
use crate::coverage::{Window, windows};
use crate::events::{FaultEvent, fault_events, stalled, stalls};
use crate::linearizable::completion;
use crate::text::{Precision, count, duration, grouped, joined, shorten};
use crate::{Anomaly, Budget, CheckError, Finding, Sighting};

const UNAVAILABLE: &str = "unavailable";
const SLOW_RECOVERY: &str = "slow-recovery";

/// The limits that a system guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AvailabilityLimits {
    /// The longest time without service while there is a connected majority.
    pub gap: Duration,
    /// The longest time from the healing of a fault to the next served operation.
    pub recovery: Duration,
}

/// Checks the availability of the system, from the history and the events of its run.
///
/// # Errors
/// When an `ok` operation has no time of completion, or one before its invocation.
pub fn availability(
    limits: AvailabilityLimits,
    history: &History,
    events: &[RunEvent],
    budget: &Budget,
) -> Result<Finding, CheckError> {
    let service = Service::read(&history.operations, events)?;
    Ok(inspect("availability", history, budget, |inspection| service.judge(limits, events, inspection)))
}

/// The period without service, if the anomaly is one of [`availability`]. That reports the first case of each kind.
pub(crate) fn sighting(
    anomaly: &Anomaly,
    limits: AvailabilityLimits,
    history: &History,
    events: &[RunEvent],
) -> Option<Sighting> {
    if anomaly.operations.is_empty() || ![UNAVAILABLE, SLOW_RECOVERY].contains(&&*anomaly.kind) {
        return None;
    }

    let service = Service::read(&history.operations, events).ok()?;
    let windows = windows(&history.operations, events);
    let (gap, _) = if anomaly.kind == UNAVAILABLE {
        service.outages(&windows, events).find(|(gap, _)| gap.length() > limits.gap.into())?
    } else {
        service
            .recoveries(&windows, events, limits.recovery)
            .find(|(gap, _)| gap.length() > limits.recovery.into())?
    };
    Some(Sighting { node: None, from: gap.from, to: gap.to })
}

/// Checks that at least this share of the operations of a run ended `ok`, as Maelstrom's option `--availability` does. It is a
/// number from 0 to 1, which means all. A smaller share is `unavailable`.
///
/// Operations during which the harness itself was stalled most of the time do not count, because an answer may have come too late
/// for them. Nothing is decided before the load is over.
pub fn successful_share(least: f64, history: &History, events: &[RunEvent], budget: &Budget) -> Finding {
    inspect("availability", history, budget, |inspection| {
        let (operations, text, stalls) = (&history.operations, inspection.text, stalls(events));
        inspection.room_for::<usize>(operations.len())?;
        if RunPhase::Heal.began(events).is_none() {
            return Ok(Some("the load is not over".to_owned()));
        }
        let is_stalled = |begin, end| 2 * stalled(&stalls, begin, end).0 > (end - begin).0;
        let counted = requests(operations).filter(|at| !is_stalled(text.begin(*at), text.end(*at)));
        let (ok, others): (Vec<usize>, _) = counted.partition(|at| operations.outcome(*at) == Outcome::Ok);
        let (ok, all) = (ok.len() as u64, (ok.len() + others.len()) as u64);
        let share = format!("{} of {} operations succeeded", grouped(ok), grouped(all));
        let needed = if least < 1.0 { format!("{} %", least * 100.0) } else { "all".to_owned() };
        for at in others.into_iter().filter(|_| (ok as f64 / all as f64) < least) {
            inspection.report(UNAVAILABLE, at, |text| {
                let Operation { f, input, error, .. } = operations.get(at);
                let argument = if input.is_null() { "" } else { &format!(" {}", shorten(&input)) };
                let failure = format!("`{f}`{argument} of {} failed at {}", text.who(at), text.ended(at));
                let reason = error.as_deref().unwrap_or("it was not answered");
                Proof::by(&[at], format!("{failure}: {reason}. {share}, but {needed} must"))
            });
        }
        inspection.remark = Some(share);
        Ok(None)
    })
}

/// The start and the end of the longest part of a load in which no operation of any client ended `ok`, although
/// there were requests and a majority of nodes was up and connected. It has no limits, and is no violation.
///
/// Times in which the harness itself was stalled do not count, and neither do those in which a node was down that had
/// exited unexpectedly. `None` when operations were served all the time, or when clients used too few nodes to reach
/// every majority.
pub fn longest_silence(nodes: usize, history: &History, events: &[RunEvent]) -> Option<(Nanos, Nanos)> {
    let operations = &history.operations;
    let used: FxHashSet<NameId> =
        (0..operations.len()).filter(|at| !operations.is_final(*at)).map(|at| operations.node(at)).collect();
    if used.len() <= nodes.saturating_sub(1) / 2 {
        return None;
    }
    let mut service = Service::read(operations, events).ok()?;
    let (start, end) = service.load;
    // The time before the first served operation counts, too.
    service.served.insert(service.served.partition_point(|(served, _)| *served < start), (start, 0));
    let without_quorum =
        steps(&windows(operations, events), events).into_iter().filter(|step| !step.leaves_quorum);
    let mut outages = Vec::from_iter(without_quorum.map(|step| (step.from, step.to)));
    outages.extend(&service.stalls);
    for (at, event) in events.iter().enumerate() {
        let RunEvent::Exited { time, node: exited, licensed: false, .. } = event else { continue };
        let is_restart =
            |event: &&RunEvent| matches!(event, RunEvent::Started { node, .. } if node == exited);
        outages.push((*time, events[at..].iter().find(is_restart).map_or(end, RunEvent::time).max(*time)));
    }
    merge_ranges(&mut outages, |end, next| next <= end);
    // The times between two outages.
    let ends = [Nanos(0)].into_iter().chain(outages.iter().map(|outage| outage.1));
    let starts = outages.iter().map(|outage| outage.0).chain([end]);
    let undisturbed = ends.zip(starts).filter(|(from, to)| from < to);
    let gaps = undisturbed.filter_map(|(from, to)| service.longest_gap(from, to, &[]));
    gaps.map(|gap| (gap.from, gap.to)).filter(|(from, to)| from < to).max_by_key(|(from, to)| *to - *from)
}

/// The positions of the operations that show whether the system is available.
fn requests(operations: &Operations) -> impl Iterator<Item = usize> {
    let names = operations.names();
    let of_client = ["assign", "crash"].map(|function| names.find("poll").and(names.find(function)));
    let is_declined = |at: usize| {
        operations.outcome(at) == Outcome::Fail
            && operations.get(at).error.is_some_and(|error| Declined::parse(&error).is_some())
    };
    (0..operations.len())
        .filter(move |at| !of_client.contains(&Some(operations.function(*at))) && !is_declined(*at))
}

/// The times of requests and of served operations.
struct Service {
    load: (Nanos, Nanos),
    /// The times of all invocations, and of all `ok` completions with the positions of their operations,
    /// sorted.
    asked: Vec<Nanos>,
    served: Vec<(Nanos, usize)>,
    /// Times in which the harness was stalled.
    stalls: Vec<(Nanos, Nanos)>,
}

/// A time without service.
#[derive(Debug, Clone, Copy)]
struct Gap {
    from: Nanos,
    to: Nanos,
    /// The position of the last operation that was served before the gap, or of the first one after it.
    beside: usize,
}

impl Gap {
    fn length(self) -> Nanos {
        self.to - self.from
    }

    /// The proof that it is too long, during or after a fault, or else after everything was healed.
    fn proof(self, limit: Duration, window: Option<&Window>, events: &[RunEvent]) -> Proof {
        let [length, limit] = [self.length(), limit.into()].map(duration);
        let Some(window) = window else {
            let [from, to] = Precision::show_all([self.from, self.to]);
            let damage = format!("no write was acknowledged for {length} after everything was healed");
            return Proof::by(&[self.beside], format!("{damage} (limit {limit}): from {from} to {to}"));
        };
        let [from, to, begin, end] = Precision::show_all([self.from, self.to, window.from, window.to]);
        let event = fault_events(events).find(|event| event.fault == window.fault);
        let FaultEvent { kind, nodes, .. } = event.expect("invariant: a window begins with an event");
        let fault = if nodes.is_empty() { kind } else { &format!("{kind} of {}", joined(nodes, ", ")) };
        let damage = format!("no operation was served for {length} (limit {limit}), from {from} to {to}");
        Proof::by(&[self.beside], format!("{damage}. `{fault}` was active from {begin} to {end}"))
    }
}

impl Service {
    fn read(operations: &Operations, events: &[RunEvent]) -> Result<Self, CheckError> {
        let (mut asked, mut served) = (Vec::new(), Vec::new());
        for at in requests(operations) {
            asked.push(operations.call(at));
            served.extend(completion(operations, at)?.map(|end| (end, at)));
        }
        asked.sort_unstable();
        served.sort_unstable();
        let end = served.last().map_or(Nanos(0), |(end, _)| *end);
        let load =
            (RunPhase::Load.began(events).unwrap_or_default(), RunPhase::Heal.began(events).unwrap_or(end));
        Ok(Self { load, asked, served, stalls: stalls(events) })
    }

    fn judge(&self, limits: AvailabilityLimits, events: &[RunEvent], inspection: &mut Inspection) -> Doubt {
        inspection.room_for::<(Nanos, Nanos, usize)>(self.asked.len())?;
        let windows = windows(inspection.text.operations, events);

        let mut longest = None;
        for (gap, window) in self.outages(&windows, events) {
            inspection.meter.check_time()?;
            longest = longest.max(Some(gap.length()));
            if gap.length() > limits.gap.into() {
                inspection.report(UNAVAILABLE, gap.beside, |_| gap.proof(limits.gap, window, events));
            }
        }

        let mut slowest = None;
        for (gap, window) in self.recoveries(&windows, events, limits.recovery) {
            slowest = slowest.max(Some(gap.length()));
            if gap.length() > limits.recovery.into() {
                inspection.report(SLOW_RECOVERY, gap.beside, |_| gap.proof(limits.recovery, window, events));
            }
        }

        let remark = inspection.remark.insert(count(windows.len(), "fault"));
        remark.extend(longest.map(|gap| format!(", longest outage with a majority {gap}")));
        remark.extend(slowest.map(|gap| format!(", slowest recovery after healing {gap}")));
        let unmeasured = "no fault left a majority, and there was no time to recover after any of them";
        match (windows.is_empty(), self.served.is_empty()) {
            (true, _) => Ok(Some("there was no fault".to_owned())),
            (_, true) => Ok(Some("no operation ended ok".to_owned())),
            _ => doubt_if(longest.or(slowest).is_none(), unmeasured),
        }
    }

    /// The longest gap of each step that leaves a majority, with the window of its fault.
    fn outages<'a>(
        &self,
        windows: &'a [Window],
        events: &[RunEvent],
    ) -> impl Iterator<Item = (Gap, Option<&'a Window>)> {
        let steps = steps(windows, events);
        steps.clone().into_iter().filter(|step| step.leaves_quorum).filter_map(move |step| {
            let gap = self.longest_gap(step.from, step.to, &steps)?;
            Some((gap, windows.iter().find(|window| window.fault == step.fault)))
        })
    }

    /// The gap after each fault with its window, and the gap after the load.
    fn recoveries<'a>(
        &self,
        windows: &'a [Window],
        events: &[RunEvent],
        limit: Duration,
    ) -> impl Iterator<Item = (Gap, Option<&'a Window>)> {
        let after_faults =
            windows.iter().filter_map(move |of| Some((self.recovery(*of, windows, limit.into())?, Some(of))));
        let after_load = self.last_recovery(events).map(|gap| (gap, None));
        after_faults.chain(after_load).filter(|(gap, _)| !self.is_stalled(*gap))
    }

    /// The recovery after the load, when everything was healed, by the harness's own write.
    fn last_recovery(&self, events: &[RunEvent]) -> Option<Gap> {
        let (_, beside) = *self.served.last()?;
        events.iter().find_map(|event| match *event {
            RunEvent::Recovered { time, after } => Some(Gap { from: time - after, to: time, beside }),
            _ => None,
        })
    }

    /// The longest part of a window with requests but without a served operation.
    ///
    /// Gaps in which another fault removed the majority are ignored.
    fn longest_gap(&self, from: Nanos, to: Nanos, windows: &[Window]) -> Option<Gap> {
        let (from, to) = (from.max(self.load.0), to.min(self.load.1));
        // From the last operation served before the window to the first one served after it.
        let first = self.served.partition_point(|(end, _)| *end < from).saturating_sub(1);
        let last = (self.served.partition_point(|(end, _)| *end <= to) + 1).min(self.served.len());
        let inside = self.served.get(first..last)?;
        let gaps = inside.iter().enumerate().map(|(place, (begin, at))| {
            let end = inside.get(place + 1).map_or(to, |(end, _)| *end);
            Gap { from: self.asked_after(*begin).unwrap_or(end).max(from), to: end.min(to), beside: *at }
        });
        let is_explained = |gap: &Gap| {
            let touches = |other: &Window| other.from < gap.to && gap.from < other.to;
            windows.iter().any(|other| !other.leaves_quorum && touches(other))
        };
        gaps.filter(|gap| !self.is_stalled(*gap) && !is_explained(gap)).max_by_key(|gap| gap.length())
    }

    /// From the healing of a fault to the next served operation, unless another fault interferes.
    fn recovery(&self, healed: Window, windows: &[Window], limit: Nanos) -> Option<Gap> {
        let (from, due) = (healed.to, healed.to + limit);
        let is_apart = |other: &Window| other.fault == healed.fault || other.to < from || other.from > due;
        if due > self.load.1 || !windows.iter().all(is_apart) {
            return None;
        }
        let next = self.served.partition_point(|(end, _)| *end < from);
        let (to, beside) = self.served.get(next).or(self.served.last()).copied()?;
        let to = if to < from { self.load.1 } else { to };
        let last = next.checked_sub(1).map_or(Nanos(0), |last| self.served[last].0);
        let from = self.asked_after(last).unwrap_or(to).max(from);
        Some(Gap { from, to, beside })
    }

    /// The first request after a moment.
    fn asked_after(&self, served: Nanos) -> Option<Nanos> {
        self.asked.get(self.asked.partition_point(|asked| *asked < served)).copied()
    }

    fn is_stalled(&self, gap: Gap) -> bool {
        self.stalls.iter().any(|(from, to)| *from < gap.to && gap.from < *to)
    }
}

/// The windows, divided where a step changes whether a majority is left.
fn steps(windows: &[Window], events: &[RunEvent]) -> Vec<Window> {
    let mut steps = windows.to_vec();
    for FaultEvent { time, fault, phase, leaves_quorum, .. } in fault_events(events) {
        let (FaultPhase::Acted, Some(leaves_quorum)) = (phase, leaves_quorum) else { continue };
        let open = steps.iter_mut().find(|step| step.fault == fault && (step.from..step.to).contains(&time));
        if let Some(step) = open.filter(|step| step.leaves_quorum != leaves_quorum) {
            let rest = Window { from: time, leaves_quorum, ..*step };
            step.to = time;
            steps.push(rest);
        }
    }
    steps
}

#[cfg(test)]
pub(crate) mod tests;
