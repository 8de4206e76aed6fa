//! Merges the sources of options. From the lowest layer to the highest:
//!
//! 1. the defaults, and those of a crash test;
//! 2. the description: its `options`, those of `[crashes]`, those of the setting;
//! 3. what the user gives: a block of a campaign, then the command line.
//!
//! A layer replaces all values of an option, also of one that can be repeated.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use targets::{Target, by_role};

use super::{Arguments, Scope};
use crate::exit::usage;
use crate::plan::{Named, binary, separated, sweep};

/// All layers of a run, and the target that they choose.
#[derive(Debug)]
pub struct Merged {
    pub(super) target: Named<dyn Target>,
    /// The highest layer alone. What the user has asked for is treated more strictly than a default.
    pub(super) given: Arguments,
    pub(super) all: Arguments,
}

impl Merged {
    pub fn out(&self) -> &Path {
        self.all.out.as_deref().expect("invariant: it has a default")
    }

    pub fn is_dry_run(&self) -> bool {
        self.all.dry_run
    }

    pub fn is_verbose(&self) -> bool {
        self.all.verbose
    }
}

impl Arguments {
    /// Puts these options over those of the description and the defaults.
    pub fn merged(&self) -> anyhow::Result<Merged> {
        let named = self.named_target()?;
        self.check()?;
        if self.sweep.crashes
            && let Some(name) = self.only(Scope::RunOnly).names().first()
        {
            bail!(usage(format!("--{name}: only `shakedown run` has this option")));
        }

        let mut given = self.clone();
        let mut target = given.chosen(&named)?;
        let mut all = given.over_lower_layers(&*target)?;

        // A setting that the description chooses has options of its own.
        if all.options.setting != given.options.setting {
            given.options.setting = all.options.setting;
            target = given.chosen(&named)?;
            all = given.over_lower_layers(&*target)?;
        }

        let is_same_server = all.binary == given.binary
            && all.options.chosen_values == given.options.chosen_values
            && all.options.image == given.options.image
            && all.options.commands.test == given.options.commands.test
            && all.options.access == given.options.access;
        if !is_same_server {
            target = all.chosen(&named)?;
        }
        binary::installed(&*target)?;

        all.options.access = all.options.access.anchored()?;
        Ok(Merged { target, given, all })
    }

    /// The target with the setting and the server that these options choose.
    pub fn chosen_target(&self) -> anyhow::Result<Named<dyn Target>> {
        self.chosen(&self.named_target()?)
    }

    fn named_target(&self) -> anyhow::Result<Named<dyn Target>> {
        let name = self.target.as_ref().or(Self::defaults().target.as_ref());
        name.expect("invariant: it has a default").parse().map_err(usage)
    }

    fn chosen(&self, named: &Named<dyn Target>) -> anyhow::Result<Named<dyn Target>> {
        let target = named.with_choice(self.options.setting.as_deref(), self.binary.as_deref());
        let target = target.and_then(|target| target.valued(&self.options.chosen_values));
        let target = target.and_then(|target| target.reached_by(&self.options.access));
        let target = target.and_then(|target| target.tested_by(&self.options.commands));
        let target = target.and_then(|target| target.swept(self.sweep.crashes));
        target.and_then(|target| target.loaded(self.options.image.as_deref(), BTreeMap::new())).map_err(usage)
    }

    pub(super) fn over_lower_layers(&self, target: &dyn Target) -> anyhow::Result<Self> {
        let place = || format!("the options in {}", target.origin());
        let mut lower = described(target).with_context(place)?;
        if self.options.commands.test.is_some() {
            lower = lower.without(Scope::Operations);
        }
        if self.sweep.crashes {
            lower = lower.over(&sweep::defaults());
        }

        let mut all = self.over(&lower).over(Self::defaults());
        all.check().with_context(place)?;

        // Without faults these have no effect. That is an error only if the user has given them.
        if separated(&all.nemesis) == ["none"] {
            all.options.nemesis_interval.clone_from(&self.options.nemesis_interval);
            all.options.quiet.clone_from(&self.options.quiet);
            all.options.quorum.clone_from(&self.options.quorum);
        }
        Ok(all)
    }

    /// The rules that no parser can check, because another layer may add or replace an option.
    fn check(&self) -> anyhow::Result<()> {
        let options = &self.options;
        let access = &options.access;
        let binary = self.binary.as_deref().filter(|build| !targets::system::is_description(build));
        let binary = binary.map(by_role).unwrap_or_default();
        let image = options.image.as_deref().map(|value| by_role(value.as_ref())).unwrap_or_default();
        ensure!(
            binary.iter().all(|(role, _)| image.iter().all(|(other, _)| other != role)),
            usage("--binary: it cannot be used with --image")
        );
        ensure!(
            options.baseline.is_none() || self.upgrade_to.is_none(),
            usage("--baseline: it cannot be used with --upgrade-to")
        );
        ensure!(
            !access.tls_insecure || access.tls_ca.is_none(),
            usage("--tls-insecure: it cannot be used with --tls-ca")
        );
        ensure!(
            options.latency_dist.is_none() || options.latency.is_some(),
            usage("--latency-dist: it needs --latency")
        );

        for variable in &options.node_env {
            variable.check().map_err(|why| usage(format!("--node-env: {why}")))?;
        }
        Ok(())
    }
}

/// The layer of a target's description: what applies to its setting, its kind of test and its cluster.
pub(crate) fn described(target: &dyn Target) -> anyhow::Result<Arguments> {
    let configuration = target.configuration();
    let lists = configuration.option_lists();
    let mut usual = Arguments::parse_options(&lists.usual)?;
    let mut of_setting = Arguments::parse_options(&lists.of_setting)?;

    if let Some(of_crash_test) = &lists.of_crash_test {
        usual = Arguments::parse_options(of_crash_test)?.over(&usual.without(Scope::RunSize));
        of_setting = of_setting.without(Scope::RunSize);
    }

    let all = of_setting.over(&usual);
    let is_existing = configuration.chosen_access().is_some_and(|access| !access.at.is_empty());
    Ok(if is_existing { all.without(Scope::StartedNodes) } else { all })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use crate::plan::arguments::tests::{arguments, description};

    const LAYERS: &str = "
        options = ['--rate', '1', '--time-limit=9s', '--nodes', '3', '--faults', 'pause', '--quiet', '1s/5s',
                   '--keys=a', '--node-arg', '--rate', '--node-arg=-b']
        crashes.options = ['--rate=2', '--concurrency=2']
        settings.s = { about = '', options = ['--faults=kill', '--nodes=2', '--keys=s'], expect = 'violation' }";

    /// What the layers have besides the defaults, or the error.
    fn merged(keys: &str, line: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let file = description(dir.path(), &format!("command = ['true']\nport = 8001\n{keys}"));
        let defaults = super::Arguments::defaults().words();

        let text = match arguments(&format!("{} {line}", file.display())).merged() {
            Ok(merged) => {
                let words = merged.all.words().into_iter().skip(1);
                Vec::from_iter(words.filter(|word| !defaults.contains(word))).join(" ")
            }
            Err(error) => format!("{error:#}"),
        };
        text.replace(dir.path().to_str().unwrap(), "DIR")
    }

    #[test]
    fn higher_layer_replaces_an_option_and_options_that_do_not_apply_are_dropped() {
        let lines = [
            "",
            "--setting=s",
            "--setting=s --faults=term --node-arg=-c --time-limit=30s --expect=valid",
            "--crashes",
            "--crashes --setting=s",
            "--at=127.0.0.1:1 --setting=s",
            "--test=true",
            "--faults=none",
        ];
        expect![[r#"
            --faults=pause --nodes=3 --time-limit=9s --rate=1 --quiet=1s/5s --keys=a --node-arg=--rate --node-arg=-b
            --faults=kill --nodes=2 --time-limit=9s --rate=1 --setting=s --quiet=1s/5s --keys=s --node-arg=--rate --node-arg=-b --expect=violation
            --faults=term --nodes=2 --rate=1 --setting=s --quiet=1s/5s --keys=s --node-arg=-c
            --crashes --faults=pause --time-limit=4s --rate=2 --concurrency=2 --keys=a --node-arg=--rate --node-arg=-b
            --crashes --faults=kill --time-limit=4s --rate=2 --concurrency=2 --setting=s --keys=s --node-arg=--rate --node-arg=-b --expect=violation
            --time-limit=9s --rate=1 --setting=s --at=127.0.0.1:1 --keys=s
            --faults=pause --nodes=3 --time-limit=9s --test=true --quiet=1s/5s --node-arg=--rate --node-arg=-b
            --faults=none --nodes=3 --time-limit=9s --rate=1 --keys=a --node-arg=--rate --node-arg=-b
        "#]].assert_eq(&lines.map(|line| merged(LAYERS, line) + "\n").concat());
    }

    #[test]
    fn setting_that_the_description_chooses_has_its_options() {
        let keys =
            "options = ['--setting=s', '--rate=1']\nsettings.s = { about = '', options = ['--rate=2'] }";
        assert_eq!(merged(keys, ""), "--rate=2 --setting=s");
    }

    #[test]
    fn variable_must_be_set_only_if_its_option_remains() {
        let keys = "options = ['--node-env', 'SHAKEDOWN_NOT_SET']";
        assert_eq!(merged(keys, "--node-env=A=1"), "--node-env=A=1");
        expect![
            "the options in DIR/kv.toml: --node-env: the environment variable SHAKEDOWN_NOT_SET is not set"
        ]
        .assert_eq(&merged(keys, ""));
    }

    #[test]
    fn mistakes_name_their_layer() {
        let table = [
            ("options = ['--rat=1']", ""),
            ("options = ['--rate=1', '--rate=2']", ""),
            ("options = ['--time-limit=soon']", ""),
            ("options = ['--image=kv']", "--binary=/bin/true"),
            ("", "--latency-dist=uniform"),
            ("", "--crashes --quiet=1s/5s"),
        ];
        expect![[r#"
            the options in DIR/kv.toml: unexpected argument '--rat' found
            the options in DIR/kv.toml: the argument '--rate <RATE>' cannot be used multiple times
            the options in DIR/kv.toml: --time-limit: `soon` is not a duration; write 20s, 500ms or 2m
            the options in DIR/kv.toml: --binary: it cannot be used with --image
            --latency-dist: it needs --latency
            --quiet: only `shakedown run` has this option
        "#]]
        .assert_eq(&table.map(|(keys, line)| merged(keys, line) + "\n").concat());
    }
}
