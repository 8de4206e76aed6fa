//! `shakedown crashes`: records a cluster, and starts it from the states that a crash could have left.
//!
//! A server may have its paths and addresses in its data, so a state is only ever started where it was recorded.
//! Each *job* therefore has a cluster and a recording of its own. They share the classes and the findings.
//!
//! Start reading at `job`. It uses `recording`, takes states from the `queue`, gives each a `trial`, and passes
//! what `judging` finds to `triage`, until its `budget` ends.

mod budget;
mod catch_up;
mod controls;
mod cut_history;
mod damage;
mod failure;
mod finding;
mod job;
mod judging;
mod nodes;
mod pid_files;
mod queue;
mod recording;
mod refusals;
mod requests;
mod restore;
mod set_up_files;
mod start_script;
mod steps;
mod tally;
mod triage;
mod trial;

use std::fs;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use history::RunPaths;
use internal::text::count;
use judge::crash_test::Sweep;
use machine::shortage;
use parking_lot::Mutex;
use targets::CrashPolicy;
use tokio::sync::watch;

use self::budget::CLOSING_TIME;
use self::set_up_files::SetUpFiles;
use self::tally::Tally;
use crate::load::limits::FoundLimits;
use crate::load::stop::{Reason, Stop};
use crate::plan::Plan;
use crate::plan::binary::Binaries;
use crate::print::with_causes;
use crate::progress::Progress;
use crate::store::{Record, SweepOptions, write_json};

/// The folder of the run directory in which the jobs work. It is removed at the end.
const JOBS_FOLDER: &str = "jobs";
const POLL_PERIOD: Duration = Duration::from_millis(20);
/// Clusters that mostly wait for timeouts get up to so many jobs for each core.
const MOST_JOBS_PER_CORE: usize = 4;
/// Another job is added while the machine uses less than this share of its cores, over this time.
const BUSY_SHARE: f64 = 0.75;
const BUSY_PERIOD: Duration = Duration::from_secs(2);
const BAR_CHARS: usize = 20;

/// The context of an error before the first cluster served.
#[derive(Debug, thiserror::Error)]
#[error("the cluster did not start")]
pub(crate) struct NotStarted;

/// What all jobs share.
struct Shared<'a> {
    plan: &'a Plan,
    options: SweepOptions,
    policy: CrashPolicy,
    binaries: &'a Binaries,
    record: &'a Record,
    paths: &'a RunPaths,
    progress: &'a Progress,
    tally: Mutex<Tally>,
    /// What the first set-up has written outside the directory of its job. Each job can overwrite it.
    set_up_files: SetUpFiles,
    /// After [`Reason::LoadComplete`] no further state begins.
    stop: Stop,
    /// The number of the next recording.
    recordings: AtomicU64,
    /// The jobs that have a recording, and try its states.
    sweeping: AtomicUsize,
    /// Set by the first job while its cluster runs, if there is room for a second one.
    room: OnceLock<Room>,
    /// Whether a second cluster could start beside it.
    can_share_machine: OnceLock<bool>,
    /// What the first job has found, if values or names of keys are varied.
    limits: OnceLock<FoundLimits>,
    /// That of the first job. It holds for the others until they have their own.
    quick_limit: OnceLock<Duration>,
    /// When the first recording had passed its controls.
    began: OnceLock<Instant>,
    /// The start of the budget.
    opened: Instant,
}

/// What limits the number of jobs.
#[derive(Clone, Copy)]
struct Room {
    most_jobs: usize,
    recording_time: Duration,
}

/// Sweeps, and writes `crashes.json`. An error of the sweep is in that file, unless it is [`NotStarted`] and the
/// plan can be tried with more nodes.
pub(crate) fn sweep(
    plan: &Plan,
    binaries: &Binaries,
    paths: &RunPaths,
    record: &Record,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let shared = Shared {
        plan,
        options: plan.sweep.expect("invariant: it is the plan of a sweep"),
        policy: plan.target.crash_policy(&record.info.target_version),
        binaries,
        record,
        paths,
        progress,
        tally: Mutex::default(),
        set_up_files: SetUpFiles::default(),
        stop: Stop::default(),
        recordings: AtomicU64::new(0),
        sweeping: AtomicUsize::new(0),
        room: OnceLock::new(),
        can_share_machine: OnceLock::new(),
        limits: OnceLock::new(),
        quick_limit: OnceLock::new(),
        began: OnceLock::new(),
        opened: Instant::now(),
    };
    shared.store()?;
    crate::files::write(&paths.nemesis(), "")?;

    let result = shared.run_jobs(interrupted);
    machine::disk::tree::remove(&paths.dir.join(JOBS_FOLDER))?;

    // Any other error may be its consequence.
    let result = shortage::first().map_or(result, |shortage| Err(shortage.resource.into()));
    let error = match result {
        Err(error) if error.is::<NotStarted>() && plan.with_usual_nodes().is_some() => return Err(error),
        result => result.err().map(|error| with_causes(&error)),
    };
    shared.tally.lock().finish(error);
    shared.store()
}

impl Shared<'_> {
    fn run_jobs(&self, interrupted: &watch::Receiver<bool>) -> anyhow::Result<()> {
        thread::scope(|scope| {
            let work = |number| job::work(self, number).inspect_err(|_| self.stop.request(Reason::Broken));
            let mut jobs = vec![scope.spawn(move || work(0))];
            let mut usage = CpuUsage::now();
            let mut shown = Instant::now();

            while !jobs.iter().all(ScopedJoinHandle::is_finished) {
                thread::sleep(POLL_PERIOD);

                if *interrupted.borrow() && !self.stop.has(Reason::Interrupted) {
                    self.stop.request(Reason::Interrupted);
                    self.note_interrupt();
                }
                if shortage::first().is_some() && !self.stop.has(Reason::Broken) {
                    self.stop.request(Reason::Broken);
                }
                if self.night_left() < CLOSING_TIME && !self.stop.is_load_over() {
                    self.stop.request(Reason::LoadComplete);
                }

                for number in jobs.len()..self.wanted_jobs(jobs.len(), &mut usage) {
                    jobs.push(scope.spawn(move || work(number)));
                }
                let is_shown = self.began.get().is_some() || self.opened.elapsed() > self.budget();
                if is_shown && shown.elapsed() >= self.progress.period() {
                    self.progress.update(self.activity(), &self.progress_bar());
                    shown = Instant::now();
                    // The last time reports an error.
                    let _not_stored = self.store();
                }
            }

            let results =
                jobs.into_iter().map(|job| job.join().map_err(|_| anyhow::anyhow!("a job panicked"))?);
            results.collect::<Vec<_>>().into_iter().collect()
        })
    }

    fn note_interrupt(&self) {
        let mut tally = self.tally.lock();
        tally.sweep.was_interrupted = true;
        match self.began.get() {
            Some(_) => {
                tally.remark("The crash test was interrupted before the end of its budget.".to_owned())
            }
            None => tally.untested("The crash test was interrupted before it tried a state.".to_owned()),
        }
    }

    fn wanted_jobs(&self, running: usize, usage: &mut CpuUsage) -> usize {
        let Some(room) = self.room.get().filter(|_| !self.stop.is_load_over()) else { return running };
        match (self.can_share_machine.get(), self.options.jobs) {
            (None | Some(false), _) => return 2,
            (Some(true), Some(_)) => return room.most_jobs,
            (Some(true), None) => {}
        }

        // A recording uses the machine less than the trials after it.
        let mut wanted = cores();
        if self.sweeping.load(Ordering::Relaxed) < running {
            *usage = CpuUsage::now();
        } else if usage.time.elapsed() >= BUSY_PERIOD {
            let share = std::mem::replace(usage, CpuUsage::now()).busy_cores() / cores() as f64;
            if share < BUSY_SHARE && self.time_left() > 2 * room.recording_time {
                wanted = (running as f64 / share.max(0.5)).ceil() as usize;
            }
        }
        wanted.min(room.most_jobs)
    }

    /// The room for jobs like the first one; `None` if there is none for a second one.
    fn room_for(&self, memory_bytes: u64, recording_time: Duration) -> Option<Room> {
        let fitting = 1 + history::spare_memory_bytes() / memory_bytes.max(1);
        let most_jobs = match self.options.jobs {
            Some(jobs) => jobs as usize,
            None if self.time_left() < recording_time => 1,
            None => (MOST_JOBS_PER_CORE * cores()).min(fitting.min(SweepOptions::MOST_JOBS.into()) as usize),
        };
        (most_jobs > 1).then_some(Room { most_jobs, recording_time })
    }

    fn activity(&self) -> &'static str {
        match self.began.get() {
            None => "Recording",
            Some(_) if self.tally.lock().is_investigating() => "Confirming",
            Some(_) => "Testing",
        }
    }

    fn progress_bar(&self) -> String {
        let sweep = self.tally.lock().summary();

        format!(
            "{}{}, {} of {} kinds, {}{}",
            bar(self.time_left(), self.budget()),
            count(sweep.total(|row| row.states) as usize, "state"),
            sweep.total(|row| row.classes_tried),
            sweep.total(|row| row.classes),
            count(sweep.findings.len(), "finding"),
            self.overrun(),
        )
    }

    /// Why the sweep goes on after its budget, after a semicolon.
    fn overrun(&self) -> String {
        let over_s = self.opened.elapsed().saturating_sub(self.budget()).as_secs();
        if over_s == 0 {
            return String::new();
        }

        let has_waited = !self.time_left().is_zero();
        let tally = self.tally.lock();
        let reason = if has_waited || tally.is_investigating() {
            "for failing states"
        } else if tally.sweep.has_lacked_states || self.began.get().is_none() {
            "to reach ten states"
        } else {
            "to finish its last state"
        };
        format!("; {over_s} s over budget {reason}")
    }

    /// Writes what is known so far, so that a sweep that is killed keeps its findings.
    fn store(&self) -> anyhow::Result<()> {
        let tally = self.tally.lock();
        let sweep = Sweep {
            budget_ms: self.options.budget_ms,
            recording_ms: self.recording_time().as_millis() as u64,
            elapsed_ms: self.elapsed().as_millis() as u64,
            ..tally.summary()
        };
        write_json(&Sweep::path(self.paths), &sweep)
    }
}

/// The used share of the budget, before a blank. Without time left the end is not known, so there is no bar.
fn bar(left: Duration, budget: Duration) -> String {
    if left.is_zero() {
        return String::new();
    }

    let open = (left.div_duration_f64(budget).min(1.0) * BAR_CHARS as f64).ceil() as usize;
    format!("[{:BAR_CHARS$}] ", "=".repeat(BAR_CHARS - open))
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The CPU time that the whole machine had used at a time.
struct CpuUsage {
    time: Instant,
    seconds: Option<f64>,
}

impl CpuUsage {
    fn now() -> Self {
        Self { time: Instant::now(), seconds: Self::read() }
    }

    /// User, nice and system time, in hundredths of a second; see `proc_stat(5)`.
    fn read() -> Option<f64> {
        let stat = fs::read_to_string("/proc/stat").ok()?;
        let ticks = stat.split_whitespace().skip(1).take(3).map(|field| field.parse::<f64>().ok());
        Some(ticks.sum::<Option<f64>>()? / 100.0)
    }

    /// How many cores were busy since; all of them if that is unknown.
    fn busy_cores(&self) -> f64 {
        let used = Self::read().zip(self.seconds).map(|(now, then)| now - then);
        used.map_or(f64::INFINITY, |seconds| seconds / self.time.elapsed().as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bar_is_never_full() {
        let bars = [90_000, 30_000, 1, 0].map(|ms| bar(Duration::from_millis(ms), Duration::from_secs(60)));
        assert_eq!(
            bars,
            ["[                    ] ", "[==========          ] ", "[=================== ] ", ""]
        );
    }
}
