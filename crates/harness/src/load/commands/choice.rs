//! Which commands a run has, and when each may run. A template has a choice, which the seed makes.

use machine::process::Age;
use workloads::Rng;
use workloads::commands::{Commands, Prefix, Source, Step};

/// Separates the choices for the whole run from those of the workers.
const RUN_STREAM: u64 = 0x636f_6d6d;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Command {
    /// Its function in the history.
    pub(super) name: String,
    /// The key of a description that it stands for.
    pub(super) step: Step,
    /// Only the commands of a template have one.
    pub(super) prefix: Option<Prefix>,
    /// Old only in the checkout of a baseline.
    pub(super) age: Age,
}

impl Command {
    fn of_step(step: Step, age: Age) -> Self {
        Self { name: step.to_string(), step, prefix: None, age }
    }

    fn of_file(name: &str, age: Age) -> Option<Self> {
        let prefix = Prefix::of(name)?;
        let step = match prefix {
            Prefix::First => Step::Setup,
            Prefix::Eventually | Prefix::Finally => Step::Final,
            _ => Step::Run,
        };
        Some(Self { name: name.to_owned(), step, prefix: Some(prefix), age })
    }

    pub(super) fn is_load(&self) -> bool {
        self.step == Step::Run
    }

    /// Whether it is a driver that other drivers can run beside or after.
    fn is_shared(&self) -> bool {
        self.is_load() && !matches!(self.prefix, Some(Prefix::SingletonDriver | Prefix::Anytime))
    }
}

#[derive(Debug)]
pub(super) struct Choice {
    pub(super) all: Vec<Command>,
    pub(super) first: Option<Command>,
    /// At least one. A singleton is the only one.
    pub(super) drivers: Vec<Command>,
    anytime: Vec<Command>,
    /// The command after the load, if all others end by themselves.
    pub(super) last: Option<Command>,
    /// The same if they do not.
    eventually: Option<Command>,
    workers: u32,
}

impl Choice {
    pub(super) fn new(commands: &Commands, age: Age, seed: u64, workers: u32) -> Self {
        let all: Vec<Command> = match &commands.source {
            Source::Shell(_) => vec![Command::of_step(Step::Run, age)],
            Source::Keys(steps) => steps.iter().map(|step| Command::of_step(*step, age)).collect(),
            Source::Template { names, .. } => {
                names.iter().filter_map(|name| Command::of_file(name, age)).collect()
            }
        };
        let such = |is_such: &dyn Fn(&Command) -> bool| {
            Vec::from_iter(all.iter().filter(|one| is_such(one)).cloned())
        };
        let with_prefix = |prefix| such(&|command| command.prefix == Some(prefix));
        let mut rng = Rng::of(seed ^ RUN_STREAM, 0, 0);

        // Each singleton is one way to drive the run, and all other drivers together are one more.
        let mut ways = Vec::from_iter(with_prefix(Prefix::SingletonDriver).into_iter().map(|one| vec![one]));
        ways.push(such(&Command::is_shared));
        ways.retain(|drivers| !drivers.is_empty());

        // A template may consist of checks alone.
        if ways.is_empty() {
            ways.push(with_prefix(Prefix::Anytime));
        }

        Self {
            drivers: pick(&ways, &mut rng).expect("invariant: a plan has a driver").clone(),
            first: pick(&such(&|command| command.step == Step::Setup), &mut rng).cloned(),
            last: pick(&such(&|command| command.step == Step::Final), &mut rng).cloned(),
            eventually: pick(&with_prefix(Prefix::Eventually), &mut rng).cloned(),
            anytime: with_prefix(Prefix::Anytime),
            workers,
            all,
        }
    }

    /// Goes on with shared drivers after those of a baseline, although the seed may choose a singleton from the new list.
    pub(super) fn follow(&mut self, old: &Self) {
        let shared = Vec::from_iter(self.all.iter().filter(|command| command.is_shared()).cloned());
        if old.drivers[0].is_shared() && !shared.is_empty() {
            self.drivers = shared;
        }
    }

    /// The next command of a worker; `None` if it has nothing to do. The last of several workers runs those beside the drivers.
    pub(super) fn next(&self, worker: u32, rng: &mut Rng) -> Option<&Command> {
        let is_singleton = self.drivers[0].prefix == Some(Prefix::SingletonDriver);
        let is_beside = worker > 0 && worker == self.workers - 1 && !self.anytime.is_empty();

        match worker {
            _ if is_beside => pick(&self.anytime, rng),
            0 if is_singleton => self.drivers.first(),
            _ if is_singleton => None,
            _ if self.workers == 1 => {
                pick(&Vec::from_iter(self.drivers.iter().chain(&self.anytime)), rng).copied()
            }
            _ => pick(&self.drivers, rng),
        }
    }

    /// The command after the load, given whether an execution was ended.
    pub(super) fn last_after(&self, has_cut_one: bool) -> Option<&Command> {
        let last = self.last.as_ref()?;
        if has_cut_one && last.prefix == Some(Prefix::Finally) {
            self.eventually.as_ref()
        } else {
            Some(last)
        }
    }

    /// All commands that one cluster can run: of those before and after the load only one each, because they exclude each other.
    pub(super) fn in_order(&self) -> Vec<Command> {
        let load = self.all.iter().filter(|command| command.is_load());
        let (beside, drivers): (Vec<_>, Vec<_>) =
            load.partition(|command| command.prefix == Some(Prefix::Anytime));
        self.first.iter().chain(drivers).chain(beside).chain(&self.last).cloned().collect()
    }
}

fn pick<'a, T>(all: &'a [T], rng: &mut Rng) -> Option<&'a T> {
    all.get(rng.below(all.len().max(1) as u64) as usize)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn choice(names: &str, seed: u64, workers: u32) -> Choice {
        let names = names.split(' ').map(str::to_owned).collect();
        let source = Source::Template { folder: "/".into(), names };
        Choice::new(&Commands { source, ..Commands::of_shell("", "/".into()) }, Age::New, seed, workers)
    }

    /// The commands that a worker ever runs.
    fn of_worker(choice: &Choice, worker: u32) -> String {
        let next = |turn| Some(choice.next(worker, &mut Rng::of(1, worker, turn))?.name.as_str());
        Vec::from_iter(BTreeSet::from_iter((0..50).filter_map(next))).join("+")
    }

    #[test]
    fn singleton_is_the_only_driver_of_its_run() {
        let names = "anytime_a parallel_driver_p serial_driver_s singleton_driver_x";
        let of_seed = |seed| [0, 1, 2].map(|worker| of_worker(&choice(names, seed, 3), worker)).join(", ");
        let shared = "parallel_driver_p+serial_driver_s";

        let expected =
            [format!("{shared}, {shared}, anytime_a"), "singleton_driver_x, , anytime_a".to_owned()];
        assert_eq!(BTreeSet::from_iter((0..20).map(of_seed)), expected.into());
    }

    #[test]
    fn new_singleton_does_not_take_over_from_shared_drivers() {
        for seed in 0..20 {
            let mut new = choice("serial_driver_t singleton_driver_x", seed, 1);
            new.follow(&choice("serial_driver_s", seed, 1));
            assert_eq!(of_worker(&new, 0), "serial_driver_t");
        }
    }

    #[test]
    fn single_worker_also_runs_the_commands_beside_the_drivers() {
        assert_eq!(of_worker(&choice("anytime_a serial_driver_s", 1, 1), 0), "anytime_a+serial_driver_s");
    }

    #[test]
    fn finally_runs_only_if_every_command_ended_by_itself() {
        let lasts = |names, has_cut_one| {
            let last = |seed| choice(names, seed, 1).last_after(has_cut_one).map(|last| last.name.clone());
            Vec::from_iter(BTreeSet::from_iter((0..20).filter_map(last))).join(" ")
        };
        assert_eq!(lasts("serial_driver_s eventually_e finally_f", false), "eventually_e finally_f");
        assert_eq!(lasts("serial_driver_s eventually_e finally_f", true), "eventually_e");
        assert_eq!(lasts("serial_driver_s finally_f", true), "");
    }
}
