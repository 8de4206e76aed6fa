//! The target that a file describes.

mod inheritance;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use history::{NodeId, Roles};
use internal::spelling;
use toml::Spanned;
use workloads::bytes::Limits;
use workloads::families;

use super::file::{Client, Ready};
use super::running::Nodes;
use super::setting::Choice;
use super::{Missing, System, is_description, is_path};
use crate::access::AccessOptions;
use crate::program::{ANY_KEY, ANY_VALUE};
use crate::search::absolute_with_name;
use crate::shipped::Shipped;
use crate::template::RUN;
use crate::{
    ClientProperties, Clients, Configuration, Control, CrashPolicy, DefaultFaults, FaultPolicy, ImageChoice,
    Inheritance, IsolationLevel, Node, Promise, Properties, Provider, Routes, Situation, Target, by_role,
};

impl Target for System {
    fn properties(&self) -> Properties<'_> {
        let is_table = matches!(self.description.client, Client::Table(_));
        Properties {
            name: self.description.name.get_ref(),
            description: &self.description.description,
            default_nodes: match &self.description.nodes {
                Nodes::Started(count) => self.nodes_of_role().unwrap_or(*count),
                Nodes::Running(addresses) => addresses.len(),
            },
            start_timeout: self.description.start_timeout,
            // Faults have to outlast the failover of every role.
            election_timeout: self
                .each_role()
                .map(|role| role.description.election_timeout)
                .max()
                .unwrap_or_default(),
            clock_offset: self.each_role().filter_map(|role| role.description.clock_offset).min(),
            request_timeout: self.description.request_timeout,
            promises: self.description.claim,
            alone: &self.description.alone,
            is_colocated: self.description.role.is_colocated,
            is_never_run: self.description.never_run,
            offers: &self.features,
            isolation_levels: self.isolation.as_slice(),
            needs_failover: self.description.needs_failover,
            mixes_versions: self.description.mixed_versions != Some(false),
            rollback: self.description.rollback,
            clients: ClientProperties {
                declares_functions: true,
                can_wait_longer: is_table,
                is_concurrent: self.offer.is_concurrent,
                shares_set: self.shares_set,
                lacks_absent: matches!(&self.description.client, Client::Table(table) if table.lacks_absent()),
                sends_any_value: is_table || self.offer.functions.has(ANY_VALUE),
                sends_any_key: match &self.description.client {
                    Client::Table(table) => table.sends_key_names(),
                    Client::Program(_) => self.offer.functions.has(ANY_KEY),
                },
            },
            ..Properties::USUAL
        }
    }

    fn provider(&self) -> Provider {
        if let Some(other) = &self.other_checkout {
            return other.provider();
        }
        if let Some(addresses) = self.addresses() {
            return Provider::existing(addresses.to_vec(), self.path.clone());
        }

        let log = match self.description.ready.as_ref().map(Spanned::get_ref) {
            Some(Ready::Log(text)) => Some(text.clone()),
            _ => None,
        };
        Provider::on_ports(self.clone(), self.ports.clone(), log)
    }

    fn clients(&self, routes: &Routes) -> Arc<dyn Clients> {
        self.described_clients(routes)
    }

    fn tool_variables(&self, reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<(String, String)> {
        self.of_tools().variables_of_parts(reached)
    }

    fn control(&self) -> &dyn Control {
        match &self.part_control {
            Some(control) => &**control,
            None => self,
        }
    }

    fn parts(&self) -> Vec<(&str, &dyn Target)> {
        let named = self.each_role().filter(|role| role.description.role.is_named());
        named.map(|role| (role.role_name(), role as &dyn Target)).collect()
    }

    fn nodes_of_roles(&self, counts: &BTreeMap<String, usize>) -> Option<Result<Vec<Node>, String>> {
        self.description.role.is_named().then(|| {
            let Some(other) = &self.other_checkout else { return self.role_nodes(counts) };

            // The numbers are those of the tested description. But a Compose file has a node for each of its services.
            let usual = self.each_role().filter(|role| !role.description.role.is_job());
            let usual = usual.filter_map(|role| Some((role.role_name().to_owned(), role.nodes_of_role()?)));
            let mut counts = BTreeMap::from_iter(usual.chain(counts.clone()));
            counts.retain(|name, _| match other.of_role(name) {
                Some(role) => role.description.role.services.is_empty() && !role.description.role.is_job(),
                None => !self.role_names().contains(&name.as_str()),
            });
            other.role_nodes(&counts)
        })
    }

    fn jobs(&self) -> Vec<Node> {
        self.started().role_jobs()
    }

    fn roles(&self, nodes: &[Node]) -> Roles {
        self.started().roles_of(nodes)
    }

    fn inheritance(&self) -> Inheritance {
        self.inheritance_of_roles()
    }

    fn configuration(&self) -> &dyn Configuration {
        self
    }

    fn limits(&self) -> Limits {
        self.description.limits.clone()
    }

    fn faults(&self) -> FaultPolicy {
        // Only the user's commands can change an existing cluster.
        let custom = || self.addresses().map(|_| self.description.fault.keys().cloned().collect());
        let names = self.description.faults.clone().or_else(custom);
        let survived = names.map(|names| names.iter().map(|name| self.full_fault_name(name)).collect());

        FaultPolicy {
            defaults: survived.clone().map_or(DefaultFaults::Basic, DefaultFaults::Only),
            survived,
            extra: self.description.extra_faults.iter().map(|name| self.full_fault_name(name)).collect(),
            is_users_choice: Shipped::of_path(&self.path).is_none(),
            spares_clients: false,
        }
    }

    fn with_values(&self, values: BTreeMap<String, String>) -> Result<Arc<dyn Target>, String> {
        let known = Vec::from_iter(self.description.values.keys().map(String::as_str));
        match values.keys().find(|name| !known.contains(&name.as_str())) {
            Some(_) if known.is_empty() => Err("--value: the description has no `values`".to_owned()),
            Some(name) => {
                Err(format!("--value: {}", internal::spelling::unknown("value", name, &known, None)))
            }
            None => Ok(Arc::new(self.with_choice(Choice { values, ..self.choice.clone() })?)),
        }
    }

    fn choose(
        &self,
        setting: Option<&str>,
        server: Option<&Path>,
    ) -> Result<Option<Arc<dyn Target>>, String> {
        let nodes_of = server.filter(|path| is_description(path));
        let mut choice = Choice {
            setting: setting.map(str::to_owned),
            servers: BTreeMap::new(),
            nodes_of: nodes_of.map(Path::to_owned),
            ..self.choice.clone()
        };

        for (name, path) in server.filter(|_| nodes_of.is_none()).map(by_role).unwrap_or_default() {
            let unknown =
                |name| format!("--binary: {}", spelling::unknown("role", name, &self.role_names(), None));
            let role = name.map_or(Ok(self), |name| self.of_role(name).ok_or_else(|| unknown(name)))?;
            if role.image_names().next().is_some() {
                return Err("--binary: the nodes run from an image; name another one with --image".to_owned());
            }

            // Without the key `server`, --binary replaces the program of the command instead.
            if role.server().is_some() {
                let absolute =
                    absolute_with_name(path).map_err(|error| format!("--binary {}: {error}", path.display()));
                choice.servers.insert(name.map(str::to_owned), absolute?);
            }
        }
        if choice == Choice::default() && self.other_checkout.is_none() {
            return Ok(None);
        }
        Ok(Some(Arc::new(self.with_choice(choice)?)))
    }

    fn with_images(&self, choice: &ImageChoice) -> Result<Option<Arc<dyn Target>>, String> {
        if choice.replacement.is_none() && !self.started().names_images() {
            return Ok(None);
        }
        if self.other_checkout.is_some() {
            let images = Some(choice.clone());
            return Ok(Some(Arc::new(self.with_choice(Choice { images, ..self.choice.clone() })?)));
        }

        let mut system = self.clone();
        system.load_images(choice)?;
        Ok(Some(Arc::new(system)))
    }

    fn with_access(&self, options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        Ok(Arc::new(self.with_choice(Choice { access: options.clone(), ..self.choice.clone() })?))
    }

    fn for_run(&self, run: &str) -> Option<Arc<dyn Target>> {
        let named = |system: &Self| Self { run: run.to_owned(), ..system.clone() };
        let other_checkout = self.other_checkout.as_deref().map(|other| Arc::new(named(other)));

        let mut system = Self { other_checkout, ..named(self) };
        if let Client::Table(table) = &mut system.description.client {
            table.constants.0.insert(RUN.to_owned(), run.to_owned());
        }
        Some(Arc::new(system))
    }

    fn with_state(&self, folder: &Path) -> Option<Arc<dyn Target>> {
        Some(Arc::new(self.with_state_in(folder)))
    }

    fn for_test(&self) -> Result<Option<Arc<dyn Target>>, String> {
        if !self.names_images() {
            return Ok(None);
        }
        Ok(Some(Arc::new(self.with_choice(Choice { has_test: true, ..self.choice.clone() })?)))
    }

    fn for_sweep(&self) -> Result<Option<Arc<dyn Target>>, String> {
        Ok(Some(Arc::new(self.with_choice(Choice { is_sweep: true, ..self.choice.clone() })?)))
    }

    fn crash_policy(&self, _version: &str) -> CrashPolicy {
        self.described_crash_policy()
    }

    fn key_prefix(&self) -> Option<String> {
        self.addresses().map(|_| format!("{}-", self.run))
    }

    fn missing(&self) -> Option<Missing> {
        self.missing_packages().or_else(|| self.other_checkout.as_ref()?.missing_packages())
    }

    fn missing_for_client(&self) -> Option<Missing> {
        self.is_client_missing.then(|| self.missing()).flatten()
    }

    fn arguments<'a>(&self, binary: Option<&'a Path>) -> (String, Option<&'a Path>) {
        let path = self.origin();
        let argument = match Shipped::of_path(&self.path) {
            Some(shipped) => shipped.name.to_owned(),
            None if is_path(&path) => path,
            None => format!("./{path}"),
        };
        (argument, binary)
    }

    fn origin(&self) -> String {
        self.path.display().to_string()
    }

    fn workload_name<'a>(&self, typed: &'a str) -> &'a str {
        if self.workload_names().contains(&typed) {
            return typed;
        }
        families::meant(typed, &self.features, &self.description.claim)
    }

    fn hint(&self, situation: Situation<'_>) -> Option<String> {
        let hint = match situation {
            Situation::SlowStart => "start_timeout",
            // Only a Compose file leaves open whether a program is meant to stay.
            Situation::LateExit if !self.description.role.may_be_job => return None,
            Situation::LateExit => {
                &format!("{}; with `once = false` such an exit is a crash", self.advice_on_early_exit())
            }
            Situation::EarlyExit => &self.advice_on_early_exit(),
            Situation::NoWrite { arguments } => &format!(
                "`shakedown try {arguments}` tests the client; `start_timeout` gives a slow start more time"
            ),
            // Users do not edit the descriptions that come with shakedown.
            Situation::NoPeerLinks if Shipped::of_path(&self.path).is_some() => return None,
            Situation::NoPeerLinks => "add `peer_ports` to the description",
            Situation::ValidWithoutFaults { .. } => return None,
        };
        Some(hint.to_owned())
    }

    fn version_command(&self, executable: &Path) -> Option<Vec<String>> {
        if let Some(other) = &self.other_checkout {
            return other.version_command(executable);
        }

        let (command, version) = (self.description.command.get_ref(), &self.description.version);
        if let Some(built_in) = self.description.role.built_in.filter(|_| version.is_empty()) {
            return built_in.target().version_command(executable);
        }

        let mut words = self.command_line(version, &self.common());
        let [own, asked] = [command, version].map(|words| words.first()?.get_ref().0.as_text());
        if own.is_some() && own == asked {
            words[0] = executable.display().to_string();
        }
        Some(words)
    }

    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        let (own, setting) = (&self.description, self.setting());

        // A setting that is expected to fail may have given up what the system promises otherwise.
        let is_weakened =
            setting.and_then(|setting| setting.expect.as_deref()).is_some_and(|expect| expect != "valid");
        let inherited = own.promise.as_ref().filter(|_| !is_weakened);
        let text = setting.and_then(|setting| setting.promise.as_ref()).or(inherited)?;

        let source =
            setting.and_then(|setting| setting.promise_source.as_ref()).or(own.promise_source.as_ref());
        Some(Promise { text: text.clone(), source: source.map(|source| source.0.clone()) })
    }
}

impl System {
    fn advice_on_early_exit(&self) -> String {
        const FOREGROUND: &str = "Keep the server in the foreground: switch off its daemon mode, and in a script \
                                  start it with `exec`, without `&`";

        let role = &self.description.role;
        let once =
            format!("If it is meant to run once and exit, write `once = true` in [role.{}]", role.name);
        match role.services.is_empty() {
            false => once,
            true if role.is_background => format!("{FOREGROUND}. {once}"),
            true => FOREGROUND.to_owned(),
        }
    }
}
