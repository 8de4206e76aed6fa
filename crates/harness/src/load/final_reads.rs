//! The final reads, through every node at once.
//!
//! In many systems only the leader serves clients. Before the load, a run learns how their followers refuse a read, so
//! that it neither waits for them at the end nor takes a broken node for a follower.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::{NodeId, Operations, Outcome};
use judge::coverage::is_same_refusal;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use workloads::outcome::is_silence;
use workloads::template::Observed;
use workloads::{Completion, Invocation, Request, Template};

use super::absent_keys::AbsentKeys;
use super::stop::Stop;
use super::{Load, Session, join};
use crate::cluster::{OWN_KEY, RunCluster};

/// How long followers must refuse, in election timeouts. One that forwards requests refuses them too, until it has heard
/// from the leader.
const OBSERVED_TIMEOUTS: u32 = 2;
const LONGEST_OBSERVATION: Duration = Duration::from_secs(5);
const ROUND_PAUSE: Duration = Duration::from_millis(20);

/// The errors with which followers refuse reads while there is no fault; none if they serve.
pub(crate) async fn follower_refusals(load: &Arc<Load>, cluster: &RunCluster) -> Vec<String> {
    let first = load.workload.final_templates(1).into_iter().next();
    let first = first.and_then(|template| Observed::default().resolve(&template));
    let first = first.map(|invocation| invocation.for_target(&load.offers));

    let own_key = |object| {
        let mut key = format!("{OWN_KEY}-{object}");
        key.drain(..key.len().saturating_sub(cluster.target.key_room().max(1)));
        key
    };
    let read = Invocation::Request(match (&first, cluster.own_read()) {
        // These are changes, so even followers that serve reads may refuse them.
        (Some(Invocation::Request(Request::Dequeue { .. })), _) => Request::Dequeue { key: own_key("queue") },
        (Some(Invocation::Request(Request::Generate { .. })), _) => Request::Generate { key: own_key("id") },
        (Some(Invocation::Request(Request::Acquire { holder, .. })), _) => {
            Request::Acquire { key: own_key("lock"), holder: *holder, hold: Duration::ZERO }
        }
        (_, Some(request)) => request.clone(),
        (_, None) => return Vec::new(),
    });
    let observation = LONGEST_OBSERVATION.min(OBSERVED_TIMEOUTS * load.election_timeout);
    let end = Instant::now() + observation;

    let mut refusals = Vec::new();
    let mut have_several_served = false;
    while Instant::now() < end {
        let round = Round::of(load, cluster, &read).await;
        match round.served {
            0 => {}
            1 => refusals = round.refusals,
            // Once may be a leader change.
            _ if have_several_served => return Vec::new(),
            _ => have_several_served = true,
        }
        sleep(ROUND_PAUSE).await;
    }

    // An error may name the key or the function, so followers are also asked what they will be asked at the end.
    if let Some(read) = first.filter(|read| read.is_read() && !refusals.is_empty()) {
        let mut round = Round::of(load, cluster, &read).await;

        // A round in which the leader was too slow does not show which nodes are followers.
        let end = Instant::now() + observation;
        while round.served == 0 && Instant::now() < end {
            sleep(ROUND_PAUSE).await;
            round = Round::of(load, cluster, &read).await;
        }
        if round.served == 1 {
            refusals.extend(round.refusals);
        }
    }
    refusals.sort();
    refusals.dedup();
    refusals
}

/// The results of one read through every node. It is not recorded.
#[derive(Default)]
struct Round {
    served: usize,
    refusals: Vec<String>,
}

impl Round {
    async fn of(load: &Arc<Load>, cluster: &RunCluster, read: &Invocation) -> Self {
        let start = Instant::now();
        let ask = |node: &NodeId| {
            let mut client = load.client(node, true);
            let read = read.clone();
            async move {
                let completion = read.perform(&mut *client).await;
                let duration = start.elapsed();
                if let Some((_, release)) = read.release(&completion) {
                    release.perform(&mut *client).await;
                }
                (completion, duration)
            }
        };
        let requests: JoinSet<_> = cluster.serving.iter().map(ask).collect();

        let mut round = Self::default();
        for (completion, duration) in requests.join_all().await {
            match completion {
                Completion::Ok(_) => round.served += 1,
                // Client programs report a timeout in their own words, so only its duration shows it.
                _ if duration >= cluster.target.request_timeout() => {}
                Completion::Fail(why) | Completion::Info(why) if is_silence(&why) => {}
                Completion::Fail(why) | Completion::Info(why) => round.refusals.push(why),
            }
        }
        round
    }
}

/// The keys with an acknowledged write, if no read has shown that the client can tell an absent key from an error.
pub(crate) fn only_readable_keys(operations: &Operations) -> Option<BTreeSet<String>> {
    let mut written = BTreeSet::new();
    for operation in operations.iter().filter(|operation| operation.outcome == Outcome::Ok) {
        match &*operation.f {
            "read" if operation.output.is_null() => return None,
            "write" => written.extend(operation.key),
            "cas" if operation.output == true => written.extend(operation.key),
            _ => {}
        }
    }
    Some(written)
}

/// What the final readers share.
#[derive(Clone)]
pub(crate) struct FinalReads {
    pub(crate) templates: Arc<Vec<Template>>,
    pub(crate) absent_keys: Arc<AbsentKeys>,
    /// The result of [`follower_refusals`].
    pub(crate) refusals: Vec<String>,
    /// A system that has not recovered has had its time, so its reads are not repeated.
    pub(crate) has_recovered: bool,
    pub(crate) stop: Stop,
}

impl FinalReads {
    /// Reads everything in each session. The coverage reports a node whose reads failed.
    ///
    /// Returns the other nodes, unless none has served. Further reads must not hide such a failure.
    pub(crate) async fn perform(self, sessions: Vec<Session>) -> anyhow::Result<Vec<NodeId>> {
        let reads = Arc::new(self);
        let is_one_complete = Arc::new(AtomicBool::new(false));

        let read = |session: Session| {
            let reads = reads.clone();
            let is_one_complete = is_one_complete.clone();
            async move { Ok(reads.read_in(session, &is_one_complete).await) }
        };
        let nodes = join(sessions.into_iter().map(read).collect(), "a final reader panicked").await?;
        Ok(nodes.into_iter().flatten().filter(|_| is_one_complete.load(Ordering::Relaxed)).collect())
    }

    /// Whether followers refused reads with this error before the load.
    pub(crate) fn is_refusal(&self, error: &str) -> bool {
        self.refusals.iter().any(|refusal| is_same_refusal(refusal, error))
    }

    /// Returns the node, if it has served or is a follower.
    async fn read_in(&self, mut session: Session, is_one_complete: &AtomicBool) -> Option<NodeId> {
        // A follower is asked until another node is done, because it may become the leader meanwhile.
        let is_follower = AtomicBool::new(false);
        let gives_up = |error: &str| {
            is_follower.store(self.is_refusal(error), Ordering::Relaxed);
            !self.has_recovered || self.is_refusal(error) && is_one_complete.load(Ordering::Relaxed)
        };

        // These come first, because the last read through a node shows whether all were answered.
        let is_complete = self.read_absent_keys(&mut session, gives_up).await
            && session.one_by_one(&self.templates, &self.stop, true, gives_up).await;
        is_one_complete.fetch_or(is_complete, Ordering::Relaxed);
        (is_complete || is_follower.into_inner()).then(|| session.node().clone())
    }

    /// Whether each read has succeeded, or got the usual error of such a key.
    async fn read_absent_keys(&self, session: &mut Session, gives_up: impl Fn(&str) -> bool) -> bool {
        for read in self.absent_keys.reads() {
            let is_usual = AtomicBool::new(false);
            let ends = |error: &str| {
                is_usual.store(self.absent_keys.is_usual(error), Ordering::Relaxed);
                is_usual.load(Ordering::Relaxed) || gives_up(error)
            };
            if !session.one_by_one(&[read], &self.stop, true, ends).await && !is_usual.into_inner() {
                return false;
            }
        }
        true
    }
}
