//! Every option once: its name, how it takes values, and what it goes with.
//!
//! Each group of fields is destructured without `..`, so a new option does not compile until it has its line here.
//! The order of the lines is that of the options in a rendered command.

use std::path::PathBuf;

use anyhow::bail;
use internal::shell::quoted;
use judge::campaign_link::CampaignLink;
use targets::access::AddressList;

use self::Scope::{Commands, Operations, RunOnly, RunSize, StartedNodes};
use super::Arguments;
use crate::exit::usage;
use crate::plan::about::Labels;
use crate::plan::access::AccessArguments;
use crate::plan::commands::CommandOptions;
use crate::plan::node_env::NodeVariable;
use crate::plan::sweep::SweepArguments;
use crate::plan::{Named, Options};

/// The name of the one argument that is not an option.
pub(super) const TARGET: &str = "target";

/// What an option is limited to. An option can have several scopes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// It means nothing in a crash test, which rejects it on the command line.
    RunOnly,
    /// The size and timing of a run. A crash test does not take it from the general options of a description.
    RunSize,
    /// Nodes that shakedown starts, and their faults. Under `--at` it is not taken from a description.
    StartedNodes,
    /// A workload of operations. It would mean something else for `--test`, which does not take it from a description.
    Operations,
    /// A workload of commands.
    Commands,
}

/// A struct of options.
trait Group {
    /// Offers each option of `other` to the adder.
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>);
}

impl Group for Arguments {
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>) {
        let Self {
            target,
            workload,
            sweep,
            nemesis,
            nodes,
            time_limit,
            rate,
            concurrency,
            seed,
            options,
            binary,
            upgrade_to,
            extend,
            fail_fast,
            expect,
            yes,
            out,
            dry_run,
            verbose,
            labels,
        } = self;

        adder.single(TARGET, &[], target, &other.target);
        adder.single("workload", &[Operations], workload, &other.workload);
        sweep.add(&other.sweep, adder);
        adder.list("faults", &[StartedNodes], nemesis, &other.nemesis);
        adder.single("nodes", &[RunSize, StartedNodes], nodes, &other.nodes);
        adder.single("time-limit", &[RunSize], time_limit, &other.time_limit);
        adder.single("rate", &[Operations], rate, &other.rate);
        adder.single("concurrency", &[RunSize, Operations], concurrency, &other.concurrency);
        adder.single("seed", &[], seed, &other.seed);
        options.add(&other.options, adder);
        adder.single("binary", &[StartedNodes], binary, &other.binary);
        adder.single("upgrade-to", &[RunOnly, RunSize, StartedNodes], upgrade_to, &other.upgrade_to);
        adder.single("extend", &[RunOnly, RunSize], extend, &other.extend);
        adder.flag("fail-fast", &[RunSize], fail_fast, other.fail_fast);
        adder.single("expect", &[StartedNodes], expect, &other.expect);
        adder.flag("yes", &[], yes, other.yes);
        adder.single("out", &[], out, &other.out);
        adder.flag("dry-run", &[], dry_run, other.dry_run);
        adder.flag("verbose", &[], verbose, other.verbose);
        labels.add(&other.labels, adder);
    }
}

impl Group for Options {
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>) {
        let Self {
            setting,
            chosen_values,
            image,
            baseline,
            access,
            commands,
            clients,
            read_consistency,
            net,
            isolation,
            as_defaults,
            accept_missing,
            nemesis_interval,
            quiet,
            quorum,
            situations,
            min_cases,
            only_situation,
            disk,
            first_start,
            availability,
            settle,
            keys,
            kept_keys,
            vary,
            latency,
            latency_dist,
            topology,
            node_args,
            node_env,
            mutant,
            ignore_traces,
        } = self;

        adder.flag("as-defaults", &[RunOnly, RunSize, StartedNodes], as_defaults, other.as_defaults);
        adder.single("setting", &[], setting, &other.setting);
        adder.repeated("value", &[], chosen_values, &other.chosen_values);
        adder.single("image", &[], image, &other.image);
        adder.single("baseline", &[RunOnly, RunSize, StartedNodes], baseline, &other.baseline);
        access.add(&other.access, adder);
        commands.add(&other.commands, adder);
        adder.list("clients", &[RunOnly, RunSize, StartedNodes], clients, &other.clients);
        adder.single("read-consistency", &[Operations], read_consistency, &other.read_consistency);
        adder.single("net", &[StartedNodes], net, &other.net);
        adder.single("isolation", &[Operations], isolation, &other.isolation);
        adder.list("accept-missing", &[RunOnly, RunSize], accept_missing, &other.accept_missing);
        adder.single(
            "nemesis-interval",
            &[RunOnly, RunSize, StartedNodes],
            nemesis_interval,
            &other.nemesis_interval,
        );
        adder.single("quiet", &[RunOnly, RunSize, StartedNodes], quiet, &other.quiet);
        adder.single("quorum", &[RunOnly, StartedNodes], quorum, &other.quorum);
        adder.single("situations", &[RunOnly], situations, &other.situations);
        adder.single("min-cases", &[RunOnly], min_cases, &other.min_cases);
        adder.single("only-situation", &[RunOnly], only_situation, &other.only_situation);
        adder.single("disk", &[StartedNodes], disk, &other.disk);
        adder.switch("first-start", &[StartedNodes], first_start, other.first_start);
        adder.single("availability", &[RunOnly, RunSize, Operations], availability, &other.availability);
        adder.single("settle", &[], settle, &other.settle);
        adder.list("keys", &[Operations], keys, &other.keys);
        adder.single("kept-keys", &[RunOnly, RunSize, Operations], kept_keys, &other.kept_keys);
        adder.list("vary", &[], vary, &other.vary);
        adder.single("latency", &[RunOnly], latency, &other.latency);
        adder.single("latency-dist", &[RunOnly], latency_dist, &other.latency_dist);
        adder.single("topology", &[RunOnly], topology, &other.topology);
        adder.repeated("node-arg", &[StartedNodes], node_args, &other.node_args);
        adder.repeated("node-env", &[StartedNodes], node_env, &other.node_env);
        adder.single("mutant", &[], mutant, &other.mutant);
        adder.flag("ignore-traces", &[RunOnly], ignore_traces, other.ignore_traces);
    }
}

impl Group for AccessArguments {
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>) {
        let Self { at, tls_ca, tls_cert, tls_key, tls_server_name, tls_insecure } = self;

        adder.repeated("at", &[RunOnly], at, &other.at);
        adder.single("tls-ca", &[], tls_ca, &other.tls_ca);
        adder.single("tls-cert", &[], tls_cert, &other.tls_cert);
        adder.single("tls-key", &[], tls_key, &other.tls_key);
        adder.single("tls-server-name", &[], tls_server_name, &other.tls_server_name);
        adder.flag("tls-insecure", &[], tls_insecure, other.tls_insecure);
    }
}

impl Group for CommandOptions {
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>) {
        let Self { test, expects_faults, inconclusive, test_timeout, test_junit, requires_assertions } = self;

        adder.single("test", &[Commands], test, &other.test);
        adder.flag("expects-faults", &[Commands], expects_faults, other.expects_faults);
        adder.list("inconclusive", &[Commands], inconclusive, &other.inconclusive);
        adder.single("test-timeout", &[Commands], test_timeout, &other.test_timeout);
        adder.single("test-junit", &[Commands], test_junit, &other.test_junit);
        adder.flag("assertions", &[], requires_assertions, other.requires_assertions);
    }
}

impl Group for SweepArguments {
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>) {
        let Self { crashes, budget, jobs, states } = self;

        adder.flag("crashes", &[], crashes, other.crashes);
        adder.single("budget", &[], budget, &other.budget);
        adder.single("jobs", &[], jobs, &other.jobs);
        adder.single("states", &[], states, &other.states);
    }
}

impl Group for Labels {
    fn add(&mut self, other: &Self, adder: &mut Adder<'_>) {
        let Self { about, campaign } = self;

        adder.repeated("about", &[], about, &other.about);
        adder.single("campaign", &[], campaign, &other.campaign);
    }
}

impl Arguments {
    /// These options, and those of a lower layer that they do not set.
    pub fn over(&self, lower: &Self) -> Self {
        self.with(lower, &mut |entry| !entry.is_set_already)
    }

    /// Two parts of one layer, as if they were on one command line: lists are joined, and any other option may
    /// be in only one of them.
    pub fn and(&self, more: &Self) -> anyhow::Result<Self> {
        let mut twice = None;
        let both = self.with(more, &mut |entry| {
            if entry.is_set() && entry.is_set_already && matches!(entry.form, Form::Flag | Form::Single) {
                twice = twice.or(Some(entry.name));
            }
            true
        });

        if let Some(name) = twice {
            bail!(usage(format!("--{name}: it cannot be used multiple times")));
        }
        Ok(both)
    }

    /// A layer with only these faults.
    pub fn of_faults(faults: impl IntoIterator<Item = impl ToString>) -> Self {
        Self { nemesis: faults.into_iter().map(|fault| fault.to_string()).collect(), ..Self::default() }
    }

    pub(crate) fn only(&self, scope: Scope) -> Self {
        self.filtered(|entry| entry.scopes.contains(&scope))
    }

    pub(crate) fn without(&self, scope: Scope) -> Self {
        self.filtered(|entry| !entry.scopes.contains(&scope))
    }

    /// The names of the options that are set, without dashes.
    pub(crate) fn names(&self) -> Vec<&'static str> {
        self.entries().into_iter().filter(Entry::is_set).map(|entry| entry.name).collect()
    }

    /// The scopes of the option with a name.
    pub(crate) fn scopes(name: &str) -> &'static [Scope] {
        Self::default().entries().iter().find(|entry| entry.name == name).map_or(&[], |entry| entry.scopes)
    }

    /// The arguments of a process, as the plan of a campaign stores them: `--rate=5`. Addresses have no passwords.
    pub fn words(&self) -> Vec<String> {
        self.rendered(|Entry { name, form, .. }, value| match form {
            _ if *name == TARGET => value.to_owned(),
            Form::Flag if value.is_empty() => format!("--{name}"),
            _ => format!("--{name}={value}"),
        })
    }

    /// The same for a shell, each after a blank: ` --rate 5`.
    pub(crate) fn command_line(&self) -> String {
        let words = self.rendered(|Entry { name, form, .. }, value| match form {
            _ if *name == TARGET => format!(" {}", quoted(value)),
            Form::Flag if value.is_empty() => format!(" --{name}"),
            // After a blank, a value with a dash would be taken for an option.
            Form::Single | Form::List if !value.starts_with('-') => format!(" --{name} {}", quoted(value)),
            _ => format!(" --{name}={}", quoted(value)),
        });
        words.concat()
    }

    /// One option with its value, as it was typed.
    pub(crate) fn typed(&self, name: &str) -> String {
        self.filtered(|entry| entry.name == name).command_line().trim_start().to_owned()
    }

    pub(super) fn filtered(&self, mut is_kept: impl FnMut(&Entry) -> bool) -> Self {
        Self::default().with(self, &mut is_kept)
    }

    fn rendered(&self, render: impl Fn(&Entry, &str) -> String) -> Vec<String> {
        let mut words = Vec::new();
        for entry in self.entries().iter().filter(|entry| entry.is_set()) {
            match entry.form {
                Form::List => words.push(render(entry, &entry.values.join(","))),
                _ => words.extend(entry.values.iter().map(|value| render(entry, value))),
            }
        }
        words
    }

    fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        self.filtered(|entry| {
            entries.push(entry.clone());
            false
        });
        entries
    }

    /// These options with the wanted ones of `other`.
    fn with(&self, other: &Self, is_wanted: &mut dyn FnMut(&Entry) -> bool) -> Self {
        let mut sum = self.clone();
        sum.add(other, &mut Adder(is_wanted));
        sum
    }
}

/// One option of a layer.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) name: &'static str,
    scopes: &'static [Scope],
    form: Form,
    /// As they are typed. A flag that is set has one, which is empty unless it turns the flag off.
    values: Vec<String>,
    /// Whether the layer to which it would be added sets the option.
    is_set_already: bool,
}

impl Entry {
    fn is_set(&self) -> bool {
        !self.values.is_empty()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Flag,
    Single,
    /// Values that are separated by commas.
    List,
    /// One value for each use of the option.
    Repeated,
}

/// Adds the options that a function wants from one layer to another.
struct Adder<'a>(&'a mut dyn FnMut(&Entry) -> bool);

type Scopes = &'static [Scope];

impl Adder<'_> {
    fn flag(&mut self, name: &'static str, scopes: Scopes, own: &mut bool, other: bool) {
        let values = Vec::from_iter(other.then(String::new));
        if self.wants(&Entry { name, scopes, form: Form::Flag, values, is_set_already: *own }) {
            *own = true;
        }
    }

    /// A flag that `=false` turns off, which differs from leaving it out.
    fn switch(&mut self, name: &'static str, scopes: Scopes, own: &mut Option<bool>, other: Option<bool>) {
        let values = Vec::from_iter(other.map(|is_on| if is_on { String::new() } else { is_on.to_string() }));
        if self.wants(&Entry { name, scopes, form: Form::Flag, values, is_set_already: own.is_some() }) {
            *own = other;
        }
    }

    fn single<T: Value>(
        &mut self,
        name: &'static str,
        scopes: Scopes,
        own: &mut Option<T>,
        other: &Option<T>,
    ) {
        let values = other.iter().map(T::text).collect();
        if self.wants(&Entry { name, scopes, form: Form::Single, values, is_set_already: own.is_some() }) {
            own.clone_from(other);
        }
    }

    fn list<T: Value>(&mut self, name: &'static str, scopes: Scopes, own: &mut Vec<T>, other: &[T]) {
        self.many(Form::List, name, scopes, own, other);
    }

    fn repeated<T: Value>(&mut self, name: &'static str, scopes: Scopes, own: &mut Vec<T>, other: &[T]) {
        self.many(Form::Repeated, name, scopes, own, other);
    }

    fn many<T: Value>(
        &mut self,
        form: Form,
        name: &'static str,
        scopes: Scopes,
        own: &mut Vec<T>,
        other: &[T],
    ) {
        let values = other.iter().map(T::text).collect();
        if self.wants(&Entry { name, scopes, form, values, is_set_already: !own.is_empty() }) {
            own.extend_from_slice(other);
        }
    }

    fn wants(&mut self, entry: &Entry) -> bool {
        (self.0)(entry) && entry.is_set()
    }
}

/// The value of an option.
trait Value: Clone {
    /// What parses to it.
    fn text(&self) -> String;
}

/// A value that is displayed as it is typed.
trait Displayed: Clone + ToString {}

impl Displayed for String {}
impl Displayed for u32 {}
impl Displayed for u64 {}
impl Displayed for AddressList {}
impl Displayed for NodeVariable {}
impl<T> Displayed for Named<T> {}

impl<T: Displayed> Value for T {
    fn text(&self) -> String {
        self.to_string()
    }
}

impl Value for PathBuf {
    fn text(&self) -> String {
        self.display().to_string()
    }
}

impl Value for (String, String) {
    fn text(&self) -> String {
        format!("{}={}", self.0, self.1)
    }
}

impl Value for CampaignLink {
    fn text(&self) -> String {
        serde_json::to_string(self).expect("invariant: a link is a plain value")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::PARSER;
    use crate::plan::arguments::tests::arguments;

    #[test]
    fn every_option_has_the_name_and_the_form_that_the_parser_knows() {
        let entries = Arguments::default().entries();
        let options = Vec::from_iter(PARSER.get_arguments().filter(|option| option.get_id() != "help"));
        assert_eq!(entries.len(), options.len());

        for option in options {
            let name = option.get_long();
            let form = match option.get_action() {
                clap::ArgAction::SetTrue => Form::Flag,
                clap::ArgAction::Set if option.is_require_equals_set() => Form::Flag,
                clap::ArgAction::Set => Form::Single,
                _ if option.get_value_delimiter().is_some() => Form::List,
                _ => Form::Repeated,
            };
            let entry = entries.iter().find(|entry| entry.name == name.unwrap_or(TARGET));
            assert_eq!(entry.map(|entry| entry.form), Some(form), "{name:?}");
        }
    }

    #[test]
    fn words_keep_the_spelling_of_values_and_parse_to_the_same_layer() {
        let typed = arguments(
            "--time-limit 60s --faults kill --faults pause --rate 5.0 --keys=-1 -v --about a=b etcd",
        );
        let expected = "etcd --faults=kill,pause --time-limit=60s --rate=5.0 --keys=-1 --verbose --about=a=b";

        assert_eq!(typed.words().join(" "), expected);
        assert_eq!(arguments(expected), typed);
        assert_eq!(arguments(&typed.command_line()), typed);
    }

    #[test]
    fn layers_replace_a_list_and_parts_of_one_layer_join_it() {
        let first = arguments("--faults kill --node-arg -a --rate 1 --yes");
        let second = arguments("--faults pause --node-arg -b --seed 2");

        assert_eq!(second.over(&first), arguments("--faults pause --node-arg -b --rate 1 --seed 2 --yes"));
        assert_eq!(
            first.and(&second).unwrap(),
            arguments("--faults kill,pause --node-arg -a --node-arg -b --rate 1 --seed 2 --yes")
        );
        assert_eq!(first.and(&first).unwrap_err().to_string(), "--rate: it cannot be used multiple times");
    }
}
