//! Commands of a workload: processes below the guardian that run beside the nodes, or inside one.
//!
//! A command inside a node has the network, the clocks and the mark of that node, so every signal for the node's tree reaches
//! it. If the node has a container, the command runs in that. A command has ended when all its processes have: the guardian kills those that outlive the first one.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use history::NodeId;

use super::state::{NodeState, State};
use super::{ProcessError, Processes, failed};
use crate::guardian::{Container, ExitStatus, SpawnCommand, commands_host};
use crate::procfs::Identity;

/// A command that was started. Dropping it does not end it.
#[derive(Debug)]
pub struct RunningCommand {
    processes: Arc<Processes>,
    name: NodeId,
    /// The node that it runs in, and the main process that the node had then.
    inside: Option<(NodeId, Identity)>,
    /// Whether it counts as work of that node.
    is_work: bool,
}

impl Processes {
    /// Starts a command under a name that no other has had. Returns it with a pipe that has its standard output and error;
    /// `None` if the node is down, paused or being stopped.
    ///
    /// # Errors
    /// When the program cannot be executed.
    pub async fn start_command(
        self: &Arc<Self>,
        name: NodeId,
        command: SpawnCommand,
        inside: Option<&NodeId>,
    ) -> Result<Option<(RunningCommand, OwnedFd)>, ProcessError> {
        let started = self.start_tool(name, command, inside).await?;
        let Some((mut running, output)) = started else { return Ok(None) };

        if let Some((_, identity)) = &running.inside {
            *self.registry.commands.lock().entry(*identity).or_default() += 1;
            running.is_work = true;
        }
        Ok(Some((running, output)))
    }

    /// The same for a command of the harness, such as a health check. A fault that stops only that has had no effect.
    ///
    /// # Errors
    /// When the program cannot be executed.
    pub async fn start_tool(
        self: &Arc<Self>,
        name: NodeId,
        command: SpawnCommand,
        inside: Option<&NodeId>,
    ) -> Result<Option<(RunningCommand, OwnedFd)>, ProcessError> {
        let mut command = SpawnCommand {
            host: Some(inside.cloned().unwrap_or_else(commands_host)),
            is_piped: true,
            stderr: SpawnCommand::STDOUT.into(),
            ..command
        };

        let inside = match inside {
            Some(node) => {
                let Some(identity) = self.identity(node) else { return Ok(None) };
                let own = self.get(node, NodeState::next_command)?;
                command.clock = own.clock;

                // As with `docker exec`, it gets the variables of the node.
                command.container = own.container.map(|container| Container {
                    environment: container.environment_with(&own.environment),
                    directory: command.inner_directory.clone().unwrap_or(container.directory),
                    ..container
                });
                Some((node.clone(), identity))
            }
            None => None,
        };

        let running = RunningCommand { processes: self.clone(), name, inside, is_work: false };
        self.state.send_modify(|state| _ = state.commands.insert(running.name.clone(), None));
        let pipes = self.guardian.spawn_at_host(&running.name, command).await;
        let pipes = pipes.map_err(|error| failed(&running.name, error))?;

        // Its input is closed, so that it never waits for any.
        Ok(pipes.map(|[_input, output]| (running, output)))
    }

    /// How many commands run inside a process of a node, or have ended with it.
    pub fn commands_in(&self, process: Identity) -> usize {
        self.registry.commands.lock().get(&process).copied().unwrap_or_default()
    }
}

impl RunningCommand {
    /// Waits until all its processes are gone; `None` if the guardian has died. Cancel-safe.
    pub async fn ended(&self) -> Option<ExitStatus> {
        let status = |state: &State| state.commands.get(&self.name).copied().flatten();
        self.processes.wait_for(&|state| status(state).is_some()).await;
        status(&self.processes.state.borrow())
    }

    /// Kills it with all its children.
    pub async fn kill(&self) {
        self.processes.end_command(&self.name).await;
    }

    /// Whether its node has ended since the start of the command, or is being stopped.
    pub fn has_lost_its_node(&self) -> bool {
        let Some((node, identity)) = &self.inside else { return false };
        let is_stopping = self.processes.get(node, |state| state.kill_expected || state.term_expected);
        is_stopping.unwrap_or(true) || self.processes.identity(node) != Some(*identity)
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if let Some((_, identity)) =
            self.inside.as_ref().filter(|_| self.is_work && !self.has_lost_its_node())
        {
            self.processes.registry.commands.lock().entry(*identity).and_modify(|running| *running -= 1);
        }
        self.processes.state.send_modify(|state| _ = state.commands.remove(&self.name));
    }
}
