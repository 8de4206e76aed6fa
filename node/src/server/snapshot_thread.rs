//! The snapshot thread: encodes and stores snapshots, and decodes received ones, while the driver and the log
//! continue.

use crate::error::NodeError;
use crate::events::EventLog;
use crate::machine::{Machine, View};
use crate::raft::{Index, Input, Store};
use crate::wal::{EXIT_STORAGE_FAILED, Folder, WalConfig, snapshot_file};
use crate::worker::Worker;

/// A task for the thread.
#[derive(Debug)]
pub(crate) enum SnapshotTask {
    /// Encode the state as of this index.
    Encode(Index, View),
    /// Store a snapshot durably.
    Store(Store),
}

/// The result of a task.
#[derive(Debug)]
pub(crate) struct SnapshotResult {
    /// The input for the core.
    pub(crate) input: Input,
    /// The decoded state of a received snapshot, which the core may install next.
    pub(crate) received: Option<Machine>,
}

impl SnapshotTask {
    /// Executes the task.
    ///
    /// # Errors
    /// If the disk fails, or a received snapshot has another format version.
    pub(crate) fn perform(self, folder: &Folder, config: WalConfig) -> Result<SnapshotResult, NodeError> {
        match self {
            Self::Encode(applied, view) => {
                let input = Input::Snapshot { applied, state: view.encode() };
                Ok(SnapshotResult { input, received: None })
            }
            Self::Store(Store { snapshot, is_received }) => {
                let received = is_received.then(|| Machine::decode(snapshot.state.clone())).transpose()?;
                snapshot_file::save(folder, config, &snapshot)?;
                Ok(SnapshotResult { input: Input::Stored(snapshot.last), received })
            }
        }
    }
}

/// Starts the thread, which calls `report` with each result. Its queue is short: the driver encodes one state
/// at a time, and the core stores one snapshot at a time. A disk error ends the process, as for the log.
pub(crate) fn spawn(
    folder: Folder,
    config: WalConfig,
    log: EventLog,
    report: impl Fn(SnapshotResult) + Send + 'static,
) -> Worker<SnapshotTask> {
    Worker::spawn(move |tasks| {
        for task in tasks {
            match SnapshotTask::perform(task, &folder, config) {
                Ok(result) => report(result),
                Err(error) => {
                    log.fatal("storage-failed", &error);
                    std::process::exit(EXIT_STORAGE_FAILED);
                }
            }
        }
    })
}
