//! The test templates in the images of a system, and the services that are there only to hold them.

use std::path::Path;
use std::sync::Arc;

use toml::Spanned;

use crate::Container;
use crate::system::System;
use crate::system::file::OwnWorkload;
use crate::system::template::Template;

/// Where Antithesis looks for templates.
const FOLDER: &str = "/opt/antithesis/test/v1";
const WORKLOAD: &str = "templates";
/// The programs that keep a container without a server running.
const IDLE_PROGRAMS: [&str; 2] = ["sleep", "tail"];
const SHELLS: [&str; 3] = ["ash", "bash", "sh"];

impl System {
    /// Makes the templates the workload of a description that has no other, and marks the roles that only hold commands.
    pub(super) fn add_templates(&mut self) {
        let has_templates = self.each_role().any(|role| role.holds(FOLDER.as_ref()));
        if has_templates && self.description.lacks_client() && self.description.workload.is_empty() {
            let workload = OwnWorkload {
                about: Some("the test templates in the images".to_owned()),
                commands: Some(Spanned::new(0..0, Template(FOLDER.to_owned().into()))),
                ..OwnWorkload::default()
            };
            self.description.workload.insert(Spanned::new(0..0, WORKLOAD.to_owned()), workload);
        }

        self.let_services_be_the_load();

        let spared = Vec::from_iter(self.other_roles.iter().map(|role| self.only_holds_commands(role)));
        for (role, _) in self.other_roles.iter_mut().zip(spared).filter(|(_, is_spared)| *is_spared) {
            role.description.role.only_holds_commands = true;
            role.containers.iter_mut().for_each(|container| Arc::make_mut(container).is_stateless = true);
        }
    }

    /// Some Compose files have a service that makes the load. Only its assertions can show that the system was tested.
    fn let_services_be_the_load(&mut self) {
        let description = &mut self.description;
        let has_load =
            !description.lacks_client() || !description.workload.is_empty() || self.choice.has_test;
        if has_load || description.role.services.is_empty() || description.assertions == Some(false) {
            return;
        }

        let workload = OwnWorkload {
            about: Some("the load that the services make themselves".to_owned()),
            run: ["sleep", "1"].map(|word| Spanned::new(0..0, Template(word.to_owned().into()))).into(),
            expects_faults: Some(true),
            assertions: Some(true),
            only_waits: true,
            ..OwnWorkload::default()
        };
        description.workload.insert(Spanned::new(0..0, "services".to_owned()), workload);
        description.role.notes.push("there is no client, workload or template, so the services have to make the load and report assertions".to_owned());
    }

    /// Whether its containers have something in a folder.
    pub(in crate::system) fn holds(&self, folder: &Path) -> bool {
        self.containers.iter().any(|container| !container.entries(folder).is_empty())
    }

    /// A server with templates in its image is no such role: it is told by its port, its users, or the other roles that
    /// have the same image.
    fn only_holds_commands(&self, role: &Self) -> bool {
        let workloads = self.description.workload.values().filter_map(|workload| workload.commands.as_ref());
        let mut folders =
            workloads.map(|folder| self.common().fill(folder.get_ref())).chain([FOLDER.to_owned()]);
        if !folders.any(|folder| role.holds(folder.as_ref())) || role.description.port.is_some() {
            return false;
        }

        let others = || self.each_role().filter(|other| other.role_name() != role.role_name());
        let is_shared = |own: &Arc<Container>| {
            others().flat_map(|other| &other.containers).any(|other| other.image.id == own.image.id)
        };
        let has_ports = role.description.role.services.iter().any(|service| !service.ports.is_empty());
        let is_used = self.description.role.is_needed(role.role_name()) || has_ports;

        role.containers.iter().all(|container| is_idle(container) || !is_used && !is_shared(container))
    }
}

pub(super) fn is_idle(container: &Container) -> bool {
    let words = Vec::from_iter(container.entrypoint.iter().flat_map(|word| word.split_whitespace()));
    let is_idle_program = |word: &&str| IDLE_PROGRAMS.contains(&word.rsplit('/').next().unwrap_or_default());

    // A shell without a command waits for its input.
    if matches!(words[..], [.., shell] if container.service.has_input && SHELLS.contains(&shell.rsplit('/').next().unwrap_or_default()))
    {
        return true;
    }

    // `sleep 5 && server` is not idle.
    let from_last = words.iter().rposition(is_idle_program).map_or(&[][..], |position| &words[position..]);
    matches!(from_last, [_, _] | [_, "-f" | "-F", "/dev/null"])
}
