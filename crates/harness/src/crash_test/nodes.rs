//! Starts and ends some nodes of a cluster, and waits for them. Every wait also looks for exits.

use std::time::{Duration, Instant};

use history::NodeId;
use internal::crash::Crash;
use judge::crash_test::Stop;
use machine::process::ProcessError;
use tokio::time::{sleep, timeout};

use super::failure::{Halt, Key, Setback};
use super::job::Job;
use crate::judge::crash_state::{Circumstances, Proof};
use crate::recorder::stall::Patience;

/// The pause between two attempts is this part of the wait so far, within these limits.
const PAUSE_DIVISOR: u32 = 8;
const PAUSES: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(250)];

/// Repeated attempts with one time limit.
pub(super) struct Wait {
    began: Instant,
    patience: Patience,
}

impl Wait {
    pub(super) fn new(limit: Duration) -> Self {
        Self { began: Instant::now(), patience: Patience::new(limit) }
    }

    /// Pauses after an attempt that has failed. Returns whether there is time for another one.
    pub(super) async fn goes_on(&mut self) -> bool {
        if self.patience.is_over() {
            return false;
        }
        sleep((self.began.elapsed() / PAUSE_DIVISOR).clamp(PAUSES[0], PAUSES[1])).await;
        true
    }
}

pub(super) struct Nodes<'a> {
    job: &'a Job<'a>,
    pub(super) limit: Duration,
    /// Those of the trial.
    pub(super) circumstances: Circumstances,
    /// Whether a wait may end before the limit, if it fails like a finding.
    pub(super) is_quick: bool,
    /// Whether the end of a campaign ends a wait.
    pub(super) is_trial: bool,
    /// Whether a wait has ended for one of these two reasons.
    pub(super) has_cut_wait: bool,
    /// Those that should run.
    pub(super) up: Vec<NodeId>,
    /// Those of them that have not served yet.
    starting: Vec<NodeId>,
    began: Instant,
    /// Selects the node that gets the next request.
    contact: usize,
    /// Whether repeating the commands of the first start has failed.
    pub(super) has_set_up_failed: bool,
    pub(super) longest_wait: Duration,
}

impl<'a> Nodes<'a> {
    pub(super) fn new(job: &'a Job<'a>, limit: Duration) -> Self {
        let mut up = job.cluster.nodes.clone();
        up.retain(|node| job.cluster.processes.is_running(node));
        Self {
            job,
            limit,
            circumstances: Circumstances::default(),
            is_quick: false,
            is_trial: false,
            has_cut_wait: false,
            up,
            starting: Vec::new(),
            began: Instant::now(),
            contact: 0,
            has_set_up_failed: false,
            longest_wait: Duration::ZERO,
        }
    }

    /// Starts those of these nodes that are down, and waits until all are ready and one serves.
    pub(super) async fn start(&mut self, wanted: &[NodeId]) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        let down = cluster.nodes.iter().filter(|node| !self.up.contains(node));
        down.for_each(|node| cluster.processes.begin_crash(node));

        for role in cluster.roles.all() {
            let needed = wanted.iter().filter(|node| role.after.contains(&cluster.role_of(node).name));
            self.until_ready(needed).await?;

            for node in wanted.iter().filter(|node| role.nodes.contains(node)) {
                if !self.up.contains(node) {
                    cluster.relaunch(node).await?;
                    self.up.push(node.clone());
                    self.starting.push(node.clone());
                }
            }
        }
        self.until_ready(wanted.iter()).await?;

        let mut wait = Wait::new(self.limit);
        while let Err(error) = cluster.read_through(&self.contact()).await {
            self.retry(&mut wait, "No read succeeded", &error).await?;
        }
        for node in self.starting.drain(..) {
            cluster.processes.end_crash(&node);
            cluster.processes.set_restarted(&node);
            if cluster.processes.is_running(&node) {
                cluster.note_served(&node);
            }
        }
        Ok(())
    }

    /// Starts all nodes as an operator does after a first start that did not finish: with the same arguments
    /// and commands. These may refuse what they had done already, so only the result counts.
    pub(super) async fn start_with_set_up(&mut self, usual_time: Duration) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        if !cluster.has_set_up() {
            return self.start(&cluster.nodes).await;
        }

        cluster.nodes.iter().for_each(|node| cluster.processes.begin_crash(node));
        // A slow command may be cut off only if the failure that follows would be accepted.
        let is_quick = self.is_quick && self.circumstances.counts_first_start == Some(false);
        let limit = if is_quick { self.limit.min(self.job.quick_limit.get()) } else { self.limit };
        let set_up = timeout(limit + usual_time, Box::pin(cluster.initialize_again()));
        let set_up = self.job.watching_set_up(set_up).await;
        self.up = Self::new(self.job, self.limit).up;
        self.starting.clone_from(&self.up);

        self.has_set_up_failed = !matches!(set_up, Ok(Ok(())));
        self.start(&cluster.nodes).await
    }

    async fn until_ready(&mut self, nodes: impl Iterator<Item = &NodeId>) -> Result<(), Setback> {
        let mut wait = Wait::new(self.limit);
        for node in nodes {
            while let Err(why) = self.job.cluster.readiness(node).await {
                self.retry(&mut wait, &format!("Node {node} did not come up"), &why).await?;
            }
        }
        self.longest_wait = self.longest_wait.max(wait.began.elapsed());
        Ok(())
    }

    /// Notes whether a wait has ended while other processes held the CPUs. They starve all clusters of a test alike.
    pub(super) fn note_starvation(&mut self) {
        self.circumstances.was_starved = !machine::starvation::starved_waits(self.began).is_empty();
    }

    /// The nodes for clients that should run.
    pub(super) fn serving(&self) -> Vec<NodeId> {
        self.up.iter().filter(|node| self.job.cluster.serving.contains(node)).cloned().collect()
    }

    /// The node that has served last, or is to be asked next.
    pub(super) fn contact(&self) -> NodeId {
        let mut serving = self.serving();
        serving.swap_remove(self.contact % serving.len())
    }

    /// Prepares another attempt, through the next node. `what` and `error` describe a failure at the time limit.
    pub(super) async fn retry(&mut self, wait: &mut Wait, what: &str, error: &str) -> Result<(), Setback> {
        self.retry_or(wait, Halt::silence(what, self.limit, error)).await
    }

    pub(super) async fn retry_or(&mut self, wait: &mut Wait, halt: Halt) -> Result<(), Setback> {
        let may_lack_set_up = self.job.changed_by_set_up().is_some();
        let has_undone_sync =
            |node| self.job.cluster.processes.disk(node).is_some_and(|disk| disk.undone_sync().is_some());
        let follows_sync = self.starting.iter().any(has_undone_sync);
        let circumstances = Circumstances { may_lack_set_up, follows_sync, ..self.circumstances };
        let gives_up = self.gives_up(wait, &Key::new(circumstances, Proof::Silence, halt.symptom()));
        let goes_on = !gives_up && wait.goes_on().await;
        self.longest_wait = self.longest_wait.max(wait.began.elapsed());
        self.contact += 1;

        self.check_exits().await?;
        if goes_on { Ok(()) } else { halt.raise() }
    }

    /// Cuts a wait that fails like one that has had all its time, or that the campaign has no time for.
    pub(super) fn gives_up(&mut self, wait: &Wait, key: &Key) -> bool {
        let shared = self.job.shared;
        let is_known = self.is_quick
            && wait.began.elapsed() >= self.job.quick_limit.get()
            && shared.tally.lock().covers(key);

        self.has_cut_wait = is_known || self.is_trial && shared.must_end_waits();
        self.has_cut_wait
    }

    pub(super) async fn check_exits(&mut self) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        for node in self.up.iter().filter(|node| !cluster.processes.is_running(node)) {
            if cluster.processes.last_end(node).is_none() {
                continue;
            }
            let Some(pause) = cluster.processes.restart_pause(node) else { return self.exit(node).raise() };

            // As after a kill in a run, the time in which exits are excused begins now.
            cluster.processes.end_crash(node);
            sleep(pause).await;
            cluster.relaunch(node).await?;
        }
        Ok(())
    }

    fn exit(&self, node: &NodeId) -> Halt {
        Halt::Exit { node: node.clone(), has_served: !self.starting.contains(node) }
    }

    /// Stops a node in order, or kills it if that takes too long.
    pub(super) async fn stop(&mut self, node: &NodeId) -> Result<Stop, Setback> {
        let processes = &self.job.cluster.processes;
        self.check_exits().await?;

        let mut stop = Stop::Orderly;
        if let Ok(process) = processes.terminate(node).await {
            stop = match processes.stopped(node, process).await? {
                None => Stop::Forced,
                Some(status) if !status.obeys_stop_signal() && processes.restart_pause(node).is_none() => {
                    return self.exit(node).raise();
                }
                Some(status) if status.is_death_by_stop_signal() => Stop::DiedOfSignal,
                Some(_) => Stop::Orderly,
            };
        }
        self.kill(node).await?;
        Ok(stop)
    }

    pub(super) async fn kill(&mut self, node: &NodeId) -> Result<(), Setback> {
        self.up.retain(|other| other != node);
        self.job.cluster.processes.begin_crash(node);
        Ok(self.job.cluster.processes.end(node).await?)
    }

    pub(super) async fn crash_all(&mut self, crash: Crash) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        let processes = &cluster.processes;
        self.check_exits().await?;
        self.up.iter().for_each(|node| processes.begin_crash(node));

        // A node must not outlive those that it needs.
        for node in self.up.iter().rev() {
            let killed = match crash.is_power_failure() {
                true => processes.kill_powerless(node).await,
                false => processes.kill(node).await,
            };
            if !matches!(killed, Err(ProcessError::NotRunning(_))) {
                killed?;
            }
        }

        for node in std::mem::take(&mut self.up) {
            if let Some(process) = processes.identity(&node) {
                processes.ended(&node, process).await?;
            }
            if crash.is_power_failure() && cluster.role_of(&node).keeps_data {
                processes.cut_power(&node, None).await?;
            }
        }
        Ok(())
    }
}
