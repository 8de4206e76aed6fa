//! Jobs: the programs of roles with `once = true`, such as migrations. They run during the first start, beside
//! the nodes, and have to exit with status 0. They get no faults, and their exit is no crash. An upgrade runs them again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use checker::symptom::name_of_line;
use history::{Caveat, Nanos, NodeId, Role};
use machine::guardian::{ExitClass, ExitStatus, SpawnCommand, commands_host};
use machine::wait::Deadline;
use nemesis::NewJob;
use targets::{Launch, Milestone, Node, Situation, Target};
use tokio::task::block_in_place;

use super::builds::NewBuild;
use super::network::NO_PORT;
use super::ready::failure_of_command;
use super::retries::RETRY_PAUSE;
use super::{RunCluster, logs};
use crate::files;
use crate::logs::{Quote, cause, last_lines, output};

/// How the last attempt of a job has failed.
struct JobFailure {
    /// `None` if it has reached its time limit.
    status: Option<ExitStatus>,
    /// The same as a clause.
    how: String,
}

/// The failure of a job during an upgrade.
struct QuotedFailure {
    /// See [`JobFailure::how`].
    how: String,
    /// The line of its output that says why, or else how it has ended.
    text: String,
    /// A sentence with the end of its output.
    said: String,
}

impl RunCluster {
    /// Runs a job until it has succeeded, within the `start_timeout` of its role.
    pub(super) async fn run_job(&self, job: &Node) -> anyhow::Result<()> {
        let Node { id, role, .. } = job;
        let launch = self.launch_of_job(job, &self.jobs);
        files::create_folder(&launch.data)?;

        let Some(JobFailure { status, how }) = self.complete(job, self.launcher.prepare(&launch)?).await?
        else {
            return Ok(());
        };
        let advice = match status {
            Some(_) => String::new(),
            None => format!("If it is not meant to exit, write `once = false` in [role.{role}]. "),
        };
        bail!("the job {id} {how}. {advice}{}", logs::end(&self.paths, id, job.server.as_deref()))
    }

    /// The jobs that have a new build, and have not succeeded with it.
    pub(crate) fn due_jobs(&self) -> Vec<NewJob> {
        let upgraded = self.upgraded_jobs.lock().clone();
        let is_due = |job: &&Node| self.launcher.has_new_build(&job.id) && !upgraded.contains(&job.id);
        self.later_jobs().iter().filter(is_due).map(|job| self.with_order(job)).collect()
    }

    fn with_order(&self, job: &Node) -> NewJob {
        let all = Vec::from_iter(self.later_nodes().values().chain(self.later_jobs()));
        let mut awaited_by = later_than(job, &all);
        awaited_by.retain(|node| self.planned.contains_key(node));

        // A service of Compose finds its database by a host name, which does not show here.
        let is_used = |role: &&Role| {
            job.first_start.needs.contains(&role.name) || role.keeps_data && self.roles.is_needed(role)
        };
        let used = self.roles.all().iter().filter(is_used);
        let used = used.flat_map(|role| self.roles.needed_by(role).into_iter().chain([role]));
        let needs = used.flat_map(|role| &role.nodes).filter(|node| !awaited_by.contains(*node));

        NewJob { id: job.id.clone(), needs: needs.cloned().collect(), awaited_by: Vec::from_iter(awaited_by) }
    }

    /// Runs a job with the new build.
    pub(super) async fn upgrade_job(&self, id: &NodeId) -> anyhow::Result<()> {
        let job = self.later_jobs().iter().find(|job| job.id == *id).expect("invariant: it is a due job");
        let launch = self.launch_of_job(job, self.later_jobs());
        files::create_folder(&launch.data)?;
        let command = self.launcher.prepare_new(&launch)?.expect("invariant: it is a due job");

        match self.run_again(job, command).await? {
            None => {}
            Some(failure) if self.cannot_run_twice(job, &failure).await? => {
                let detail = format!(
                    "The job {id} has no change of its own, and with both builds it fails when it runs again. {}.",
                    failure.said
                );
                self.sink.caveat(Caveat::Remark { detail });
            }
            // It may have read files that the comparison has missed, and no node may get the new build without its migration.
            Some(QuotedFailure { how, said, .. }) if self.is_among(job, |new| &new.unchanged) => {
                let detail = format!(
                    "The job {id} seems unchanged, but {how} with the new build, and that of the baseline does not fail in that way. {said}."
                );
                self.sink.caveat(Caveat::Untested { detail });
                bail!("the job {id} failed")
            }
            Some(QuotedFailure { how, text, said }) => {
                self.sink.caveat(Caveat::JobFailed {
                    time: self.sink.now(),
                    node: id.clone(),
                    is_beside_faults: !self.upgrade.as_ref().is_some_and(|passes| passes.is_whole),
                    detail: format!("The job {id} {how} on the data of the baseline. {said}."),
                    text,
                });

                // The baseline needs no migration for its own data. It has to get as far as the new build, to show the same bugs.
                let end = logs::end(&self.paths, id, job.server.as_deref());
                ensure!(self.repeats_baseline, "the job {id} failed. {end}");
            }
        }
        self.upgraded_jobs.lock().insert(id.clone());
        Ok(())
    }

    /// An upgrade from the baseline to itself changes no job, and is there to record how each one fails.
    fn is_among(&self, job: &Node, roles: fn(&NewBuild) -> &Vec<String>) -> bool {
        !self.repeats_baseline && self.new_build.as_ref().is_some_and(|new| roles(new).contains(&job.role))
    }

    /// Whether a failed job has no change of its own, and that of the baseline fails alike when it runs again.
    async fn cannot_run_twice(&self, job: &Node, failure: &QuotedFailure) -> anyhow::Result<bool> {
        let is_same = self.is_among(job, |new| &new.unchanged) || self.is_among(job, |new| &new.same_jobs);
        let Some(old) = self.jobs.iter().find(|old| is_same && old.id == job.id) else { return Ok(false) };

        let command = self.launcher.prepare(&self.launch_of_job(old, &self.jobs))?;
        let of_baseline = self.run_again(old, command).await?;
        Ok(of_baseline.is_some_and(|old| name_of_line(&old.text) == name_of_line(&failure.text)))
    }

    /// Runs a job on the data of the load.
    async fn run_again(&self, job: &Node, command: SpawnCommand) -> anyhow::Result<Option<QuotedFailure>> {
        let id = &job.id;
        let logs = output(&self.paths, id);
        let length = |log| {
            let (skipped, lines) = block_in_place(|| last_lines(log, 0..usize::MAX));
            skipped + lines.len()
        };
        let [stdout, stderr] = logs.each_ref().map(|log| (log, length(log)));

        let began = self.sink.now();
        let failure = self.complete(job, command).await?;
        let earlier_lines =
            [stdout, stderr].map(|(log, lines)| (files::name(log).to_owned(), lines as u64)).into();
        self.sink.caveat(Caveat::JobRan { node: id.clone(), began, ended: self.sink.now(), earlier_lines });

        let Some(JobFailure { how, .. }) = failure else { return Ok(None) };

        // Programs flush their standard output at the exit, so the order of the two logs says nothing.
        let quote = |(log, earlier): (&PathBuf, usize)| {
            let (skipped, lines) = block_in_place(|| last_lines(log, earlier..usize::MAX));
            let (number, text) = cause::cause(&lines).or_else(|| cause::last_error_or_line(&lines))?;
            let file = log.strip_prefix(&self.paths.dir).unwrap_or(log).display().to_string();
            Some(Quote { file, line: (skipped + number) as u64, whole: text.clone(), text })
        };
        let quotes = Vec::from_iter([stderr, stdout].into_iter().filter_map(quote));

        let shown = quotes.iter().map(|Quote { file, line, text, .. }| format!("{text} ({file}:{line})"));
        let said = match Vec::from_iter(shown).join(", and ") {
            said if said.is_empty() => "It printed nothing".to_owned(),
            said => format!("Its output ends with: {said}"),
        };
        let text = quotes.into_iter().next().map_or_else(|| how.clone(), |quote| quote.text);
        Ok(Some(QuotedFailure { how, text, said }))
    }

    /// An error is a failure of the harness.
    async fn complete(&self, job: &Node, command: SpawnCommand) -> anyhow::Result<Option<JobFailure>> {
        let Node { id, role, .. } = job;
        let new = self.new_build.as_ref().and_then(|new| new.target.part(role));
        let parts = self.target.part(role).into_iter().chain(new);
        let limit = parts.map(Target::start_timeout).max().expect("invariant: a job has a role");
        let deadline = Deadline::after(limit);

        // One job may wait for the work of another, and only this host runs several programs at a time.
        let command = SpawnCommand { host: Some(commands_host()), ..command };

        // The time limit can cut off the last attempt. Then the one before it tells more.
        let mut status = None;
        while !deadline.is_over() {
            let attempt = self.processes.execute(id, command.clone(), deadline.left()).await;
            status = attempt.with_context(|| format!("cannot start the job {id}"))?.or(status);

            if !job.first_start.is_retried || status.map(ExitStatus::class) != Some(ExitClass::Failure) {
                break;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }

        Ok(failure_of_command(status, limit).map(|how| JobFailure { status, how }))
    }

    /// The nodes whose crash may be the end of a job that the description does not call one. That is not a violation.
    pub(crate) fn possible_jobs(&self) -> Vec<Caveat> {
        let has_completed = |node: &&NodeId| {
            self.launches[node].client_listen.port() == NO_PORT
                && matches!(self.processes.first_crash(node), Some(ExitStatus::Code(0)))
        };
        let caveat = |node: &NodeId| {
            let hint = self.part_of(node).hint(Situation::LateExit)?;
            let detail = format!("{node} exited with status 0. {hint}");
            Some(Caveat::MachineFailure { time: Nanos::default(), node: Some(node.clone()), detail })
        };
        self.nodes.iter().filter(has_completed).filter_map(caveat).collect()
    }

    /// A job reaches the nodes as they reach each other, and has no address at which they could reach it.
    fn launch_of_job(&self, job: &Node, all: &[Node]) -> Launch {
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, NO_PORT));
        let peers = all.iter().filter(|other| other.role == job.role);

        Launch {
            node: job.id.clone(),
            data: self.paths.node(&job.id).join("data"),
            trace: self.paths.trace_plain(&job.id),
            client_listen: own,
            peer_listen: own,
            peers: BTreeMap::from_iter(peers.map(|peer| (peer.id.clone(), own))),
            loses_power: false,
            ..self.launches[&self.nodes[0]].clone()
        }
    }
}

/// The nodes and jobs whose first start waits for this one, directly or through others.
fn later_than(first: &Node, all: &[&Node]) -> BTreeSet<NodeId> {
    let mut later = BTreeSet::new();
    let mut open = vec![first];
    while let Some(earlier) = open.pop() {
        let is_awaited = |milestone: &Milestone| milestone.concerns(earlier);
        let waiting = all.iter().copied().filter(|node| node.first_start.awaits.iter().any(is_awaited));
        open.extend(waiting.filter(|node| later.insert(node.id.clone())));
    }
    later
}
