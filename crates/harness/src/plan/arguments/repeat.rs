//! The command that repeats a run: the plan goes back to [`Arguments`], which are then rendered.

use std::time::Duration;

use checker::Expect;
use internal::shell::quoted;
use workloads::Reads;

use super::table::TARGET;
use super::{Arguments, Merged, Scope, described};
use crate::plan::options::{Span, is_links};
use crate::plan::sweep::SweepArguments;
use crate::plan::{HERE, Named, Net, NodeCounts, Plan, TypedOptions, prefers_switch};

/// The seed has no default. The others choose the target, so a plan for the loaded target does not show what they change.
const ALWAYS_NAMED: [&str; 14] = [
    "seed",
    TARGET,
    "crashes",
    "setting",
    "value",
    "image",
    "binary",
    "test",
    "at",
    "tls-ca",
    "tls-cert",
    "tls-key",
    "tls-server-name",
    "tls-insecure",
];

fn command(mut arguments: Arguments) -> String {
    let target = arguments.target.take().unwrap_or_default();
    let name = if std::mem::take(&mut arguments.sweep.crashes) { "crashes" } else { "run" };
    format!("shakedown {name} {}{}", quoted(&target), arguments.command_line())
}

impl Plan {
    /// The command that repeats the run, also with a version or on a machine that has other defaults.
    pub fn repro(&self) -> String {
        command(self.arguments())
    }

    /// The same without the options that change nothing.
    ///
    /// Many defaults depend on other options, and on whether these were typed. So each option is left out on trial, and the
    /// planner decides.
    pub(crate) fn short_repro(&self) -> String {
        let mut kept = self.arguments();
        let Some(whole) = self.planned_again(&kept) else { return command(kept) };

        // An option can become needless once another one is gone.
        loop {
            let before = kept.names();
            for name in before.iter().filter(|name| !ALWAYS_NAMED.contains(name)) {
                let fewer = kept.filtered(|entry| entry.name != *name);
                if self.planned_again(&fewer).as_ref() == Some(&whole) {
                    kept = fewer;
                }
            }
            if kept.names() == before {
                return command(kept);
            }
        }
    }

    /// The plan of other options for the same target, which is not loaded again. It lacks what says only where values came from.
    fn planned_again(&self, given: &Arguments) -> Option<Self> {
        let all = Arguments { dry_run: true, ..given.over_lower_layers(&*self.target).ok()? };
        let merged = Merged { target: self.target.clone(), given: given.clone(), all };

        // The user has seen the notes of the planner.
        let mut plan = crate::print::muted(|| merged.plan()).ok()?;
        plan.typed = TypedOptions::default();
        plan.left_out.retain(|missing| !self.left_out.contains(missing));
        if self.sweep.is_some_and(|sweep| sweep.has_guessed_nodes) {
            plan.sweep.iter_mut().for_each(|sweep| sweep.has_guessed_nodes = true);
        }
        Some(plan)
    }

    /// The arguments that make this plan again.
    fn arguments(&self) -> Arguments {
        // An option with its default value is left out, unless the description would then replace it.
        let described = described(&*self.target).unwrap_or_default();
        let names_reads =
            self.options.reads() != Reads::Linearizable || described.options.read_consistency.is_some();
        let names_links =
            self.net() == Net::Links && (prefers_switch(&self.nodes) || described.options.net.is_some());
        let names_extension = self.extend_ms != self.default_extend_ms() || described.extend.is_some();
        let names_outcome = *self.expect != Expect::Valid || described.expect.is_some();

        let mut options = self.options.clone();
        options.read_consistency = options.read_consistency.filter(|_| names_reads);
        if described.options.kept_keys.is_some() {
            options.kept_keys = Some(self.kept_keys());
        }
        if is_links(&options.net) {
            options.net = names_links.then(|| "links".parse().expect("invariant: it is a network"));
        }

        let time = |milliseconds| Named::from(Span(Duration::from_millis(milliseconds)));
        let sweep = self.sweep.map(|sweep| SweepArguments {
            crashes: true,
            budget: Some(time(sweep.budget_ms)),
            jobs: sweep.jobs,
            states: sweep.states,
        });

        let (target, binary) = self.target.arguments(self.binary.as_deref());
        let arguments = Arguments {
            target: Some(target),
            workload: Some(self.target.typed_workload(self.workload.name()).to_owned()),
            nemesis: self.typed_faults(),
            nodes: Some(NodeCounts::of(&self.roles(), self.nodes.len()).into()),
            time_limit: Some(time(self.time_limit_ms)),
            extend: names_extension.then(|| time(self.extend_ms)),
            rate: Some(self.rate.into()),
            concurrency: Some(self.concurrency.to_string()),
            seed: Some(self.seed),
            expect: names_outcome.then(|| self.expect.clone()),
            binary: binary.map(Into::into),
            upgrade_to: self.upgrade_to.clone(),
            options,
            fail_fast: self.fail_fast,
            sweep: sweep.unwrap_or_default(),
            // These belong to one invocation, and do not change the test.
            out: None,
            yes: false,
            dry_run: false,
            verbose: false,
            labels: Default::default(),
        };

        // A crash test can have such options from its description, but rejects them on the command line.
        if self.sweep.is_some() { arguments.without(Scope::RunOnly) } else { arguments }
    }

    fn typed_faults(&self) -> Vec<String> {
        if self.nemesis.is_empty() {
            return vec!["none".to_owned()];
        }

        let names = self.nemesis.iter().map(ToString::to_string);
        let Some(folder) = self.target.configuration().folder() else { return names.collect() };

        // Another machine has the description at another place.
        names.map(|name| name.replace(&format!(":{}/", folder.display()), &format!(":{HERE}/"))).collect()
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;
    use crate::plan::arguments::tests::{description, plan_of, planned};

    /// Options with values to choose from; the empty one stands for a flag.
    type Choices = &'static [(&'static str, &'static [&'static str])];

    const OF_BOTH: Choices = &[
        ("workload", &["register"]),
        ("nodes", &["1", "3"]),
        ("rate", &["7", "12.5", "1e2"]),
        ("concurrency", &["2n", "7"]),
        ("keys", &["k1", "k1, *"]),
        ("vary", &["bursts", "hot-key,bursts"]),
        ("settle", &["0", "1500ms"]),
        ("net", &["links"]),
        ("read-consistency", &["linearizable"]),
        ("node-arg", &["--name=it's $HOME", "-v", "a,b  c"]),
        ("node-env", &["LOG=a=b, \"c\"", "PATH"]),
        ("expect", &["valid", "violation", "violation:lost"]),
        ("fail-fast", &[""]),
    ];
    const OF_RUNS: Choices = &[
        ("faults", &["kill", "pause,kill n1", "kill:(lost|won) .*$"]),
        ("time-limit", &["20", "25500ms"]),
        ("extend", &["0", "20s", "2m"]),
        ("nemesis-interval", &["fixed:3s", "uniform:1s..4s"]),
        ("quorum", &["at-most", "break"]),
        ("situations", &["0"]),
        ("accept-missing", &["clock", "clock, power"]),
        ("clients", &["n1"]),
        ("assertions", &[""]),
        ("first-start", &[""]),
    ];
    const OF_CRASH_TESTS: Choices = &[
        ("faults", &["kill", "kill,power"]),
        ("time-limit", &["1", "2500ms"]),
        ("budget", &["90", "2m"]),
        ("jobs", &["2"]),
        ("states", &["50"]),
        ("first-start", &["", "false"]),
    ];

    /// Each option with a probability of one half.
    fn options(choices: [Choices; 2]) -> impl Strategy<Value = Vec<String>> {
        let word = |&(name, values): &(&'static str, &'static [&'static str])| {
            let with =
                move |value: &str| format!("--{name}{}{value}", if value.is_empty() { "" } else { "=" });
            prop::option::of(select(values).prop_map(with))
        };
        Vec::from_iter(choices.concat().iter().map(word))
            .prop_map(|words| words.into_iter().flatten().collect())
    }

    /// The arguments that a shell passes on for a command.
    fn through_shell(command: &str) -> Vec<String> {
        let script = format!("shakedown() {{ printf '%s\\n' \"$@\"; }}; {command}");
        let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();

        let mut words = Vec::from_iter(String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned));
        if words.remove(0) == "crashes" {
            words.push("--crashes".to_owned());
        }
        words
    }

    /// A plan without what says only where its values came from.
    fn without_origins(mut plan: Plan) -> Plan {
        // The command names the faults that remain. A run that lacks a required one is repeated by `rerun`.
        plan.left_out.clear();
        plan.sweep.iter_mut().for_each(|sweep| sweep.has_guessed_nodes = false);
        plan.options.net.take_if(|net| **net == Net::Links);
        plan
    }

    proptest! {
        #![proptest_config(Config {
            cases: 96,
            rng_seed: RngSeed::Fixed(1),
            max_global_rejects: 96,
            failure_persistence: None,
            ..Config::default()
        })]

        #[test]
        fn repeat_command_parses_to_the_same_plan(
            described in prop::option::weighted(0.7, options([OF_BOTH, OF_RUNS])),
            typed in prop_oneof![
                options([OF_BOTH, OF_RUNS]),
                options([OF_BOTH, OF_CRASH_TESTS]).prop_map(|words| [words, vec!["--crashes".into()]].concat()),
            ],
            seed in 0..1000u64,
        ) {
            let dir = tempfile::tempdir().unwrap();
            let target = described.map_or("raft".into(), |options| {
                description(dir.path(), &format!("command = ['true']\nport = 8001\noptions = {options:?}"))
            });

            let first = planned(&[vec![target.display().to_string(), format!("--seed={seed}")], typed].concat());
            prop_assume!(first.is_ok(), "{:?}", first);
            let first = first.unwrap();

            for command in [first.repro(), first.short_repro()] {
                let again = planned(&through_shell(&command)).map_err(|error| format!("{error:#}"));
                prop_assert_eq!(again.map(without_origins), Ok(without_origins(first.clone())), "{}", command);
            }
        }
    }

    #[test]
    fn short_command_has_only_what_differs_from_the_defaults() {
        let short = |typed| plan_of(&format!("{typed} --seed 7")).unwrap().short_repro() + "\n";
        let typed = [
            "raft",
            "etcd",
            "postgres",
            "redis",
            "raft --test true",
            "raft --nodes 5 --workload mixed --rate 800",
            "raft --nodes 3 --time-limit 5s",
            "raft --faults kill --workload register",
            "raft --crashes",
        ];
        expect![[r#"
            shakedown run raft --seed 7
            shakedown run etcd --seed 7
            shakedown run postgres --seed 7
            shakedown run redis --seed 7
            shakedown run raft --seed 7 --test true
            shakedown run raft --seed 7
            shakedown run raft --nodes 3 --time-limit 5s --seed 7
            shakedown run raft --workload register --faults kill --seed 7
            shakedown crashes raft --seed 7
        "#]]
        .assert_eq(&typed.map(short).concat());
    }

    #[test]
    fn shell_takes_the_command_that_repeats_a_run_for_the_same_plan() {
        let typed = [
            ["", "etcd"],
            ["--faults", "kill:(lost|won) .*$,bit-flip:wal$"],
            ["--node-arg", "--name=it's $HOME"],
            ["--binary", "/a b/etcd"],
            ["--keys", "k1,*"],
            ["--quiet", "1s/5s"],
            ["--seed", "7"],
        ];
        let first = planned(&typed.concat()[1..]).unwrap();
        assert_eq!(planned(&through_shell(&first.repro())).unwrap(), first);
    }

    #[test]
    fn command_names_a_scenario_of_a_system_by_its_place_beside_the_description() {
        let dir = tempfile::tempdir().unwrap();
        let keys = "command = ['true']\nport = 8001\npeers.each = '{peer.ip}:8002'\npeer_ports = [8002]";
        let file = description(dir.path(), keys);
        std::fs::write(dir.path().join("own.scenario"), "pick follower as F\nkill F\nsleep 1 unit\n")
            .unwrap();
        let scenario = "scenario:{here}/own.scenario";
        let typed = [file.to_str().unwrap(), "--net", "links", "--nodes", "1", "--faults", scenario];
        let planned = planned(&typed).unwrap();
        assert!(!planned.nemesis[0].to_string().contains("{here}"));
        let command = planned.repro();
        assert!(command.contains(" --faults 'scenario:{here}/own.scenario' "), "{command}");
    }

    #[test]
    fn command_of_a_run_that_was_shrunk_to_no_fault_is_accepted() {
        let typed = "--faults power,upgrade --disk strict --upgrade-to /other/build --seed 7";
        let mut smaller = plan_of(typed).unwrap();
        smaller.schedule.clear();
        smaller.forget_unused_nemeses(false);
        let command = smaller.repro();
        let again = planned(&Vec::from_iter(command.split(' ').skip(2)));
        assert_eq!(again.map_err(|error| format!("{command}: {error}")), Ok(smaller));
    }
}
