//! `metrics.json`: the metrics of a run for programs, in a stable order, with units in the names.
//!
//! Response times are those of [`crate::latency`]. Quantiles are exact, by sorting and nearest rank. Operations of the final phase are
//! counted, but they are not part of latency and availability. Nor is a time in which shakedown itself held the clients.

use std::collections::BTreeMap;
use std::{fs, mem};

use checker::availability::service::{Access, Service};
use checker::{Counts, RunOutcome};
use history::{Nanos, NodeId, Outcome, RunEvent, RunPaths};
use serde::{Deserialize, Serialize};

use crate::events::leaders;
use crate::faults::{Fault, Role, forced_stops};
use crate::latency::impact::{Impact, KindRow};
use crate::latency::outages::Outage;
use crate::latency::{Request, ResponseTime, Series, Window, outages, waiting};
use crate::load::{Run, final_readers, is_read, meets};
use crate::load_rate::LoadRate;
use crate::requests::{ByFunction, FailedRequests};
use crate::situations::{self, SituationResult};
use crate::traffic::Traffic;

/// The format of `metrics.json`.
const SCHEMA: u32 = 2;

/// The content of `metrics.json`.
#[derive(Serialize)]
pub(crate) struct Metrics {
    schema: u32,
    run_id: String,
    outcome: RunOutcome,
    /// From the start of the run to the last event.
    run_s: f64,
    load_start_s: f64,
    load_end_s: f64,
    pub(crate) operations: Counts,
    final_operations: u64,
    /// Operations per second during the load, without the final phase.
    pub(crate) ok_per_s: f64,
    fail_per_s: f64,
    info_per_s: f64,
    #[serde(rename = "pace")]
    pub(crate) load_rate: LoadRate,
    pub(crate) response_time: ResponseTime,
    /// The samples of `response_time`, for plots.
    #[serde(skip)]
    pub(crate) with_timeouts: Series,
    #[serde(skip)]
    pub(crate) with_waiting: Series,
    /// Per function and outcome.
    pub(crate) latency: Vec<LatencyRow>,
    /// The response times of each function with its timeouts. Only a run for speed has them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    functions: BTreeMap<String, Quantiles>,
    failed_requests: ByFunction,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_requests_before_upgrade: Option<ByFunction>,
    pub(crate) availability: Availability,
    #[serde(skip)]
    pub(crate) service: Service,
    pub(crate) faults: Vec<FaultRow>,
    pub(crate) fault_kinds: Vec<KindRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hits: Option<judge::hits::Hits>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) situations: Vec<SituationResult>,
    /// `null` for a system whose leader is not known.
    pub(crate) leader_changes: Option<u64>,
    /// Only for nodes that exchange messages over a router.
    #[serde(rename = "messages", skip_serializing_if = "Option::is_none")]
    pub(crate) traffic: Option<Traffic>,
    /// How often a node was killed because it had ignored its stop signal.
    forced_stops: u64,
    stalls: u64,
    stalled_ms: f64,
}

/// The part of `metrics.json` that the summary of a run shows.
#[derive(Deserialize)]
pub(crate) struct Stored {
    #[serde(default)]
    pub(crate) situations: Vec<SituationResult>,
    pub(crate) pace: Option<LoadRate>,
    pub(crate) response_time: Option<ResponseTime>,
    pub(crate) messages: Option<Traffic>,
}

impl Stored {
    pub(crate) fn read(dir: &RunPaths) -> Option<Self> {
        serde_json::from_slice(&fs::read(dir.metrics()).ok()?).ok()
    }
}

/// Latency of one function with one outcome.
#[derive(Serialize)]
pub(crate) struct LatencyRow {
    pub(crate) function: String,
    pub(crate) outcome: Outcome,
    pub(crate) count: u64,
    /// Without operations that have no completion.
    pub(crate) response_time: Option<Quantiles>,
    pub(crate) never_completed: u64,
}

/// The operations of a [`LatencyRow`], with the durations of the completed ones.
#[derive(Default)]
struct Group {
    count: u64,
    never_completed: u64,
    response_times: Vec<u64>,
}

impl Group {
    fn row(self, function: String, outcome: Outcome) -> LatencyRow {
        LatencyRow {
            function,
            outcome,
            count: self.count,
            never_completed: self.never_completed,
            response_time: Quantiles::of(self.response_times),
        }
    }
}

/// Exact quantiles, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Quantiles {
    pub(crate) p50_ms: f64,
    pub(crate) p95_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
}

/// The times at which the system did not serve.
#[derive(Serialize)]
pub(crate) struct Availability {
    /// The times in which reads or writes were not served, in ascending order.
    #[serde(skip)]
    pub(crate) outages: Vec<Outage>,
    #[serde(skip)]
    pub(crate) longest: Option<Outage>,
    /// The longest gap of the service, however short, and what was not served in it.
    longest_unserved_ms: Option<f64>,
    unserved: Option<Access>,
    /// The median of [`served_after`] over the healed faults.
    served_after_heal_ms: Option<f64>,
}

/// The impact of a fault on clients.
#[derive(Serialize)]
pub(crate) struct FaultRow {
    pub(crate) fault: u32,
    pub(crate) kind: String,
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) injected_s: Option<f64>,
    pub(crate) healed_s: Option<f64>,
    hit: Option<Role>,
    /// Of acknowledged operations that were invoked during the fault.
    pub(crate) response_time: Option<Quantiles>,
    pub(crate) with_timeouts: Option<Quantiles>,
    /// See [`Impact::time_to_serve`]; also `null` for a fault outside of the load.
    pub(crate) time_to_serve_ms: Option<f64>,
    /// While it was active; `null` for a system whose leader is not known.
    pub(crate) leader_changes: Option<usize>,
    #[serde(skip)]
    pub(crate) is_in_load: bool,
}

/// What is measured of the operations.
#[derive(Default)]
struct Samples {
    /// The operations before the final phase.
    load: Counts,
    requests: Vec<Request>,
    by_function: BTreeMap<(String, Outcome), Group>,
    /// The `requests` again, by function. Only a run for speed keeps them.
    requests_by_function: BTreeMap<String, Vec<Request>>,
    /// The longest time from an intended start to a completion, or to the end of the load without one.
    longest_latency: Nanos,
    /// The times at which writes were acknowledged, in ascending order.
    writes: Vec<Nanos>,
}

impl Samples {
    fn of(run: &Run, pauses: &[Window], failed: &mut FailedRequests) -> Self {
        let (mut samples, readers) = (Self::default(), final_readers(&run.history.operations));
        let early_reads = history::RunPhase::FinalReads.began(&run.events).unwrap_or(Nanos(u64::MAX));
        let measures_speed = run.origin.campaign.as_ref().is_some_and(|campaign| campaign.measures_speed);
        for operation in run.history.operations.iter() {
            let is_ok = operation.outcome == Outcome::Ok;
            let is_write = !is_read(&operation) && !readers.contains(&operation.f);
            if is_write {
                samples.writes.extend(operation.ret.filter(|_| is_ok));
            }

            // Like the final reads, those during `settle` are not part of the load.
            let is_early_read = !is_write && operation.call >= early_reads;
            let is_before_load = operation.call < run.load.0;
            if !operation.is_final && !is_early_read && !is_before_load {
                let is_held = operation.ret.is_some_and(|ret| meets(pauses, operation.call, ret));
                samples.load.add(operation.outcome);
                failed.add(&operation);

                let request = Request::new(&operation, is_write, run.load.1);
                samples.requests.push(request);
                if measures_speed && !is_held {
                    samples.requests_by_function.entry(operation.f.clone()).or_default().push(request);
                }

                let lag = operation.ret.unwrap_or(run.load.1) - operation.intended;
                samples.longest_latency = samples.longest_latency.max(lag);

                let group = samples.by_function.entry((operation.f, operation.outcome)).or_default();
                group.count += 1;
                group.never_completed += u64::from(operation.ret.is_none());
                group
                    .response_times
                    .extend(operation.ret.filter(|_| !is_held).map(|ret| (ret - operation.call).0));
            }
        }
        samples.writes.sort_unstable();
        samples
    }

    fn response_times_by_function(&self) -> BTreeMap<String, Quantiles> {
        let quantiles = |(function, requests): (&String, &Vec<Request>)| {
            let always = [(Nanos(0), Nanos(u64::MAX))];
            Some((function.clone(), Series::with_timeouts(requests).within(&always)?))
        };
        self.requests_by_function.iter().filter_map(quantiles).collect()
    }
}

impl Metrics {
    pub(crate) fn of(run: &Run) -> Self {
        let pauses = run.own_pauses();
        let counts = Counts::of(&run.history);
        let mut failed = FailedRequests::new(run);
        let mut samples = Samples::of(run, &pauses, &mut failed);
        let groups = mem::take(&mut samples.by_function).into_iter();
        let latency = groups.map(|((function, outcome), group)| group.row(function, outcome)).collect();
        let load_s = run.load.1.saturating_sub(run.load.0).as_secs_f64();
        let per_s = |n: u64| if load_s > 0.0 { thousandths(n as f64 / load_s) } else { 0.0 };
        let stalls = checker::events::stalls(&run.events);

        let own_readers = Vec::from_iter(run.origin.own_readers.iter().map(String::as_str));
        let service = Service::of(&run.history.operations, &run.events, &own_readers);
        let availability = availability(run, &samples, &service);
        let unserved = Vec::from_iter(availability.outages.iter().map(|outage| outage.window));

        samples.requests.retain(|request| !meets(&pauses, request.call, request.end));
        let acknowledged = Series::acknowledged(&samples.requests);
        let with_timeouts = Series::with_timeouts(&samples.requests);
        let with_waiting = waiting::series(&samples.requests, &run.info, run.load, &stalls);
        let timeout = run.origin.request_timeout_ms.map(Nanos::from_millis);
        let requests = mem::take(&mut samples.requests);
        let response_time = ResponseTime::of(&requests, &with_waiting, &run.fault_windows(), timeout)
            .beside(run.ignored_outage(), &requests);
        drop(requests);

        let mut windows: Vec<Window> = run.faults.iter().filter_map(|fault| fault.window).collect();
        windows.sort_unstable();
        let impact = Impact {
            load: run.load,
            windows,
            acknowledged: &acknowledged,
            with_timeouts: &with_timeouts,
            with_waiting: &with_waiting,
            outages: &unserved,
            recovered: recovered(run, &samples, run.load.1),
        };
        let changes = times_of_leader_changes(&run.events);
        let row = |fault| fault_row(&impact, changes.as_deref(), fault);

        Self {
            schema: SCHEMA,
            run_id: run.info.run_id.clone(),
            outcome: run.verdict.outcome,
            run_s: seconds(run.end),
            load_start_s: seconds(run.load.0),
            load_end_s: seconds(run.load.1),
            operations: counts,
            final_operations: counts.all() - samples.load.all(),
            ok_per_s: per_s(samples.load.ok),
            fail_per_s: per_s(samples.load.fail),
            info_per_s: per_s(samples.load.info),
            load_rate: LoadRate::measure(run, samples.longest_latency),
            latency,
            functions: samples.response_times_by_function(),
            failed_requests: failed.last,
            failed_requests_before_upgrade: failed.before_upgrade,
            faults: run.faults.iter().map(row).collect(),
            fault_kinds: impact.by_kind(&run.faults),
            response_time,
            availability,
            service,
            with_timeouts,
            with_waiting,
            hits: run.origin.hits.clone(),
            situations: situations::results(run),
            leader_changes: leader_changes(&run.events),
            traffic: Traffic::measure(run),
            forced_stops: forced_stops(&run.entries).count() as u64,
            stalls: stalls.len() as u64,
            stalled_ms: ms(checker::events::stalled(&stalls, Nanos(0), run.end)),
        }
    }
}

impl Quantiles {
    /// The quantiles of durations in nanoseconds, in any order; `None` when there are none.
    pub(crate) fn of(mut sample: Vec<u64>) -> Option<Self> {
        sample.sort_unstable();
        let max = *sample.last()?;
        let at = |p| ms(Nanos(nearest_rank(&sample, p)));
        Some(Self { p50_ms: at(0.5), p95_ms: at(0.95), p99_ms: at(0.99), max_ms: ms(Nanos(max)) })
    }
}

/// The quantile `p` of a sorted, non-empty sample, by the nearest-rank method.
pub(crate) fn nearest_rank(sorted: &[u64], p: f64) -> u64 {
    let rank = (p * sorted.len() as f64).ceil() as usize;
    sorted[rank.clamp(1, sorted.len()) - 1]
}

/// The number of changes from one known leader to another; `None` if none was ever detected. It does not count a leader that was
/// lost and detected again.
pub(crate) fn leader_changes(events: &[history::RunEvent]) -> Option<u64> {
    times_of_leader_changes(events).map(|times| times.len() as u64)
}

fn times_of_leader_changes(events: &[RunEvent]) -> Option<Vec<Nanos>> {
    let mut leaders: Vec<_> = leaders(events).filter_map(|(time, node, _)| Some((time, node?))).collect();
    leaders.dedup_by_key(|(_, node)| *node);
    Some(leaders.get(1..)?.iter().map(|(time, _)| *time).collect())
}

pub(crate) fn thousandths(x: f64) -> f64 {
    (x * 1e3).round() / 1e3
}

/// Milliseconds, rounded to microseconds.
fn ms(nanos: Nanos) -> f64 {
    thousandths(nanos.as_millis_f64())
}

/// Seconds, rounded to milliseconds.
fn seconds(nanos: Nanos) -> f64 {
    thousandths(nanos.as_secs_f64())
}

/// The time in which the system was asked to write: the load and, if it did not recover afterwards, the wait for it.
fn tried(run: &Run) -> (Nanos, Nanos) {
    let given_up = run.events.iter().filter(|event| matches!(event, RunEvent::NotRecovered { .. }));
    (run.load.0, given_up.map(RunEvent::time).fold(run.load.1, Nanos::max))
}

fn availability(run: &Run, samples: &Samples, service: &Service) -> Availability {
    let pauses = run.own_pauses();
    let outages = outages::unserved(service, &samples.requests, &pauses, run.load, tried(run).1);
    let length = |outage: &Outage| outage.window.1 - outage.window.0;
    let longest_outage = outages.iter().copied().rev().max_by_key(length);

    // Builds without an outage are compared by their longest wait.
    let gaps = Access::ALL.into_iter().flat_map(|access| service.gaps(access, run.load.0, run.load.1));
    let waits = gaps.map(|gap| Outage { window: (gap.from, gap.to), access: gap.access });
    let waits = waits.filter(|wait| !meets(&pauses, wait.window.0, wait.window.1));
    let longest_unserved = waits.chain(longest_outage).max_by_key(length);

    let heals = run.faults.iter().filter_map(|fault| fault.healed);
    let mut recoveries =
        Vec::from_iter(heals.filter_map(|healed| served_after(run, samples, service, healed)));
    recoveries.sort_unstable();

    Availability {
        outages,
        longest: longest_outage,
        longest_unserved_ms: longest_unserved.as_ref().map(length).map(ms),
        unserved: longest_unserved.map(|outage| outage.access),
        served_after_heal_ms: recoveries.get(recoveries.len() / 2).copied().map(ms),
    }
}

/// From a heal until reads and writes were each served again. What never was counts until the end of the run, so that it
/// does not drop out of a median. `None` if the run has not waited for it.
fn served_after(run: &Run, samples: &Samples, service: &Service, healed: Nanos) -> Option<Nanos> {
    let is_in_load = healed < run.load.1;
    let has_given_up = tried(run).1 > run.load.1;

    let of_writes = match recovered(run, samples, healed) {
        _ if is_in_load && !service.sends(Access::Write) => healed,
        Some(time) => time,
        None if is_in_load || has_given_up => run.end,
        None => return None,
    };

    let next_read = service.next_success(Access::Read, healed);
    let waits = service.gaps(Access::Read, healed, next_read.unwrap_or(run.load.1));
    let of_reads = waits.map(|gap| gap.to).max().unwrap_or(healed);
    Some(of_writes.max(of_reads) - healed)
}

fn fault_row(impact: &Impact<'_>, leader_changes: Option<&[Nanos]>, fault: &Fault) -> FaultRow {
    let (from, to) = fault.window.unwrap_or_default();
    let in_load = impact.window(fault);
    let during = |times: &[Nanos]| times.iter().filter(|time| (from..to).contains(time)).count();
    FaultRow {
        fault: fault.id,
        kind: fault.kind.clone(),
        nodes: fault.nodes.clone(),
        injected_s: fault.window.map(|_| seconds(from)),
        healed_s: fault.healed.map(seconds),
        hit: fault.hit,
        response_time: impact.acknowledged.within(in_load.as_slice()),
        with_timeouts: impact.with_timeouts.within(in_load.as_slice()),
        time_to_serve_ms: in_load.and_then(|window| impact.time_to_serve(window)).map(ms),
        leader_changes: leader_changes.map(during),
        is_in_load: in_load.is_some(),
    }
}

/// The first acknowledged write after a heal. If the fault was healed at the end of the load, it is that of the recovery check.
fn recovered(run: &Run, samples: &Samples, healed: Nanos) -> Option<Nanos> {
    let writes = &samples.writes;
    let checks = run.events.iter().filter(|event| matches!(event, RunEvent::Recovered { .. }));
    let later = &writes[writes.partition_point(|time| *time < healed)..];
    later.iter().copied().chain(checks.map(RunEvent::time)).find(|time| *time >= healed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_exact_by_nearest_rank() {
        let sample: Vec<u64> = (1..=100).rev().map(|n| n * 1_000_000).collect();
        let quantiles = Quantiles::of(sample).unwrap();
        assert_eq!((quantiles.p50_ms, quantiles.p95_ms), (50.0, 95.0));
        assert_eq!((quantiles.p99_ms, quantiles.max_ms), (99.0, 100.0));
        assert_eq!(Quantiles::of(Vec::new()), None);
    }
}
