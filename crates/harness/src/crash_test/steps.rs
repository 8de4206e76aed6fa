//! What a recorded cluster does under load: maintenance, a leader change with a long absence, an orderly restart, and
//! maintenance again, which then replaces what it wrote before.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use futures_util::future::join_all;
use history::{Event, Nanos, NodeId, Role};
use internal::lists::Order;
use internal::text::count;
use judge::crash_test::{self, Step};
use machine::disk::recording::DiskRecorder;
use nemesis::{Cluster, Operation};
use tokio::time::sleep;

use super::POLL_PERIOD;
use super::catch_up::Received;
use super::failure::{Failure, Halt, Setback};
use super::job::Job;
use super::nodes::{Nodes, Wait};
use crate::load::stop::{Reason, Stop};
use crate::load::{Load, workers};
use crate::plan::Plan;

/// Each part of the load lasts until so many operations have succeeded, too.
const LEAST_OPERATIONS: u64 = 10;
/// How long a maintenance operation is repeated. It may be refused while an earlier one goes on in the background.
const OPERATION_PATIENCE: Duration = Duration::from_secs(5);
/// The writes that a node misses in one absence after the other, until its catch-up is of another kind than usual.
const LAGS: [u32; 3] = [600, 2400, 11_000];
/// The writes of all further absences end after this time, or at this share of the size limit. Every state replays them.
const FURTHER_TIME: Duration = Duration::from_secs(10);
const FURTHER_SIZE_SHARE: f64 = 0.125;
const LAG_WRITERS: u32 = 16;
/// The writes of each between two looks at the limits.
const LAG_BATCH: u32 = 40;

/// The orderly restart of a recording.
#[derive(Debug, Clone, Copy)]
pub(super) struct Restart {
    /// The least orderly one of its nodes.
    pub(super) stop: crash_test::Stop,
    /// The time of the last kill before it, or else 0.
    pub(super) last_kill: Nanos,
    pub(super) stopped: Nanos,
    pub(super) has_served: bool,
}

impl Restart {
    /// Whether a failure of the recording has this restart before it, and no kill.
    pub(super) fn explains(&self, failure: &Failure, history: &[Event]) -> bool {
        let proof = failure.anomaly.operations.iter().filter_map(|index| history.get(*index as usize));
        let calls = proof.map(|invocation| invocation.time);

        match calls.clone().min().zip(calls.max()) {
            Some((first, last)) => (self.last_kill..self.stopped).contains(&first) && self.stopped < last,
            None => !self.has_served && failure.is_outage(),
        }
    }
}

/// A recording after its first start.
pub(super) struct Steps<'a> {
    job: &'a Job<'a>,
    disks: &'a DiskRecorder,
    load: Arc<Load>,
    pub(super) nodes: Nodes<'a>,
    pub(super) done: Vec<Step>,
    pub(super) templates: Vec<u64>,
    /// Why the states would say nothing about the server.
    pub(super) obstacle: Option<String>,
    /// Whether a server does not descend from its node's command. Stopping that would only seem to be a crash.
    is_server_foreign: bool,
    pub(super) all_stopped: Option<Nanos>,
    last_kill: Nanos,
    pub(super) restart: Option<Restart>,
    /// The least orderly stop of a node so far.
    pub(super) stop: crash_test::Stop,
    pub(super) forced_stops: u64,
    pub(super) memory_bytes: u64,
}

impl<'a> Steps<'a> {
    pub(super) fn new(job: &'a Job<'a>, disks: &'a DiskRecorder) -> Self {
        // The steps end the load.
        let endless = Plan { time_limit_ms: u32::MAX.into(), ..job.plan.clone() };
        Self {
            job,
            disks,
            load: Load::new(&endless, &job.cluster, &job.memory.recorder),
            nodes: Nodes::new(job, job.full_limit().max(job.plan.target.start_timeout())),
            done: vec![step("first start", Nanos::default())],
            templates: Vec::new(),
            obstacle: None,
            is_server_foreign: false,
            all_stopped: None,
            last_kill: Nanos::default(),
            restart: None,
            stop: crash_test::Stop::default(),
            forced_stops: 0,
            memory_bytes: 0,
        }
    }

    pub(super) async fn under_load(&mut self) -> Result<(), Setback> {
        let stop = Stop::default();
        let clients = tokio::spawn(workers(self.load.clone(), stop.clone()));
        let result = self.all_steps().await;

        stop.request(Reason::LoadComplete);
        let used = clients.await.context("the load panicked")??;
        self.begin("orderly stop");
        self.templates.push(used);
        result?;

        if !self.is_server_foreign {
            for node in self.job.cluster.nodes.iter().rev() {
                self.stop_node(node).await?;
            }
        }
        Ok(())
    }

    async fn stop_node(&mut self, node: &NodeId) -> Result<(), Setback> {
        let stop = self.nodes.stop(node).await?;
        self.stop = self.stop.max(stop);
        self.forced_stops += u64::from(stop == crash_test::Stop::Forced);
        Ok(())
    }

    async fn kill(&mut self, node: &NodeId) -> Result<(), Setback> {
        self.nodes.kill(node).await?;
        self.last_kill = self.load.recorder.clock.now();
        Ok(())
    }

    async fn all_steps(&mut self) -> Result<(), Setback> {
        let Job { cluster, is_first, .. } = self.job;
        let since = SystemTime::now();
        self.obstacle = cluster.watch_storage();
        self.is_server_foreign = self.obstacle.is_some();
        if self.is_server_foreign {
            return Ok(());
        }
        cluster.processes.excuse_exits(cluster.roles.clone(), cluster.target.election_timeout());

        self.begin("load");
        self.serve().await?;
        self.maintain(false).await?;
        self.memory_bytes = self.job.memory_bytes();

        if *is_first {
            self.obstacle = cluster.misplaced_data(since);
        }
        let beside = cluster.files_beside_data();

        for role in cluster.roles.all().iter().filter(|role| role.keeps_data && role.spare() > 0) {
            if cluster.shards_of(&role.name).is_some() {
                self.remark(
                    "A leader change was not recorded: it needs one leader, and the system has shards."
                        .to_owned(),
                );
            } else {
                self.change_leader(role).await?;
            }
        }
        self.restart().await?;
        self.maintain(true).await?;

        // A server may write nothing until it is stopped.
        if *is_first {
            let changed = cluster.changed_beside_data(&beside);
            self.obstacle = self.obstacle.take().or_else(|| cluster.unused_data(since)).or(changed);
            cluster.logs.unmatched_now().into_iter().for_each(|sentence| self.untested(sentence));
        }
        Ok(())
    }

    fn begin(&mut self, name: &str) {
        self.job.show("Recording", name);
        self.done.push(step(name, self.load.recorder.clock.now()));

        // A worker counts a template when it takes the next one.
        self.templates.push(self.load.foremost.load(Ordering::Relaxed) + 2);
    }

    /// Lets the clients work for one part of the time limit.
    async fn serve(&mut self) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        let of_role =
            |role: &Role| cluster.control_of(&role.nodes[0]).operations().len() + role.spare().min(1);
        let parts = 2 * (1 + cluster.roles.all().iter().map(of_role).sum::<usize>());
        let end = Instant::now() + self.job.plan.time_limit().div_f64(parts as f64);

        let counts = self.load.recorder.counts.clone();
        let wanted = counts.ok.load(Ordering::Relaxed) + LEAST_OPERATIONS;
        while Instant::now() < end || counts.ok.load(Ordering::Relaxed) < wanted {
            sleep(POLL_PERIOD).await;
            self.disks.check()?;
            self.nodes.check_exits().await?;

            if Instant::now() > end + self.nodes.limit {
                // Silence is a failure of the server. If it answers, the cause is in the clients.
                self.nodes.start(&self.nodes.up.clone()).await?;
                let advice = "`shakedown try` tests the client";
                return Err(anyhow::anyhow!("too few operations of the recording succeed; {advice}").into());
            }
        }
        Ok(())
    }

    /// The nodes of a role, beginning with the leader if that is known.
    async fn by_rank(&self, role: &Role) -> Vec<NodeId> {
        let mut nodes = role.nodes.clone();
        if nodes.len() > 1 {
            let leader = self.job.cluster.leadership(role).await.map(|(node, _)| node);
            nodes.order_by_key(|node| Some(node) != leader.as_ref());
        }
        nodes
    }

    /// Performs each operation, on the leader or else on a follower that accepts it.
    async fn maintain(&mut self, prefers_follower: bool) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        for role in cluster.roles.all() {
            for name in cluster.control_of(&role.nodes[0]).operations() {
                let mut nodes = self.by_rank(role).await;
                nodes.rotate_left(usize::from(prefers_follower));
                self.begin(&format!("operation `{name}`"));

                let mut wait = Wait::new(OPERATION_PATIENCE);
                while let Err(error) = cluster.operate(&Operation::Named(name.to_owned()), &nodes[0]).await {
                    self.nodes.check_exits().await?;
                    nodes.rotate_left(1);
                    if !wait.goes_on().await {
                        self.untested(format!("The operation `{name}` could not be recorded: {error}"));
                        break;
                    }
                }
                self.serve().await?;
            }
        }
        Ok(())
    }

    /// Leaves the leader with entries that no follower has, and lets the others go on until it is far behind.
    async fn change_leader(&mut self, role: &Role) -> Result<(), Setback> {
        let Job { cluster, plan, .. } = self.job;
        let ranked = self.by_rank(role).await;
        let leader = &ranked[0];

        self.begin(&format!("leader change without {leader}"));
        self.nodes.check_exits().await?;
        for follower in &ranked[1..] {
            self.kill(follower).await?;
        }
        sleep(plan.target.election_timeout() / 4).await;
        self.kill(leader).await?;

        let others = Vec::from_iter(cluster.nodes.iter().filter(|node| *node != leader).cloned());
        match self.nodes.start(&others).await {
            Ok(()) => self.keep_away(role, leader).await,
            Err(setback) if setback.is_silence() => {
                self.remark(format!(
                    "The nodes did not serve without {leader}, so no leader change was recorded."
                ));
                self.catch_up(leader).await.map(drop)
            }
            Err(setback) => Err(setback),
        }
    }

    /// Lets a node that is down miss more and more writes, until it seems to need a snapshot.
    async fn keep_away(&mut self, role: &Role, node: &NodeId) -> Result<(), Setback> {
        let Job { cluster, shared, .. } = self.job;
        let stated = shared.policy.snapshot_lag;

        let mut most_missed = 0;
        let mut end = None;
        for lag in LAGS {
            if end.is_some() {
                self.begin(&format!("longer absence of {node}"));
                self.kill(node).await?;
            }

            let at_departure = Received::now(cluster.links(), role);
            let missed = self.outrun(stated.unwrap_or(lag), end).await?;
            most_missed = most_missed.max(missed);
            self.compact(role).await;

            let returned = self.catch_up(node).await?;
            let is_unusual = self.disks.has_new_name(node, returned)
                || Received::now(cluster.links(), role).is_unusual(&at_departure, node);
            if is_unusual || stated.is_some_and(|stated| missed >= stated) {
                return Ok(());
            }

            let end = *end.get_or_insert(Instant::now() + FURTHER_TIME);
            if stated.is_some() || missed < lag || !self.has_room(end) {
                break;
            }
        }

        self.remark(format!(
            "{node} missed {}, and neither traffic nor files showed that it was sent a snapshot. If the system has \
             snapshots, lower their threshold, or set `snapshot_lag` in [crashes].",
            count(most_missed as usize, "extra write")
        ));
        Ok(())
    }

    fn has_room(&self, end: Instant) -> bool {
        Instant::now() < end && self.disks.used_share() < FURTHER_SIZE_SHARE && self.job.is_in_budget()
    }

    /// Writes outside the history, and returns how many writes were acknowledged. Only further absences have an `end`.
    async fn outrun(&mut self, writes: u32, end: Option<Instant>) -> Result<u32, Setback> {
        let cluster = &self.job.cluster;

        let mut written = 0;
        let mut wait = Wait::new(self.nodes.limit);
        while cluster.can_write() && written < writes && end.is_none_or(|end| self.has_room(end)) {
            let node = self.nodes.contact();
            let batch = LAG_BATCH.min((writes - written).div_ceil(LAG_WRITERS));
            let writers = (0..LAG_WRITERS).map(|_| cluster.write_repeatedly(&node, batch));
            let acknowledged: u32 = join_all(writers).await.into_iter().sum();
            written += acknowledged;

            if acknowledged < batch * LAG_WRITERS {
                match self.nodes.retry(&mut wait, "", "").await {
                    Err(setback) if setback.is_silence() => return Ok(written),
                    retried => retried?,
                }
            }
        }
        self.serve().await?;
        Ok(written)
    }

    /// Maintenance often shortens the log that an absent node needs. A system may refuse it while a node is down.
    async fn compact(&self, role: &Role) {
        let cluster = &self.job.cluster;
        for node in self.nodes.up.iter().filter(|node| role.nodes.contains(node)) {
            for name in cluster.control_of(node).operations() {
                let _refused = cluster.operate(&Operation::Named(name.to_owned()), node).await;
            }
        }
    }

    /// Starts a node that was away, and returns when that was.
    async fn catch_up(&mut self, node: &NodeId) -> Result<Nanos, Setback> {
        let cluster = &self.job.cluster;
        self.begin(&format!("catch-up of {node}"));
        let returned = self.load.recorder.clock.now();

        self.nodes.start(&cluster.nodes).await?;
        if let Err(why) = cluster.settle(std::slice::from_ref(node), self.nodes.limit).await {
            self.nodes.check_exits().await?;
            return Halt::silence("The cluster did not settle", self.nodes.limit, &why).raise();
        }
        self.serve().await?;

        self.disks.add_catch_up(node, returned);
        Ok(returned)
    }

    /// Restarts one node of each role with data, and the roles that may not outlive it.
    async fn restart(&mut self) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        self.begin("orderly restart");

        for role in cluster.roles.all().iter().rev() {
            let ranked = self.by_rank(role).await;
            for node in ranked.iter().rev().take(if role.keeps_data { 1 } else { ranked.len() }) {
                self.stop_node(node).await?;
            }
        }
        let stopped = self.load.recorder.clock.now();
        self.all_stopped = self.nodes.up.is_empty().then_some(stopped);

        let started = self.nodes.start(&cluster.nodes).await;
        self.restart = Some(Restart {
            stop: self.stop,
            last_kill: self.last_kill,
            stopped,
            has_served: started.is_ok(),
        });
        started?;

        self.begin("load");
        self.serve().await
    }

    fn untested(&self, sentence: String) {
        if self.job.is_first {
            self.job.shared.tally.lock().untested(sentence);
        }
    }

    fn remark(&self, sentence: String) {
        if self.job.is_first {
            self.job.shared.tally.lock().remark(sentence);
        }
    }
}

fn step(name: &str, began: Nanos) -> Step {
    Step { name: name.to_owned(), began, file_operations: 0, new_files: Vec::new() }
}
