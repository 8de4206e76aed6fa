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
use rustix::process::Pid;

use super::borrowed::Borrowed;
use super::x86_64::{Registers, SYS_EPOLL_WAIT, SYSCALL_INSTRUCTION};
use crate::clock::{RESTART_CALL, nanoseconds};
use crate::tracer::trace;

const INTERRUPTED: i64 = -(libc::EINTR as i64);
const IGNORED_BY_DEFAULT: [c_int; 4] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];
/// Flags of `io_uring_enter`: its fifth argument has a timeout, and that is absolute.
const URING_EXTENDED: u64 = 1 << 3;
const URING_ABSOLUTE: u64 = 1 << 5;

/// What a process does with its signals. Each is a set with one bit for a signal.
pub(super) struct Signals {
    ignored: u64,
    caught: u64,
    /// Those that any of its threads may take.
    shared: u64,
    /// Those that wait for this thread.
    own: u64,
}

impl Signals {
    pub(super) fn of(task: Pid) -> Option<Self> {
        let status = std::fs::read(format!("/proc/{task}/status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let set = |name: &str| {
            let digits = status.lines().find_map(|line| line.strip_prefix(name))?;
            u64::from_str_radix(digits.trim(), 16).ok()
        };
        Some(Self {
            ignored: set("SigIgn:")?,
            caught: set("SigCgt:")?,
            shared: set("ShdPnd:")?,
            own: set("SigPnd:")?,
        })
    }

    pub(super) fn ignores(&self, signal: c_int) -> bool {
        let bit = 1 << (signal - 1);
        self.ignored & bit != 0 || IGNORED_BY_DEFAULT.contains(&signal) && self.caught & bit == 0
    }

    pub(super) fn has_pending_trap(&self) -> bool {
        self.own & (1 << (libc::SIGTRAP - 1)) != 0
    }

    pub(super) fn has_ignored_pending(&self) -> bool {
        (1..=64).any(|signal| self.shared & (1 << (signal - 1)) != 0 && self.ignores(signal))
    }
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
    pub(super) fn hide(task: Pid, earlier: Option<Self>) -> io::Result<Option<Self>> {
        let mut registers = Registers::of(task)?;

        // `close` has released its descriptor even if it fails.
        if registers.number() < 0
            || !registers.are_of_64_bits()
            || registers.number() == libc::SYS_close
            || registers.result() != INTERRUPTED
        {
            return Ok(earlier);
        }

        let call = earlier.unwrap_or_else(|| {
            let timeout = timeout(task, &registers);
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
fn timeout(task: Pid, registers: &Registers) -> Option<(Duration, i64)> {
    let instruction = registers.instruction() - SYSCALL_INSTRUCTION.len() as u64;
    let arguments = registers.arguments();
    let timespec = |address| {
        let nanoseconds = nanoseconds(trace::read_words(task, address).ok()?)?;
        Some(Duration::from_nanos(nanoseconds.cast_unsigned()))
    };
    let of_socket = |argument: usize, option| socket_timeout(task, instruction, arguments[argument], option);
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
