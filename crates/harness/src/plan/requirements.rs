//! What a run of a plan has to show to be valid.
//!
//! The patterns here have no `..`, so a new field of a plan or a new option does not compile until it says what it requires.

use checker::Claim;
use history::Role;
use internal::lists::distinct;
use judge::requirement::{Requirement, Step, Victim};
use nemesis::{Kind, Nemesis};
use targets::Terms;
use workloads::commands::{self, AssertionMode, Commands, Prefix, Source};
use workloads::{Promised, Variation};

use super::{CommandOptions, Options, Plan};

/// The faults that take a node away from both its peers and its clients.
const STOPPING: [Kind; 4] = [Kind::Kill, Kind::Pause, Kind::Term, Kind::Power];

impl Plan {
    pub fn requirements(&self) -> Vec<Requirement> {
        let Self {
            sweep,
            commands,
            options,
            // These have a function below.
            target: _,
            workload: _,
            nemesis: _,
            left_out: _,
            chosen_faults: _,
            rotated_out: _,
            nodes: _,
            roles_with_shards: _,
            // How much is tried. The requirements of the workload and the faults say whether it was enough.
            concurrency: _,
            rate: _,
            time_limit_ms: _,
            extend_ms: _,
            extended_ms: _,
            seed: _,
            schedule: _,
            schedule_kind: _,
            // Which build is tested. The fault `upgrade` stands for the second one.
            binary: _,
            upgrade_to: _,
            // What happens with the verdict.
            expect: _,
            fail_fast: _,
            sought_kind: _,
            is_bisected: _,
            site_aims: _,
            labels: _,
            typed: _,
        } = self;

        if sweep.is_some() {
            return [Requirement::of_crash_test(), self.of_assertions()].concat();
        }

        if self.measures_speed() {
            return self.of_speed();
        }

        let of_load =
            commands.as_ref().map_or_else(|| self.of_workload(), |commands| self.of_commands(commands));
        [self.of_target(), self.of_options(options), of_load, self.of_faults(), vec![Step::End.into()]]
            .concat()
    }

    pub(crate) fn measures_speed(&self) -> bool {
        self.labels.campaign.as_ref().is_some_and(|campaign| campaign.measures_speed)
    }

    /// A run for speed has nothing to cover, but no failure in it may go unnoticed.
    fn of_speed(&self) -> Vec<Requirement> {
        let mut all = Vec::from_iter(self.starts_nodes().then_some(Step::Logs.into()));
        all.extend(self.commands.is_some().then_some(Requirement::CommandsEnd));
        all.push(Step::End.into());
        all
    }

    fn of_target(&self) -> Vec<Requirement> {
        let mut all = Vec::from_iter((self.nodes.len() > 1).then_some(Step::Joins.into()));
        all.extend(self.starts_nodes().then_some(Step::Logs.into()));

        for role in self.roles().all() {
            let has_raft_terms = self.target.control_of(&role.name).terms() == Some(Terms::Raft);
            all.extend(has_raft_terms.then(|| Requirement::Terms { role: role.name.clone() }));
        }
        all.extend((self.needs_failover() && !self.nemesis.is_empty()).then_some(Requirement::Failover));
        all
    }

    pub(super) fn needs_failover(&self) -> bool {
        self.target.properties().needs_failover && self.roles().serving_nodes().len() > 1
    }

    /// Whether the functions of the load have to be served again after its faults.
    pub(crate) fn repeats_functions(&self) -> bool {
        !self.nemesis.is_empty() && self.commands.is_none() && !self.measures_speed()
    }

    fn of_workload(&self) -> Vec<Requirement> {
        let has_faults = !self.nemesis.is_empty();
        let needs = self.workload.requirements(self.time_limit().as_secs_f64());
        let unused = self.workload.unused(&self.usable_features());
        let mut all = Requirement::of_workload(&needs, &unused, has_faults);

        let has_sessions = matches!(self.claim().parse(), Ok(Claim::Sessions | Claim::Session(_)));
        all.extend((has_faults && has_sessions).then_some(Requirement::Session));
        all.extend(self.repeats_functions().then_some(Step::Functions.into()));
        all.extend(self.of_upgrade(&[needs.readers, self.workload.own_readers()].concat()));
        all.extend([
            Step::FinalReads.into(),
            Step::Clients.into(),
            Requirement::Results,
            Requirement::Recovery,
        ]);
        all
    }

    fn of_upgrade(&self, readers: &[&str]) -> Option<Requirement> {
        self.upgrades_once().then(|| Requirement::ServedAfterUpgrade {
            recovery_ms: self.recovery_limit().as_millis() as u64,
            readers: distinct(readers.iter().copied().map(str::to_owned)),
            only: self.commands.as_ref().map(Commands::functions).unwrap_or_default(),
        })
    }

    fn of_commands(&self, commands: &Commands) -> Vec<Requirement> {
        let mut all = vec![Requirement::CommandsEnd];
        all.extend((!self.nemesis.is_empty()).then_some(Requirement::CommandMeetsFault));
        all.extend(self.of_last_commands(commands));

        // The last commands of a template are only some of those that have passed on the baseline.
        all.extend(self.of_upgrade(&[]).filter(|_| commands.is_template()));
        all
    }

    /// Only a command can show that the system serves again.
    fn of_last_commands(&self, commands: &Commands) -> Vec<Requirement> {
        let of_step = |step: commands::Step, executions| Requirement::Command {
            names: vec![step.to_string()],
            executions,
        };

        match &commands.source {
            Source::Keys(steps) if steps.contains(&commands::Step::Final) => {
                let roles = self.roles();
                let inside = commands.inside.as_deref().and_then(|role| roles.named(role));
                vec![
                    of_step(commands::Step::Run, 1),
                    of_step(commands::Step::Final, inside.map_or(1, |role| role.nodes.len())),
                ]
            }
            Source::Shell(_) | Source::Keys(_) => vec![of_step(commands::Step::Run, 1)],
            Source::Template { names, .. } => {
                let such = |is_such: fn(Prefix) -> bool| {
                    Vec::from_iter(names.iter().filter(|name| Prefix::of(name).is_some_and(is_such)).cloned())
                };
                let last = such(|prefix| matches!(prefix, Prefix::Eventually | Prefix::Finally));
                let kinds = [last, such(Prefix::is_driver), such(Prefix::is_load)];
                let names = kinds.into_iter().find(|names| !names.is_empty()).unwrap_or_default();
                vec![Requirement::Command { names, executions: 1 }]
            }
        }
    }

    fn of_faults(&self) -> Vec<Requirement> {
        let names =
            self.nemesis.iter().map(Nemesis::to_string).filter(|name| !self.rotated_out.contains(name));
        let (chosen, named): (Vec<_>, Vec<_>) = names.partition(|name| self.chosen_faults.contains(name));
        let missing = self.left_out.iter().filter(|missing| missing.required);

        let mut all = Vec::from_iter(named.into_iter().map(|fault| Requirement::Effect { fault }));
        all.extend((!chosen.is_empty()).then_some(Requirement::AnyEffect { faults: chosen }));
        all.extend(self.has_faults(|kind| kind == Kind::Upgrade).then_some(Step::Upgrade.into()));
        all.extend(self.upgrades_once().then_some(Requirement::OldData));
        all.extend(self.of_outages());
        all.extend(missing.map(|missing| Requirement::MissingFault { fault: missing.fault.clone() }));
        all.extend((!self.nemesis.is_empty()).then_some(Requirement::Healing));
        all
    }

    fn of_options(&self, options: &Options) -> Vec<Requirement> {
        let Options {
            availability,
            vary,
            // These are part of the commands and the assertions of the plan.
            commands:
                CommandOptions {
                    test: _,
                    expects_faults: _,
                    inconclusive: _,
                    test_timeout: _,
                    test_junit: _,
                    requires_assertions: _,
                },
            // Which system is tested, and how it is reached.
            setting: _,
            chosen_values: _,
            image: _,
            baseline: _,
            access: _,
            net: _,
            node_args: _,
            node_env: _,
            mutant: _,
            latency: _,
            latency_dist: _,
            topology: _,
            // These change the workload or its claim, whose requirements apply.
            clients: _,
            read_consistency: _,
            isolation: _,
            keys: _,
            kept_keys: _,
            settle: _,
            // The same for the faults.
            nemesis_interval: _,
            quiet: _,
            quorum: _,
            disk: _,
            first_start: _,
            // shakedown chooses generated scenarios, and a correct system may never reach their states. The verdict names a lack.
            situations: _,
            min_cases: _,
            only_situation: _,
            // These only waive something.
            as_defaults: _,
            accept_missing: _,
            ignore_traces: _,
        } = options;

        let mut all = self.of_assertions();
        for variation in vary {
            let step = match **variation {
                Variation::Values | Variation::KeyNames => Step::Samples,
                Variation::ManyKeys => Step::ManyKeys,
                Variation::HotKey | Variation::SplitClients | Variation::Bursts => continue,
            };
            if !all.contains(&step.into()) {
                all.push(step.into());
            }
        }

        if let Some(promise) = availability {
            all.push(Requirement::Check { name: "availability".to_owned() });
            if let Promised::Limits(limits) = promise.0 {
                all.extend(self.long_faults(limits.gap.as_millis() as u64));
            }
        }
        all
    }

    fn of_assertions(&self) -> Vec<Requirement> {
        match self.assertions() {
            None => Vec::new(),
            Some(AssertionMode::Collected) => vec![Step::Assertions.into()],
            Some(AssertionMode::Required) => vec![
                Step::Assertions.into(),
                Requirement::Check { name: checker::assertions::NAME.to_owned() },
            ],
        }
    }

    /// A system that waits for the end of each fault keeps the limit of an outage, unless a fault lasts longer.
    fn long_faults(&self, limit_ms: u64) -> Vec<Requirement> {
        let roles = self.roles();
        let redundant = Vec::from_iter(roles.all().iter().filter(|role| role.spare() > 0 && !role.is_spared));

        // A system that cannot do without any of its nodes promises only its recovery.
        if redundant.is_empty() || self.nemesis.is_empty() {
            return Vec::new();
        }

        let long = |faults: &[Nemesis], victim| Requirement::LongFault {
            faults: faults.iter().map(Nemesis::to_string).collect(),
            victim,
            limit_ms,
        };
        let mut stopping = STOPPING.map(Nemesis::from).to_vec();
        stopping.retain(|fault| self.nemesis.contains(fault));

        let victims =
            redundant.into_iter().flat_map(|role| self.victims(role)).filter(|_| !stopping.is_empty());
        let mut all = Vec::from_iter(victims.map(|victim| long(&stopping, victim)));

        // A node that is cut off can disturb the others in ways that a stopped one cannot.
        let partition = Nemesis::from(Kind::Partition);
        if self.nemesis.contains(&partition) && roles.is_uniform() && self.client_nodes().len() > 1 {
            all.push(long(&[partition], Victim::Any));
        }
        if all.is_empty() {
            all.push(long(&self.nemesis, Victim::Any));
        }
        all
    }

    /// The leader of a role. If that is unknown, each node may be the one on which all depend.
    fn victims(&self, role: &Role) -> Vec<Victim> {
        let used = self.client_nodes();
        if role.serves_clients && used.len() > 1 && self.target.control_of(&role.name).reports().leader {
            return vec![Victim::Leader];
        }

        // Clients that may use only the stopped node would see an outage of a correct system.
        let nodes = role.nodes.iter().filter(|node| used != std::slice::from_ref(*node));
        nodes.cloned().map(Victim::Node).collect()
    }
}
