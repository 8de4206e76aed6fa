//! Keeps everything that a node logs, although servers empty, replace, rotate and remove their logs, and
//! disk faults change them.
//!
//! Standard output and standard error pass through a `pipe`. Of the files that a server writes itself there
//! are `copies`. Nothing is searched here.

mod copies;
mod pipe;

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use history::{Nanos, NodeId};
use parking_lot::Mutex;

use self::copies::Copies;
use self::pipe::OutputPipe;
use super::{ProcessError, Processes, failed};
use crate::guardian::SpawnCommand;

/// The interval at which the files of a running node are copied.
const COPY_PERIOD: Duration = Duration::from_millis(50);
/// If finding the files is slow, the interval is so many times as long as that.
const PAUSE_FACTOR: u32 = 20;
/// How precisely the time of a line is known.
const TIME_STEP: Nanos = Nanos::from_millis(100);

/// Lists the log files that a node has at present.
pub type FindLogs = Box<dyn Fn() -> Vec<PathBuf> + Send + Sync>;

/// A file with lines of a node.
#[derive(Debug, Clone, Default)]
pub struct KeptLog {
    pub path: PathBuf,
    /// Its length in bytes at some times, in ascending order.
    pub lengths: Vec<(Nanos, u64)>,
    /// The bytes that were written during a fault that the node need not survive.
    pub tolerated: Vec<Range<u64>>,
    /// When lines were lost first, because they could not be stored, and why.
    pub loss: Option<(Nanos, String)>,
}

impl KeptLog {
    fn new(path: PathBuf) -> Self {
        Self { path, ..Self::default() }
    }

    fn set_length(&mut self, now: Nanos, length: u64) {
        self.lengths.pop_if(|(time, _)| time.0 / TIME_STEP.0 == now.0 / TIME_STEP.0);
        self.lengths.push((now, length));
    }

    fn set_loss(&mut self, now: Nanos, error: &io::Error) {
        self.loss.get_or_insert_with(|| (now, error.to_string()));
    }
}

/// The logs of one node.
#[derive(derive_more::Debug)]
pub(super) struct NodeLogs {
    /// Standard output and standard error.
    pipes: [Arc<OutputPipe>; 2],
    #[debug(skip)]
    find: FindLogs,
    copies: Mutex<Copies>,
}

impl NodeLogs {
    /// Prepares for a new process, and directs its output to the pipes.
    pub(super) fn before_start(&self, command: &mut SpawnCommand) {
        command.stdout.clone_from(&self.pipes[0].write_end);
        command.stderr.clone_from(&self.pipes[1].write_end);

        let files = self.files();
        self.copies.lock().resume(&files);
    }

    /// Stores the last lines of a process, before a fault or the next process can change its files.
    pub(super) fn after_exit(&self) {
        self.pipes.iter().for_each(|pipe| pipe.end_line());

        let files = self.files();
        self.copies.lock().suspend(&files);
    }

    /// Stores what was written so far, and sets whether what follows is tolerated.
    pub(super) fn set_tolerated(&self, is_tolerated: bool) {
        self.pipes.iter().for_each(|pipe| _ = pipe.drain());

        let files = self.files();
        let mut copies = self.copies.lock();
        copies.update(&files);
        copies.is_tolerated = is_tolerated;
    }

    /// The files that the server writes. With `2>stderr.log` in a launch script, that is one of them.
    fn files(&self) -> Vec<PathBuf> {
        let mut files = (self.find)();
        for pipe in &self.pipes {
            files.retain(|file| *file != pipe.path);
            if pipe.has_other_writer() {
                files.push(pipe.path.clone());
            }
        }
        files
    }

    fn copy_until_dropped(logs: &Weak<Self>) {
        while let Some(logs) = logs.upgrade() {
            let began = Instant::now();
            let is_suspended = logs.copies.lock().is_suspended();
            let files = if is_suspended { Vec::new() } else { logs.files() };
            let pause = COPY_PERIOD.max(began.elapsed() * PAUSE_FACTOR);

            logs.copies.lock().update(&files);
            thread::sleep(pause);
        }
    }
}

impl Processes {
    /// Keeps the logs of a node from its next start on. Copies of its own files are stored in `folder`.
    pub async fn keep_logs(
        &self,
        node: &NodeId,
        find: FindLogs,
        folder: PathBuf,
    ) -> Result<(), ProcessError> {
        let [stdout, stderr] = self.get(node, |state| state.logs().map(Path::to_owned))?;
        let pipes = [self.pipe_to(node, stdout).await?, self.pipe_to(node, stderr).await?];
        let copies = Mutex::new(Copies::new(folder, self.run_clock));
        let logs = Arc::new(NodeLogs { pipes, find, copies });

        let copied = Arc::downgrade(&logs);
        thread::Builder::new()
            .name("log-copies".into())
            .spawn(move || NodeLogs::copy_until_dropped(&copied))
            .map_err(|error| ProcessError::Logs(node.clone(), error))?;

        self.modify(node, |state| state.kept_logs = Some(logs));
        Ok(())
    }

    async fn pipe_to(&self, node: &NodeId, log: PathBuf) -> Result<Arc<OutputPipe>, ProcessError> {
        let (read_end, write_end) = self.guardian.pipe().await.map_err(|error| failed(node, error))?;
        OutputPipe::start(read_end, write_end, log, self.run_clock)
            .map_err(|error| ProcessError::Logs(node.clone(), error))
    }

    /// Everything that a node has logged. Call it once, after [`Self::shutdown`].
    pub fn finish_logs(&self, node: &NodeId) -> Vec<KeptLog> {
        let Some(logs) = self.logs_of(node) else { return Vec::new() };

        let mut all: Vec<KeptLog> = logs.pipes.iter().map(|pipe| pipe.finish()).collect();
        for log in &mut all {
            log.tolerated = self.tolerated_log_parts(&log.path);
        }

        let files = logs.files();
        let mut own = logs.copies.lock().finish(&files);
        own.retain(|own| all.iter().all(|output| output.path != own.path));
        all.extend(own);
        all
    }

    pub(super) fn logs_of(&self, node: &NodeId) -> Option<Arc<NodeLogs>> {
        self.get(node, |state| state.kept_logs.clone()).ok()?
    }
}
