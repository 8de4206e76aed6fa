//! Campaigns on a simulated machine, in steps of a second.

use machine::resources::{CpuCounter, CpuLimit};

use super::*;

const MIB: u64 = 1 << 20;

/// A machine, and endless runs of one target.
#[derive(Clone, Copy)]
struct Scene {
    cpus: usize,
    /// The CPUs that other processes use.
    others: f64,
    /// A control group for the campaign alone.
    quota: Option<f64>,
    memory_mib: u64,
    free_tasks: Option<u64>,
    start_s: u64,
    start_cpus: f64,
    load_cpus: f64,
    run_mib: u64,
    most_at_once: usize,
}

/// Its runs mostly wait, as those of NATS do.
const LIGHT: Scene = Scene {
    cpus: 2,
    others: 0.03,
    quota: None,
    memory_mib: 64_000,
    free_tasks: None,
    start_s: 6,
    start_cpus: 0.5,
    load_cpus: 0.18,
    run_mib: 200,
    most_at_once: usize::MAX,
};

impl Scene {
    fn demand(self) -> Demand {
        Demand { target: "a".to_owned(), most_at_once: self.most_at_once, is_crash_test: false }
    }

    /// The campaign after this time, and the second in which each run began.
    fn after(self, seconds: u64) -> (Capacity, Vec<u64>) {
        let mut capacity = Capacity::new(self.quota.map_or(self.cpus, |quota| quota as usize));
        let mut starts: Vec<u64> = Vec::new();

        for second in 0..=seconds {
            capacity.observe(self.sample(second, &starts));
            while capacity.has_room_for(&self.demand()) {
                capacity.start(starts.len() as u32, self.demand());
                starts.push(second);
            }
        }
        (capacity, starts)
    }

    fn at_once(self) -> usize {
        self.after(120).1.len()
    }

    fn sample(self, second: u64, starts: &[u64]) -> Sample {
        let run = |start: &u64| {
            let starting_s = (second - start).min(self.start_s);
            let load_s = second - start - starting_s;
            let cpu_s = starting_s as f64 * self.start_cpus + load_s as f64 * self.load_cpus;
            let cpu_time = Duration::from_secs_f64(cpu_s);
            let usage = TreeUsage { cpu_time, memory_bytes: self.run_mib * MIB, tasks: 100 };
            RunSample { usage, has_load: starting_s == self.start_s }
        };
        let runs = BTreeMap::from_iter((0..).zip(starts.iter().map(run)));
        let own_cpu_time: Duration = runs.values().map(|run| run.usage.cpu_time).sum();

        let time = Duration::from_secs(second);
        let idle = time.mul_f64(self.cpus as f64 - self.others).saturating_sub(own_cpu_time);
        let mut cpus = vec![CpuLimit { cpus: self.cpus as f64, counter: CpuCounter::Idle(idle) }];
        cpus.extend(self.quota.map(|cpus| CpuLimit { cpus, counter: CpuCounter::Used(own_cpu_time) }));

        let count = starts.len() as u64;
        let free_memory_bytes = Some(self.memory_mib.saturating_sub(count * self.run_mib) * MIB);
        let free_tasks = self.free_tasks.map(|free| free - count * 100);
        Sample { time, resources: Resources { cpus, free_memory_bytes, free_tasks }, own_cpu_time, runs }
    }
}

#[test]
fn runs_that_wait_share_a_cpu_early_and_start_one_after_the_other() {
    let (_, starts) = LIGHT.after(45);

    assert!(starts.len() >= 6, "{starts:?}");
    assert!(starts.is_sorted_by(|first, second| first < second), "{starts:?}");
    assert_eq!(Scene { start_cpus: 0.05, load_cpus: 0.02, ..LIGHT }.at_once(), 2 * MOST_RUNS_PER_CPU);
}

#[test]
fn idle_machine_gets_a_run_for_each_cpu_at_once() {
    for cpus in [1, 2, 16] {
        assert_eq!(Scene { cpus, ..LIGHT }.after(1).1.len(), cpus);
    }
}

#[test]
fn busy_runs_leave_a_reserve() {
    let at_once = |load_cpus| Scene { load_cpus, ..LIGHT }.at_once();
    assert_eq!([0.4, 0.55, 0.95].map(at_once), [3, 2, 2]);
}

#[test]
fn heavy_starts_take_turns_and_leave_a_greater_reserve() {
    let (_, starts) = Scene { start_s: 20, start_cpus: 0.95, load_cpus: 0.2, ..LIGHT }.after(300);

    assert_eq!(starts.len(), 5, "{starts:?}");
    assert!(starts[1..].is_sorted_by(|first, second| first + 20 <= *second), "{starts:?}");
}

#[test]
fn other_processes_hold_runs_back_but_not_all() {
    assert_eq!(Scene { others: 1.0, load_cpus: 0.4, ..LIGHT }.at_once(), 1);
    assert_eq!(Scene { others: 2.0, ..LIGHT }.at_once(), 1);
    assert_eq!(Scene { cpus: 16, others: 16.0, ..LIGHT }.at_once(), 8);
}

#[test]
fn quota_holds_on_an_idle_host() {
    assert_eq!(Scene { cpus: 64, quota: Some(2.0), ..LIGHT }.at_once(), LIGHT.at_once());
}

#[test]
fn memory_and_tasks_suffice_for_runs_that_grow() {
    assert_eq!([100, 700, 1000].map(|memory_mib| Scene { memory_mib, ..LIGHT }.at_once()), [1, 2, 3]);
    assert_eq!(Scene { free_tasks: Some(500), ..LIGHT }.at_once(), 3);
    assert_eq!(Scene { cpus: 64, memory_mib: 4000, run_mib: 1000, ..LIGHT }.after(0).1.len(), 3);
}

#[test]
fn run_that_bears_few_neighbours_neither_gets_nor_joins_more() {
    let timed = Scene { most_at_once: 2, ..LIGHT }.demand();
    let (mut capacity, _) = Scene { most_at_once: 2, ..LIGHT }.after(60);
    assert!(!capacity.has_room_for(&LIGHT.demand()));

    for run in 0..2 {
        capacity.running.get_mut(&run).unwrap().demand = LIGHT.demand();
    }
    assert!(capacity.has_room_for(&LIGHT.demand()));
    assert!(!capacity.has_room_for(&timed));
}

#[test]
fn machine_that_cannot_be_measured_gets_a_run_for_each_cpu() {
    let mut capacity = Capacity::new(2);
    capacity.observe(Sample::default());

    for run in 0..2 {
        assert!(capacity.has_room_for(&LIGHT.demand()));
        capacity.start(run, LIGHT.demand());
    }
    assert!(!capacity.has_room_for(&LIGHT.demand()));
}

#[test]
fn starved_runs_halve_the_limit_once_and_it_rises_slowly() {
    let (mut capacity, starts) = Scene { start_cpus: 0.05, load_cpus: 0.02, ..LIGHT }.after(60);
    assert_eq!([0, 1].map(|run| capacity.lower_after_starvation(run)), [Some(4), None]);

    (0..4).for_each(|run| capacity.end(run));
    assert_eq!(starts.len(), 8);
    assert!(!capacity.has_room_for(&LIGHT.demand()));

    capacity.observe(Sample { time: capacity.now() + RELIEF, ..Sample::default() });
    assert_eq!(capacity.limit(), 5);
}

#[test]
fn long_wait_leaves_a_run_for_each_cpu_but_starvation_does_not() {
    let (mut three, _) = Scene { load_cpus: 0.4, ..LIGHT }.after(60);
    assert_eq!([0.1, 0.3].map(|share| three.lower_after_wait(0, share)), [None, Some(2)]);

    let (mut two, _) = Scene { load_cpus: 0.55, ..LIGHT }.after(60);
    assert_eq!(two.lower_after_wait(0, 0.9), None);
    assert_eq!(two.lower_after_starvation(0), Some(1));
}

#[test]
fn long_wait_beside_a_crash_test_sets_no_limit() {
    let (mut capacity, starts) = Scene { load_cpus: 0.4, ..LIGHT }.after(60);
    let crash_test = starts.len() as u32;
    capacity.start(crash_test, Demand { is_crash_test: true, ..LIGHT.demand() });
    capacity.end(crash_test);

    assert_eq!(capacity.lower_after_wait(0, 0.3), None);
    assert_eq!(capacity.lower_after_starvation(0), Some(2));
}

#[test]
fn crash_test_counts_with_its_own_use_and_says_nothing_about_other_runs() {
    let busy = Scene { start_s: u64::MAX, start_cpus: 0.9, ..LIGHT };
    let mut capacity = Capacity::new(2);
    capacity.start(0, Demand { is_crash_test: true, ..busy.demand() });
    (0..30).for_each(|second| capacity.observe(busy.sample(second, &[0])));

    assert!((capacity.claimed(|_| 2.0) - 0.9).abs() < 0.01);
    assert!(capacity.needs(&busy.demand()).peak_cpus <= UNMEASURED_CPUS);
}
