//! What a sweep over crash states needs of a cluster: it is started thousands of times, and nothing of one
//! time may affect the next, or pile up.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use history::NodeId;
use targets::{Container, Launch, ProbeFailure, ProcessOptions};

use super::{RunCluster, logs};
use crate::files;

/// How a node is started.
pub(crate) struct NodeStart {
    /// Beginning with the name of the program.
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    /// The directory of the run, as both of these have it.
    pub(crate) run_directory: PathBuf,
    pub(crate) options: ProcessOptions,
    pub(crate) address: SocketAddr,
    /// The working directory, if it is not one of the node's own.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) container: Option<Arc<Container>>,
    /// The files of the description, and the text of `/etc/hosts` in a container.
    pub(crate) files: BTreeMap<PathBuf, String>,
    pub(crate) hosts: String,
    pub(crate) hostname: String,
}

impl RunCluster {
    /// Kills all nodes, and the set-up commands and jobs that were given up.
    pub(crate) async fn end_all(&self) -> anyhow::Result<()> {
        self.processes.end_command(&NodeId(machine::links::Endpoint::Clients.to_string())).await;
        for job in &self.jobs {
            self.processes.end_command(&job.id).await;
        }
        for node in self.nodes.iter().rev() {
            self.processes.end(node).await?;
            self.processes.forget_exit(node);
        }
        Ok(())
    }

    /// Forgets the logs and client sessions of earlier starts. Logs in `{data}` are part of a state.
    pub(crate) fn forget_starts(&self) -> anyhow::Result<()> {
        self.clients.end_sessions();
        self.logs.begin_state();
        self.assertions.iter().try_for_each(|assertions| assertions.forget())?;

        for node in &self.nodes {
            // A state has only the volumes, as for a container that is created anew.
            self.launcher.renew_layers(node)?;

            let directory = self.paths.node(node);
            let mut written = self.logs.present(node);
            written.retain(|log| log.starts_with(&directory) && !log.starts_with(self.stored_data(node)));
            written.extend(
                crate::logs::output(&self.paths, node).iter().flat_map(|log| internal::output::marks(log)),
            );
            written.push(self.launches[node].trace.clone());

            for file in written.iter().filter(|file| file.exists()) {
                fs::remove_file(file).with_context(|| format!("cannot remove {}", file.display()))?;
            }
        }

        // Programs that ask for the status go on, and keep these open.
        for log in files::entries(&self.paths.dir).iter().filter(|file| files::name(file).ends_with(".log")) {
            File::create(log).with_context(|| format!("cannot empty {}", log.display()))?;
        }
        Ok(())
    }

    /// Starts a node on the data that it has.
    pub(crate) async fn relaunch(&self, node: &NodeId) -> anyhow::Result<()> {
        self.skip_logs(node);
        self.launcher.set_started(node);
        self.launch_node(node).await
    }

    fn skip_logs(&self, node: &NodeId) {
        let logs = self.log_files(node);
        self.ready_logs.skip_present(node, &logs);
        self.logs.served.lock().skip_present(node, &logs);
    }

    /// Notes that a node serves, so that nothing of what it has logged names a crash.
    pub(crate) fn note_served(&self, node: &NodeId) {
        self.logs.note_processes(&self.processes, node);
        self.logs.served.lock().note(node, &self.log_files(node));
    }

    /// Whether the first start differs from later ones.
    pub(crate) fn has_set_up(&self) -> bool {
        !self.jobs.is_empty()
            || self.launches.iter().any(|(node, first)| {
                let Some(server) = self.server(node) else { return false };
                let later = Launch { is_empty: false, ..first.clone() };

                server.initialization(first).or_else(|| server.preparation(first)).is_some()
                    || self.control_of(node).joins().is_some()
                    || self.has_hooks(node)
                    || server.command(first) != server.command(&later)
            })
    }

    /// Repeats the first start, with its arguments and commands, on the data that the nodes have.
    pub(crate) async fn initialize_again(&self) -> anyhow::Result<()> {
        for (node, first) in &self.launches {
            self.skip_logs(node);
            self.launcher.set_next(first.clone());
        }
        self.start_all().await.map(drop)
    }

    /// Why a node is not ready, if that is so.
    pub(crate) async fn readiness(&self, node: &NodeId) -> Result<(), String> {
        // That test takes longer than the start of a small server, and the only node gets a request next.
        let is_needless = self.nodes.len() == 1 && self.probe_of(node).only_connects();

        if self.listens(node) && (is_needless || self.is_ready(node).await) {
            Ok(())
        } else {
            Err(self.why_not_ready(node).await)
        }
    }

    /// Performs the first request of the harness, which changes no data of the workload.
    pub(crate) async fn read_through(&self, node: &NodeId) -> Result<(), String> {
        let Some(read) = self.own_read() else { return Ok(()) };
        match self.attempt(node, read).await {
            Err(failure) if failure.kind != ProbeFailure::MayNeedWrite => Err(failure.message),
            _ => Ok(()),
        }
    }

    /// Whether the harness has a request that writes.
    pub(crate) fn can_write(&self) -> bool {
        self.own_requests.iter().any(|request| !request.is_read())
    }

    /// Repeats that request with one client until it fails.
    pub(crate) async fn write_repeatedly(&self, node: &NodeId, times: u32) -> u32 {
        let Some(write) = self.own_requests.last() else { return 0 };
        let mut client = self.clients.client(&self.own_options(node));
        for done in 0..times {
            if !client.invoke(self.renewed(write).as_ref().unwrap_or(write)).await.is_ok() {
                return done;
            }
        }
        times
    }

    pub(crate) fn log_files(&self, node: &NodeId) -> Vec<PathBuf> {
        logs::of_node(&self.paths, node, self.server(node))
    }

    /// Where this process finds the files of `{data}`.
    pub(crate) fn stored_data(&self, node: &NodeId) -> PathBuf {
        self.paths.node(node).join(if self.launches[node].loses_power { "disk" } else { "data" })
    }

    pub(crate) fn process_options(&self, node: &NodeId) -> ProcessOptions {
        self.described(node).process()
    }

    /// How each node is started on existing data.
    pub(crate) fn starts(&self) -> BTreeMap<&NodeId, NodeStart> {
        let start = |first: &Launch| {
            let launch = Launch { is_empty: false, ..first.clone() };
            let command = self.launcher.command(&launch);

            // No run answers a server that is started by hand.
            let mut environment = self.launcher.environment(&launch);
            environment.retain(|(name, _)| name != super::stop_faults::VARIABLE);

            NodeStart {
                directory: command.directory,
                container: self.planned[&launch.node].container().cloned(),
                files: command.files,
                hosts: self.launcher.host_names.file(&launch.node),
                hostname: self.launcher.host_names.hostname(&launch.node),
                arguments: self.launcher.arguments(&launch),
                environment,
                run_directory: self.launcher.run_directory().to_owned(),
                options: self.process_options(&launch.node),
                address: launch.client_listen,
            }
        };
        self.launches.iter().map(|(node, first)| (node, start(first))).collect()
    }
}
