//! What records a run from its first event to its last: the recorder, the events of the nemesis, and the state
//! of the test machine.

use std::sync::Arc;

use history::{Caveat, Clock, Nanos, RunEntry, RunEvent, RunPaths, RunPhase};
use internal::faults::DeclaredFaults;
use judge::requirement::StepEnd;
use machine::shortage::{self, Shortage};
use machine::{EventSink, starvation};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::judge::Unrecorded;
use crate::print::with_causes;
use crate::progress::Progress;
use crate::recorder::machine::{Machine, reserve_space};
use crate::recorder::{Recorder, header};
use crate::store::Record;

const SINK_EVENTS: usize = 1024;

pub(super) struct Recording {
    pub(super) recorder: Recorder,
    pub(super) sink: EventSink,
    pub(super) machine: Arc<Machine>,
    pub(super) steps: Mutex<Vec<StepEnd>>,
}

/// Records a run, and also its error. Returns what could not be written.
pub(super) async fn record(
    paths: &RunPaths,
    record: &Record,
    progress: &Progress,
    run: impl AsyncFnOnce(&Recording) -> anyhow::Result<()>,
) -> Unrecorded {
    let clock = Clock::start();
    let broken = |error| RunEvent::Infrastructure { time: clock.now(), detail: with_causes(&error) };
    let (recorder, ending) = match Recorder::start(paths, &header(record, clock), clock) {
        Ok(started) => started,
        Err(error) => return Unrecorded { events: vec![broken(error)], ..Unrecorded::default() },
    };

    let reserve = reserve_space(&paths.dir);
    let machine = Machine::watch(&paths.dir, clock);
    let (events, forwarded) = mpsc::channel(SINK_EVENTS);
    let declared = record.origin.fault_properties.clone();
    let forward =
        tokio::spawn(forward(forwarded, recorder.clone(), progress.clone(), declared, machine.clone()));
    let recording =
        Recording { recorder, sink: EventSink::new(clock, events), machine, steps: Mutex::default() };

    recording.recorder.phase(RunPhase::Start).await;
    let at_shortage = tokio::spawn(record_shortage(recording.sink.clone()));
    if let Err(error) = run(&recording).await {
        error.chain().filter_map(|cause| cause.downcast_ref()).for_each(shortage::note);
        recording.recorder.infrastructure(with_causes(&error)).await;
    }

    if shortage::measure().is_none() {
        at_shortage.abort();
    }
    let _aborted = at_shortage.await;

    // Each task ends when its last sender is dropped. The others went with the tasks of the cluster.
    let Recording { recorder, sink, machine, steps } = recording;
    for end in starvation::starved_waits(clock.instant(Nanos(0))) {
        sink.caveat(Caveat::Starved { time: sink.time_of(end), awaited: None });
    }
    let caveats = sink.caveats();
    drop(sink);
    let log_events = forward.await.unwrap_or_default();
    recorder.phase(RunPhase::End).await;
    drop(recorder);
    let recorded = ending.wait().await;

    // On a full disk, this makes room for the verdict.
    drop(reserve);

    let mut unrecorded = store_caveats(paths, &machine, caveats, steps.into_inner(), clock);
    if let Err(error) = recorded {
        // Forbidden lines are found last, and may be older than the failure of the recorder.
        let (stored, _) = history::read_run_events(&paths.nemesis()).unwrap_or_default();
        unrecorded.events.extend(log_events.into_iter().filter(|event| !stored.contains(event)));
        unrecorded.events.push(broken(error));
    }
    unrecorded
}

/// The file of the events is open already, and has this line even if the run is killed later.
async fn record_shortage(sink: EventSink) {
    let Shortage { resource, since } = shortage::noticed().await;
    sink.record_entry(shortage::entry(sink.time_of(since), resource.explained())).await;
}

/// Adds the caveats that turned up during the run to those of its plan, and stores the steps. If that fails, as on a full disk,
/// returns them with the error.
fn store_caveats(
    paths: &RunPaths,
    machine: &Machine,
    others: Vec<Caveat>,
    steps: Vec<StepEnd>,
    clock: Clock,
) -> Unrecorded {
    machine.measure();
    let disk_failures = machine.disk_failures();
    let lacked_space = !disk_failures.is_empty();
    let starved_share = starvation::share_since(clock.instant(Nanos(0)));
    let caveats = [disk_failures, machine.memory_failures(), others].concat();

    let stored = Record::update(paths, |record| {
        record.add_caveats(caveats.iter().cloned());
        record.lacked_space = lacked_space;
        record.starved_share = starved_share.map(|share| (100.0 * share).round() / 100.0);
        record.steps = steps;
    });
    let Err(error) = stored else { return Unrecorded::default() };

    let failure = RunEvent::Infrastructure { time: clock.now(), detail: with_causes(&error) };
    Unrecorded { events: vec![failure], caveats, ..Unrecorded::default() }
}

/// Returns the events about forbidden lines.
async fn forward(
    mut events: mpsc::Receiver<RunEntry>,
    recorder: Recorder,
    progress: Progress,
    declared: DeclaredFaults,
    machine: Arc<Machine>,
) -> Vec<RunEvent> {
    let mut log_events = Vec::new();
    while let Some(entry) = events.recv().await {
        progress.observe(&entry, &declared);
        machine.observe(&entry.event);
        if matches!(entry.event, RunEvent::ForbiddenLog { .. }) {
            log_events.push(entry.event.clone());
        }
        recorder.run_event(entry).await;
    }
    log_events
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn caveats_that_cannot_be_stored_reach_the_verdict() {
        let store = tempfile::tempdir().unwrap();
        let paths = RunPaths { dir: store.path().join("missing") };
        let clock = Clock::start();
        let machine = Machine::watch(&paths.dir, clock);
        let failure = Caveat::MachineFailure { time: clock.now(), node: None, detail: "any words".into() };
        let caveats = vec![failure, Caveat::FinalReadsInconclusive];

        let unrecorded = store_caveats(&paths, &machine, caveats.clone(), Vec::new(), clock);

        assert_eq!(unrecorded.caveats, caveats);
        assert!(matches!(unrecorded.events[..], [RunEvent::Infrastructure { .. }]));
    }
}
