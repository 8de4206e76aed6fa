//! The threads that use the disk while the driver continues. One writes the log. The other encodes and stores
//! snapshots, and decodes received ones.
//!
//! A failed write or sync ends the process at once: the content of the disk is unknown then, and a retry can
//! report success for pages that the kernel has dropped.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::Instant;

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::metrics::Metrics;
use crate::NodeError;
use crate::events::EventLog;
use crate::machine::Machine;
use crate::raft::{Index, Input, IoId, Persist, Store};
use crate::wal::{Folder, Wal, WalConfig, snapshot_file};

/// The payload bytes after which a batch is written.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// A thread that turns tasks into results. Dropping it waits until all queued tasks are complete: another
/// process may open the data directory next.
pub(super) struct Worker<T, R> {
    running: Option<(Sender<T>, JoinHandle<()>)>,
    pub(super) results: UnboundedReceiver<R>,
}

impl<T: Send + 'static, R: Send + 'static> Worker<T, R> {
    /// Starts the thread. `work` gets the next task, and may take further ones from the queue.
    fn spawn(
        log: EventLog,
        mut work: impl FnMut(T, &Receiver<T>) -> Result<R, NodeError> + Send + 'static,
    ) -> Self {
        let ((queue, tasks), (report, results)) = (channel(), unbounded_channel());
        let thread = std::thread::spawn(move || {
            for task in &tasks {
                let result = work(task, &tasks).unwrap_or_else(|error| log.storage_failed(&error));
                report.send(result).expect("invariant: the receiver outlives the thread");
            }
        });
        Self { running: Some((queue, thread)), results }
    }

    pub(crate) fn send(&self, task: T) {
        let (queue, _) = self.running.as_ref().expect("invariant: the queue lives as long as the handle");
        queue.send(task).expect("invariant: the thread ends only with the process or the queue");
    }
}

impl<T, R> Drop for Worker<T, R> {
    fn drop(&mut self) {
        if let Some((queue, thread)) = self.running.take() {
            drop(queue);
            // A panic of the thread has been reported by its own hook.
            let _ = thread.join();
        }
    }
}

/// Starts the log thread, which reports the last write of each durable batch. This is group commit without a
/// timer: writes that arrive during an `fdatasync` form the next batch, in the order of the queue.
/// The queue needs no limit: the core limits proposals and appends in flight.
pub(super) fn write_log(mut wal: Wal, log: EventLog, metrics: Arc<Metrics>) -> Worker<Persist, IoId> {
    let mut batch = Vec::new();
    Worker::spawn(log, move |first: Persist, queue| {
        batch.clear();
        let (mut writes, mut size_bytes) = (std::iter::once(first).chain(queue.try_iter()), 0);
        while size_bytes < MAX_BATCH_BYTES
            && let Some(write) = writes.next()
        {
            size_bytes += write.entries.iter().map(|entry| entry.payload.size_bytes()).sum::<usize>();
            batch.push(write);
        }
        let start = Instant::now();
        wal.append(&batch)?;
        metrics.count_sync(start.elapsed(), size_bytes);
        Ok(batch.last().expect("invariant: a batch has a first write").io)
    })
}

/// Starts the snapshot thread. Its queue is short: the driver encodes one state at a time, and the core
/// stores one snapshot at a time.
pub(super) fn make_snapshots(folder: Folder, config: WalConfig) -> Worker<SnapshotTask, SnapshotResult> {
    Worker::spawn(EventLog(config.id), move |task: SnapshotTask, _| task.perform(&folder, config))
}

pub enum SnapshotTask {
    /// Encode the state as of this index.
    Encode(Index, Machine),
    /// Store a snapshot durably.
    Store(Store),
}

pub struct SnapshotResult {
    pub input: Input,
    /// The decoded state of a received snapshot, which the core may install next.
    pub received: Option<Machine>,
}

impl SnapshotTask {
    /// # Errors
    /// If the disk fails, or a received snapshot has another format version.
    pub fn perform(self, folder: &Folder, config: WalConfig) -> Result<SnapshotResult, NodeError> {
        match self {
            Self::Encode(applied, view) => {
                let input = Input::Snapshot { applied, state: view.encode() };
                Ok(SnapshotResult { input, received: None })
            }
            Self::Store(Store { snapshot, from }) => {
                let received = from.map(|_| Machine::decode(snapshot.state.clone())).transpose()?;
                snapshot_file::save(folder, config, &snapshot)?;
                Ok(SnapshotResult { input: Input::Stored(snapshot.last), received })
            }
        }
    }
}
