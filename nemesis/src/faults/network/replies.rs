//! Faults of single replies: a request arrives, and its reply is lost with the connection, or comes late.
//!
//! The sender cannot know whether its request took effect, so a loss finds retries that are not idempotent. A late reply finds
//! clients that keep a connection after a timeout. The links of a fault are those of the requests. It does not affect UDP, or
//! protocols that reply in another connection.
//!
//! Evidence: a request of the harness arrives, and its reply is lost or late. Effect: so were replies of nodes. Healed: such a
//! request is answered.

use std::time::Duration;

use async_trait::async_trait;
use internal::faults::Shape;
use machine::SeededRng;
use machine::links::{Endpoint, Link, Links, ReplyProbe, Rule};
use machine::wait::Deadline;
use tokio::time::Instant;

use crate::faults::description::{AmongAll, Description, ForCommands, Length, resolve};
use crate::faults::fault::{
    Activity, EVIDENCE_LIMIT, Fault, FaultError, LINKS_PREFIX, Request, Resolved, Scope,
};
use crate::faults::network::affected_links::{AffectedLinks, by_name};
use crate::faults::network::link_probes::open_ones;
use crate::terms::skip::Skip;
use crate::{Aim, Cluster, Kind};

pub(crate) const LOST_REPLY: Description = Description {
    selectors: &["all", "all", "one"],
    length: Length::Brief,
    affects_replies: true,
    counts_effect: true,
    among_all: AmongAll::WithRoles,
    for_commands: ForCommands::Repeated,
    phrase: Some("loss of replies"),
    shape: Some(Shape::Requests),
    stops_service: true,
    details: "It finds retries that repeat an effect, such as a payment that is sent again when the reply \
              to `COMMIT` is missing. It needs no knowledge of the protocol, and works with TLS. Each \
              connection loses one of its next 64 replies, and its client sees a reset or a clean close. \
              The fault stops after about 32 lost replies, \
              because each can leave an operation with an unknown outcome. In `lost-reply api -> db` the \
              arrow is the direction of the requests. Replies over UDP or in another connection are not \
              affected. Verified by a probe that arrives, and gets a reset instead of its reply.",
    ..Description::new(
        "lost-reply",
        "lets requests of clients or nodes arrive, loses their replies, and resets or closes the connections",
        resolve::<ReplyFault>,
    )
};

pub(crate) const LATE_REPLY: Description = Description {
    name: "late-reply",
    summary: "holds back one reply of each connection, until its client sends again",
    details: "It finds clients that keep a connection after a timeout, and take the late reply for that of \
              their next request. One of the next 16 replies is affected, also in a handshake. The heal \
              releases it, except for commands that expect faults: those need a timeout. Links and limits are those of `lost-reply`. Verified by a probe whose reply arrives only after a second \
              request.",
    length: Length::Long,
    among_all: AmongAll::Never,
    for_commands: ForCommands::RepeatedIfExpected,
    phrase: Some("delay of replies"),
    ..LOST_REPLY
};

/// A connection loses one of its next so many replies: enough for TLS, a login and a long transaction.
pub(crate) const POSITION_LIMIT: u16 = 64;
/// The same for a late reply. Each stops its client for a while, so few connections reach later positions.
const LATE_POSITION_LIMIT: u16 = 16;
/// A fault stops after about so many affected replies. Each can leave an operation with an unknown outcome, and
/// many of those make a history too hard to check.
const HITS_LIMIT: usize = 32;
/// Until a reply is affected, the limit of positions is halved so often in each election timeout. A link with few
/// requests would not be hit otherwise.
const HALVINGS_PER_UNIT: u32 = 8;
/// Most replies to a worker are empty polls and acknowledgements, and after one loss it often pauses for seconds. So its first loss
/// waits for a longer reply, which may carry a job, for at most this part of an election timeout.
const DELIVERY_WAIT: f64 = 0.75;
const COUNT_INTERVAL: Duration = Duration::from_millis(10);
/// The time for the first probe, without the delays of its link.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

struct ReplyFault {
    links: AffectedLinks,
    is_late: bool,
    awaits_delivery: bool,
    /// A clause on the connections that stay silent.
    silent: String,
}

#[async_trait]
impl Fault for ReplyFault {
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
        let is_late = request.kind == Kind::LateReply;

        let roles = cluster.roles();
        let is_of_worker = |link: &Link| {
            link.source.node().and_then(|node| roles.of(node)).is_some_and(|role| roles.is_worker(role))
        };
        let awaits_delivery = !is_late && links.iter().all(is_of_worker);

        let links = AffectedLinks::new(request, cluster, links);
        Ok((scope, Box::new(Self { links, is_late, awaits_delivery, silent: String::new() })))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        self.links.impose(cluster.links(), self.rule(0));
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        if !self.is_late {
            return verify(cluster.links(), &self.links.all).await;
        }
        let link = probe_until(cluster.links(), &self.links.all, ReplyProbe::ReplyLate).await?;
        let link = link.ok_or_else(FaultError::links_are_cut)?;
        Ok(format!("the reply to a request over {link} arrived only after the next request"))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let begin = Instant::now();
        let halving_period = cluster.election_timeout() / HALVINGS_PER_UNIT;

        while activity.lasts(COUNT_INTERVAL).await {
            let halvings = match self.hits(cluster) {
                0 => begin.elapsed().div_duration_f64(halving_period) as u32,
                HITS_LIMIT.. => break,
                _ => 0,
            };
            self.awaits_delivery &= self.hits(cluster) == 0
                && begin.elapsed() < cluster.election_timeout().mul_f64(DELIVERY_WAIT);
            self.links.impose(cluster.links(), self.rule(halvings));
        }

        // The length of the fault follows from the server, and may be far below the timeout of a client.
        if self.is_late {
            self.silent = self.links.silence(cluster, 1);
        }
        cluster.links().lift(self.links.fault);
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        match self.hits(cluster) {
            0 => None,
            1 if self.is_late => Some("1 reply came late".to_owned()),
            hits if self.is_late => Some(format!("{hits} replies came late")),
            1 => Some("1 reply was lost with its connection".to_owned()),
            hits => Some(format!("{hits} replies were lost with their connections")),
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        cluster.links().lift(self.links.fault);
        Ok(match probe_until(cluster.links(), &self.links.all, ReplyProbe::Answered).await? {
            Some(link) => format!("a request over {link} was answered{}", self.silent),
            None => "its links are still affected by other faults".to_owned(),
        })
    }
}

impl ReplyFault {
    fn rule(&self, halvings: u32) -> Rule {
        let within = |limit: u16| limit.unbounded_shr(halvings).max(1);
        match self.is_late {
            true => Rule::holding_reply_within(within(LATE_POSITION_LIMIT)),
            false => Rule {
                spares_short_replies: self.awaits_delivery,
                ..Rule::losing_reply_within(within(POSITION_LIMIT))
            },
        }
    }

    fn hits(&self, cluster: &dyn Cluster) -> usize {
        match self.is_late {
            true => self.links.grown(cluster, |stats| stats.replies_late),
            false => self.links.grown(cluster, |stats| stats.replies_lost),
        }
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
pub(crate) fn of_requests(links: &Links, mut named: Vec<Link>) -> Vec<Link> {
    // Nothing connects to a client.
    if named.iter().any(|link| link.destination.node().is_some()) {
        named.retain(|link| link.destination.node().is_some());
    }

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
    let can_show = |link: &Link| match expected {
        ReplyProbe::ReplyLost => true,
        ReplyProbe::ReplyLate => links.rule(link).loses_reply_within.is_none(),
        _ => links.rule(link) == Rule::OPEN,
    };

    let mut limit = PROBE_LIMIT;
    while let Some(link) = open_ones(links, among).into_iter().find(can_show) {
        let what = match links.probe_reply(&link, limit).await? {
            seen if seen == expected => return Ok(Some(link)),
            ReplyProbe::Answered => "was answered",
            ReplyProbe::ReplyLost => "still lost its reply",
            ReplyProbe::ReplyLate => "was answered late",
            ReplyProbe::Inconclusive => "was neither answered nor reset",
        };
        deadline.wait_or(FaultError::NotVerified(format!("a request over {link} {what}"))).await?;

        // On a busy machine, no probe may fit into the first limit.
        limit = EVIDENCE_LIMIT.min(2 * limit);
    }
    Ok(None)
}
