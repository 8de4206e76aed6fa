//! Programs of users that judge a history: a model, or a check. They read lines from standard input, and write lines to standard output.

mod check;
pub(crate) mod model;
pub(crate) mod workload;

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Seek, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{mem, thread};

use internal::text::{last_message, quoted};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::process::{Pid, Signal, kill_process_group};

/// The maximum length of a line, in bytes.
const LINE_LIMIT: usize = 16 << 20;
/// Standard error is emptied at this size. Only its last line is needed.
const LOG_LIMIT_BYTES: u64 = 16 << 20;
/// The longest time between two looks at that size.
const LOG_PERIOD: Duration = Duration::from_millis(50);
/// As much as a pipe holds.
const PIPE_BYTES: usize = 64 << 10;
/// How long a program may take to exit after it has closed its standard output.
const EXIT_LIMIT: Duration = Duration::from_secs(2);
/// The interval of asking whether it has exited.
const EXIT_PERIOD: Duration = Duration::from_millis(2);

#[derive(Debug, Clone, derive_more::Display)]
#[display("{}", words.join(" "))]
pub(crate) struct Program {
    /// Its name and its arguments.
    pub(crate) words: Vec<String>,
    /// The folder in which it starts.
    pub(crate) folder: PathBuf,
}

impl Program {
    pub(crate) fn start(&self) -> Result<Running, String> {
        let cannot = |error: std::io::Error| format!("cannot be started: {error}");
        let log = tempfile::tempfile().map_err(cannot)?;
        let (name, arguments) = self.words.split_first().ok_or("has no command")?;
        // A path is relative to the folder, and another name is searched for in PATH.
        let program = match name.contains('/') {
            true => std::path::absolute(self.folder.join(name)).map_err(cannot)?,
            false => name.into(),
        };
        let group = ProcessGroup::start().map_err(|error| format!("cannot be started: /bin/sh: {error}"))?;
        let mut child = Command::new(program)
            .process_group(group.id().as_raw_nonzero().get())
            .args(arguments)
            .current_dir(&self.folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.try_clone().map_err(cannot)?)
            .spawn()
            .map_err(cannot)?;
        let stdin = child.stdin.take().ok_or("has no standard input")?;
        // A program that answers before it has read everything would otherwise block both sides.
        ioctl_fionbio(&stdin, true).map_err(|error| cannot(error.into()))?;
        let stdout = child.stdout.take().ok_or("has no standard output")?;
        Ok(Running {
            child,
            _group: group,
            input: Some(stdin),
            unsent: VecDeque::new(),
            is_complete: false,
            output: BufReader::with_capacity(PIPE_BYTES, stdout),
            line: Vec::new(),
            log,
        })
    }
}

/// A process group that is killed when this is dropped, or when shakedown ends in any way.
///
/// Ctrl-C does not reach another group. So its leader is a shell that waits for the end of a pipe from
/// shakedown, and then kills the group.
struct ProcessGroup {
    leader: Child,
}

impl ProcessGroup {
    fn start() -> io::Result<Self> {
        let leader = Command::new("/bin/sh")
            .args(["-c", "read -r line; kill -s KILL 0"])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { leader })
    }

    fn id(&self) -> Pid {
        Pid::from_child(&self.leader)
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // The id cannot belong to another group before the leader is reaped.
        let _killed = kill_process_group(self.id(), Signal::KILL);
        let _status = self.leader.wait();
    }
}

/// A running program. It is killed with its children when this is dropped.
pub(crate) struct Running {
    child: Child,
    _group: ProcessGroup,
    /// `None` when its standard input is closed.
    input: Option<ChildStdin>,
    /// What its standard input has no room for yet.
    unsent: VecDeque<u8>,
    /// Whether its standard input ends after that.
    is_complete: bool,
    output: BufReader<ChildStdout>,
    /// The beginning of its next line.
    line: Vec<u8>,
    /// What it writes to its standard error.
    log: File,
}

impl Running {
    /// Writes lines. What the program does not read at once is written while its output is read.
    pub(crate) fn write(&mut self, lines: &[u8]) {
        self.unsent.extend(lines);
        self.send();
    }

    /// Closes its standard input when everything is written.
    pub(crate) fn close_input(&mut self) {
        self.is_complete = true;
        self.send();
    }

    fn send(&mut self) {
        while let Some(input) = self.input.as_mut().filter(|_| !self.unsent.is_empty()) {
            match input.write(self.unsent.as_slices().0) {
                Ok(sent) => drop(self.unsent.drain(..sent)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // It does not read any more. If it has exited, reading says so.
                Err(_) => self.input = None,
            }
        }
        if self.is_complete {
            self.input = None;
        }
    }

    /// The next line of its output; `None` at the end.
    pub(crate) fn line(&mut self, limit: Duration) -> Result<Option<Vec<u8>>, String> {
        let deadline = Instant::now() + limit;
        while !self.has_line() {
            let rest = deadline.saturating_duration_since(Instant::now());
            let is_open = self.exchange(rest).map_err(|error| format!("cannot be read: {error}"))?;
            if !is_open && self.line.is_empty() {
                return Ok(None);
            }
            if !is_open || self.line.len() > LINE_LIMIT {
                return Err(format!("wrote an incomplete line: {}", quoted(&self.line)));
            }
            if rest.is_zero() {
                let limit = limit.as_secs();
                return Err(format!(
                    "wrote nothing for {limit} s; does it flush its output after each line?"
                ));
            }
        }
        Ok(Some(mem::take(&mut self.line)))
    }

    /// Takes what was read up to the end of a line.
    fn has_line(&mut self) -> bool {
        let taken = self.output.buffer().read_until(b'\n', &mut self.line);
        self.output.consume(taken.expect("invariant: memory can be read"));
        self.line.ends_with(b"\n")
    }

    /// Waits until it has written something or reads on. `false` at the end of its output.
    fn exchange(&mut self, limit: Duration) -> io::Result<bool> {
        if self.log.stream_position()? > LOG_LIMIT_BYTES {
            // The program shares the position in the file.
            self.log.rewind()?;
            self.log.set_len(0)?;
        }

        let limit = Timespec::try_from(limit.min(LOG_PERIOD)).map_err(io::Error::other)?;
        let mut ends = vec![PollFd::new(self.output.get_ref(), PollFlags::IN)];
        let waiting = self.input.as_ref().filter(|_| !self.unsent.is_empty());
        ends.extend(waiting.map(|input| PollFd::new(input, PollFlags::OUT)));
        match poll(&mut ends, Some(&limit)) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let has_written = !ends[0].revents().is_empty();
        self.send();
        Ok(!has_written || !self.output.fill_buf()?.is_empty())
    }

    /// How it has exited; `None` if it still runs although it has closed its standard output.
    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        let deadline = Instant::now() + EXIT_LIMIT;
        loop {
            match self.child.try_wait() {
                Ok(None) if Instant::now() < deadline => thread::sleep(EXIT_PERIOD),
                status => return status.ok().flatten(),
            }
        }
    }

    /// That it has ended, with its exit status and the last line of its standard error.
    pub(crate) fn ended(&mut self) -> String {
        let status = self.status().map_or_else(|| "it still runs".to_owned(), |status| status.to_string());
        let message = last_message(&self.log).map_or_else(String::new, |last| format!(": {last}"));
        format!("ended ({status}){message}")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended, or lead a group of its own, as `timeout` does.
        if let Ok(None) = self.child.try_wait() {
            let _killed = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        }
        let _killed = self.child.kill();
        let _status = self.child.wait();
    }
}
