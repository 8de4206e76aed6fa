//! Faults of single messages between nodes, and of single packets if a switch connects them.
//!
//! | fault | what happens |
//! |---|---|
//! | `message` | messages are dropped, delayed, duplicated or reordered, if the target declares how it frames them |
//! | `packet` | packets are dropped, duplicated, reordered, corrupted or delayed, in each direction separately |
//!
//! A protocol for unreliable networks must tolerate lost and late messages, but over TCP they are rare, because connections
//! break instead. Each link affects a random share of its messages. Connections are kept, and so is the order of the
//! other messages. The preamble of a connection is not changed.
//!
//! The rates of `packet` are chosen so that TCP works most of the time. A corrupted packet never reaches its receiver,
//! because its checksum is wrong; probes have none.
//!
//! Evidence: numbered probes show every effect on each link. Effect: messages or packets of nodes were affected. Healed:
//! probes arrive once, intact and in order, unless another fault of this kind is active.

use std::collections::HashMap;
use std::iter::zip;
use std::time::Duration;

use async_trait::async_trait;
use machine::SeededRng;
use machine::links::{Link, LinkStats, Links, Noise, Odds, Rule, SeriesProbe};
use tokio::time::Instant;

use crate::faults::description::{Description, Need, resolve};
use crate::faults::fault::{EVIDENCE_LIMIT, Fault, FaultError, HEAL_LIMIT, Request, Resolved, Scope};
use crate::faults::network::affected_links::AffectedLinks;
use crate::faults::network::link_fault::draw_latency;
use crate::faults::network::link_probes::{open_ones, send_series};
use crate::terms::lists::list;
use crate::terms::skip::Skip;
use crate::{Cluster, Kind};

pub(crate) const MESSAGE: Description = Description {
    needs: &[Need::Links, Need::Framing],
    selectors: &["all", "some", "leader"],
    min_nodes: |_| 2,
    details: "The framing is known for `raft` and for Maelstrom programs. Connections stay open. Verified \
              by numbered messages.",
    ..Description::new(
        "message",
        "drops, delays, duplicates and reorders single messages between nodes",
        resolve::<MessageFault>,
    )
};

pub(crate) const PACKET: Description = Description {
    needs: &[Need::Switch],
    selectors: &[
        "loss all",
        "loss some",
        "loss leader",
        "loss one",
        "duplicate all",
        "duplicate some",
        "reorder all",
        "reorder leader",
        "corrupt all",
        "corrupt leader",
        "delay some",
        "delay leader",
        "mixture all",
        "mixture all",
        "mixture some",
        "mixture leader",
    ],
    min_nodes: |_| 2,
    details: "A corrupted packet fails its checksum, so the receiver's kernel drops it. Verified by \
              numbered datagrams.",
    ..Description::new(
        "packet",
        "drops, duplicates, reorders, corrupts or delays packets between nodes, in each direction separately",
        resolve::<MessageFault>,
    )
};

/// The range of the share: one in so many messages is affected.
const ONE_IN: (f64, f64) = (3.0, 20.0);
/// The range of delays, in election timeouts.
const LATE_UNITS: (f64, f64) = (0.1, 2.0);
/// The number of effects on messages.
const MESSAGE_EFFECTS: usize = 4;
/// The number of messages of a probe, in multiples of the messages per affected one.
const PROBE_HITS: usize = 16;
/// The number of packets of a probe.
const PROBE_PACKETS: usize = 50;
/// The effects on packets, as named by selectors, with the range of their rates in percent.
const EFFECTS: [(&str, (usize, usize)); 4] =
    [("loss", (5, 30)), ("duplicate", (5, 50)), ("reorder", (5, 50)), ("corrupt", (5, 25))];
/// The rates of a mixture are divided by this.
const MIXTURE_DIVISOR: usize = 3;

/// A fault of the messages or packets of some links.
#[derive(Debug)]
pub(crate) struct MessageFault {
    kind: Kind,
    links: AffectedLinks,
    rule: Rule,
}

#[async_trait]
impl Fault for MessageFault {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let (election_timeout, mut rng) = (cluster.election_timeout(), request.rng());
        let (kind, links) = (request.kind, cluster.links());
        let (request, rule) = match kind {
            Kind::Packet if !links.are_switched() => {
                return Err(Skip("links carry no packets; run with --net switch".into()));
            }
            Kind::Packet => {
                let chosen = request.split_variant()?;
                let rule = draw_noise(chosen.variant, election_timeout, &mut rng);
                (chosen, rule.ok_or_else(|| request.unknown_selector())?)
            }
            _ if !links.know_messages() => {
                return Err(Skip("the target does not declare how it frames messages".into()));
            }
            _ => (*request, Rule { messages: draw_odds(election_timeout, &mut rng), ..Rule::OPEN }),
        };
        let links = AffectedLinks::choose(&request, cluster).await?;
        let scope = Scope::of_links(&request, cluster, &links.all, &[]).with(rule);
        Ok((scope, Box::new(Self { kind, links, rule })))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        self.links.impose(cluster.links(), self.rule);
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let (links, deadline) = (cluster.links(), Instant::now() + EVIDENCE_LIMIT);
        let mut left = open_ones(links, &self.links.all);
        let mut seen: HashMap<Link, SeriesProbe> = HashMap::new();
        while !left.is_empty() {
            let probes = send_series(links, &left, self.probe_length()).await?;
            for (link, probe) in zip(&left, probes).filter_map(|(link, probe)| Some((link.clone(), probe?))) {
                *seen.entry(link).or_default() += probe;
            }
            left.retain(|link| !seen.get(link).is_some_and(|seen| shows(seen, &self.rule)));
            if !left.is_empty() && Instant::now() > deadline {
                let seen = list(left.iter().filter_map(|link| Some(format!("{link}: {}", seen.get(link)?))));
                return Err(FaultError::NotVerified(format!("probes do not show {}: {seen}", self.rule)));
            }
            // Another fault may have cut some of them meanwhile.
            left = open_ones(links, &left);
        }
        let mut all = SeriesProbe::default();
        seen.into_values().filter(|seen| shows(seen, &self.rule)).for_each(|seen| all += seen);
        let SeriesProbe { sent, lost, repeated, reordered, .. } = all;
        match self.kind {
            _ if sent == 0 => Err(FaultError::links_are_cut()),
            Kind::Packet => Ok(all.to_string()),
            _ => Ok(format!(
                "of {sent} numbered messages {lost} were lost, {repeated} repeated, {reordered} reordered"
            )),
        }
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let (counter, effect): (fn(&LinkStats) -> usize, &str) = match self.kind {
            Kind::Packet => (|stats| stats.packets_hit, "packets of nodes were affected"),
            _ => (|stats| stats.messages, "messages were affected"),
        };
        let count = self.links.grown(cluster, counter);
        (count > 0).then(|| format!("{count} {effect}"))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let passed = self.links.reopen(cluster).await?;
        let (links, deadline) = (cluster.links(), Instant::now() + HEAL_LIMIT);
        let mut left = undisturbed(links, &self.links.all);
        let healed = left.len();
        while !left.is_empty() {
            let probes = send_series(links, &left, self.probe_length()).await?;
            let affected =
                zip(left, probes).filter(|(_, probe)| !probe.is_some_and(|probe| probe.is_clean()));
            left = affected.map(|(link, _)| link).collect();
            // Another fault may have started meanwhile.
            left = undisturbed(links, &left);
            if !left.is_empty() && Instant::now() > deadline {
                let what = format!("nothing is done to {}, but probes do not arrive intact", list(&left));
                return Err(FaultError::NotVerified(what));
            }
        }
        Ok(match self.kind {
            Kind::Packet => format!("probes arrived once, intact and in order over {healed} links"),
            _ => format!("{passed}; numbered messages pass {healed} links in order"),
        })
    }
}

impl MessageFault {
    fn probe_length(&self) -> usize {
        let Odds { lost, repeated, swapped, late, .. } = self.rule.messages;
        match lost.max(repeated).max(swapped).max(late) {
            0 => PROBE_PACKETS,
            one_in => usize::from(one_in) * PROBE_HITS,
        }
    }
}

/// The links that no fault holds, and whose messages and packets none affects.
fn undisturbed(links: &Links, among: &[Link]) -> Vec<Link> {
    let mut open = open_ones(links, among);
    open.retain(|link| (links.rule(link).messages, links.rule(link).noise) == (Odds::NONE, Noise::NONE));
    open
}

/// One effect on messages or all of them, and how often it occurs.
fn draw_odds(election_timeout: Duration, rng: &mut SeededRng) -> Odds {
    let one_in = rng.log_even(ONE_IN.0, ONE_IN.1) as u16;
    let (one, all) = (rng.below(MESSAGE_EFFECTS), rng.one_in(1 + MESSAGE_EFFECTS));
    let odds = |effect| if all || effect == one { one_in } else { 0 };
    let late_by = rng.time(election_timeout, LATE_UNITS);
    Odds { lost: odds(0), repeated: odds(1), swapped: odds(2), late: odds(3), late_by }
}

/// The strength of an effect on packets, of all of them (`mixture`), or of a `delay`.
fn draw_noise(effect: &str, election_timeout: Duration, rng: &mut SeededRng) -> Option<Rule> {
    let is_mixture = effect == "mixture";
    let divisor = if is_mixture { MIXTURE_DIVISOR } else { 1 };
    let [loss, duplication, reordering, corruption] = EFFECTS.map(|(name, (low, high))| {
        let percent = (low + rng.below(high - low + 1)).div_ceil(divisor);
        if is_mixture || name == effect { percent } else { 0 }
    });
    match effect {
        "delay" => Some(draw_latency(election_timeout, rng)),
        _ => Some(Rule { noise: Noise { loss, duplication, reordering, corruption }, ..Rule::OPEN }),
    }
    .filter(|rule| *rule != Rule::OPEN)
}

/// Whether every effect of a rule was observed.
fn shows(seen: &SeriesProbe, rule: &Rule) -> bool {
    let Rule { noise, messages: odds, .. } = rule;
    let shows = |percent: usize, one_in: u16, count: usize| (percent == 0 && one_in == 0) || count > 0;
    shows(noise.loss, odds.lost, seen.lost)
        && shows(noise.duplication, odds.repeated, seen.repeated)
        && shows(noise.reordering, odds.swapped.max(odds.late), seen.reordered)
        && shows(noise.corruption, 0, seen.damaged)
        && seen.fastest >= Some(rule.delay)
        && (odds.late == 0 || seen.slowest >= Some(odds.late_by))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_selector_needs_evidence_of_its_own_effect() {
        let soon = Some(Duration::from_micros(50));
        let clean =
            SeriesProbe { sent: PROBE_PACKETS, fastest: soon, slowest: soon, ..SeriesProbe::default() };
        let rng = || SeededRng::new(3);
        let of_packets = PACKET.selectors.iter().map(|selector| {
            let (effect, _) = selector.split_once(' ').unwrap();
            draw_noise(effect, Duration::from_millis(300), &mut rng()).unwrap()
        });
        let of_messages = (0..20).map(|seed| {
            let odds = draw_odds(Duration::from_millis(300), &mut SeededRng::new(seed));
            Rule { messages: odds, ..Rule::OPEN }
        });
        for rule in of_packets.chain(of_messages) {
            assert!(!shows(&clean, &rule), "{rule}");
            let (fastest, slowest) = (Some(rule.delay), Some(rule.messages.late_by));
            let all =
                SeriesProbe { sent: 50, lost: 1, repeated: 1, reordered: 1, damaged: 1, fastest, slowest };
            assert!(shows(&all, &rule), "{rule}");
        }
        assert_eq!(draw_noise("noise", Duration::from_millis(300), &mut rng()), None);
    }
}
