//! The system calls that read a clock or have an absolute deadline, and the seccomp filter that stops them for the guardian.
//!
//! One table serves both, so every stop is understood. All other calls run at full speed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use libc::{c_int, c_long, clockid_t};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, sock_filter,
};

use super::timers::TimerKind;
use crate::clock::Area;
use crate::clock::system::UNFILTERED;
use crate::tracer::borrowed::Borrowed;
use crate::tracer::x86_64::{ARCHITECTURE, AUDIT_ARCHITECTURE, Registers, SYS_TIME};

/// It has this number on all processors, since Linux 6.7.
const SYS_FUTEX_WAIT: c_long = 455;
/// The bits of a futex operation that say what it does, and with which clock.
const FUTEX_MASK: c_int = !libc::FUTEX_PRIVATE_FLAG;
/// The offset of the architecture in what a filter reads.
const ARCHITECTURE_OFFSET: u32 = 4;

/// One of the clocks that faults change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Clock {
    pub(super) id: clockid_t,
    pub(super) area: Area,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Call {
    Read(Clock, Form),
    /// With the position of the argument that points to its deadline.
    Wait(Clock, usize),
    /// Sets a timer to an absolute time. The clock belongs to the timer.
    Arm(TimerKind),
}

/// How a call returns the time.
#[derive(Debug, Clone, Copy)]
pub(super) enum Form {
    ClockGettime,
    Gettimeofday,
    Time,
}

/// A system call whose arguments have certain bits.
struct Pattern {
    number: c_long,
    bits: Option<Bits>,
    more_bits: Option<Bits>,
    call: Call,
}

#[derive(Clone, Copy)]
struct Bits {
    argument: u8,
    mask: c_int,
    value: c_int,
}

pub(super) struct Filter {
    clocks: Vec<Clock>,
    patterns: Vec<Pattern>,
    program: BpfProgram,
}

impl Filter {
    pub(super) fn new(areas: &[Area]) -> Self {
        let of_area = |&area: &Area| area.clocks().iter().map(move |&id| Clock { id, area });
        let clocks = Vec::from_iter(areas.iter().flat_map(of_area));

        let absolute = Bits { argument: 1, mask: libc::TIMER_ABSTIME, value: libc::TIMER_ABSTIME };
        let mut patterns = Vec::from_iter(clocks.iter().flat_map(|clock| patterns_of(*clock, absolute)));
        for kind in [TimerKind::Descriptor, TimerKind::Posix] {
            patterns.push(Pattern::new(kind.set_call(), Some(absolute), Call::Arm(kind)));
        }

        let program = compile(&patterns).expect("invariant: the patterns are valid");
        Self { clocks, patterns, program }
    }

    pub(super) fn clock(&self, id: clockid_t) -> Option<Clock> {
        self.clocks.iter().copied().find(|clock| clock.id == id)
    }

    /// What a task is about to do. `None` if a filter of the program itself has stopped it.
    pub(super) fn call(&self, registers: &Registers) -> Option<Call> {
        let arguments = registers.arguments();
        let has = |bits: Bits| arguments[usize::from(bits.argument)] as c_int & bits.mask == bits.value;

        let mut patterns = self.patterns.iter().filter(|pattern| pattern.number == registers.number());
        patterns.find(|pattern| pattern.all_bits().all(has)).map(|pattern| pattern.call)
    }

    /// Installs the filter in a process with one thread. All its descendants inherit it.
    pub(super) fn install(&self, process: &mut Borrowed, memory: &File) -> io::Result<()> {
        let instructions = self.program.iter().flat_map(|sock_filter { code, jt, jf, k }| {
            [&code.to_ne_bytes()[..], &[*jt, *jf], &k.to_ne_bytes()].concat()
        });
        let instructions = Vec::from_iter(instructions);

        // A `sock_fprog` with their number and address comes first.
        let header_bytes = size_of::<libc::sock_fprog>();
        let address = process.scratch(header_bytes + instructions.len());
        let header = [self.program.len() as u64, address + header_bytes as u64].map(u64::to_le_bytes);
        memory.write_all_at(&[header.concat(), instructions].concat(), address)?;

        // Without the flag, kernels before 5.16 slow the process down against speculation attacks. gVisor refuses it.
        match Self::set(process, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW, address) {
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => Self::set(process, 0, address),
            installed => installed,
        }
    }

    fn set(process: &mut Borrowed, flags: u64, address: u64) -> io::Result<()> {
        let arguments = [libc::SECCOMP_SET_MODE_FILTER.into(), flags, address];
        match process.call(libc::SYS_seccomp, &arguments) {
            // Only root may keep the privileges of setuid programs, which others lose anyway while they are traced.
            Err(error) if error.raw_os_error() == Some(libc::EACCES) => {
                process.call(libc::SYS_prctl, &[libc::PR_SET_NO_NEW_PRIVS as u64, 1])?;
                process.call(libc::SYS_seccomp, &arguments).map(drop)
            }
            installed => installed.map(drop),
        }
    }
}

fn patterns_of(clock: Clock, absolute: Bits) -> Vec<Pattern> {
    let named_in = |argument| Some(Bits { argument, mask: !0, value: clock.id });
    let read = |number, bits, form| Pattern::new(number, bits, Call::Read(clock, form));
    let wait = |number, bits, deadline| Pattern::new(number, bits, Call::Wait(clock, deadline));
    let futex = |value| wait(libc::SYS_futex, Some(Bits { argument: 1, mask: FUTEX_MASK, value }), 3);

    let mut patterns = vec![
        read(libc::SYS_clock_gettime, named_in(0), Form::ClockGettime),
        Pattern { more_bits: Some(absolute), ..wait(libc::SYS_clock_nanosleep, named_in(0), 2) },
    ];
    if clock.id == clock.area.clock() {
        let flag = if clock.area == Area::Wall { libc::FUTEX_CLOCK_REALTIME } else { 0 };
        let operations = [libc::FUTEX_WAIT_BITSET, libc::FUTEX_WAIT_REQUEUE_PI, libc::FUTEX_LOCK_PI2];
        patterns.extend(operations.map(|operation| futex(operation | flag)));
        patterns.push(wait(libc::SYS_futex_waitv, named_in(4), 3));
        patterns.push(wait(SYS_FUTEX_WAIT, named_in(5), 4));
    }

    match clock.id {
        libc::CLOCK_REALTIME => patterns.extend([
            read(libc::SYS_gettimeofday, None, Form::Gettimeofday),
            futex(libc::FUTEX_LOCK_PI),
            wait(libc::SYS_mq_timedsend, None, 4),
            wait(libc::SYS_mq_timedreceive, None, 4),
        ]),
        libc::CLOCK_REALTIME_COARSE => patterns.extend(SYS_TIME.map(|number| read(number, None, Form::Time))),
        _ => {}
    }
    patterns
}

impl Pattern {
    fn new(number: c_long, bits: Option<Bits>, call: Call) -> Self {
        Self { number, bits, more_bits: None, call }
    }

    fn all_bits(&self) -> impl Iterator<Item = Bits> {
        self.bits.into_iter().chain(self.more_bits)
    }

    fn rule(&self) -> Result<SeccompRule, BackendError> {
        let differs = |argument, value| {
            SeccompCondition::new(argument, SeccompCmpArgLen::Qword, SeccompCmpOp::Ne, value)
        };
        let has = |Bits { argument, mask, value }| {
            let comparison = SeccompCmpOp::MaskedEq(mask.cast_unsigned().into());
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value.cast_unsigned().into())
        };

        let mut conditions = self.all_bits().map(has).collect::<Result<Vec<_>, _>>()?;
        conditions.push(match self.call {
            Call::Wait(_, deadline) => differs(deadline as u8, 0)?,
            Call::Read(..) | Call::Arm(_) => differs(5, UNFILTERED)?,
        });
        SeccompRule::new(conditions)
    }
}

fn compile(patterns: &[Pattern]) -> Result<BpfProgram, BackendError> {
    let mut rules: BTreeMap<c_long, Vec<SeccompRule>> = BTreeMap::new();
    for pattern in patterns {
        rules.entry(pattern.number).or_default().push(pattern.rule()?);
    }
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::Trace(0), ARCHITECTURE)?;

    // The library would kill 32-bit programs.
    let instruction = |code: u32, jt, k| sock_filter { code: code as u16, jt, jf: 0, k };
    let mut program = vec![
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, ARCHITECTURE_OFFSET),
        instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 1, AUDIT_ARCHITECTURE),
        instruction(libc::BPF_RET | libc::BPF_K, 0, libc::SECCOMP_RET_ALLOW),
    ];
    program.extend(BpfProgram::try_from(filter)?);
    Ok(program)
}
