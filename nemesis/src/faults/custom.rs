//! Faults by commands that the description of the system names: `start`, `heal` and `check`.
//!
//! `start` applies the fault to a node, `heal` ends it, and then `check` is repeated until it succeeds. Without `check` the
//! node has to answer as at the start of the run. The evidence is the exit status of `start`; the
//! [effect](super::effects) is a change of the node, or the text `effect` in the output of `start`.
//!
//! A command that fails is a failure of the harness, never of the system. The commands for an existing node do not
//! run below the guardian, because a server that they start must outlive the run. Those for a started node do, and so
//! see its simulated disk.
//!
//! The commands may kill a started node or stop it in order, and with `ends_node` end it in any way. It is started
//! again after `heal`. [`precautions`] has the limits for `loses_data` and for existing clusters.

mod precautions;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use history::NodeId;
use internal::cluster::CustomFault;
use internal::text::last_lines;
use machine::guardian::{ExitStatus, SpawnCommand};
use machine::process::Place;
use machine::procfs::Identity;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::time::{Instant, sleep, timeout};

use crate::Cluster;
use crate::faults::description::{Argument, Description, Need, resolve};
use crate::faults::effects::{self, NodeWatch};
use crate::faults::fault::{Activity, Fault, FaultError, Request, Resolved, Scope};
use crate::faults::members::Member;
use crate::faults::process::kill::KILL;
use crate::faults::process::restart::bring_up_tolerated;
use crate::faults::recovery::external_answers;
use crate::faults::selection::Victims;
use crate::terms::lists::list;
use crate::terms::skip::Skip;

pub(crate) const CUSTOM: Description = Description {
    name: "custom",
    summary: "executes the commands of [fault.NAME] in the description",
    argument: Argument::Required("NAME"),
    needs: &[Need::Other("a description with that table")],
    is_fast: false,
    resolve: Some(resolve::<Custom>),
    details: "`NAME` alone is short for `custom:NAME`.",
    ..KILL
};

const CHECK_PAUSE: Duration = Duration::from_millis(200);

struct Custom {
    name: String,
    victims: Victims,
    nodes: Vec<Affected>,
    watches: Vec<NodeWatch>,
    /// The lines of `start` that prove an effect.
    proofs: Vec<String>,
}

/// One node of a [`Custom`] fault.
struct Affected {
    node: NodeId,
    commands: CustomFault,
    /// The beginning of the paths of its logs.
    logs: PathBuf,
    /// Its process before the fault, if the run has started it.
    process: Option<Identity>,
}

#[async_trait]
impl Fault for Custom {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let name = request.argument.ok_or_else(|| Skip("it names no fault".into()))?;

        // A random choice must not fall on a node that the quorum needs while another one could be hit.
        let is_spare = |node: &NodeId| precautions::leaves_quorum(cluster, std::slice::from_ref(node));
        let is_possible =
            |node: &NodeId| cluster.processes().is_active(node) && cluster.custom_fault(name, node).is_some();
        let needs_spare = request.selector == "one"
            && cluster.keeps_quorum()
            && cluster.processes().nodes().iter().any(|node| is_possible(node) && is_spare(node));
        let has_it = |node: &NodeId| is_possible(node) && (!needs_spare || is_spare(node));

        let fixed = precautions::fixed_selector(request, cluster, name).await?;
        let request = &Request { selector: fixed.as_deref().unwrap_or(request.selector), ..*request };
        let victims = Victims::choose(request, cluster, &has_it).await?;

        let mut nodes = Vec::new();
        for node in &victims.nodes {
            let commands = cluster.custom_fault(name, node);
            let commands = commands.ok_or_else(|| Skip(format!("the system has no fault `{name}`")))?;
            let logs = cluster.directory().join("commands").join(format!("{name}-{}-{node}", request.id.0));
            nodes.push(Affected {
                node: node.clone(),
                commands,
                logs,
                process: cluster.processes().identity(node),
            });
        }

        if cluster.keeps_quorum() {
            precautions::quorum_is_kept(cluster, &victims.nodes).await?;
        }
        if nodes.iter().any(|node| node.commands.loses_data) {
            precautions::can_lose_data(cluster, &victims.only_one()?).await?;
        }

        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes);
        Ok((
            scope,
            Box::new(Self { name: name.to_owned(), victims, nodes, watches: Vec::new(), proofs: Vec::new() }),
        ))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        for node in &self.nodes {
            self.watches.push(NodeWatch::begin(cluster, &node.node).await);
            node.begin(cluster);
        }

        let mut printed = Vec::new();
        for node in &self.nodes {
            printed.push(node.execute(cluster, "start", &node.commands.start).await?);
            let Some(text) = &node.commands.effect else { continue };
            self.proofs.extend(effects::line_in(&node.log("start"), |line| line.contains(text)));
        }
        printed.retain(|text| !text.is_empty());

        let programs = list(self.nodes.iter().map(|node| shown(&node.commands.start)));
        Ok(effects::with_output(format!("exit status 0: {programs}"), &printed.join("; ")))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        join_all(self.watches.iter_mut().map(|watch| watch.probe(cluster, activity))).await;
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let of_nodes = self.watches.iter().flat_map(|watch| watch.effects(cluster));
        let effects: Vec<String> = of_nodes.chain(self.proofs.clone()).collect();
        (!effects.is_empty()).then(|| effects.join("; "))
    }

    /// Ends the fault on every node, also after an error, and waits until all nodes serve.
    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut error = None;
        for node in self.nodes.iter().filter(|node| !node.commands.heal.is_empty()) {
            error = error.or(node.execute(cluster, "heal", &node.commands.heal).await.err());
        }
        error = error.or(self.restart(cluster).await.err());

        for node in &mut self.nodes {
            // `{pid}` may have changed.
            if let Some(commands) = cluster.custom_fault(&self.name, &node.node) {
                node.commands = commands;
            }
            if error.is_none() {
                error = node.serves(cluster).await.err();
            }
        }

        // An existing node that was not healed still counts as down, so that further faults leave a quorum.
        if let Some(error) = error {
            return Err(error);
        }

        let mut evidence = format!("serving again: {}", list(&self.victims.nodes));
        for Affected { node, commands, .. } in &self.nodes {
            if commands.loses_data {
                evidence += &precautions::catch_up(cluster, node).await;
            }
            cluster.processes().set_affected(node, false);
        }
        Ok(evidence)
    }
}

impl Custom {
    /// Makes sure that the started nodes run and respond.
    async fn restart(&self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        let processes = cluster.processes();
        let mut started = Vec::new();
        let mut emptied = Vec::new();
        for Affected { node, commands, process, .. } in &self.nodes {
            if commands.loses_data {
                processes.count_data_loss(node);
            }
            if process.is_some() {
                processes.set_affected(node, false);
                started.push(node.clone());
                emptied.extend(commands.loses_data.then_some(Member { cluster, node }));
            }
        }

        for member in &emptied {
            member.prepare_return().await;
        }
        let answering = bring_up_tolerated(cluster, &started).await;
        started.iter().for_each(|node| processes.set_stoppable(node, false));

        // A process that was not restarted is silent because `heal` has not worked.
        if let Err(FaultError::NotReady(node, why)) = &answering
            && self.nodes.iter().any(|own| own.node == *node && own.process == processes.identity(node))
        {
            return Err(FaultError::NotVerified(format!("{node} does not answer after `heal`: {why}")));
        }
        answering?;

        for member in emptied {
            member.request_join().await?;
            cluster.complete_join(member.node);
        }
        Ok(())
    }
}

impl Affected {
    fn begin(&self, cluster: &dyn Cluster) {
        let processes = cluster.processes();
        processes.set_affected(&self.node, true);
        if self.commands.loses_data {
            processes.set_place(&self.node, Place::Returning);
        }

        match self.process {
            Some(_) if self.commands.ends_node => processes.expose(&self.node),
            Some(_) => processes.set_stoppable(&self.node, true),
            None => {}
        }
    }

    fn log(&self, step: &str) -> PathBuf {
        let mut log = self.logs.clone();
        log.as_mut_os_string().push(format!("-{step}.log"));
        log
    }

    async fn serves(&self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        if self.commands.check.is_empty() {
            return external_answers(cluster, &self.node, self.commands.timeout).await;
        }
        let deadline = Instant::now() + self.commands.timeout;
        loop {
            match self.execute(cluster, "check", &self.commands.check).await {
                Err(_) if Instant::now() <= deadline => sleep(CHECK_PAUSE).await,
                checked => return checked.map(drop),
            }
        }
    }

    /// Executes a command, and returns what it printed, shortened. Its output goes to a file and not to a pipe, which a
    /// server that it starts would keep open.
    async fn execute(
        &self,
        cluster: &dyn Cluster,
        step: &str,
        words: &[String],
    ) -> Result<String, FaultError> {
        let CustomFault { directory, timeout: limit, .. } = &self.commands;
        let failed = |reason: String| FaultError::NotVerified(format!("{}: {reason}", shown(words)));
        let log = self.log(step);
        if self.process.is_some() {
            return self.execute_guarded(cluster, words, &log).await.map_err(failed);
        }

        let mut child = spawn(words, directory, &log).map_err(|error| failed(error.to_string()))?;
        let Ok(ended) = timeout(*limit, child.wait()).await else {
            // What it has started must not apply the fault after the heal. It may have ended meanwhile.
            let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
            let _ = child.wait().await;
            return Err(failed(format!("not over after {} s (`timeout`)", limit.as_secs_f64())));
        };
        let (status, printed) = (ended.map_err(|error| failed(error.to_string()))?, last_lines(&log));
        match status.success() {
            true => Ok(printed),
            false if printed.is_empty() => Err(failed(status.to_string())),
            false => Err(failed(format!("{status}; it printed: {printed}"))),
        }
    }

    /// The same below the guardian.
    async fn execute_guarded(
        &self,
        cluster: &dyn Cluster,
        words: &[String],
        log: &Path,
    ) -> Result<String, String> {
        let CustomFault { directory, timeout: limit, .. } = &self.commands;
        let processes = cluster.processes();
        std::fs::create_dir_all(log.parent().unwrap_or(directory)).map_err(|error| error.to_string())?;

        // The guardian appends, and the output of an earlier attempt must not be quoted for this one.
        std::fs::write(log, "").map_err(|error| error.to_string())?;

        // The shell only finds the program, or has it built in, as `kill`. It does not interpret the arguments.
        let shell = processes.open("/bin/sh".as_ref()).await.map_err(|error| error.to_string())?;
        let arguments = [&["sh", "-c", "\"$@\"", "sh"].map(str::to_owned)[..], words].concat();
        let variables = std::env::vars_os();
        let command = SpawnCommand {
            environment: variables
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
                .collect(),
            directory: directory.clone(),
            is_outlived: true,
            ..SpawnCommand::new(shell, arguments)
        };

        let name = NodeId(format!("fault-of-{}", self.node));
        match processes
            .execute(&name, command.logged_to(log), *limit)
            .await
            .map_err(|error| error.to_string())?
        {
            Some(ExitStatus::Code(0)) => Ok(last_lines(log)),
            Some(status) => Err(format!("{status}; it printed: {}", last_lines(log))),
            None => Err(format!("not over after {} s (`timeout`)", limit.as_secs_f64())),
        }
    }
}

/// Starts a command in a process group of its own, so that an interrupt of the terminal does not reach it or a server that it
/// starts.
fn spawn(words: &[String], directory: &Path, log: &Path) -> io::Result<tokio::process::Child> {
    let (program, arguments) = words.split_first().ok_or(ErrorKind::InvalidInput)?;
    std::fs::create_dir_all(log.parent().unwrap_or(directory))?;
    let output = File::create(log)?;
    let mut command = tokio::process::Command::new(program);
    command.args(arguments).current_dir(directory).process_group(0).stdin(Stdio::null());
    machine::guardian::spare_descendants(command.as_std_mut());
    command.stdout(output.try_clone()?).stderr(output).kill_on_drop(true).spawn()
}

/// A command without its arguments, which may be secrets.
fn shown(words: &[String]) -> String {
    let program = words.first().and_then(|program| Path::new(program).file_name());
    program.unwrap_or_default().to_string_lossy().into_owned()
}
