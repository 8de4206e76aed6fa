//! Whether the machine has room for another run of a campaign without `--jobs`.
//!
//! The answer follows from [`Sample`]s alone: nothing here reads a file or a clock. No run is ever stopped to make room.
//! `docs/design/campaigns.md` has the rules and their reasons.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use machine::resources::{Resources, TreeUsage};

/// Disks and timers are not measured, so even runs that need no CPU have a limit.
pub(super) const MOST_RUNS_PER_CPU: usize = 4;
/// The CPUs that a run is taken to need until its target has been measured. It is less than one, so that a machine that is
/// nearly idle gets a run for each CPU.
const UNMEASURED_CPUS: f64 = 0.75;
const UNMEASURED_MEMORY_BYTES: u64 = 1 << 30;
const UNMEASURED_TASKS: u64 = 200;
/// A history grows until its check, so a run may need more memory than any has had so far.
const GROWTH: f64 = 1.5;

/// How many clusters may start or recover together, besides those that are known to be starting.
const SIMULTANEOUS_PEAKS: f64 = 2.0;
/// The least and the greatest share of the CPUs that stays free for them.
const LEAST_RESERVE: f64 = 0.3;
const GREATEST_RESERVE: f64 = 0.4;

/// The times over which the present use and a peak are averaged.
const PRESENT: Duration = Duration::from_secs(6);
const PEAK: Duration = Duration::from_secs(2);
/// The time of load after which a target counts as measured.
const MEASURED: Duration = Duration::from_secs(2);

/// A run that has lost this share of its time to other processes has too many neighbours.
const LONG_WAIT_SHARE: f64 = 0.25;
/// After such a run, one more run at once is allowed each time that this has passed.
const RELIEF: Duration = Duration::from_mins(2);

/// The machine and the runs at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    /// Since the start of the campaign.
    pub(super) time: Duration,
    pub(super) resources: Resources,
    /// The CPU time of the campaign and all its runs, also those that have ended.
    pub(super) own_cpu_time: Duration,
    /// By the number of the run.
    pub(super) runs: BTreeMap<u32, RunSample>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RunSample {
    pub(super) usage: TreeUsage,
    /// Whether its cluster has started, and its clients have begun.
    pub(super) has_load: bool,
}

/// A run, as far as it matters to its neighbours.
#[derive(Debug, Clone)]
pub(super) struct Demand {
    pub(super) target: String,
    /// The most runs at once while it runs, with itself.
    pub(super) most_at_once: usize,
    /// A crash test starts clusters all the time, so its use of CPUs says little about other runs.
    pub(super) is_crash_test: bool,
}

struct Started {
    demand: Demand,
    has_load: bool,
    /// The most runs at once that it has seen, with itself.
    at_once: usize,
    /// Whether a crash test was among them.
    has_seen_crash_test: bool,
}

/// What the runs of one target have used.
#[derive(Default)]
struct Measured {
    load_time: Duration,
    load_cpu_time: Duration,
    peak_cpus: f64,
    peak_memory_bytes: u64,
    peak_tasks: u64,
}

/// What one run of a target is expected to use.
struct Needs {
    usual_cpus: f64,
    peak_cpus: f64,
    memory_bytes: u64,
    tasks: u64,
}

pub(super) struct Capacity {
    cpus: usize,
    /// Those of the [`PRESENT`], the oldest first.
    samples: VecDeque<Sample>,
    running: BTreeMap<u32, Started>,
    targets: BTreeMap<String, Measured>,
    /// The most runs at once after a run has waited for CPUs, and since when.
    lowered: Option<(usize, Duration)>,
}

impl Capacity {
    pub(super) fn new(cpus: usize) -> Self {
        Self {
            cpus,
            samples: VecDeque::new(),
            running: BTreeMap::new(),
            targets: BTreeMap::new(),
            lowered: None,
        }
    }

    pub(super) fn observe(&mut self, sample: Sample) {
        while self.samples.get(1).is_some_and(|second| second.time + PRESENT <= sample.time) {
            self.samples.pop_front();
        }
        let previous = self.samples.back().cloned().unwrap_or_default();
        self.samples.push_back(sample.clone());

        for (run, now) in &sample.runs {
            let peak_cpus = self.cpus_of(*run, PEAK);
            let Some(started) = self.running.get_mut(run) else { continue };
            let measured = self.targets.entry(started.demand.target.clone()).or_default();
            measured.peak_memory_bytes = measured.peak_memory_bytes.max(now.usage.memory_bytes);
            measured.peak_tasks = measured.peak_tasks.max(now.usage.tasks);

            if !started.demand.is_crash_test {
                measured.peak_cpus = measured.peak_cpus.max(peak_cpus);
                if let Some(then) = previous.runs.get(run).filter(|_| started.has_load) {
                    measured.load_time += sample.time.saturating_sub(previous.time);
                    measured.load_cpu_time += now.usage.cpu_time.saturating_sub(then.usage.cpu_time);
                }
            }

            // A crash test writes no history, so its own use speaks for it as soon as that is known.
            let is_known = self.samples.front().is_some_and(|oldest| oldest.runs.contains_key(run));
            started.has_load |= now.has_load || started.demand.is_crash_test && is_known;
        }
    }

    pub(super) fn start(&mut self, run: u32, demand: Demand) {
        self.running.insert(run, Started { demand, has_load: false, at_once: 0, has_seen_crash_test: false });

        let at_once = self.running.len();
        let has_crash_test = self.running.values().any(|started| started.demand.is_crash_test);
        for started in self.running.values_mut() {
            started.at_once = started.at_once.max(at_once);
            started.has_seen_crash_test |= has_crash_test;
        }
    }

    pub(super) fn end(&mut self, run: u32) {
        self.running.remove(&run);
    }

    /// Lowers the limit after a run that was left undecided because it waited for CPUs. Returns the new limit, if it is lower.
    pub(super) fn lower_after_starvation(&mut self, run: u32) -> Option<usize> {
        self.halve(run, 1)
    }

    /// The same after a run that has only lost this share of its time. That is no reason to leave CPUs without a run. Beside
    /// a crash test it is no reason for any limit: that would outlast its cause, and a short night has no time to raise it again.
    pub(super) fn lower_after_wait(&mut self, run: u32, lost_share: f64) -> Option<usize> {
        let started = self.running.get(&run)?;
        let was_crowded = started.at_once > self.cpus && !started.has_seen_crash_test;
        (was_crowded && lost_share >= LONG_WAIT_SHARE).then(|| self.halve(run, self.cpus))?
    }

    /// Halves the runs at once that this run has seen, so that its neighbours do not halve them again for the same reason.
    fn halve(&mut self, run: u32, least: usize) -> Option<usize> {
        let half = (self.running.get(&run)?.at_once / 2).max(least);
        let before = self.limit();

        self.lowered = Some((half.min(before), self.now()));
        (half < before).then_some(half)
    }

    /// The most runs at once, however much is free.
    pub(super) fn limit(&self) -> usize {
        let most = MOST_RUNS_PER_CPU * self.cpus;
        let Some((lowered, since)) = self.lowered else { return most };

        most.min(lowered + self.now().saturating_sub(since).div_duration_f64(RELIEF) as usize)
    }

    /// The first run always has room, so that a busy machine makes progress.
    pub(super) fn has_room_for(&self, new: &Demand) -> bool {
        let demands = self.running.values().map(|started| &started.demand).chain([new]);
        let most = demands.map(|demand| demand.most_at_once).fold(self.limit(), usize::min);

        self.running.is_empty()
            || self.running.len() < most && self.has_memory_for(new) && self.has_cpus_for(new)
    }

    /// Memory and tasks must suffice even if all runs reach their peaks together.
    fn has_memory_for(&self, new: &Demand) -> bool {
        let Some(sample) = self.samples.back() else { return true };

        let Needs { mut memory_bytes, mut tasks, .. } = self.needs(new);
        for (run, started) in &self.running {
            let needs = self.needs(&started.demand);
            let used = sample.runs.get(run).copied().unwrap_or_default().usage;
            memory_bytes += needs.memory_bytes.saturating_sub(used.memory_bytes);
            tasks += needs.tasks.saturating_sub(used.tasks);
        }

        sample.resources.free_memory_bytes.is_none_or(|free| memory_bytes <= free)
            && sample.resources.free_tasks.is_none_or(|free| tasks <= free)
    }

    fn has_cpus_for(&self, new: &Demand) -> bool {
        let Some(sample) = self.samples.back().filter(|sample| !sample.resources.cpus.is_empty()) else {
            return self.running.len() < self.cpus;
        };
        let all = sample.resources.cpus.iter().map(|limit| limit.cpus).fold(f64::INFINITY, f64::min);
        let left_by_others = self.left_by_others();

        if self.running.len() < self.cpus {
            // The kernel divides a busy machine, so the campaign may always claim a half.
            let has_less_than_half = self.running.len() < self.cpus / 2;
            let available = left_by_others.max(if has_less_than_half { all / 2.0 } else { 0.0 });
            return self.claimed(|_| UNMEASURED_CPUS) + UNMEASURED_CPUS <= available;
        }

        let unsampled = self.running.keys().filter(|run| !sample.runs.contains_key(run)).count();
        let demands = self.running.values().map(|started| &started.demand).chain([new]);
        let rises = demands.map(|demand| self.needs(demand)).map(|needs| needs.peak_cpus - needs.usual_cpus);
        let for_peaks = SIMULTANEOUS_PEAKS * rises.fold(0.0, f64::max);
        let reserve = for_peaks.clamp(LEAST_RESERVE * all, GREATEST_RESERVE * all);

        let wanted = self.claimed(|needs| needs.peak_cpus) + self.needs(new).usual_cpus + reserve;
        unsampled < self.cpus.div_ceil(2) && wanted <= left_by_others
    }

    /// The CPUs of the running runs. One that is quiet, as during a partition, keeps its usual share.
    fn claimed(&self, while_starting: impl Fn(&Needs) -> f64) -> f64 {
        let claim = |(run, started): (&u32, &Started)| {
            let needs = self.needs(&started.demand);
            let expected = if started.has_load { needs.usual_cpus } else { while_starting(&needs) };
            expected.max(self.cpus_of(*run, PRESENT))
        };
        self.running.iter().map(claim).sum()
    }

    /// The CPUs that processes outside the campaign leave under the tightest limit; none before that is known.
    fn left_by_others(&self) -> f64 {
        let Some((then, now, elapsed)) = self.period(PRESENT) else { return 0.0 };
        let own = now.own_cpu_time.saturating_sub(then.own_cpu_time).div_duration_f64(elapsed);

        let limits = now.resources.cpus.iter().zip(&then.resources.cpus);
        let left = limits.map(|(now, then)| {
            let of_others = now.busy_since(*then, elapsed).map_or(0.0, |busy| (busy - own).max(0.0));
            now.cpus - of_others
        });
        left.reduce(f64::min).unwrap_or(0.0)
    }

    /// The CPUs that a run has used on average in the last `length` of time.
    fn cpus_of(&self, run: u32, length: Duration) -> f64 {
        let Some((then, now, elapsed)) = self.period(length) else { return 0.0 };
        let cpu_time = |sample: &Sample| sample.runs.get(&run).copied().unwrap_or_default().usage.cpu_time;

        cpu_time(now).saturating_sub(cpu_time(then)).div_duration_f64(elapsed.max(PEAK))
    }

    /// The samples at both ends of the last `length` of time, or of as much as there is, and the time between them.
    fn period(&self, length: Duration) -> Option<(&Sample, &Sample, Duration)> {
        let now = self.samples.back()?;
        let then =
            self.samples.iter().rfind(|then| then.time + length <= now.time).or(self.samples.front())?;
        (then.time < now.time).then(|| (then, now, now.time.saturating_sub(then.time)))
    }

    fn needs(&self, demand: &Demand) -> Needs {
        let unseen = Measured::default();
        let measured = self.targets.get(&demand.target).unwrap_or(&unseen);
        let grown = |peak: u64| (peak as f64 * GROWTH) as u64;
        let memory_bytes = grown(measured.peak_memory_bytes);
        let tasks = grown(measured.peak_tasks);

        if measured.load_time < MEASURED {
            return Needs {
                usual_cpus: UNMEASURED_CPUS,
                peak_cpus: measured.peak_cpus.max(UNMEASURED_CPUS),
                memory_bytes: memory_bytes.max(UNMEASURED_MEMORY_BYTES),
                tasks: tasks.max(UNMEASURED_TASKS),
            };
        }
        let usual_cpus = measured.load_cpu_time.div_duration_f64(measured.load_time);
        Needs { usual_cpus, peak_cpus: measured.peak_cpus.max(usual_cpus), memory_bytes, tasks }
    }

    fn now(&self) -> Duration {
        self.samples.back().map_or(Duration::ZERO, |sample| sample.time)
    }
}
