//! Gives the simulated clocks of a node to every program that one of its processes executes, and serves their system calls.
//!
//! Executing a program discards the edited vDSO, and any thread can start a child at any time. So all tasks of the node stay
//! traced. They stop for the guardian at each signal, new task, executed program and filtered call. An error of a traced task
//! means that it was killed, unless a comment says otherwise.

mod calls;
mod filter;
mod stub;
mod substitute;
mod timers;
mod vdso;

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use rustix::process::Pid;

use self::calls::{Caller, Pending};
pub(crate) use self::calls::{RESTART_CALL, nanoseconds};
use self::filter::{Call, Filter};
use self::substitute::{Substitute, substitute};
use self::timers::Timers;
use super::{Area, ClockFile, NodeClock, Reader, ReportPage};
use crate::guardian::Context;
use crate::procfs;
use crate::tracer::Tasks;
use crate::tracer::borrowed::Borrowed;
use crate::tracer::trace::{self, Stop};
use crate::tracer::x86_64::Registers;

/// How long a program may run with the clocks of the machine. Short helpers hardly matter for a fault.
const HELPER_LIMIT: Duration = Duration::from_secs(1);

pub(crate) struct Following {
    file: ClockFile,
    /// The path of that file for the processes, if they are in a container.
    inner_path: Option<PathBuf>,
    clocks: NodeClock,
    filter: Filter,
    /// The log for errors, after which a process keeps true clocks.
    log: PathBuf,
    /// Pages that no process has mapped.
    free: Vec<ReportPage>,
    /// By task.
    programs: HashMap<Pid, Rc<Program>>,
    /// By task.
    pending: HashMap<Pid, Pending>,
    /// By process.
    timers: HashMap<Pid, Timers>,
    /// The version of each clock that all deadlines have been translated with, or a later one.
    versions: Vec<(Area, u64)>,
    without_clocks: Vec<Weak<Program>>,
}

/// What a process has executed. Its threads and forked children share it.
struct Program {
    name: String,
    began: Instant,
    /// Its clocks, or why it has none.
    substitute: Result<Substitute, String>,
}

impl Following {
    /// Clears the readings of earlier processes.
    pub(crate) fn new(file: ClockFile, inner_path: Option<PathBuf>, log: PathBuf) -> Result<Self, String> {
        let clocks = NodeClock::open(&file.path).context(&format!("cannot use {}", file.path.display()))?;
        let mut following = Self {
            filter: Filter::new(&file.areas),
            versions: file.areas.iter().map(|&area| (area, clocks.version(area))).collect(),
            file,
            inner_path,
            clocks,
            log,
            free: Vec::new(),
            programs: HashMap::new(),
            pending: HashMap::new(),
            timers: HashMap::new(),
            without_clocks: Vec::new(),
        };

        if following.file.reader == Reader::Node {
            following.free_unused_pages();
        }
        Ok(following)
    }

    /// An error if a probe has started without the clocks. A node may do without them.
    pub(crate) fn check_probe(&self, pid: Pid) -> Result<(), String> {
        match &self.programs[&pid].substitute {
            Err(reason) if self.file.reader == Reader::Probe => Err(reason.clone()),
            _ => Ok(()),
        }
    }

    /// Handles a stop. Returns whether the task has to stop again when its system call returns.
    pub(crate) fn stopped(&mut self, task: Pid, process: Pid, stop: Stop) -> bool {
        match stop {
            Stop::Filtered => {
                if let Ok(Some(pending)) = self.begin_call(task, process) {
                    self.pending.insert(task, pending);
                    return true;
                }
            }
            Stop::Syscall => _ = self.pending.remove(&task).map(|pending| pending.end(task)),
            Stop::Passing => _ = self.passing(task, process),
            Stop::Exec | Stop::Child | Stop::Group | Stop::Signal(_) => {}
        }
        false
    }

    pub(crate) fn ended(&mut self, task: Pid) {
        self.programs.remove(&task);
        self.pending.remove(&task);
        self.timers.remove(&task);
    }

    /// Whether a change of a clock has to be noticed soon.
    pub(crate) fn has_deadlines(&self) -> bool {
        !self.pending.is_empty() || !self.timers.is_empty()
    }

    /// Moves deadlines after a change of a clock, and reports programs without the clocks. To be called regularly.
    pub(crate) fn catch_up(&mut self, tasks: &Tasks) {
        for (area, seen) in &mut self.versions {
            let version = self.clocks.version(*area);
            if std::mem::replace(seen, version) != version {
                let waiting = self.pending.iter().filter(|(_, pending)| pending.area == *area);
                waiting.for_each(|(task, _)| _ = trace::interrupt(*task));
                self.timers.values_mut().for_each(|timers| timers.clock_changed(*area));
            }
        }

        self.timers.retain(|_, timers| !timers.is_empty());
        for (process, _) in self.timers.iter().filter(|(_, timers)| timers.are_stale()) {
            // The main thread may have exited before the others.
            let running = tasks.iter().filter(|(_, task)| task.process == *process && !task.is_paused);
            let chosen =
                running.map(|(task, _)| *task).max_by_key(|task| (task != process, task.as_raw_pid()));
            let _ = chosen.map(trace::interrupt);
        }

        self.without_clocks.retain(|program| program.strong_count() > 0);
        for program in self.without_clocks.iter().filter_map(Weak::upgrade) {
            if let Err(reason) = &program.substitute
                && program.began.elapsed() > HELPER_LIMIT
            {
                self.note_lack(&program, reason);
            }
        }
    }

    fn note_lack(&self, program: &Program, reason: &str) {
        self.clocks
            .note_lack(&format!("`{}` has the clocks of the machine: {reason}", program.name.escape_debug()));
    }

    pub(crate) fn inherit(&mut self, child: Pid, parent: Pid) {
        self.programs.extend(self.programs.get(&parent).map(|program| (child, Rc::clone(program))));
    }

    /// Gives the clocks to a program that is about to begin. The thread `previous` has executed it.
    pub(crate) fn executed(&mut self, pid: Pid, previous: Pid) {
        let has_filter = self.programs.get(&pid).is_some_and(|program| program.substitute.is_ok());
        self.ended(pid);
        self.ended(previous);

        let page = self.next_page();
        let path = self.inner_path.as_ref().unwrap_or(&self.file.path);
        let substitute = substitute(pid, path, page, (!has_filter).then_some(&self.filter));
        let program = Rc::new(Program {
            name: procfs::program_name(pid.as_raw_pid()),
            began: Instant::now(),
            substitute,
        });

        // A process that was killed meanwhile needs no clock.
        if let Err(reason) = &program.substitute
            && Registers::of(pid).is_ok()
        {
            let line = format!("shakedown: the clocks of pid {pid} stay correct: {reason}\n");
            let log = OpenOptions::new().append(true).open(&self.log);
            let _cannot_be_reported = log.and_then(|mut log| log.write_all(line.as_bytes()));
            self.without_clocks.push(Rc::downgrade(&program));
        }
        self.programs.insert(pid, program);
    }

    /// Returns the call if the task has to stop at its end, too.
    fn begin_call(&mut self, task: Pid, process: Pid) -> io::Result<Option<Pending>> {
        let Some(program) = self.programs.get(&task) else { return Ok(None) };
        let Ok(substitute) = &program.substitute else { return Ok(None) };

        // The vDSO asks the kernel for clocks that it cannot read, and the stub adds the offset to those.
        let registers = Registers::of(task)?;
        let call =
            self.filter.call(&registers).filter(|_| !substitute.vdso.contains(&registers.instruction()));

        let caller = Caller { task, registers };
        let begun = match call {
            None => Ok(None),
            Some(Call::Read(clock, form)) => {
                caller.read(&self.clocks, substitute.page, clock, form).map(|()| None)
            }
            Some(Call::Wait(clock, deadline)) => caller.wait(&self.clocks, clock, deadline),
            Some(Call::Arm(kind)) => {
                self.timers.entry(process).or_default().arm(caller, kind, &self.clocks, &self.filter)
            }
        };

        // A wrong address is the program's mistake, and the kernel tells it so. But a process can also hide all its memory.
        if let Err(error) = &begun
            && Registers::of(task).is_ok()
        {
            let is_wrong_address = error.raw_os_error() == Some(libc::EIO)
                && trace::read_words::<1>(task, registers.instruction()).is_ok();
            if !is_wrong_address {
                self.note_lack(program, &format!("its system calls cannot be read: {error}"));
            }
        }
        begun
    }

    fn passing(&mut self, task: Pid, process: Pid) -> io::Result<()> {
        let Some(program) = self.programs.get(&task) else { return Ok(()) };
        let Ok(substitute) = &program.substitute else { return Ok(()) };

        match self.timers.get_mut(&process).filter(|timers| timers.are_stale()) {
            Some(timers) => {
                Borrowed::with(task, substitute.instruction, |task| timers.refresh(task, &self.clocks))
            }
            None => Ok(()),
        }
    }

    fn next_page(&mut self) -> ReportPage {
        if self.file.reader == Reader::Probe {
            return ReportPage::PROBES;
        }
        if self.free.is_empty() {
            self.free_unused_pages();
        }
        self.free.pop().unwrap_or(ReportPage::SHARED)
    }

    fn free_unused_pages(&mut self) {
        let substitutes = self.programs.values().filter_map(|program| program.substitute.as_ref().ok());
        let used = Vec::from_iter(substitutes.map(|substitute| substitute.page));

        self.free = ReportPage::of_programs().filter(|page| !used.contains(page)).collect();
        self.free.iter().for_each(|page| self.clocks.clear(*page));
    }
}
