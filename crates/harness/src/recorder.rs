//! The recorder: the only writer of `history.jsonl` and `nemesis.jsonl` during a run.
//!
//! Clients enqueue an invocation before they send its request, and all events go through one queue, so that every prefix of the
//! file is a valid history. After a write error recording ends: the written lines are kept, nothing is written after a gap, and
//! the run is notified.

pub(crate) mod machine;
pub(crate) mod responses;
pub(crate) mod stall;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use ::machine::shortage::EventFile;
use anyhow::{Context, anyhow};
use history::{
    Clock, Event, EventKind, FaultPhase, Header, HistoryWriter, RunEntry, RunEvent, RunEventWriter, RunPaths,
    RunPhase,
};
use internal::shell::quoted_path;
use nemesis::runner::Served;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use self::responses::Responses;
use crate::store;

/// The queue length. Clients wait if the queue is full.
const QUEUE_RECORDS: usize = 1 << 16;
/// The maximum number of events per write.
const BATCH_RECORDS: usize = 1 << 10;
/// The pause after a smaller batch. A client that sends to a waiting recorder has to wake it, which takes longer than the rest of
/// a short operation.
const BATCH_PAUSE: Duration = Duration::from_millis(20);

enum Record {
    Client(Event),
    Run(Box<RunEntry>),
    Flush(oneshot::Sender<()>),
}

/// The number of operations so far, for the progress.
#[derive(Debug, Default)]
pub(crate) struct LiveCounts {
    pub(crate) ok: AtomicU64,
    pub(crate) fail: AtomicU64,
    pub(crate) info: AtomicU64,
    pub(crate) faults: AtomicU64,
    pub(crate) served: Served,
}

impl LiveCounts {
    fn count(&self, event: &Event) {
        if event.kind == EventKind::Ok {
            self.served.at(event.time);
        }
        let counter = match event.kind {
            EventKind::Invoke => return,
            EventKind::Ok => &self.ok,
            EventKind::Fail => &self.fail,
            EventKind::Info => &self.info,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

#[derive(Clone)]
pub(crate) struct Recorder {
    queue: mpsc::Sender<Record>,
    pub(crate) counts: Arc<LiveCounts>,
    pub(crate) responses: Arc<Mutex<Responses>>,
    pub(crate) clock: Clock,
}

impl Recorder {
    /// Opens both files and starts the recorder.
    pub(crate) fn start(paths: &RunPaths, header: &Header, clock: Clock) -> anyhow::Result<(Self, Ending)> {
        let create = |path: std::path::PathBuf| -> anyhow::Result<File> {
            File::create_new(&path).with_context(|| format!("cannot create {}", path.display()))
        };
        let history = HistoryWriter::new(create(paths.history_plain())?, header)
            .with_context(|| format!("cannot write {}", paths.history_plain().display()))?;
        let events = create(paths.nemesis())?;
        let advice = format!("`shakedown report {}` judges what was recorded", quoted_path(&paths.dir));
        let last_line = EventFile::register(&events, clock, advice)?;
        let run_events = RunEventWriter::new(events);

        let (queue, receiver) = mpsc::channel(QUEUE_RECORDS);
        let counts = Arc::new(LiveCounts::default());
        let mut files = Files {
            history,
            run_events,
            counts: counts.clone(),
            faults: BTreeSet::new(),
            _last_line: last_line,
        };
        let dir = paths.dir.clone();
        let kept = "everything before that is kept. Free some space or choose another store with --out";
        let explain = move |error| anyhow!("cannot record to {}: {error}; {kept}", dir.display());
        let thread = std::thread::Builder::new()
            .name("recorder".into())
            .spawn(move || files.record_all(receiver).map_err(explain))
            .context("cannot start the recorder's thread")?;
        Ok((Self { queue, counts, responses: Arc::default(), clock }, Ending(thread)))
    }

    /// Whether an error has ended recording.
    pub(crate) fn has_failed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Records an event of the history. It is dropped after a write error.
    pub(crate) async fn client(&self, event: Event) {
        let _ended = self.queue.send(Record::Client(event)).await;
    }

    pub(crate) async fn run_event(&self, event: impl Into<RunEntry>) {
        let _ended = self.queue.send(Record::Run(Box::new(event.into()))).await;
    }

    pub(crate) fn run_event_blocking(&self, event: RunEvent) {
        let _ended = self.queue.blocking_send(Record::Run(Box::new(event.into())));
    }

    /// Waits until the file of the history has all events so far, or recording has ended.
    pub(crate) async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        if self.queue.send(Record::Flush(done)).await.is_ok() {
            let _ended = flushed.await;
        }
    }

    /// Records the start of a phase.
    pub(crate) async fn phase(&self, phase: RunPhase) {
        self.run_event(phase.event(self.clock.now())).await;
    }

    /// Records a problem that makes the run `infrastructure`.
    pub(crate) async fn infrastructure(&self, detail: String) {
        self.run_event(RunEvent::Infrastructure { time: self.clock.now(), detail }).await;
    }
}

/// The end of the recorder, after all handles were dropped and everything is on disk.
pub(crate) struct Ending(JoinHandle<anyhow::Result<()>>);

impl Ending {
    /// Waits for the recorder. Every [`Recorder`] must be dropped before.
    pub(crate) async fn wait(self) -> anyhow::Result<()> {
        let joined = tokio::task::spawn_blocking(move || self.0.join()).await.context("recorder")?;
        joined.map_err(|_| anyhow!("the recorder panicked; what it wrote is kept"))?
    }
}

struct Files {
    history: HistoryWriter<File>,
    run_events: RunEventWriter<File>,
    counts: Arc<LiveCounts>,
    /// The faults that reports count, by their positions in the schedule.
    faults: BTreeSet<u32>,
    _last_line: EventFile,
}

impl Files {
    /// Generated scenarios are not counted, and a fault can be given up after its injection has begun.
    fn count_fault(&mut self, event: &RunEvent) {
        let RunEvent::Fault { fault, kind, phase, .. } = event else { return };
        match phase {
            FaultPhase::Injected if !internal::situations::is_case(kind) => _ = self.faults.insert(*fault),
            FaultPhase::Skipped => _ = self.faults.remove(fault),
            _ => return,
        }
        self.counts.faults.store(self.faults.len() as u64, Ordering::Relaxed);
    }

    /// An error closes the queue.
    fn record_all(&mut self, mut queue: mpsc::Receiver<Record>) -> io::Result<()> {
        let mut records = Vec::with_capacity(BATCH_RECORDS);
        while let received @ 1.. = queue.blocking_recv_many(&mut records, BATCH_RECORDS) {
            for record in records.drain(..) {
                self.write(record)?;
            }
            self.history.flush()?;
            if received < BATCH_RECORDS {
                std::thread::sleep(BATCH_PAUSE);
            }
        }
        Ok(())
    }

    fn write(&mut self, record: Record) -> io::Result<()> {
        match record {
            Record::Client(mut event) => {
                self.counts.count(&event);
                self.history.append(&mut event)
            }
            Record::Flush(done) => {
                self.history.flush()?;
                let _cancelled = done.send(());
                Ok(())
            }
            Record::Run(entry) => {
                self.count_fault(&entry.event);
                self.run_events.append_entry(&entry)
            }
        }
    }
}

/// A recorder without files, for the many short histories of a sweep.
pub(crate) struct MemoryRecorder {
    pub(crate) recorder: Recorder,
    buffer: Arc<Mutex<Buffer>>,
}

#[derive(Default)]
struct Buffer {
    history: Vec<Event>,
    events: Vec<RunEntry>,
}

impl MemoryRecorder {
    pub(crate) fn start(clock: Clock) -> Self {
        let (queue, mut records) = mpsc::channel(QUEUE_RECORDS);
        let counts = Arc::new(LiveCounts::default());
        let buffer = Arc::new(Mutex::new(Buffer::default()));
        let recorder = Recorder { queue, counts: counts.clone(), responses: Arc::default(), clock };
        let started = Self { recorder, buffer: buffer.clone() };

        tokio::spawn(async move {
            while let Some(record) = records.recv().await {
                match record {
                    Record::Client(event) => {
                        counts.count(&event);
                        buffer.lock().history.push(event);
                    }
                    Record::Run(entry) => buffer.lock().events.push(*entry),
                    Record::Flush(done) => _ = done.send(()),
                }
            }
        });
        started
    }

    /// The history since the last call.
    pub(crate) async fn take_history(&self) -> Vec<Event> {
        self.recorder.flush().await;
        std::mem::take(&mut self.buffer.lock().history)
    }

    /// The responses since the last call.
    pub(crate) fn take_responses(&self) -> Responses {
        std::mem::take(&mut self.recorder.responses.lock())
    }

    /// The other events since [`Self::clear`].
    pub(crate) async fn entries(&self) -> Vec<RunEntry> {
        self.recorder.flush().await;
        self.buffer.lock().events.clone()
    }

    pub(crate) async fn clear(&self) {
        self.recorder.flush().await;
        *self.buffer.lock() = Buffer::default();
        self.take_responses();
    }
}

pub(crate) fn header(record: &store::Record, clock: Clock) -> Header {
    let info = &record.info;
    let is_own = record.own_workload.is_some() || record.commands.is_some();

    // Without the run, a workload of the user must not be taken for a built-in one.
    let workload =
        if is_own { format!("{} of {}", info.workload, info.target) } else { info.workload.clone() };
    // A guarantee of its own has the name of the workload.
    let claim = if info.claim == info.workload { &workload } else { &info.claim };
    Header {
        shakedown_history: history::event::FORMAT_VERSION,
        claim: claim.clone(),
        workload,
        clock: "CLOCK_MONOTONIC".to_owned(),
        run_id: info.run_id.clone(),
        wall_origin_ms: clock.wall_origin_ms(),
        target_digest: info.target_digest.clone(),
        suite_digest: info.suite_digest.clone(),
    }
}
