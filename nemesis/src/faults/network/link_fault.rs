//! Faults of links that leave the nodes connected, or let them connect again.
//!
//! | fault | what happens | evidence |
//! |---|---|---|
//! | `latency` | bytes arrive later by a delay and a random jitter, in order | probes take at least the delay |
//! | `bandwidth` | all connections of a link share a limit | probes take at least their size divided by the rate |
//! | `reset` | both ends of all connections see `ECONNRESET`, repeatedly | existing probe connections are reset |
//! | `slow-close` | connections are closed, repeatedly, and every stream ends late | closed probes end after the delay |
//!
//! Delays are a fraction of the election timeout, so that they disturb without always looking like a partition. Rates are
//! chosen so that heartbeats get through, while large data such as entries and snapshots is slow, and small messages
//! queue behind it. Only a reset loses bytes: a node that sends too much sees backpressure.
//!
//! A node that reconnects while streams end late has two connections for a while: the peer reads the rest of the old one
//! together with the new one, and learns late that a process has exited. Servers rarely close connections, so the fault
//! does: the source of a link sees the close at once, and its reaction reaches the destination late.
//!
//! Effect: connections or bytes of nodes were affected, by the counters of the links. Healed: probes pass.

use std::num::NonZeroU32;
use std::time::Duration;

use async_trait::async_trait;
use machine::SeededRng;
use machine::links::{Link, LinkStats, Rule};

use crate::faults::description::{Description, Need, resolve};
use crate::faults::fault::{Activity, Fault, FaultError, HEAL_LIMIT, Request, Resolved, Scope};
use crate::faults::network::affected_links::AffectedLinks;
use crate::faults::network::link_probes::{self, Timed, take_at_least};
use crate::{Cluster, Kind};

pub(crate) const BANDWIDTH: Description = Description {
    needs: &[Need::Links, Need::PEER_ADDRESSES],
    selectors: &["all", "some", "leader"],
    min_nodes: |_| 2,
    details: "A link passes 2 to 64 KiB/s, so heartbeats get through while entries and snapshots are slow. \
              Verified by the time that large probes take.",
    ..Description::new("bandwidth", "limits the bandwidth between nodes", resolve::<LinkFault>)
};

pub(crate) const LATENCY: Description = Description {
    name: "latency",
    summary: "adds latency and jitter to links between nodes",
    needs: &[Need::NETWORK],
    details: "Without a size, the delay is 0.1 to 0.8 election timeouts, plus a jitter of at most the same length. Bytes \
              stay in order. Verified by probes that arrive late.",
    ..BANDWIDTH
};

pub(crate) const RESET: Description = Description {
    name: "reset",
    summary: "resets the connections between nodes repeatedly",
    details: "Both ends of each connection see `ECONNRESET`. Verified by probes whose connections are \
              reset.",
    ..BANDWIDTH
};

pub(crate) const SLOW_CLOSE: Description = Description {
    name: "slow-close",
    summary: "closes connections between nodes, and delays the end of every stream",
    details: "The other end learns of a close 0.3 to 3 election timeouts late. So a node that reconnects \
              holds two connections for a while. Verified by probes that see the end late.",
    ..BANDWIDTH
};

/// The range of delays, in election timeouts.
const DELAY_UNITS: (f64, f64) = (0.1, 0.8);
/// The range of rates, in bytes per second.
const RATES: (f64, f64) = (2_048.0, 65_536.0);
/// How long a probe occupies a link with limited bandwidth.
const PROBE_TIME: Duration = Duration::from_millis(100);
/// The range of the delay of ends, in election timeouts.
const END_DELAY_UNITS: (f64, f64) = (0.3, 3.0);
/// The range of the time between two resets, in election timeouts.
const RESET_PAUSE_UNITS: (f64, f64) = (0.1, 1.5);
/// The range of the time between two closes, in election timeouts.
const CLOSE_PAUSE_UNITS: (f64, f64) = (0.3, 2.0);

#[derive(Debug)]
pub(crate) struct LinkFault {
    kind: Kind,
    links: AffectedLinks,
    /// What applies to the links while the fault is active: nothing for resets.
    rule: Rule,
    rng: SeededRng,
    /// The probe connections that existed before.
    probes: Vec<(Link, u64)>,
}

#[async_trait]
impl Fault for LinkFault {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let links = AffectedLinks::choose(request, cluster).await?;
        let mut rng = request.rng();
        let rule = match request.size {
            Some(latency) => Rule::late(latency, Duration::ZERO),
            None => draw(request.kind, cluster.election_timeout(), &mut rng),
        };
        let scope = Scope::of_links(request, cluster, &links.all, &[]);
        let scope = if rule == Rule::OPEN { scope } else { scope.with(rule) };
        Ok((scope, Box::new(Self { kind: request.kind, links, rule, rng, probes: Vec::new() })))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        let links = cluster.links();
        link_probes::all_pass(links, &self.links.all).await?;
        self.probes = link_probes::connections(links, &self.links.all).await;
        if self.kind != Kind::Reset {
            self.links.impose(links, self.rule);
        }
        for link in &self.links.all {
            match self.kind {
                Kind::Reset => links.reset(link),
                Kind::SlowClose => links.close(&link.reversed()),
                _ => {}
            }
        }
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let (links, affected) = (cluster.links(), &self.links.all);
        match self.kind {
            Kind::Latency => {
                let times = take_at_least(links, affected, Timed::Probe, self.rule.delay).await?;
                Ok(times.to_string())
            }
            Kind::Bandwidth => {
                let rate = f64::from(self.rule.rate.expect("invariant: it was drawn").get());
                let bytes = (rate * PROBE_TIME.as_secs_f64()) as usize;
                let least = Duration::from_secs_f64(bytes as f64 / rate);
                let times = take_at_least(links, affected, Timed::Bytes(bytes), least).await?;
                Ok(format!("probes of {bytes} bytes took {least:.0?} to {:.0?}", times.slowest))
            }
            Kind::SlowClose => {
                let times = take_at_least(links, affected, Timed::End, self.rule.end_delay).await?;
                Ok(format!("the ends of {times}"))
            }
            _ if self.probes.is_empty() => {
                let reason = "other faults left no connection that could be reset";
                Err(FaultError::NotApplicable(reason.to_owned()))
            }
            _ => link_probes::are_reset(links, &self.probes).await,
        }
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let pause = match self.kind {
            Kind::Reset => RESET_PAUSE_UNITS,
            Kind::SlowClose => CLOSE_PAUSE_UNITS,
            _ => return Ok(()),
        };
        let (links, election_timeout) = (cluster.links(), cluster.election_timeout());
        while activity.lasts(self.rng.time(election_timeout, pause)).await {
            if self.kind == Kind::Reset {
                self.links.all.iter().for_each(|link| links.reset(link));
            } else if let Some(link) = self.rng.pick(&self.links.all) {
                links.close(&link.reversed());
            }
        }
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let (counter, effect): (fn(&LinkStats) -> usize, &str) = match self.kind {
            Kind::Latency => (|stats| stats.bytes_delayed, "bytes were late"),
            Kind::Bandwidth => (|stats| stats.bytes_slowed, "bytes had to wait for others"),
            Kind::SlowClose => (|stats| stats.late_ends, "ends of connections were late"),
            _ => (|stats| stats.resets, "connections were reset"),
        };
        let count = self.links.grown(cluster, counter);
        (count > 0).then(|| format!("{count} {effect}"))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        if self.kind == Kind::Reset {
            // There is no rule to remove.
            let passed = link_probes::all_pass(cluster.links(), &self.links.all).await?;
            return Ok(format!("{passed} probes passed"));
        }
        self.links.reopen(cluster).await
    }
}

fn draw(kind: Kind, election_timeout: Duration, rng: &mut SeededRng) -> Rule {
    match kind {
        Kind::Latency => draw_latency(election_timeout, rng),
        Kind::Bandwidth => {
            Rule { rate: NonZeroU32::new(rng.log_even(RATES.0, RATES.1) as u32), ..Rule::OPEN }
        }
        Kind::SlowClose => {
            Rule { end_delay: whole_millis(rng.time(election_timeout, END_DELAY_UNITS)), ..Rule::OPEN }
        }
        _ => Rule::OPEN,
    }
}

/// A delay in whole milliseconds, and a jitter of at most the same length.
pub(crate) fn draw_latency(election_timeout: Duration, rng: &mut SeededRng) -> Rule {
    // The probe that verifies the heal queues behind what is still delayed.
    let delay = rng.time(election_timeout, DELAY_UNITS).min(HEAL_LIMIT / 3);
    Rule::late(whole_millis(delay), whole_millis(delay.mul_f64(rng.fraction())))
}

fn whole_millis(duration: Duration) -> Duration {
    Duration::from_millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delayed_bytes_arrive_before_the_heal_is_given_up() {
        for seed in 0..100 {
            let rule = draw_latency(Duration::from_secs(20), &mut SeededRng::new(seed));
            assert!(rule.latest() < HEAL_LIMIT, "{rule}");
        }
    }

    #[test]
    fn delay_and_jitter_stay_below_twice_the_unit() {
        let election_timeout = Duration::from_millis(300);
        for seed in 0..200 {
            let rule = draw_latency(election_timeout, &mut SeededRng::new(seed));
            assert!(rule.delay >= election_timeout.mul_f64(0.09), "{rule}");
            assert!(rule.latest() <= election_timeout * 2 && !rule.held, "{rule}");
        }
    }
}
