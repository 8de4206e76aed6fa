//! How many runs of a campaign go at once: the number of `--jobs`, or as many as the [`Capacity`] of the machine allows.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use campaign::{PlannedRun, RunResult};
use history::RunPaths;
use machine::procfs;
use machine::resources::{Resources, TreeUsage};
use parking_lot::Mutex;

use super::capacity::{Capacity, Demand, MOST_RUNS_PER_CPU, RunSample, Sample};
use super::timing;
use crate::files;
use crate::plan::arguments::Arguments;

/// The time between samples. The first ones come sooner, because further runs wait for them.
const PERIOD: Duration = Duration::from_secs(1);
const FIRST_PERIOD: Duration = Duration::from_millis(250);

/// The value of `--jobs`.
#[derive(Debug, Clone, Copy)]
pub struct Jobs(pub Option<NonZeroUsize>);

impl Jobs {
    /// The runs at once that an estimate assumes.
    pub fn usual(self) -> usize {
        self.0.map_or_else(cpus, NonZeroUsize::get)
    }

    pub fn most(self) -> usize {
        self.0.map_or_else(|| MOST_RUNS_PER_CPU * cpus(), NonZeroUsize::get)
    }
}

/// It is limited by the affinity and the quota of the process.
pub(super) fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

/// Measures the machine and the runs, and says whether another run may start.
pub(super) struct Admission {
    jobs: Jobs,
    began: Instant,
    /// The pid and the store of each run that has a process.
    processes: Mutex<BTreeMap<u32, (i32, PathBuf)>>,
    state: Mutex<AdmissionState>,
}

struct AdmissionState {
    capacity: Capacity,
    next_sample: Duration,
    /// The run that waits for room. It takes long to find its demand.
    waiting: Option<(u32, Demand)>,
    /// The runs at once for which there was room at the last decision.
    at_once: usize,
    /// The sum of that number over the time until the last decision, and that time.
    job_time: Duration,
    decided: Duration,
}

impl Admission {
    pub(super) fn new(jobs: Jobs) -> Self {
        let state = AdmissionState {
            capacity: Capacity::new(cpus()),
            next_sample: Duration::ZERO,
            waiting: None,
            at_once: jobs.usual(),
            job_time: Duration::ZERO,
            decided: Duration::ZERO,
        };
        Self { jobs, began: Instant::now(), processes: Mutex::default(), state: Mutex::new(state) }
    }

    /// Takes a sample if one is due, and returns the time until the next.
    pub(super) fn measure(&self) -> Duration {
        if self.jobs.0.is_some() {
            return PERIOD;
        }
        if self.began.elapsed() >= self.state.lock().next_sample {
            let sample = self.sample();
            let mut state = self.state.lock();
            state.next_sample = sample.time + sample.time.clamp(FIRST_PERIOD, PERIOD);
            state.capacity.observe(sample);
        }
        self.state.lock().next_sample.saturating_sub(self.began.elapsed())
    }

    fn sample(&self) -> Sample {
        let processes = self.processes.lock().clone();
        let of_run = |(run, (pid, store)): (u32, (i32, PathBuf))| {
            (run, RunSample { usage: TreeUsage::of(pid), has_load: has_load(&store) })
        };

        // A run that ends in between is missed once, and never counted twice.
        let of_ended = procfs::cpu_time(procfs::own_pid()).unwrap_or_default();
        let runs = BTreeMap::from_iter(processes.into_iter().map(of_run));
        let own_cpu_time = of_ended + runs.values().map(|run| run.usage.cpu_time).sum::<Duration>();

        Sample { resources: Resources::read(), time: self.began.elapsed(), own_cpu_time, runs }
    }

    /// Whether the run may start beside so many others, which are fewer than the [`Self::limit`]. If so, it counts until [`Self::end`].
    pub(super) fn admits(&self, run: &PlannedRun, is_on_existing_cluster: bool, running: usize) -> bool {
        if self.jobs.0.is_some() {
            return true;
        }

        let mut state = self.state.lock();
        let waiting = state.waiting.take().filter(|(number, _)| *number == run.run);
        let demand = waiting.map_or_else(|| demand(run, is_on_existing_cluster), |(_, demand)| demand);
        let has_room = state.capacity.has_room_for(&demand);

        if has_room {
            let at_once = state.at_once.max(running + 1);
            state.set_at_once(at_once, self.began.elapsed());
            state.capacity.start(run.run, demand);
            return true;
        }

        // A run that waits to be alone says nothing about the machine.
        if demand.most_at_once > running {
            state.set_at_once(running, self.began.elapsed());
        }
        state.waiting = Some((run.run, demand));
        false
    }

    /// Notes that no run may start beside so many.
    pub(super) fn refuse(&self, running: usize) {
        self.state.lock().set_at_once(running, self.began.elapsed());
    }

    /// The most runs at once at present.
    pub(super) fn limit(&self) -> usize {
        self.jobs.0.map_or_else(|| self.state.lock().capacity.limit(), NonZeroUsize::get)
    }

    /// The time of all jobs within the budget, if another run starts beside so many and their number then stays.
    pub(super) fn job_time(&self, budget: Duration, running: usize) -> Duration {
        if let Some(jobs) = self.jobs.0 {
            return budget.saturating_mul(jobs.get().try_into().unwrap_or(u32::MAX));
        }
        let state = self.state.lock();
        state.job_time_until(budget, state.at_once.max(running + 1))
    }

    pub(super) fn watch(&self, run: &PlannedRun, pid: u32, store: PathBuf) {
        self.processes.lock().insert(run.run, (pid.cast_signed(), store));
    }

    /// Returns the new limit, if the run has waited for CPUs and fewer runs start from now on.
    pub(super) fn learn(&self, result: &RunResult) -> Option<usize> {
        let capacity = &mut self.state.lock().capacity;
        if result.was_starved() {
            return capacity.lower_after_starvation(result.run);
        }
        capacity.lower_after_wait(result.run, result.starved_share?)
    }

    pub(super) fn end(&self, run: &PlannedRun) {
        self.processes.lock().remove(&run.run);
        self.state.lock().capacity.end(run.run);
    }
}

impl AdmissionState {
    fn set_at_once(&mut self, at_once: usize, now: Duration) {
        self.job_time = self.job_time_until(now, self.at_once);
        self.decided = now;
        self.at_once = at_once;
    }

    fn job_time_until(&self, time: Duration, at_once: usize) -> Duration {
        let jobs = at_once.try_into().unwrap_or(u32::MAX);
        self.job_time.saturating_add(time.saturating_sub(self.decided).saturating_mul(jobs))
    }
}

fn demand(run: &PlannedRun, is_on_existing_cluster: bool) -> Demand {
    // A description can ask for the check too, and only the plan shows that.
    let judges_times = || {
        let plan = Arguments::parse(&run.arguments).ok().and_then(|arguments| arguments.plan().ok());
        plan.is_some_and(|plan| plan.options.availability.is_some())
    };

    let most_at_once = if is_on_existing_cluster || timing::runs_alone(run) {
        1
    } else if judges_times() {
        cpus()
    } else {
        usize::MAX
    };
    Demand { target: run.cell.target.clone(), most_at_once, is_crash_test: run.sweep.is_some() }
}

/// Whether the history of the run in this store has a line after its header.
fn has_load(store: &Path) -> bool {
    let mut histories =
        files::folders(store).filter_map(|run| File::open(RunPaths::new(run).history_plain()).ok());
    histories.any(|history| BufReader::new(history).lines().nth(1).is_some())
}
