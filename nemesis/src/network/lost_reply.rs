//! Loses replies: a request arrives, its reply does not, and both ends of the connection see a reset.
//!
//! The sender cannot know whether its request took effect, so this finds retries that are not idempotent. The
//! links of the fault are those of the requests. It does not affect UDP, or protocols that reply in another
//! connection.
//!
//! Evidence: a request of the harness arrives, and it gets a reset instead of the reply. Effect: replies of
//! nodes were lost. Healed: such a request is answered.

use std::time::Duration;

use async_trait::async_trait;
use machine::SeededRng;
use machine::links::{Endpoint, Link, Links, ReplyProbe, Rule};
use machine::wait::Deadline;
use tokio::time::Instant;

use crate::fault::{
    Activity, EVIDENCE_LIMIT, Fault, FaultError, LINKS_PREFIX, Request, Resolved, Scope, Skip,
};
use crate::faults::description::{Description, resolve};
use crate::network::affected_links::{AffectedLinks, by_name};
use crate::network::link_probes::open_ones;
use crate::{Aim, Cluster};

pub(crate) const LOST_REPLY: Description = Description {
    selectors: &["all", "all", "one"],
    details: "It finds retries that repeat an effect, such as a payment that is sent again when the reply \
              to `COMMIT` is missing. It needs no knowledge of the protocol, and works with TLS. Each \
              connection loses one of its next 64 replies. The fault stops after about 32 lost replies, \
              because each can leave an operation with an unknown outcome. In `lost-reply api -> db` the \
              arrow is the direction of the requests. Replies over UDP or in another connection are not \
              affected. Verified by a probe that arrives, and gets a reset instead of its reply.",
    ..Description::new(
        "lost-reply",
        "lets requests of clients or nodes arrive, loses their replies, and resets the connections",
        resolve::<LostReply>,
    )
};

/// A connection loses one of its next so many replies: enough for TLS, a login and a long transaction.
pub(crate) const POSITION_LIMIT: u16 = 64;
/// A fault stops after about so many lost replies. Each can leave an operation with an unknown outcome, and
/// many of those make a history too hard to check.
const LOSSES_LIMIT: usize = 32;
/// Until a reply is lost, the limit of positions is halved so often in each election timeout. A link with few
/// requests would not be hit otherwise.
const HALVINGS_PER_UNIT: u32 = 8;
const COUNT_INTERVAL: Duration = Duration::from_millis(10);
/// The time for the first probe, without the delays of its link.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

struct LostReply(AffectedLinks);

#[async_trait]
impl Fault for LostReply {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let links = match request.selector {
            named if named.starts_with(LINKS_PREFIX) => by_name(request, &cluster.roles())?,
            "all" => candidates(request, cluster).await?,
            "one" => {
                let all = candidates(request, cluster).await?;
                SeededRng::new(request.seed).pick(&all).cloned().into_iter().collect()
            }
            _ => return Err(request.unknown_selector()),
        };
        if open_ones(cluster.links(), &links).is_empty() {
            return Err(Skip("no request was answered so far, or other faults have cut the links".into()));
        }

        let scope = Scope::of_links(request, cluster, &links, &[]);
        Ok((scope, Box::new(Self(AffectedLinks::new(request, cluster, links)))))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        self.0.impose(cluster.links(), Rule::losing_reply_within(POSITION_LIMIT));
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        verify(cluster.links(), &self.0.all).await
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let begin = Instant::now();
        let halving_period = cluster.election_timeout() / HALVINGS_PER_UNIT;

        while activity.lasts(COUNT_INTERVAL).await {
            let halvings = match self.losses(cluster) {
                0 => begin.elapsed().div_duration_f64(halving_period) as u32,
                LOSSES_LIMIT.. => break,
                _ => 0,
            };
            let within = POSITION_LIMIT.unbounded_shr(halvings).max(1);
            self.0.impose(cluster.links(), Rule::losing_reply_within(within));
        }
        cluster.links().lift(self.0.fault);
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        match self.losses(cluster) {
            0 => None,
            1 => Some("1 reply was lost, and its connection was reset".to_owned()),
            losses => Some(format!("{losses} replies were lost, and their connections were reset")),
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        cluster.links().lift(self.0.fault);
        Ok(match probe_until(cluster.links(), &self.0.all, ReplyProbe::Answered).await? {
            Some(link) => format!("a request over {link} was answered"),
            None => "its links are still affected by other faults".to_owned(),
        })
    }
}

impl LostReply {
    fn losses(&self, cluster: &dyn Cluster) -> usize {
        self.0.grown(cluster, |stats| stats.replies_lost)
    }
}

/// The links of requests that the aim allows.
async fn candidates(request: &Request<'_>, cluster: &dyn Cluster) -> Result<Vec<Link>, Skip> {
    let mut answered = cluster.links().answered();
    match request.aim {
        Some(aim) if aim.names_links() => return Ok(of_requests(cluster.links(), aim.links(cluster).await?)),
        Some(Aim::Nodes(_)) => {
            let nodes = request.pool(cluster).await?;
            let is_aimed_at = |end: &Endpoint| end.node().is_some_and(|node| nodes.contains(node));
            answered.retain(|link| is_aimed_at(&link.source) || is_aimed_at(&link.destination));
        }
        _ => {}
    }
    Ok(answered)
}

/// An arrow can also be read as the way of the replies. If requests only go against it, that is meant.
pub(crate) fn of_requests(links: &Links, named: Vec<Link>) -> Vec<Link> {
    let answered = links.answered();
    let has_requests = |links: &[Link]| links.iter().any(|link| answered.contains(link));

    let reversed: Vec<Link> = named.iter().map(Link::reversed).collect();
    if !has_requests(&named) && has_requests(&reversed) { reversed } else { named }
}

/// Verifies that these links lose replies.
pub(crate) async fn verify(links: &Links, among: &[Link]) -> Result<String, FaultError> {
    let link =
        probe_until(links, among, ReplyProbe::ReplyLost).await?.ok_or_else(FaultError::links_are_cut)?;
    Ok(format!("a request over {link} arrived, its reply did not, and both ends were reset"))
}

/// Probes one of the links until it shows what is expected. Returns `None` if other faults prevent that on all.
async fn probe_until(
    links: &Links,
    among: &[Link],
    expected: ReplyProbe,
) -> Result<Option<Link>, FaultError> {
    let deadline = Deadline::after(EVIDENCE_LIMIT);
    let can_show = |link: &Link| expected == ReplyProbe::ReplyLost || links.rule(link) == Rule::OPEN;

    let mut limit = PROBE_LIMIT;
    while let Some(link) = open_ones(links, among).into_iter().find(can_show) {
        let what = match links.probe_reply(&link, limit).await? {
            seen if seen == expected => return Ok(Some(link)),
            ReplyProbe::Answered => "was answered",
            ReplyProbe::ReplyLost => "still lost its reply",
            ReplyProbe::Inconclusive => "was neither answered nor reset",
        };
        deadline.wait_or(FaultError::NotVerified(format!("a request over {link} {what}"))).await?;

        // On a busy machine, no probe may fit into the first limit.
        limit = EVIDENCE_LIMIT.min(2 * limit);
    }
    Ok(None)
}
