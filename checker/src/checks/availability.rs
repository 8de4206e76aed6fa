//! Checks how long the system was unavailable: while active faults left a majority, and after faults were
//! healed.
//!
//! All functions count; an operation is served when it ends `ok`. The limits are those that the system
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

mod share;

use std::collections::BTreeSet;
use std::time::Duration;

use history::{FaultPhase, History, NameId, Nanos, Operations, RunEvent};

pub use self::share::successful_share;

use crate::checks::inspection::{Doubt, Inspection, Proof, inspect};
use crate::coverage::{Times, Window, windows};
use crate::linearizable::completion;
use crate::run_health::phase;
use crate::text::{Precision, count, duration};
use crate::{Budget, CheckError, Finding};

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

/// The start and the end of the longest part of a load in which no operation of any client ended `ok`, although
/// there were requests and a majority of nodes was up and connected. It has no limits, and is no violation.
///
/// Times in which the harness itself was stalled do not count, and neither do those in which a node was down that had
/// exited unexpectedly. `None` when operations were served all the time, or when clients used too few nodes to reach
/// every majority.
pub fn longest_silence(nodes: usize, history: &History, events: &[RunEvent]) -> Option<(Nanos, Nanos)> {
    let operations = &history.operations;
    let used: BTreeSet<NameId> =
        (0..operations.len()).filter(|at| !operations.is_final(*at)).map(|at| operations.node(at)).collect();
    if used.len() <= nodes.saturating_sub(1) / 2 {
        return None;
    }
    let mut service = Service::read(operations, events).ok()?;
    let (start, end) = service.load;
    // The time before the first served operation counts, too.
    service.served.insert(service.served.partition_point(|(served, _)| *served < start), (start, 0));
    let mut outages = steps(&windows(operations, events), events);
    outages.retain(|step| !step.leaves_quorum);
    outages.extend(crashes(events, end));
    let stalls = service.stalls.iter();
    outages.extend(stalls.map(|(from, to)| Window { fault: 0, from: *from, to: *to, leaves_quorum: false }));
    let outages = Times::of(&outages).0;
    // The times between two outages.
    let ends = [Nanos(0)].into_iter().chain(outages.iter().map(|outage| outage.1));
    let starts = outages.iter().map(|outage| outage.0).chain([end]);
    let undisturbed = ends.zip(starts).filter(|(from, to)| from < to);
    let gaps = undisturbed.filter_map(|(from, to)| {
        service.longest_gap(Window { fault: 0, from, to, leaves_quorum: true }, &[])
    });
    gaps.map(|gap| (gap.from, gap.to)).filter(|(from, to)| from < to).max_by_key(|(from, to)| *to - *from)
}

/// The times in which a node was down that had exited unexpectedly.
fn crashes(events: &[RunEvent], end: Nanos) -> Vec<Window> {
    let crash = |(at, event): (usize, &RunEvent)| {
        let RunEvent::Exited { time, node: exited, licensed: false, .. } = event else { return None };
        let restart = events[at..].iter().find_map(|event| match event {
            RunEvent::Started { time, node, .. } if node == exited => Some(*time),
            _ => None,
        });
        let to = restart.unwrap_or(end).max(*time);
        Some(Window { fault: 0, from: *time, to, leaves_quorum: false })
    };
    events.iter().enumerate().filter_map(crash).collect()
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

impl Service {
    fn read(operations: &Operations, events: &[RunEvent]) -> Result<Self, CheckError> {
        let (mut asked, mut served) = (Vec::new(), Vec::new());
        for at in 0..operations.len() {
            asked.push(operations.call(at));
            served.extend(completion(operations, at)?.map(|end| (end, at)));
        }
        asked.sort_unstable();
        served.sort_unstable();
        let end = served.last().map_or(Nanos(0), |(end, _)| *end);
        let stalls = events.iter().filter_map(|event| match event {
            RunEvent::Stall { time, length } => Some((*time, *time + *length)),
            _ => None,
        });
        let load = (phase(events, "load").unwrap_or_default(), phase(events, "heal").unwrap_or(end));
        Ok(Self { load, asked, served, stalls: stalls.collect() })
    }

    fn judge(&self, limits: AvailabilityLimits, events: &[RunEvent], inspection: &mut Inspection) -> Doubt {
        inspection.room_for::<(Nanos, Nanos, usize)>(self.asked.len())?;
        let windows = windows(inspection.text.operations, events);
        let mut longest: Option<Nanos> = None;
        let steps = steps(&windows, events);
        for step in steps.iter().filter(|step| step.leaves_quorum) {
            inspection.meter.check_time()?;
            let Some(gap) = self.longest_gap(*step, &steps) else { continue };
            longest = longest.max(Some(gap.to - gap.from));
            if gap.to - gap.from > limits.gap.into() {
                let whole = windows.iter().find(|window| window.fault == step.fault).unwrap_or(step);
                report("unavailable", *whole, gap, limits.gap, events, inspection);
            }
        }
        let slowest = self.recoveries(limits.recovery, &windows, events, inspection);
        let slowest = slowest.max(self.last_recovery(limits.recovery, events, inspection));
        let measured = [
            longest.map(|gap| format!("longest outage with a majority {gap}")),
            slowest.map(|gap| format!("slowest recovery after healing {gap}")),
        ];
        let nothing_measured = longest.or(slowest).is_none();
        let faults = count(windows.len(), "fault");
        let sentence: Vec<String> = [faults].into_iter().chain(measured.into_iter().flatten()).collect();
        inspection.remark = Some(sentence.join(", "));
        Ok(match (windows.is_empty(), self.served.is_empty()) {
            (true, _) => Some("there was no fault".to_owned()),
            (_, true) => Some("no operation ended ok".to_owned()),
            _ if nothing_measured => Some(
                "no fault left a majority, and there was no time to recover after any of them".to_owned(),
            ),
            _ => None,
        })
    }

    /// Checks the recovery after each fault of the load; returns the slowest one.
    fn recoveries(
        &self,
        limit: Duration,
        windows: &[Window],
        events: &[RunEvent],
        inspection: &mut Inspection,
    ) -> Option<Nanos> {
        let mut slowest: Option<Nanos> = None;
        for window in windows {
            let Some(gap) = self.recovery(*window, windows, limit.into()) else { continue };
            slowest = slowest.max(Some(gap.to - gap.from));
            if gap.to - gap.from > limit.into() {
                report("slow-recovery", *window, gap, limit, events, inspection);
            }
        }
        slowest
    }

    /// Checks the recovery after the load, when everything was healed, by the harness's own write.
    fn last_recovery(
        &self,
        limit: Duration,
        events: &[RunEvent],
        inspection: &mut Inspection,
    ) -> Option<Nanos> {
        let (to, after) = events.iter().find_map(|event| match event {
            RunEvent::Recovered { time, after } => Some((*time, *after)),
            _ => None,
        })?;
        let (_, beside) = *self.served.last()?;
        let gap = Gap { from: to - after, to, beside };
        if self.is_stalled(gap) {
            return None;
        }
        if after > limit.into() {
            inspection.report("slow-recovery", beside, |_| {
                let [after, limit] = [after, limit.into()].map(duration);
                let [from, to] = Precision::show_all([gap.from, to]);
                let sentence = format!(
                    "no write was acknowledged for {after} after everything was healed (limit {limit})"
                );
                Proof::by(&[beside], format!("{sentence}: from {from} to {to}"))
            });
        }
        Some(after)
    }

    /// The longest part of a window with requests but without a served operation.
    ///
    /// Gaps in which another fault removed the majority are ignored.
    fn longest_gap(&self, window: Window, windows: &[Window]) -> Option<Gap> {
        let (from, to) = (window.from.max(self.load.0), window.to.min(self.load.1));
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
        gaps.filter(|gap| !self.is_stalled(*gap) && !is_explained(gap)).max_by_key(|gap| gap.to - gap.from)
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
        Some(Gap { from, to, beside }).filter(|gap| !self.is_stalled(*gap))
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
    for event in events {
        let RunEvent::Fault {
            time, fault, phase: FaultPhase::Acted, leaves_quorum: Some(leaves_quorum), ..
        } = event
        else {
            continue;
        };
        let is_open = |step: &&mut Window| step.fault == *fault && (step.from..step.to).contains(time);
        let open = steps.iter_mut().find(is_open);
        if let Some(step) = open.filter(|step| step.leaves_quorum != *leaves_quorum) {
            let rest = Window { from: *time, leaves_quorum: *leaves_quorum, ..*step };
            step.to = *time;
            steps.push(rest);
        }
    }
    steps
}

fn report(
    kind: &str,
    window: Window,
    gap: Gap,
    limit: Duration,
    events: &[RunEvent],
    inspection: &mut Inspection,
) {
    inspection.report(kind, gap.beside, |_| {
        let [length, limit] = [gap.to - gap.from, limit.into()].map(duration);
        let [from, to, begin, end] = Precision::show_all([gap.from, gap.to, window.from, window.to]);
        let fault = format!("`{}` was active from {begin} to {end}", name(window.fault, events));
        let sentence = format!("no operation was served for {length} (limit {limit}), from {from} to {to}");
        Proof::by(&[gap.beside], format!("{sentence}. {fault}"))
    });
}

/// The kind of a fault, with its nodes: `partition of n1, n2`.
fn name(wanted: u32, events: &[RunEvent]) -> String {
    let named = events.iter().find_map(|event| match event {
        RunEvent::Fault { fault, kind, nodes, .. } if *fault == wanted => Some((kind, nodes)),
        _ => None,
    });
    let Some((kind, nodes)) = named else { return format!("fault {wanted}") };
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    if nodes.is_empty() { kind.clone() } else { format!("{kind} of {}", nodes.join(", ")) }
}

#[cfg(test)]
mod tests;
