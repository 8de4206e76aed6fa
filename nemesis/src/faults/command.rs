//! Runs a command of the user at the start and at the end of a fault.
//!
//! `FILE start` must apply the fault, verify that it is active, and exit with 0. Its [effect](super::effects) is a change
//! of a chosen node, or a line of its output that begins with `effect:`. `FILE end` must heal the fault and verify that; it may be called although `start` failed. The time
//! limit of each is [`LIMIT`]. Environment variables describe the cluster:
//!
//! | variable | value |
//! |---|---|
//! | `SHAKEDOWN_NODES` | the chosen nodes, separated by blanks |
//! | `SHAKEDOWN_ALL_NODES` | all nodes |
//! | `SHAKEDOWN_LEADER` | the leader of their role, if there is one |
//! | `SHAKEDOWN_SEED` | a random number, as a seed for choices of the command |
//! | `SHAKEDOWN_PID_n1` | the main process, for every running node |
//! | `SHAKEDOWN_PIDS_n1` | all its processes, separated by blanks |
//! | `SHAKEDOWN_ADDRESS_n1` | where clients reach a node without the links, for every node |
//!
//! The command runs below the guardian like a node, so nothing that it starts outlives the run; `end` must stop what
//! `start` leaves running. Its output is kept in the run directory. The evidence is its exit status.

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use history::NodeId;
use internal::text::last_lines;
use machine::guardian::{ExitStatus, SpawnCommand};

use crate::Cluster;
use crate::faults::description::{Argument, Description, Need, resolve};
use crate::faults::effects::{self, NodeWatch};
use crate::faults::fault::{Activity, Fault, FaultError, Request, Resolved, Scope};
use crate::faults::selection::Victims;
use crate::terms::lists::words;
use crate::terms::skip::Skip;

pub(crate) const COMMAND: Description = Description {
    argument: Argument::Required("FILE"),
    needs: &[Need::Other("an executable file")],
    selectors: &["one", "leader", "all"],
    details: "`FILE start` must apply the fault, check that it is active, and exit with 0. Each call may \
              take 60 s. The fault counts if a chosen node ends, is stopped, closes its connections or is \
              silent for 1 s, if another node leads, or if `start` prints a line that begins with \
              `effect:`. Otherwise the run is `unknown`.",
    ..Description::new(
        "command",
        "executes `FILE start` and `FILE end`, with the chosen nodes in SHAKEDOWN_NODES",
        resolve::<Command>,
    )
};

const LIMIT: Duration = Duration::from_secs(60);
const EFFECT_PREFIX: &str = "effect:";

pub(crate) struct Command {
    nodes: Vec<NodeId>,
    file: String,
    /// Distinguishes the output of this fault from that of others.
    name: String,
    seed: u64,
    leader: Option<NodeId>,
    watches: Vec<NodeWatch>,
}

#[async_trait]
impl Fault for Command {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let file = request.argument.ok_or_else(|| Skip("it names no file".into()))?;
        let nodes = Victims::active(request, cluster).await?.nodes;
        let scope = Scope::of_nodes(request, cluster, &nodes, &[]);
        Ok((scope, Box::new(Self::new(file, nodes, request, cluster).await)))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        for node in &self.nodes {
            self.watches.push(NodeWatch::begin(cluster, node).await);
        }
        let printed = self.execute(cluster, "start").await?;
        Ok(effects::with_output(format!("{} start: exit status 0", self.file), &printed))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        join_all(self.watches.iter_mut().map(|watch| watch.probe(cluster, activity))).await;
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let proof = effects::line_in(&self.output(cluster, "start"), |line| line.starts_with(EFFECT_PREFIX));
        let proof = proof.map(|line| line.trim_start_matches(EFFECT_PREFIX).trim_start().to_owned());

        let effects: Vec<String> =
            self.watches.iter().flat_map(|watch| watch.effects(cluster)).chain(proof).collect();
        (!effects.is_empty()).then(|| effects.join("; "))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let printed = self.execute(cluster, "end").await?;
        Ok(format!("{} end: exit status 0 {printed}", self.file).trim_end().to_owned())
    }
}

impl Command {
    pub(crate) async fn new(
        file: &str,
        nodes: Vec<NodeId>,
        request: &Request<'_>,
        cluster: &dyn Cluster,
    ) -> Self {
        let name = format!("{}-{}", request.kind, request.id.0);
        let leader = cluster.leader_of(&request.role(cluster)).await;
        Self { nodes, file: file.to_owned(), name, seed: request.seed, leader, watches: Vec::new() }
    }

    /// Runs the command and returns its output, shortened.
    pub(crate) async fn execute(&self, cluster: &dyn Cluster, step: &str) -> Result<String, FaultError> {
        let processes = cluster.processes();
        let failed = |reason: String| FaultError::NotVerified(format!("{} {step}: {reason}", self.file));
        let executable =
            processes.open(self.file.as_ref()).await.map_err(|error| failed(error.to_string()))?;
        let directory = cluster.directory().join("commands");
        std::fs::create_dir_all(&directory)
            .map_err(|error| failed(format!("cannot create {}: {error}", directory.display())))?;
        let output = self.output(cluster, step);
        let arguments = vec![self.file.clone(), step.to_owned()];
        let command = SpawnCommand {
            environment: self.environment(cluster),
            directory,
            is_outlived: true,
            ..SpawnCommand::new(executable, arguments)
        };
        let name = NodeId(format!("{}-{step}", self.name));
        let status = processes.execute(&name, command.logged_to(&output), LIMIT).await?;
        let printed = last_lines(&output);
        match status {
            Some(ExitStatus::Code(0)) => Ok(printed),
            Some(status) => Err(failed(format!("{status}; it printed: {printed}"))),
            None => Err(failed(format!("not over after {} s; it printed: {printed}", LIMIT.as_secs()))),
        }
    }

    fn output(&self, cluster: &dyn Cluster, step: &str) -> PathBuf {
        cluster.directory().join("commands").join(format!("{}-{step}.log", self.name))
    }

    fn environment(&self, cluster: &dyn Cluster) -> Vec<(String, String)> {
        let all = cluster.processes().nodes();
        let mut variables = vec![
            ("NODES".to_owned(), words(&self.nodes)),
            ("ALL_NODES".to_owned(), words(&all)),
            ("LEADER".to_owned(), words(&self.leader)),
            ("SEED".to_owned(), self.seed.to_string()),
        ];
        for node in &all {
            let identity = cluster.processes().identity(node);
            variables.extend(identity.map(|identity| (format!("PID_{node}"), identity.pid.to_string())));
            let tree = cluster.processes().tree(node);
            variables.push((format!("PIDS_{node}"), words(tree.iter().map(|process| process.pid))));
            let address = cluster.address(node);
            variables.extend(address.map(|address| (format!("ADDRESS_{node}"), address.to_string())));
        }
        let path = std::env::var("PATH").map(|path| ("PATH".to_owned(), path));
        let own = variables.into_iter().map(|(name, value)| (format!("SHAKEDOWN_{name}"), value));
        own.chain(path).collect()
    }
}
