//! What a description lets the user set, and the files and secrets that it names.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use history::NodeId;
use internal::lists::Order;
use toml::Spanned;
use workloads::commands::{AssertionMode, Commands, Step};
use workloads::own::Definition;

use super::file::{OwnWorkload, Words};
use super::{System, check};
use crate::access::AccessOptions;
use crate::existing::NO_RUN;
use crate::search::find_in_path;
use crate::shipped::Shipped;
use crate::template::own_value;
use crate::{Configuration, Explored, OptionLists, Unused};

/// The options whose values are passed on to the nodes.
const NODE_OPTIONS: [&str; 2] = ["--node-arg", "--node-env"];

impl System {
    pub(super) fn workloads_in_order(&self) -> impl Iterator<Item = (&str, &OwnWorkload)> {
        let mut all: Vec<(&Spanned<String>, &OwnWorkload)> = self.description.workload.iter().collect();
        all.order_by_key(|(name, _)| name.span().start);
        all.into_iter().map(|(name, workload)| (name.get_ref().as_str(), workload))
    }

    fn filled_options(&self, options: &Words) -> Vec<String> {
        let mut values = self.common();
        values.texts.retain(|name, _| !self.secrets.0.contains_key(name));

        // What goes to the nodes is stored and printed, so it gets its secrets only when a node starts.
        let mut filled: Vec<String> = Vec::new();
        for word in values.words(options) {
            let is_value = filled.last().is_some_and(|last| NODE_OPTIONS.contains(&last.as_str()));
            let is_for_nodes = is_value || NODE_OPTIONS.iter().any(|option| word.starts_with(option));
            filled.push(if is_for_nodes { word } else { self.with_secrets(&word) });
        }
        filled
    }
}

impl Configuration for System {
    fn folder(&self) -> Option<&Path> {
        Some(&self.here)
    }

    fn folder_of_nodes(&self) -> Option<&Path> {
        Some(&self.started().here)
    }

    fn is_shipped(&self) -> bool {
        let started = self.started();
        started.description.role.shipped.is_some() || Shipped::of_path(&started.path).is_some()
    }

    /// After the description: templates, scripts, the client program, models and checks, and what `keep` names.
    fn kept_files(&self) -> Vec<PathBuf> {
        let description = &self.description;
        let file = self.path.file_name().map(PathBuf::from).unwrap_or_default();
        // The first is `command`, whose words name files of the image if there is one.
        let commands =
            check::commands(description).into_iter().skip(description.describes_container().into());
        let words = commands.flat_map(|(words, _)| words);
        let mut values = self.basic();
        values.texts.retain(|name, _| own_value(name).is_some());
        let named = words.chain(&description.server).map(|word| {
            let word = values.fill(word.get_ref());
            word.split_once("{here}/").map_or(&*word, |(_, name)| name).to_owned()
        });
        let tls = description.tls.iter().flat_map(|tls| [&tls.ca, &tls.cert, &tls.key]).flatten();
        let named = named.chain(tls.map(|path| path.trim_start_matches("{here}/").to_owned()));
        let named = named.filter(|word| self.beside(word).is_some());
        let templates =
            description.files.values().chain(&description.keep).map(|name| name.get_ref().clone());
        let mut kept = vec![file];
        let of_roles =
            self.other_roles.iter().filter(|role| role.here == self.here).flat_map(Self::kept_files);
        for name in
            named.chain(templates).map(PathBuf::from).chain(of_roles).filter(|name| name.is_relative())
        {
            if !kept.contains(&name) {
                kept.push(name);
            }
        }
        kept
    }

    fn warnings(&self) -> &[String] {
        &self.warnings
    }

    fn notes(&self) -> &[String] {
        &self.description.role.notes
    }

    fn programs_on_machine(&self) -> Vec<&'static str> {
        [self.all_programs_on_machine(), self.started().all_programs_on_machine()].concat()
    }

    fn command_words(&self) -> Vec<String> {
        let started = self.started();
        started.words(started.description.command.get_ref(), &started.common())
    }

    fn server_path(&self) -> Option<PathBuf> {
        let server = self.started().server().filter(|_| self.own_container().is_none())?;
        if server.contains('/') { Some(server.into()) } else { find_in_path(&server) }
            .filter(|path| path.exists())
    }

    fn settings(&self) -> Option<Vec<(&str, &str)>> {
        let settings = self.description.settings.iter();
        Some(settings.map(|(name, setting)| (name.as_str(), setting.about.as_str())).collect())
    }

    fn chosen_setting(&self) -> Option<&str> {
        self.choice.setting.as_deref()
    }

    fn values(&self) -> BTreeMap<String, String> {
        let mut values = self.description.values.clone();
        values.extend(self.crashes().into_iter().flat_map(|table| table.values.clone()));
        values.extend(self.setting().into_iter().flat_map(|setting| setting.values.clone()));

        // A role that runs a shipped system has the values of that system instead.
        let chosen =
            self.choice.values.iter().filter(|(name, _)| self.description.values.contains_key(*name));
        values.extend(chosen.map(|(name, value)| (name.clone(), value.clone())));
        values
    }

    fn explored(&self) -> Explored {
        self.open_choices()
    }

    fn unused(&self) -> Vec<Unused> {
        self.unused_keys()
    }

    fn option_lists(&self) -> OptionLists {
        let setting = self.setting();
        let mut of_setting = setting.map(|setting| self.filled_options(&setting.options)).unwrap_or_default();
        let expect = setting.and_then(|setting| setting.expect.as_ref());
        of_setting.extend(expect.map(|outcome| format!("--expect={outcome}")));

        OptionLists {
            usual: self.filled_options(&self.description.options),
            of_crash_test: self.crashes().map(|table| self.filled_options(&table.options)),
            of_setting,
        }
    }

    /// A fault that the description defines can be named without `custom:`.
    fn full_fault_name(&self, typed: &str) -> String {
        let is_custom = |name: &str| self.has_fault(name);
        let short = typed.strip_prefix("custom:").unwrap_or(typed);
        match short.split_once(' ') {
            _ if is_custom(short) => format!("custom:{short}"),
            Some((name, aim)) if is_custom(name) => format!("custom {aim}:{name}"),
            _ => typed.to_owned(),
        }
    }

    fn own_workloads(&self) -> Vec<Definition> {
        let own = self.workloads_in_order().filter(|(_, workload)| !workload.has_commands());
        own.map(|(name, workload)| self.definition(name, workload)).collect()
    }

    fn command_workloads(&self) -> Vec<Commands> {
        let own = self.workloads_in_order().filter(|(_, workload)| workload.has_commands());
        let commands = |(name, workload)| match self.other_with_commands(name) {
            Some(other) => other.commands_of(name, &other.description.workload[name]),
            None => self.commands_of(name, workload),
        };
        own.map(commands).collect()
    }

    fn workload_names(&self) -> Vec<&str> {
        self.workloads_in_order().map(|(name, _)| name).collect()
    }

    fn step_words(
        &self,
        (workload, step): (&str, Step),
        placeholders: &[(&str, String)],
        reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<String> {
        let system = self.other_with_commands(workload).unwrap_or(self);
        let steps = system.description.workload.get(workload).into_iter().flat_map(OwnWorkload::steps);
        let named = steps.filter(|(other, _)| *other == step);
        named.flat_map(|(_, words)| system.filled_step(words, placeholders, reached)).collect()
    }

    fn assertions(&self, workload: &str) -> Option<AssertionMode> {
        self.assertion_mode(workload)
    }

    fn lacks_client(&self) -> bool {
        self.description.lacks_client()
    }

    fn settle(&self, workload: &str) -> Option<Duration> {
        let own = self.description.workload.get(workload);
        own.and_then(|own| own.settle).or(self.description.settle)
    }

    /// A part of the name of the system or of one of its files is not a secret: the run directory shows these
    /// names in any case, and `rerun` needs them.
    fn secrets(&self) -> Vec<&str> {
        let names = [self.kept_files(), vec![self.description.name.get_ref().into()]].concat();
        let is_public = |value: &str| names.iter().any(|name| name.to_string_lossy().contains(value));
        let of_access = self.access.secrets().filter(|value| !NO_RUN.contains(value));

        let public = &self.description.public_env;
        let is_secret = |name: &str| {
            crate::template::variable(name).is_none_or(|name| !public.iter().any(|one| one == name))
        };
        let named =
            self.secrets.0.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| value.as_str());
        named.chain(of_access).filter(|value| !is_public(value)).collect()
    }

    fn chosen_access(&self) -> Option<&AccessOptions> {
        Some(&self.choice.access)
    }

    fn skips_verification(&self) -> bool {
        self.each_role().any(|role| role.access.tls.options.insecure)
    }

    fn with_secrets(&self, word: &str) -> String {
        let secrets = self.secrets.0.iter();
        secrets.fold(word.to_owned(), |word, (name, value)| word.replace(&format!("{{{name}}}"), value))
    }
}
