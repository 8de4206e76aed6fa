//! The pipe between an output of a node and its file.
//!
//! Opening `/dev/stderr` opens the file behind descriptor 2 again (proc(5)). With a regular file there,
//! `echo x >/dev/stderr` would empty the log, and two descriptors would overwrite each other's lines.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use history::Clock;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{OFlags, fcntl_setfl};

use super::KeptLog;

/// One read empties a pipe of this size, which is the default limit (`pipe-max-size` in pipe(7)).
const READ_BYTES: usize = 1 << 20;
/// After a read of less than this the thread pauses, so that not every line wakes it.
const BATCH_BYTES: usize = 4096;
const BATCH_PAUSE: Duration = Duration::from_micros(500);

#[derive(derive_more::Debug)]
pub(super) struct OutputPipe {
    /// The log file.
    pub(super) path: PathBuf,
    /// The path by which the guardian opens the pipe for a process.
    pub(super) write_end: PathBuf,
    read_end: File,
    clock: Clock,
    #[debug(skip)]
    output: Mutex<Output>,
}

struct Output {
    file: File,
    log: KeptLog,
    buffer: Vec<u8>,
    written_bytes: u64,
    is_in_line: bool,
}

impl OutputPipe {
    /// Appends what arrives to the file at `path`, until the guardian and all nodes have exited.
    pub(super) fn start(
        read_end: OwnedFd,
        write_end: PathBuf,
        path: PathBuf,
        clock: Clock,
    ) -> io::Result<Arc<Self>> {
        fcntl_setfl(&read_end, OFlags::NONBLOCK)?;
        let file = File::options().append(true).create(true).open(&path)?;
        let output = Mutex::new(Output {
            written_bytes: file.metadata()?.len(),
            file,
            log: KeptLog::new(path.clone()),
            buffer: vec![0; READ_BYTES],
            is_in_line: false,
        });
        let pipe = Arc::new(Self { path, write_end, read_end: read_end.into(), clock, output });

        let drained = pipe.clone();
        thread::Builder::new().name("log-pipe".into()).spawn(move || drained.drain_until_closed())?;
        Ok(pipe)
    }

    fn drain_until_closed(&self) {
        while let Some(bytes) = self.drain() {
            if bytes < BATCH_BYTES {
                thread::sleep(BATCH_PAUSE);
            }
            let _interrupted = poll(&mut [PollFd::new(&self.read_end, PollFlags::IN)], None);
        }
    }

    /// Moves the content of the pipe to the file, and returns its size; `None` if the pipe is closed.
    pub(super) fn drain(&self) -> Option<usize> {
        let mut output = self.output.lock();
        match (&self.read_end).read(&mut output.buffer) {
            Ok(0) => None,
            Ok(bytes) => {
                output.append(bytes, self.clock);
                Some(bytes)
            }
            Err(_empty) => Some(0),
        }
    }

    /// Completes the last line of a process, so that the next process begins a line of its own.
    pub(super) fn end_line(&self) {
        self.drain();

        let mut output = self.output.lock();
        if output.is_in_line {
            output.buffer[0] = b'\n';
            output.append(1, self.clock);
        }
    }

    /// Whether the file was changed or replaced past the pipe.
    pub(super) fn has_other_writer(&self) -> bool {
        let output = self.output.lock();
        let differs = fs::metadata(&self.path).is_ok_and(|file| file.len() != output.written_bytes);
        differs && output.log.loss.is_none()
    }

    pub(super) fn finish(&self) -> KeptLog {
        self.drain();
        self.output.lock().log.clone()
    }
}

impl Output {
    /// Writes the first bytes of the buffer. They are dropped after an error, so that the node goes on.
    fn append(&mut self, bytes: usize, clock: Clock) {
        let text = &self.buffer[..bytes];
        if let Err(error) = self.file.write_all(text) {
            return self.log.set_loss(clock.now(), &error);
        }

        self.is_in_line = !text.ends_with(b"\n");
        self.written_bytes += bytes as u64;
        self.log.set_length(clock.now(), self.written_bytes);
    }
}
