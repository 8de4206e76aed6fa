//! A process that reads all its clocks repeatedly, and reads the true time from the kernel before and after each
//! reading.
//!
//! So the expected value of each reading is known, even if the process is suspended.

#![allow(unsafe_code, reason = "clocks of the C library, and system calls past it")]

use std::time::Duration;

use machine::clock::{Area, Skew, true_ns as kernel};

/// A function that returns the time.
#[derive(Clone, Copy)]
struct Way {
    name: &'static str,
    area: Option<Area>,
    clock: libc::clockid_t,
    /// The unit of its result, in nanoseconds.
    unit: i64,
}

const fn way(name: &'static str, area: Option<Area>, clock: libc::clockid_t, unit: i64) -> Way {
    Way { name, area, clock, unit }
}

/// The positions of the first and the last reading of `CLOCK_MONOTONIC`, whose drift the clocks between them follow.
const MONOTONIC: [usize; 2] = [5, 10];

const WAYS: [Way; 17] = [
    way("realtime", Some(Area::Wall), libc::CLOCK_REALTIME, 1),
    way("realtime-coarse", Some(Area::Wall), libc::CLOCK_REALTIME_COARSE, 1),
    way("tai", Some(Area::Wall), libc::CLOCK_TAI, 1),
    way("gettimeofday", Some(Area::Wall), libc::CLOCK_REALTIME, 1_000),
    way("time", Some(Area::Wall), libc::CLOCK_REALTIME_COARSE, 1_000_000_000),
    way("monotonic", Some(Area::Monotonic), libc::CLOCK_MONOTONIC, 1),
    way("monotonic-raw", Some(Area::Monotonic), libc::CLOCK_MONOTONIC_RAW, 1),
    way("monotonic-coarse", Some(Area::Monotonic), libc::CLOCK_MONOTONIC_COARSE, 1),
    way("boottime", Some(Area::Monotonic), libc::CLOCK_BOOTTIME, 1),
    way("called boottime", Some(Area::Monotonic), libc::CLOCK_BOOTTIME, 1),
    way("monotonic again", Some(Area::Monotonic), libc::CLOCK_MONOTONIC, 1),
    way("called realtime", Some(Area::Wall), libc::CLOCK_REALTIME, 1),
    way("called gettimeofday", Some(Area::Wall), libc::CLOCK_REALTIME, 1_000),
    way("called time", Some(Area::Wall), libc::CLOCK_REALTIME_COARSE, 1_000_000_000),
    way("rustix", Some(Area::Wall), libc::CLOCK_REALTIME, 1),
    way("process", None, libc::CLOCK_PROCESS_CPUTIME_ID, 1),
    way("thread", None, libc::CLOCK_THREAD_CPUTIME_ID, 1),
];

fn nanoseconds(read: impl FnOnce(*mut libc::timespec)) -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    read(&raw mut time);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

/// A system call as programs make it. A stale last argument could let it pass the filter.
fn call<T>(number: libc::c_long, first: usize, second: *mut T) -> i64 {
    // SAFETY: each caller passes what its call fills.
    unsafe { libc::syscall(number, first, second, 0_u64, 0_u64, 0_u64, 0_u64) }
}

/// The result of a way, in the unit of the function. Some calls of `gettimeofday` request the timezone too.
fn library(way: Way) -> i64 {
    match way.name {
        "gettimeofday" => {
            let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
            let mut zone = [-1_i32; 2];
            // SAFETY: the library fills the structures that are passed; a zone is two integers.
            unsafe { libc::gettimeofday(&raw mut time, (&raw mut zone).cast()) };
            assert_eq!(zone, [0, 0]);
            time.tv_sec * 1_000_000 + time.tv_usec
        }
        "time" => {
            let mut also = 0;
            // SAFETY: the library fills the integer that is passed.
            let time = unsafe { libc::time(&raw mut also) };
            assert_eq!(time, also);
            time
        }
        "called realtime" | "called boottime" => {
            nanoseconds(|time| assert_eq!(call(libc::SYS_clock_gettime, way.clock as usize, time), 0))
        }
        "called gettimeofday" => {
            let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
            call(libc::SYS_gettimeofday, (&raw mut time).expose_provenance(), std::ptr::null_mut::<u8>());
            time.tv_sec * 1_000_000 + time.tv_usec
        }
        #[cfg(target_arch = "x86_64")]
        "called time" => call(libc::SYS_time, 0, std::ptr::null_mut::<u8>()),
        // It asks the kernel where the vDSO is.
        "rustix" => {
            let time = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
            time.tv_sec * 1_000_000_000 + time.tv_nsec
        }
        // SAFETY: the library fills the structure that is passed.
        _ => nanoseconds(|time| assert_eq!(unsafe { libc::clock_gettime(way.clock, time) }, 0)),
    }
}

/// The process: prints a line for each round of readings.
pub(crate) fn read_for_ever() {
    for number in 0..u64::MAX {
        let readings = WAYS.map(|way| [kernel(way.clock), library(way), kernel(way.clock)]);
        println!("\n{}", serde_json::json!(Round { number, readings }));
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// The readings of one round.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct Round {
    pub(crate) number: u64,
    /// For each way the true time before it, its result, and the true time after it.
    pub(crate) readings: [[i64; 3]; WAYS.len()],
}

impl Round {
    /// The last complete round of a log.
    pub(crate) fn last(log: &str) -> Option<Self> {
        log.lines().rev().find_map(|line| serde_json::from_str(line).ok())
    }

    /// The first reading that a process with these clocks cannot have, if there is one.
    pub(crate) fn wrong(&self, skew: impl Fn(Area) -> Skew) -> Option<String> {
        WAYS.iter().zip(&self.readings).find_map(|(way, &[before, shown, after])| {
            let skew = way.area.map(&skew).unwrap_or_default();
            // A strobe may change between the two true times.
            let side = if skew.period_ns == 0 { 0 } else { after - before };
            let (first, last) = match way.area {
                Some(Area::Monotonic) if skew.rate != 0 => {
                    (self.readings[MONOTONIC[0]][0], self.readings[MONOTONIC[1]][2])
                }
                _ => (before, after),
            };
            let ends = [before + skew.apply(first) - first, after + skew.apply(last) - last];
            let least = (ends[0].min(ends[1]) - side) / way.unit;
            let most = (ends[0].max(ends[1]) + side) / way.unit;
            (!(least..=most).contains(&shown))
                .then(|| format!("{}: {shown} is not in {least}..={most}, {skew:?}", way.name))
        })
    }
}

/// The maximum effect of a very slow drift.
const SLOW_DRIFT: i64 = 1_000_000_000;

/// The process: several threads read the time of day at full speed, and report every time that has neither of two
/// offsets.
pub(crate) fn watch_two_offsets(offsets: [i64; 2]) {
    std::thread::scope(|threads| {
        for _ in 0..3 {
            threads.spawn(|| {
                let way = WAYS[0];
                for reading in 0..u64::MAX {
                    let before = kernel(way.clock);
                    let shown: [i64; 32] = std::array::from_fn(|_| library(way));
                    let after = kernel(way.clock);
                    let fits = |shown: i64| {
                        offsets
                            .iter()
                            .any(|offset| (before + offset..=after + offset + SLOW_DRIFT).contains(&shown))
                    };
                    if let Some(mixture) = shown.into_iter().find(|&shown| !fits(shown)) {
                        println!("\nmixture {}", mixture - before);
                    }
                    if reading % 1_000 == 999 {
                        println!("\nbatch");
                    }
                }
            });
        }
    });
}
