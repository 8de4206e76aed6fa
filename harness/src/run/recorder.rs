//! The recorder: the only writer of `history.jsonl` and `nemesis.jsonl` during a run.
//!
//! Clients enqueue an invocation before they send its request, and all events go through one queue, so that every prefix of the
//! file is a valid history. After a write error recording ends: the written lines are kept, nothing is written after a gap, and
//! the run is notified.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, anyhow};
use history::{Clock, Event, EventKind, Header, HistoryWriter, RunEvent, RunEventWriter, RunPaths};
use nemesis::runner::Served;
use tokio::sync::{mpsc, watch};

/// The queue length. Clients wait if the queue is full.
const QUEUE_RECORDS: usize = 1 << 16;
/// The maximum number of events per write.
const BATCH_RECORDS: usize = 1 << 10;
/// The pause after a smaller batch. A client that sends to a waiting recorder has to wake it, which takes longer than the rest of
/// a short operation.
const BATCH_PAUSE: Duration = Duration::from_millis(1);

enum Record {
    Client(Event),
    Run(RunEvent),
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

/// A handle to the recorder.
#[derive(Clone)]
pub(crate) struct Recorder {
    queue: mpsc::Sender<Record>,
    failure: watch::Receiver<Option<String>>,
    counts: Arc<LiveCounts>,
    clock: Clock,
}

impl Recorder {
    /// Opens both files and starts the recorder.
    pub(crate) fn start(paths: &RunPaths, header: &Header, clock: Clock) -> anyhow::Result<(Self, Ending)> {
        let create = |path: std::path::PathBuf| -> anyhow::Result<File> {
            File::create_new(&path).with_context(|| format!("cannot create {}", path.display()))
        };
        let history = HistoryWriter::new(create(paths.history_plain())?, header)
            .with_context(|| format!("cannot write {}", paths.history_plain().display()))?;
        let run_events = RunEventWriter::new(create(paths.nemesis())?);
        let (queue, receiver) = mpsc::channel(QUEUE_RECORDS);
        let (failed, failure) = watch::channel(None);
        let counts = Arc::new(LiveCounts::default());
        let mut files =
            Files { history, run_events, counts: counts.clone(), dir: paths.dir.display().to_string() };
        let thread = std::thread::Builder::new()
            .name("recorder".into())
            .spawn(move || files.record_all(receiver, &failed))
            .context("cannot start the recorder's thread")?;
        Ok((Self { queue, failure, counts, clock }, Ending { thread }))
    }

    /// The time axis.
    pub(crate) fn clock(&self) -> Clock {
        self.clock
    }

    /// Operations so far.
    pub(crate) fn counts(&self) -> &Arc<LiveCounts> {
        &self.counts
    }

    /// The error that ended recording, if there is one.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.failure.clone()
    }

    /// Records an event of the history. It is dropped after a write error.
    pub(crate) async fn client(&self, event: Event) {
        let _ended = self.queue.send(Record::Client(event)).await;
    }

    /// Records a run event.
    pub(crate) async fn run_event(&self, event: RunEvent) {
        let _ended = self.queue.send(Record::Run(event)).await;
    }

    /// Records a run event from a blocking thread.
    pub(crate) fn run_event_blocking(&self, event: RunEvent) {
        let _ended = self.queue.blocking_send(Record::Run(event));
    }

    /// Records the start of a phase.
    pub(crate) async fn phase(&self, name: &str) {
        self.run_event(RunEvent::Phase { time: self.clock.now(), name: name.to_owned() }).await;
    }

    /// Records a problem that makes the run `infrastructure`.
    pub(crate) async fn infrastructure(&self, detail: String) {
        self.run_event(RunEvent::Infrastructure { time: self.clock.now(), detail }).await;
    }
}

/// The end of the recorder, after all handles were dropped and everything is on disk.
pub(crate) struct Ending {
    thread: JoinHandle<Result<(), String>>,
}

impl Ending {
    /// Waits for the recorder. Every [`Recorder`] must be dropped before.
    pub(crate) async fn wait(self) -> anyhow::Result<()> {
        let joined = tokio::task::spawn_blocking(move || self.thread.join()).await.context("recorder")?;
        match joined {
            Ok(result) => result.map_err(|message| anyhow!(message)),
            Err(_) => Err(anyhow!("the recorder panicked; what it wrote is kept")),
        }
    }
}

struct Files {
    history: HistoryWriter<File>,
    run_events: RunEventWriter<File>,
    counts: Arc<LiveCounts>,
    dir: String,
}

impl Files {
    fn record_all(
        &mut self,
        mut queue: mpsc::Receiver<Record>,
        failed: &watch::Sender<Option<String>>,
    ) -> Result<(), String> {
        let (mut failure, mut records) = (None, Vec::with_capacity(BATCH_RECORDS));
        loop {
            let received = queue.blocking_recv_many(&mut records, BATCH_RECORDS);
            if received == 0 {
                break;
            }
            for record in records.drain(..) {
                if failure.is_none() {
                    failure = self.write(record).err();
                }
            }
            if failure.is_none() {
                failure = self.history.flush().err();
            }
            if let Some(error) = &failure {
                failed.send_if_modified(|failure| {
                    let first = failure.is_none();
                    failure.get_or_insert_with(|| self.explain(error));
                    first
                });
            }
            if received < BATCH_RECORDS {
                std::thread::sleep(BATCH_PAUSE);
            }
        }
        failure.map_or(Ok(()), |error| Err(self.explain(&error)))
    }

    fn write(&mut self, record: Record) -> io::Result<()> {
        match record {
            Record::Client(mut event) => {
                self.count(&event);
                self.history.append(&mut event)
            }
            Record::Run(event) => {
                if matches!(event, RunEvent::Fault { phase: history::FaultPhase::Injected, .. }) {
                    self.counts.faults.fetch_add(1, Ordering::Relaxed);
                }
                self.run_events.append(&event)
            }
        }
    }

    fn count(&self, event: &Event) {
        if event.kind == EventKind::Ok {
            self.counts.served.at(event.time);
        }
        let counter = match event.kind {
            EventKind::Invoke => return,
            EventKind::Ok => &self.counts.ok,
            EventKind::Fail => &self.counts.fail,
            EventKind::Info => &self.counts.info,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    fn explain(&self, error: &io::Error) -> String {
        format!(
            "cannot record to {}: {error}; everything before that is kept. Free some space or choose another store with --out",
            self.dir
        )
    }
}
