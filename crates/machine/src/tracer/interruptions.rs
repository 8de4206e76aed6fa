//! Restarts the system calls that fail with `EINTR` only because their task is traced.
//!
//! The kernel discards an ignored signal when it is sent, unless its receiver is traced (`sig_ignored` in `kernel/signal.c`).
//! That signal, and a stop for the guardian, wake a waiting task. Most calls then restart by themselves, but those that
//! signal(7) lists under "stop signals" fail.
//!
//! A restarted call begins its timeout anew. So the guardian follows it, and ends it when the timeout has passed since the
//! first interruption. The time before that is unknown, because stopping at every `epoll_wait` would slow servers down.

use std::io;
use std::time::{Duration, Instant};

use libc::{c_int, c_long};
use procfs_core::process::Status;
use rustix::net::sockopt::{self, Timeout};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::borrowed::{Borrowed, KnownFilters};
use super::x86_64::{Registers, SYS_EPOLL_WAIT, SYSCALL_INSTRUCTION};
use crate::clock::{RESTART_CALL, nanoseconds};
use crate::procfs;
use crate::tracer::trace;

const INTERRUPTED: i64 = -(libc::EINTR as i64);
const IGNORED_BY_DEFAULT: [c_int; 4] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];
/// Flags of `io_uring_enter`: its fifth argument has a timeout, and that is absolute.
const URING_EXTENDED: u64 = 1 << 3;
const URING_ABSOLUTE: u64 = 1 << 5;

/// What a task does with its signals.
pub(super) struct Signals(Status);

impl Signals {
    pub(super) fn of(task: Pid) -> Option<Self> {
        procfs::status(task.as_raw_pid()).map(Self)
    }

    pub(super) fn ignores(&self, signal: c_int) -> bool {
        has(self.0.sigign, signal) || IGNORED_BY_DEFAULT.contains(&signal) && !has(self.0.sigcgt, signal)
    }

    pub(super) fn catches_traps(&self) -> bool {
        has(self.0.sigcgt, libc::SIGTRAP)
    }

    /// The trap of a breakpoint is never blocked.
    pub(super) fn has_pending_trap(&self) -> bool {
        has(self.0.sigpnd & !self.0.sigblk, libc::SIGTRAP)
    }

    /// Also one that is blocked, or that any thread may take.
    pub(super) fn has_any_trap(&self) -> bool {
        has(self.0.sigpnd | self.0.shdpnd, libc::SIGTRAP)
    }

    pub(super) fn has_ignored_pending(&self) -> bool {
        (1..=64).any(|signal| has(self.0.shdpnd, signal) && self.ignores(signal))
    }
}

fn has(set: u64, signal: c_int) -> bool {
    set & (1 << (signal - 1)) != 0
}

/// Whether the system call of a task has failed with `EINTR`.
pub(super) fn is_interrupted(registers: &Registers) -> bool {
    registers.number() >= 0 && registers.result() == INTERRUPTED
}

/// A call that was restarted. Its task stops at its beginning and at its end.
#[derive(Debug, Clone, Copy)]
pub(super) struct Restarted {
    /// When it times out, and its result then.
    timeout: Option<(Instant, i64)>,
    has_begun: bool,
}

impl Restarted {
    /// Restarts the call of a task if that was interrupted. A signal handler that runs first still makes it fail.
    ///
    /// Returns the call that is to be followed; `earlier` is the one that was.
    pub(super) fn hide(task: Pid, earlier: Option<Self>, filters: KnownFilters) -> io::Result<Option<Self>> {
        let mut registers = Registers::of(task)?;

        // `close` has released its descriptor even if it fails.
        if !is_interrupted(&registers) || !registers.are_of_64_bits() || registers.number() == libc::SYS_close
        {
            return Ok(earlier);
        }

        let call = earlier.unwrap_or_else(|| {
            let timeout = timeout(task, &registers, filters);
            let timeout =
                timeout.and_then(|(time, result)| Some((Instant::now().checked_add(time)?, result)));
            Self { timeout, has_begun: false }
        });
        let result = call.timeout.filter(|_| call.is_overdue()).map(|(_, result)| result);

        registers.set_result(result.unwrap_or(RESTART_CALL));
        registers.store(task)?;
        Ok(result.is_none().then_some(call))
    }

    pub(super) fn has_timeout(&self) -> bool {
        self.timeout.is_some()
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.timeout.is_some_and(|(end, _)| end <= Instant::now())
    }

    /// The call begins or ends. Returns it unless it is over.
    pub(super) fn stopped(self, task: Pid) -> io::Result<Option<Self>> {
        if !self.has_begun {
            return Ok(Some(Self { has_begun: true, ..self }));
        }

        let mut registers = Registers::of(task)?;
        if registers.result() == INTERRUPTED {
            // Another thread may take the signal, and then no further stop would come.
            trace::interrupt(task)?;
            return Ok(Some(Self { has_begun: false, ..self }));
        }

        // Only a repeated `connect` reports its timeout in this way.
        if registers.number() == libc::SYS_connect && registers.result() == -i64::from(libc::EALREADY) {
            registers.set_result(-i64::from(libc::EINPROGRESS));
            registers.store(task)?;
        }
        Ok(None)
    }
}

/// A pause interrupts calls on a real machine, too. So the call fails, whatever stops follow, such as that for `SIGCONT`.
pub(super) fn keep(task: Pid, was_restarted: bool) -> io::Result<()> {
    let mut registers = Registers::of(task)?;
    let is_interrupted =
        registers.result() == INTERRUPTED || was_restarted && registers.result() == RESTART_CALL;
    if registers.number() < 0 || !is_interrupted {
        return Ok(());
    }

    registers.skip_call();
    registers.set_result(INTERRUPTED);
    registers.store(task)
}

/// The timeout of a call, and what it returns after that time.
fn timeout(task: Pid, registers: &Registers, filters: KnownFilters) -> Option<(Duration, i64)> {
    let instruction = registers.instruction() - SYSCALL_INSTRUCTION.len() as u64;
    let arguments = registers.arguments();
    let timespec = |address| {
        let nanoseconds = nanoseconds(trace::read_words(task, address).ok()?)?;
        Some(Duration::from_nanos(nanoseconds.cast_unsigned()))
    };
    let of_socket = |argument: usize, option| {
        if filters.are_exceeded_by(task) {
            return timeout_of_copy(task, arguments[argument] as c_int, option);
        }
        socket_timeout(task, instruction, arguments[argument], option)
    };
    let receiving = || of_socket(0, libc::SO_RCVTIMEO);
    let sending = || of_socket(0, libc::SO_SNDTIMEO);

    let number: c_long = registers.number();
    let (time, error) = match number {
        _ if number == libc::SYS_epoll_pwait || Some(number) == SYS_EPOLL_WAIT => {
            (u64::try_from(arguments[3] as c_int).ok().map(Duration::from_millis), 0)
        }
        libc::SYS_epoll_pwait2 => (timespec(arguments[3]), 0),
        libc::SYS_io_getevents => (timespec(arguments[4]), 0),
        libc::SYS_rt_sigtimedwait => (timespec(arguments[2]), libc::EAGAIN),
        libc::SYS_semtimedop => (timespec(arguments[3]), libc::EAGAIN),
        libc::SYS_io_uring_enter if arguments[3] & (URING_EXTENDED | URING_ABSOLUTE) == URING_EXTENDED => {
            let [_, _, address] = trace::read_words(task, arguments[4]).ok()?;
            (timespec(address.cast_unsigned()), libc::ETIME)
        }
        libc::SYS_accept
        | libc::SYS_accept4
        | libc::SYS_read
        | libc::SYS_readv
        | libc::SYS_recvfrom
        | libc::SYS_recvmsg
        | libc::SYS_recvmmsg => (receiving(), libc::EAGAIN),
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_sendfile
        | libc::SYS_sendto
        | libc::SYS_sendmsg
        | libc::SYS_sendmmsg => (sending(), libc::EAGAIN),
        libc::SYS_splice => (receiving().or_else(|| of_socket(2, libc::SO_SNDTIMEO)), libc::EAGAIN),
        libc::SYS_connect => (sending(), libc::EINPROGRESS),
        _ => return None,
    };
    Some((time?, -i64::from(error)))
}

/// Makes no call in the task. Containers often forbid `pidfd_getfd`; the restarted call then has its whole timeout again.
fn timeout_of_copy(task: Pid, socket: c_int, option: c_int) -> Option<Duration> {
    // Closing the copy of a file would flush it.
    procfs::socket_at(task.as_raw_pid(), socket)?;

    let process = Pid::from_raw(procfs::status(task.as_raw_pid())?.tgid)?;
    let process = pidfd_open(process, PidfdFlags::empty()).ok()?;
    let copy = pidfd_getfd(process, socket, PidfdGetfdFlags::empty()).ok()?;

    let direction = if option == libc::SO_RCVTIMEO { Timeout::Recv } else { Timeout::Send };
    sockopt::socket_timeout(copy, direction).ok()?
}

fn socket_timeout(task: Pid, instruction: u64, socket: u64, option: c_int) -> Option<Duration> {
    const TIMEVAL_BYTES: u64 = size_of::<libc::timeval>() as u64;

    let ask = |process: &mut Borrowed| {
        // The length follows the value.
        let value = process.scratch(2 * TIMEVAL_BYTES as usize);
        let length = value + TIMEVAL_BYTES;
        trace::write_words(task, length, &[TIMEVAL_BYTES.cast_signed()])?;

        process
            .call(libc::SYS_getsockopt, &[socket, libc::SOL_SOCKET as u64, option as u64, value, length])?;
        trace::read_words(task, value)
    };
    let [seconds, microseconds] = Borrowed::with(task, instruction, ask).ok()?.ok()?;

    let nanoseconds = nanoseconds([seconds, microseconds * 1000]).filter(|time| *time > 0)?;
    Some(Duration::from_nanos(nanoseconds.cast_unsigned()))
}
