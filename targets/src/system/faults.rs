//! The tables `[fault.NAME]`: the user's commands for a fault of one node.

use std::net::SocketAddr;
use std::slice;
use std::time::Duration;

use history::NodeId;
use internal::cluster::CustomFault;
use internal::spelling;
use serde::Deserialize;
use toml::Spanned;

use super::System;
use super::file::{Description, TextError, Words, seconds, time};
use super::running::Nodes;
use super::template::{index, names};
use crate::NodeProcess;

/// The placeholders that only a started node has.
const OF_PROCESS: [&str; 3] = ["pid", "data", "dir"];

/// A fault that your own commands apply to one node. `--faults NAME` or the key `faults` selects it, and reports call
/// it `custom:NAME`. The name consists of lower-case letters, digits and hyphens. The commands run in the folder of
/// the description.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FaultTable {
    /// The command that applies the fault. It must exit with status 0.
    pub(super) start: Words,
    /// The command that ends the fault.
    #[serde(default)]
    pub(super) heal: Words,
    /// A command that succeeds when the node serves again. It is repeated until then. Default: the node is `ready`.
    #[serde(default)]
    pub(super) check: Words,
    /// A string that `start` prints only if it has worked, such as `deleted`. It proves that the fault had an effect.
    effect: Option<String>,
    /// The time limit for each command, and for all attempts of `check` together.
    #[serde(default = "seconds::<60>", deserialize_with = "time")]
    timeout: Duration,
    /// The role whose nodes the fault affects. Default: every role.
    on: Option<Spanned<String>>,
    /// Whether any exit and any log line of the node is expected, until 5 s after the fault. Otherwise the commands
    /// may only kill the node with `SIGKILL` or shut it down cleanly.
    #[serde(default)]
    ends_node: bool,
    /// Whether the commands delete the data of the node. The node then starts with `join`, and its terms may begin
    /// again. The fault hits one node at a time, and another one only after `applied` in `[status]` shows that the first has caught up.
    #[serde(default)]
    pub(super) loses_data: bool,
}

impl Description {
    pub(super) fn check_faults(&self) -> Result<(), TextError> {
        let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let is_started = matches!(self.nodes, Nodes::Started(_));

        for (name, fault) in &self.fault {
            if ["", "none", "all"].contains(&name.as_str()) || !name.chars().all(fits) {
                return Err(format!("fault.{name}: use lower-case letters, digits and hyphens").into());
            }
            if fault.start.is_empty() {
                return Err(format!("fault.{name}: start: name the program and its arguments").into());
            }
            if fault.effect.as_ref().is_some_and(|text| text.trim().is_empty()) {
                return Err(format!(
                    "fault.{name}: effect: name a text that `start` prints only if it has worked"
                )
                .into());
            }

            for word in
                [&fault.start, &fault.heal, &fault.check].into_iter().flatten().filter(|_| !is_started)
            {
                if let Some(name) = names(slice::from_ref(word)).find(|name| OF_PROCESS.contains(name)) {
                    return Err(TextError::at(
                        word.span(),
                        format!("`{{{name}}}` has no value in an existing cluster"),
                    ));
                }
            }
        }
        Ok(())
    }
}

impl System {
    pub(super) fn check_roles_of_faults(&self) -> Result<(), TextError> {
        let known = self.role_names();
        let mut named = self.description.fault.values().flat_map(|fault| &fault.on);

        match named.find(|role| !known.contains(&role.get_ref().as_str())) {
            Some(role) if known.is_empty() => {
                Err(TextError::at(role.span(), "this description has no roles"))
            }
            Some(role) => {
                Err(TextError::at(role.span(), spelling::unknown("role", role.get_ref(), &known, None)))
            }
            None => Ok(()),
        }
    }

    /// Whether any role has a fault of this name.
    pub(super) fn has_fault(&self, name: &str) -> bool {
        self.each_role().any(|role| role.description.fault.contains_key(name))
    }

    /// The faults of the nodes of this role.
    pub(super) fn own_faults(&self) -> impl Iterator<Item = (&str, &FaultTable)> {
        let is_own = |fault: &FaultTable| fault.on.as_ref().is_none_or(|on| on.get_ref() == self.role_name());
        let own = self.description.fault.iter().filter(move |(_, fault)| is_own(fault));
        own.map(|(name, fault)| (name.as_str(), fault))
    }

    pub(super) fn fault_of_node(
        &self,
        name: &str,
        node: &NodeId,
        address: SocketAddr,
        process: Option<NodeProcess<'_>>,
    ) -> Option<CustomFault> {
        let (_, fault) = self.own_faults().find(|(own, _)| *own == name)?;

        let mut values = self.common().of(node).at(address).with("node", address);
        if let Some(addresses) = self.addresses() {
            let number: usize = index(node).parse().ok()?;
            values = values.existing_at(addresses.get(number - 1)?);
        }
        if let Some(NodeProcess { pid, data }) = process {
            values = values.with("pid", pid).with("data", self.stored_data(data).display());
            values = values.with("dir", data.parent()?.display());
        }

        // They run in the folder of the description, and their arguments may name files of another machine.
        let line = |words: &Words| -> Vec<String> {
            let program = self.command_line(words, &values).into_iter().take(1);
            program.chain(values.words(words).into_iter().skip(1)).collect()
        };
        Some(CustomFault {
            start: line(&fault.start),
            heal: line(&fault.heal),
            check: line(&fault.check),
            effect: fault.effect.clone(),
            directory: self.here.clone(),
            timeout: fault.timeout,
            ends_node: fault.ends_node,
            loses_data: fault.loses_data,
        })
    }
}
