//! Removes a node from the cluster and adds it again as a new member, with a new process and an empty data directory.
//! The faults that change the members of a cluster, or ask it for an operation, are files beside this one.
//!
//! The caller holds the lock of the node from before [`Member::leave`] until after [`Member::rejoin`], so no other fault changes its
//! process meanwhile. Other faults do not start a removed node ([`machine::process::Processes::is_away`]).
//!
//! A request without an answer may have been executed, or may be executed later. So the members are read before every
//! request, by a linearizable read, and [`Member::rejoin`] first makes sure that the node is not a member: a late removal of
//! the old member cannot affect the new one.

pub(crate) mod data_directory;
pub(crate) mod membership;
pub(crate) mod operation;
pub(crate) mod wipe;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::NodeId;
use internal::cluster::Reply;
use internal::text::count;
use machine::disk::blocking;
use machine::links::Link;
use machine::process::{Place, ProcessError, READY_LIMIT};
use machine::wait::{Deadline, POLL_INTERVAL, retry};

use crate::faults::fault::EVIDENCE_LIMIT;
use crate::faults::fault::FaultError::{self, NotApplicable, NotVerified};
use crate::faults::process::restart::bring_up;
use crate::terms::cluster::operate;
use crate::terms::lists::list;
use crate::terms::quorum;
use crate::{Cluster, Operation, RequestError};
use data_directory::Contents;

/// How long the removal of a node may be refused, in election timeouts. No other fault starts meanwhile.
const LEAVE_UNITS: u32 = 50;
/// The number of exits from which a new member that does not catch up is in a crash loop.
const CRASH_LOOP_EXITS: usize = 3;

/// A completed change of members.
pub(crate) struct Change {
    /// The node that executed the request.
    asked: NodeId,
    /// A description of the change.
    words: String,
}

#[derive(Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) cluster: &'a dyn Cluster,
    pub(crate) node: &'a NodeId,
}

impl Member<'_> {
    /// Removes it from the cluster by a request to `at`, or else to a node that reaches a majority. Its process may exit
    /// by itself from here on. Returns [`NotApplicable`] when the cluster does not make the change in time; the request
    /// may still be executed, so [`Self::rejoin`] is needed then too.
    pub(crate) async fn leave(self, at: Option<&NodeId>) -> Result<Change, FaultError> {
        self.may_leave();
        let limit = self.cluster.election_timeout() * LEAVE_UNITS;
        let removed = self.change(Operation::Remove(self.node.clone()), at, limit).await;
        removed.map_err(|error| NotApplicable(error.to_string()))
    }

    /// Allows its process to exit because it is no longer a member.
    pub(crate) fn may_leave(self) {
        self.cluster.processes().tolerate_failures(self.node);
        self.cluster.processes().set_place(self.node, Place::Away);
    }

    /// Verifies that it is not a member: a node other than the one that executed the request does not list it, and its
    /// process has exited or answers no linearizable read.
    pub(crate) async fn gone(self, change: &Change) -> Result<String, FaultError> {
        let is_gone = || async {
            let list = self.not_listed(change).await?;
            Ok(format!("{}; {list}; {}", change.words, self.serves_no_reads().await?))
        };
        retry(EVIDENCE_LIMIT, is_gone).await
    }

    /// Other faults may leave no node that can be asked. That is no failure of this one.
    async fn not_listed(self, change: &Change) -> Result<String, FaultError> {
        let but = format!("{} was removed, but", self.node);
        let mut error = NotApplicable(format!("{but} no other node can be asked"));
        for witness in self.askable(None).into_iter().filter(|witness| *witness != change.asked) {
            error = match self.cluster.members(&witness).await {
                Ok(all) if all.contains(self.node) => NotVerified(format!("{but} {witness} still lists it")),
                Ok(all) => return Ok(format!("{witness} lists {}", list(all))),
                Err(reason) => NotApplicable(format!("{but} {witness} does not list the members: {reason}")),
            };
        }
        Err(error)
    }

    async fn serves_no_reads(self) -> Result<String, FaultError> {
        let (processes, node) = (self.cluster.processes(), self.node);
        match self.cluster.members(node).await {
            _ if processes.identity(node).is_none() => {
                let end = processes.last_end(node).map(|(_, status)| status.to_string());
                Ok(format!("its process has ended with {}", end.as_deref().unwrap_or("no status")))
            }
            Ok(_) if !self.cluster.lists_linearizably() => Ok("its process still runs".to_owned()),
            Ok(_) => Err(NotVerified(format!("{node} was removed, but it still answers linearizable reads"))),
            Err(error) => Ok(format!("it answers no linearizable read ({error})")),
        }
    }

    /// Adds it as a new member with empty data, by a request to `at`, or else to a node that reaches a majority. Starts it
    /// and waits until it and a majority list all members. A node that is a member already only has to answer.
    /// [`FaultError::NotAdded`] when the system does not make the change in time.
    pub(crate) async fn rejoin(self, at: Option<&NodeId>) -> Result<String, FaultError> {
        let Self { cluster, node } = self;
        let processes = cluster.processes();

        self.admit(at).await?;
        let remark = self.start_first(at).await?;
        let listed = self.catch_up_with_restarts().await? + remark;

        processes.stop_tolerating_failures(node);
        processes.set_place(node, Place::Settled);
        cluster.complete_join(node);
        Ok(listed)
    }

    /// The part of [`Self::rejoin`] before the start. It does nothing a second time.
    pub(crate) async fn admit(self, at: Option<&NodeId>) -> Result<(), FaultError> {
        let Self { cluster, node } = self;
        let processes = cluster.processes();

        let itself = std::slice::from_ref(node);
        if processes.is_away(node) {
            processes.end(node).await?;
            self.change(Operation::Remove(node.clone()), at, cluster.change_limit()).await?;
            self.empty().await?;
            let added = self.change(Operation::Add(node.clone()), at, cluster.change_limit()).await?;
            let members = repeat(cluster.change_limit(), || self.listed_by(&added.asked, itself)).await;
            let members = members.map_err(|error| error.about(format_args!("{node} was added, but")))?;
            cluster.prepare_join(node, &members).await;
            processes.set_place(node, Place::Joining);
        }
        Ok(())
    }

    /// A new member of etcd asks any node for its identity. From one that lags behind it gets that of the removed member,
    /// exits, and hangs at every further start. So one that hangs after an exit is replaced once, as an operator would do.
    /// Returns a remark for the evidence.
    async fn start_first(self, at: Option<&NodeId>) -> Result<&'static str, FaultError> {
        let processes = self.cluster.processes();
        let last_exit = || processes.last_end(self.node).map(|(process, _)| process);
        let earlier_exit = last_exit();

        match self.start().await {
            Err(FaultError::NotReady(..))
                if last_exit() != earlier_exit && processes.is_running(self.node) =>
            {
                self.may_leave();
                self.admit(at).await?;
                self.start().await?;
                Ok("; it was added twice, because the first new member exited and then hung")
            }
            started => started.map(|_exits| ""),
        }
    }

    /// Returns how often the node exited before it answered.
    async fn start(self) -> Result<usize, FaultError> {
        let deadline = Deadline::after(READY_LIMIT);
        let mut exits = 0;
        while let Err(error) = bring_up(self.cluster, self.node).await {
            match error {
                // A new member may exit when another fault cuts it off from the others; then it is started again.
                FaultError::NotReady(..) if !self.cluster.processes().is_running(self.node) => {
                    exits += 1;
                    deadline.wait_or(error).await?
                }
                FaultError::Alone(..) => return Err(RequestError::Refused(error.to_string()).into()),
                error => return Err(error),
            }
        }
        Ok(exits)
    }

    /// One exit of a new member is no crash: it may have replayed the removal of the old one, or heard of it from a
    /// node that lags behind. A member that keeps exiting instead of catching up has failed to start.
    async fn catch_up_with_restarts(self) -> Result<String, FaultError> {
        let is_over = AtomicBool::new(false);
        let catch_up = async {
            let listed = self.catch_up().await;
            is_over.store(true, Ordering::Relaxed);
            Ok(listed)
        };
        let (listed, exits) = tokio::try_join!(catch_up, self.restart_until(&is_over))?;

        let exited = format!("it exited {} as a new member", count(exits, "time"));
        match listed {
            Ok(listed) if exits > 0 => Ok(format!("{listed}; {exited}")),
            Err(_) if exits >= CRASH_LOOP_EXITS && self.is_accepted().await => {
                Err(FaultError::NotReady(self.node.clone(), format!("{exited}, and did not catch up")))
            }
            listed => Ok(listed?),
        }
    }

    /// Returns the number of exits. A start must not be cancelled, hence the flag.
    async fn restart_until(self, is_over: &AtomicBool) -> Result<usize, FaultError> {
        let mut exits = 0;
        while !is_over.load(Ordering::Relaxed) {
            tokio::time::sleep(POLL_INTERVAL).await;
            if !self.cluster.processes().is_running(self.node) {
                // In a fast crash loop most exits come before the start has seen an answer.
                exits += 1 + self.start().await?;
            }
        }
        Ok(exits)
    }

    async fn catch_up(self) -> Reply<String> {
        let Self { cluster, node } = self;
        self.request_join().await?;
        self.change(Operation::Promote(node.clone()), None, cluster.change_limit()).await?;
        cluster.processes().set_place(node, Place::Returning);

        let listed = repeat(cluster.change_limit(), || self.majority_lists()).await?;
        if !cluster.lists_linearizably() {
            let settled = cluster.settle(std::slice::from_ref(node), cluster.change_limit()).await;
            settled.map_err(|reason| not_caught_up(node, &reason))?;
        }
        Ok(listed)
    }

    /// Whether it has no reason to exit: every other member is connected with it, and lists it.
    async fn is_accepted(self) -> bool {
        let Self { cluster, node } = self;
        for other in quorum::members_beside(cluster, node).iter().filter(|other| *other != node) {
            let is_cut = Link::both(node, other).iter().any(|link| cluster.links().rule(link).held);
            if is_cut || self.listed_by(other, std::slice::from_ref(node)).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Prepares its return without data and without a change of members.
    pub(crate) async fn prepare_return(self) {
        let roles = self.cluster.roles();
        let members = roles.of(self.node).into_iter().flat_map(|role| role.nodes.clone()).collect();
        self.cluster.prepare_join(self.node, &members).await;
    }

    pub(crate) async fn request_join(self) -> Reply<()> {
        repeat(self.cluster.change_limit(), || self.cluster.request_join(self.node)).await
    }

    /// Deletes its data while it has no process, and verifies that nothing is left. Its configuration
    /// files are written again.
    pub(crate) async fn empty(self) -> Result<Contents, FaultError> {
        let (processes, node, directory) =
            (self.cluster.processes(), self.node, self.cluster.data(self.node));
        processes.count_data_loss(node);

        let refill = self.cluster.refill(node);
        let empty = move |data: &Path| {
            let held = data_directory::empty(data)?;
            let left = data_directory::contents(data)?;
            refill(data)?;
            Ok((held, left))
        };
        let failed = |source| ProcessError::Data(node.clone(), source);
        let (held, left) = match processes.disk(node) {
            Some(_) => processes.offline(node, move |disk| empty(&disk.directory)).await?,
            None => {
                let work = async { blocking(move || empty(&directory)).await.map_err(failed) };
                processes.without_guests(node, work).await?
            }
        };
        let not_empty = NotVerified(format!("the data directory of {node} still holds {left}"));
        if left == Contents::default() { Ok(held) } else { Err(not_empty) }
    }

    /// Repeats the request for a change until it is made.
    async fn change(self, operation: Operation, at: Option<&NodeId>, limit: Duration) -> Reply<Change> {
        let request = || async {
            let mut last = None;
            // It may lead, and some systems accept changes only from the leader.
            let asks_itself = matches!(operation, Operation::Remove(_))
                && at.is_none()
                && self.cluster.processes().is_active(self.node);
            for asked in self.askable(at).into_iter().chain(asks_itself.then(|| self.node.clone())) {
                match self.ask(&operation, &asked).await {
                    Ok(words) => return Ok(Change { asked, words }),
                    Err(error) => last = Some(error.after(last)),
                }
            }
            Err(last.unwrap_or(RequestError::Refused("no node that can be asked reaches a majority".into())))
        };
        repeat(limit, request).await.map_err(|error| error.about(&operation))
    }

    /// Requests a change once, unless the members show that it is made already.
    async fn ask(self, operation: &Operation, asked: &NodeId) -> Reply<String> {
        if !matches!(operation, Operation::Promote(..)) {
            let members = self.cluster.members(asked).await?;
            let is_listed = members.contains(self.node);
            if is_listed == matches!(operation, Operation::Add(..)) && !self.is_disputed(is_listed).await {
                return Ok(format!("{asked} lists {}", list(members)));
            }
        }
        Ok(format!("{asked} was asked: {}", operate(self.cluster, operation, asked).await?))
    }

    /// Whether a member of the majority contradicts a list. One that is not linearizable may be stale, or show a change
    /// that will never be committed.
    async fn is_disputed(self, is_listed: bool) -> bool {
        let cluster = self.cluster;
        if cluster.lists_linearizably() {
            return false;
        }

        for other in self.askable(None).iter().filter(|other| !cluster.processes().is_away(other)) {
            if cluster.members(other).await.is_ok_and(|members| members.contains(self.node) != is_listed) {
                return true;
            }
        }
        false
    }

    /// The nodes to ask about it: `at` if given; else those that reach a majority, and then those that may still be
    /// members, because one of them may lead, and some systems accept changes only from the leader. A linearizable read
    /// verifies that the asked node is a member.
    fn askable(self, at: Option<&NodeId>) -> Vec<NodeId> {
        let processes = self.cluster.processes();
        let wanted = |asked: &NodeId| asked != self.node && at.is_none_or(|at| at == asked);
        let (away, members): (Vec<NodeId>, Vec<NodeId>) = quorum::peers_of(self.cluster, self.node)
            .into_iter()
            .filter(wanted)
            .partition(|asked| processes.is_away(asked));
        let members = members.into_iter().filter(|asked| quorum::reaches_majority(self.cluster, asked));
        members.chain(away.into_iter().filter(|asked| processes.is_active(asked))).collect()
    }

    /// The members that a node lists, if the `wanted` ones are among them.
    async fn listed_by(self, asked: &NodeId, wanted: &[NodeId]) -> Reply<BTreeSet<NodeId>> {
        match self.cluster.members(asked).await {
            Ok(members) if wanted.iter().all(|node| members.contains(node)) => Ok(members),
            Ok(members) => Err(RequestError::Refused(format!("{asked} lists {}", list(members)))),
            Err(error) => Err(error.about(format_args!("{asked} does not list the members"))),
        }
    }

    /// Verifies that the node and a majority list every node that is not removed. Its answer to a linearizable read also
    /// shows that it has caught up.
    async fn majority_lists(self) -> Reply<String> {
        let node = self.node;
        let wanted = quorum::members_beside(self.cluster, node);
        let (mut agree, mut reason) = (Vec::new(), String::new());
        for asked in &wanted {
            match self.listed_by(asked, &wanted).await {
                Ok(_) => agree.push(asked),
                Err(error) => reason = error.to_string(),
            }
        }
        if agree.contains(&node) && agree.len() >= quorum::majority(wanted.len()) {
            return Ok(format!("{node} is back; {} list {}", list(agree), list(&wanted)));
        }
        Err(not_caught_up(node, &reason))
    }
}

/// This counts as a refusal: the change itself was answered, and a new member may need long to catch up.
fn not_caught_up(node: &NodeId, reason: &str) -> RequestError {
    RequestError::Refused(format!("{node} was added and started, but {reason}"))
}

/// Repeats a request until it is executed or the limit is over; returns the error to report.
async fn repeat<T, F: Future<Output = Reply<T>>>(limit: Duration, request: impl Fn() -> F) -> Reply<T> {
    let (deadline, mut last) = (Deadline::after(limit), None);
    loop {
        let error = match request().await {
            Ok(done) => return Ok(done),
            Err(error) => error.after(last),
        };
        last = Some(error.clone());
        deadline.wait_or(error).await?;
    }
}
