//! What the programs that a description names get from the environment of shakedown.

use crate::system::System;
use crate::{Configuration, Inheritance};

impl System {
    pub(super) fn inheritance_of_roles(&self) -> Inheritance {
        let roles = || self.each_role().chain(self.started().each_role());
        let services = roles().flat_map(|role| &role.description.role.services);

        let mut texts_of_nodes = Vec::new();
        for service in services {
            let hooks = &service.post_start;
            let variables = service.environment.iter().chain(hooks.iter().flat_map(|hook| &hook.environment));
            texts_of_nodes.extend(variables.map(|(_, value)| value.clone()));

            let commands = [&service.entrypoint, &service.command].into_iter().flatten();
            texts_of_nodes.extend(commands.chain(hooks.iter().map(|hook| &hook.command)).flatten().cloned());
            texts_of_nodes.extend(service.health.own_check().iter().flat_map(|check| check.command.clone()));
        }

        let asks_version = roles().any(|role| !role.description.version.is_empty());
        Inheritance {
            is_whole: asks_version || !self.programs_on_machine().is_empty(),
            texts_of_nodes,
            public: self.description.public_env.clone(),
        }
    }
}
