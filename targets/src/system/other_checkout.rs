//! A system whose nodes start as the description in another checkout says: `docs/releases.md`.
//!
//! That description gives the roles, and the command, files, environment, packages, image, `init`, `ready` and `[status]` of each.
//! It also gives the test commands, if it has them. Clients, checks, faults and promises remain those of the tested description. The
//! other client program is never started.

use std::path::Path;
use std::sync::Arc;

use super::file::Client;
use super::placeholders::{OF_CLIENT, OF_COMMAND, OF_FAULT};
use super::setting::Choice;
use super::{System, check, template};
use crate::{ImageChoice, Restart};

/// Whether a build is named by the description in its checkout.
pub fn is_description(build: &Path) -> bool {
    build.extension().is_some_and(|extension| extension == "toml")
}

impl System {
    /// The description that says how its nodes start.
    pub(super) fn started(&self) -> &Self {
        self.other_checkout.as_deref().unwrap_or(self)
    }

    /// The other description, if it has a workload of commands that can stand in for this one.
    pub(super) fn other_with_commands(&self, name: &str) -> Option<&Self> {
        let kind = |system: &Self| {
            let workload =
                system.description.workload.get(name).filter(|workload| workload.has_commands())?;
            let commands = system.commands_of(name, workload);
            Some((commands.is_template(), commands.are_clients(), commands.only_waits))
        };
        self.other_checkout.as_deref().filter(|other| kind(other).is_some() && kind(other) == kind(self))
    }

    /// The description whose programs and packages the commands use. A line of `--test` runs in the checkout of the nodes.
    pub(super) fn of_tools(&self) -> &Self {
        let names = Vec::from_iter(self.workloads_in_order().filter(|(_, workload)| workload.has_commands()));
        let has_other = names.iter().any(|(name, _)| self.other_with_commands(name).is_some());
        if names.is_empty() || has_other { self.started() } else { self }
    }

    /// The same system with the nodes of another description.
    pub(super) fn with_nodes_of(mut self, path: &Path) -> Result<Self, String> {
        let choice = Choice { only_starts_nodes: true, nodes_of: None, ..self.choice.clone() };
        let mut other = Self::read_for(path, None, choice)?;
        if let Some(images) = self.choice.images.as_ref().filter(|_| other.names_images()) {
            other.load_images(&ImageChoice { replacement: None, earlier: images.earlier.clone() })?;
        }

        // A description gets roles with its first migration or worker, and its nodes are then those of the main role.
        if !other.description.role.is_named() {
            other.description.role = self.description.role.alone();
        }
        self.check_reach(&other).map_err(|reason| format!("{}: {reason}", path.display()))?;

        let mut tested_roles = std::mem::take(&mut self.other_roles);
        other.take_checks(&self);
        for role in &mut other.other_roles {
            let Some(tested) = tested_roles.iter().position(|one| one.role_name() == role.role_name()) else {
                self.other_roles.push(role.clone());
                continue;
            };

            let tested = tested_roles.remove(tested);
            role.take_checks(&tested);
            self.other_roles.push(tested.started_by(role.clone()));
        }

        // A fault cannot aim at a role that does not run.
        let is_possible = |fault: &String| {
            let mut aimed_at = fault.split([' ', ':']).skip(1);
            !aimed_at.any(|name| tested_roles.iter().any(|absent| absent.description.role.is_called(name)))
        };
        self.description.faults.iter_mut().for_each(|faults| faults.retain(is_possible));
        self.description.extra_faults.retain(is_possible);

        // Its tests then get the packages of the tested description, which are installed anyway.
        if !other.each_role().any(Self::starts_with_python) {
            other.description.python.clone_from(&self.description.python);
        }
        Ok(self.started_by(other))
    }

    fn started_by(mut self, other: Self) -> Self {
        self.secrets.0.extend(other.secrets.0.clone());
        self.containers.clone_from(&other.containers);
        self.description.start_timeout = other.description.start_timeout;
        self.other_checkout = Some(Arc::new(other));
        self.with_part_control()
    }

    /// A node writes one set of logs with both builds, and the tested description judges them.
    fn take_checks(&mut self, tested: &Self) {
        let own = &mut self.description;
        own.forbidden_log.clone_from(&tested.description.forbidden_log);
        own.allowed_log.clone_from(&tested.description.allowed_log);

        // A node has one restart policy for the whole run, and neither build may be accused of an exit that its own allows.
        if own.restart == Restart::No || tested.description.restart == Restart::Always {
            own.restart = tested.description.restart;
        }
    }

    /// Whether its nodes need the packages of the key `python`, which may also be only for the client.
    fn starts_with_python(&self) -> bool {
        let own = &self.description;
        let of_others = [OF_CLIENT, OF_COMMAND, OF_FAULT];
        let commands = check::commands(own).into_iter().filter(|(_, place)| !of_others.contains(place));
        let words = commands.flat_map(|(words, _)| words).chain(own.env.values()).chain(&own.server);
        let texts = words.map(toml::Spanned::get_ref).chain(self.files.iter().map(|(_, text)| text));

        texts.flat_map(|text| text.0.names()).any(|name| name == "python")
            || own.all_values().any(|value| value.contains("{python}"))
    }

    /// Checks that the clients of this description find what they connect to in the other one.
    fn check_reach(&self, other: &Self) -> Result<(), String> {
        if other.addresses().is_some() {
            return Err("it describes an existing cluster, and does not say how nodes start".to_owned());
        }

        let served = |system: &Self| match (system.role_name(), system.description.port()) {
            ("", port) => format!("port {port}"),
            (role, port) => format!("port {port} of the role `{role}`"),
        };
        if self.role_name() != other.role_name() || self.description.port() != other.description.port() {
            return Err(format!(
                "the clients connect to {}, but this description serves them at {}; give both the same",
                served(self),
                served(other)
            ));
        }

        let Client::Program(words) = &self.description.client else { return Ok(()) };
        let mut named = template::names(words).filter_map(|name| name.split('.').next());
        let absent = self.other_roles.iter().filter(|role| other.of_role(role.role_name()).is_none());
        let is_absent = |name: &&str| absent.clone().any(|role| role.description.role.is_called(name));
        match named.find(is_absent) {
            Some(name) => {
                Err(format!("the client program connects to `{name}`, which this description lacks"))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::target::tests::launch;
    use crate::{Node, Target};

    const CLIENT: &str = "client.redis.read = 'GET {key}'";

    /// The description `new` with the nodes of `old`.
    fn combined(old: &str, new: &str) -> (TempDir, Result<Arc<dyn Target>, String>) {
        let dir = tempfile::tempdir().unwrap();
        let [old_file, new_file] = [("old", old), ("new", new)].map(|(folder, keys)| {
            let file = dir.path().join(folder).join("kv.toml");
            std::fs::create_dir(dir.path().join(folder)).unwrap();
            std::fs::write(&file, format!("name = 'kv'\n{keys}")).unwrap();
            file
        });

        let chosen = System::read(&new_file, None).unwrap().choose(None, Some(&old_file));
        (dir, chosen.map(Option::unwrap))
    }

    fn names(nodes: &[Node]) -> Vec<&str> {
        nodes.iter().map(|node| node.id.0.as_str()).collect()
    }

    #[test]
    fn nodes_start_as_the_old_description_says_and_the_new_one_judges_them() {
        let old = "command = ['old', '{here}/x']\nport = 1\nready = 'log: up'\nforbidden_log = ['a']\n\
                   client = ['./absent']\npython = ['absent==1']\nfaults = ['kill']";
        let new = format!("command = ['new']\nport = 1\nforbidden_log = ['b']\nfaults = ['pause']\n{CLIENT}");
        let (dir, target) = combined(old, &new);
        let target = target.unwrap();

        let node = target.nodes(None).unwrap().remove(1);
        let server = node.server.unwrap();
        let file = dir.path().canonicalize().unwrap().join("old/x");
        assert_eq!(server.command(&launch()).args, [file.display().to_string()]);
        assert_eq!(node.readiness, crate::Readiness::Listening { log: Some("up".to_owned()) });
        assert_eq!(server.forbidden_log(), ["b"]);
        assert_eq!(target.faults().listed(), ["pause"]);
        assert_eq!(target.missing(), None);
    }

    #[test]
    fn roles_are_those_of_the_old_description() {
        let roles = |other: &str| format!("command = ['kv']\nrole.api = {{ port = 1 }}\n{other}\n{CLIENT}");
        let new =
            roles("role.cache = {}\nrole.migrate = { once = true }\nfaults = ['kill api', 'kill cache']");

        let target = combined(&roles("role.worker = {}"), &new).1.unwrap();
        assert_eq!(names(&target.nodes(None).unwrap()), ["api1", "worker1"]);
        assert_eq!(target.faults().listed(), ["kill api"]);
        assert!(target.jobs().is_empty());

        let target = combined(&format!("command = ['kv']\nport = 1\n{CLIENT}"), &new).1.unwrap();
        assert_eq!(names(&target.nodes(None).unwrap()), ["api1"]);
    }

    #[test]
    fn description_that_the_clients_cannot_reach_is_refused() {
        let with = |role: &str| format!("command = ['kv']\nrole.{role}\n{CLIENT}");
        for old in ["api.port = 2", "web.port = 1"] {
            let error = combined(&with(old), &with("api.port = 1")).1.err().unwrap();
            assert!(error.contains("the clients connect to port 1 of the role `api`"), "{error}");
        }
    }
}
