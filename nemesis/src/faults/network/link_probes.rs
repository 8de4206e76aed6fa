//! Probes that show which links pass bytes, and how.

use std::io;
use std::iter::zip;
use std::time::Duration;

use futures_util::future::join_all;
use machine::links::{Link, Links, ProbeEnds, SeriesProbe};
use machine::wait::Deadline;
use tokio::time::Instant;

use crate::faults::fault::{EVIDENCE_LIMIT, FaultError, HEAL_LIMIT};
use crate::terms::lists::list;

/// The time after which a probe counts as stopped. On loopback a healthy link takes less than a millisecond. An
/// overloaded machine can take longer: then a stopped probe is weaker evidence, but a held link is still held.
pub(crate) const PROBE_WAIT: Duration = Duration::from_millis(100);
/// The longest wait for a probe that must pass.
const LONGEST_WAIT: Duration = Duration::from_secs(2);
/// A link keeps the order of its bytes, so the probes of a heal wait for all that it has delayed before.
pub(crate) const LONGEST_DELAY: Duration = HEAL_LIMIT.saturating_sub(LONGEST_WAIT);

/// Sends a probe of at least `bytes` bytes over each link at the same time; `None` for those that did not arrive in
/// time.
async fn send(
    links: &Links,
    over: &[Link],
    bytes: usize,
    wait: Duration,
) -> io::Result<Vec<Option<Duration>>> {
    join_all(over.iter().map(|link| links.probe_with(link, bytes, wait))).await.into_iter().collect()
}

/// Sends a series of numbered messages or packets over each link at the same time; `None` for those whose connection did
/// not end in time.
pub(crate) async fn send_series(
    links: &Links,
    over: &[Link],
    count: usize,
) -> io::Result<Vec<Option<SeriesProbe>>> {
    let wait = if links.lose_what_is_held() { PROBE_WAIT } else { EVIDENCE_LIMIT };
    join_all(over.iter().map(|link| links.probe_series(link, count, wait))).await.into_iter().collect()
}

/// The links that no fault holds in either direction: probes must pass them.
pub(crate) fn open_ones<'a>(links: &Links, among: impl IntoIterator<Item = &'a Link>) -> Vec<Link> {
    let is_open = |link: &&Link| !links.rule(link).held && !links.rule(&link.reversed()).held;
    among.into_iter().filter(is_open).cloned().collect()
}

/// Waits until a probe has passed each of these links that no fault holds; returns how many passed. Links that another
/// fault begins to hold meanwhile are left to that fault.
pub(crate) async fn all_pass(links: &Links, among: &[Link]) -> Result<usize, FaultError> {
    let begin = Instant::now();
    let mut passed = 0;
    let mut left = open_ones(links, among);
    let mut wait = PROBE_WAIT;
    while !left.is_empty() {
        let results = send(links, &left, 0, wait).await?;
        // On an overloaded machine every probe may be late, and the same wait again would not help.
        wait = (wait * 2).min(LONGEST_WAIT);

        passed += results.iter().flatten().count();
        left =
            open_ones(links, zip(&left, results).filter_map(|(link, took)| took.is_none().then_some(link)));
        if !left.is_empty() && begin.elapsed() > HEAL_LIMIT {
            let (left, limit) = (list(left), HEAL_LIMIT.as_secs());
            let what = format!("no fault holds {left}, but no probe passes within {limit} s");
            return Err(FaultError::NotVerified(what));
        }
    }
    Ok(passed)
}

/// Verifies that no probe passes any of these links; returns the number of probes.
pub(crate) async fn none_passes(links: &Links, cut: &[Link]) -> Result<usize, FaultError> {
    let results = send(links, cut, 0, PROBE_WAIT).await?;
    let leaky = list(zip(cut, results).filter_map(|(link, took)| took.and(Some(link))));
    if !leaky.is_empty() {
        return Err(FaultError::NotVerified(format!("a probe passed {leaky}, which should be cut")));
    }
    Ok(cut.len())
}

/// What is measured over a slow link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timed {
    /// The arrival of a probe.
    Probe,
    /// The arrival of a probe of so many bytes.
    Bytes(usize),
    /// The arrival of the end of a probe connection.
    End,
}

/// The number and the times of some probes.
#[derive(Debug, Clone, Copy, derive_more::Display)]
#[display("{count} probes took {fastest:.0?} to {slowest:.0?}")]
pub(crate) struct Times {
    count: usize,
    fastest: Duration,
    pub(crate) slowest: Duration,
}

/// Verifies that probes over some links take at least `least`. Links that other faults hold are left out.
pub(crate) async fn take_at_least(
    links: &Links,
    slow: &[Link],
    timed: Timed,
    least: Duration,
) -> Result<Times, FaultError> {
    let delays = slow.iter().map(|link| links.rule(link)).map(|rule| rule.end_delay + rule.latest());
    let wait = EVIDENCE_LIMIT + delays.max().unwrap_or_default();
    let deadline = Instant::now() + wait;
    loop {
        let mut tried = open_ones(links, slow);
        let are_cut = tried.is_empty();
        if are_cut && timed == Timed::Probe {
            // Proxies carry a probe although the opposite direction is held; a switch does not.
            tried.extend(slow.iter().filter(|link| !links.rule(link).held).cloned());
        }
        if tried.is_empty() {
            return Err(FaultError::links_are_cut());
        }
        let times = match timed {
            Timed::Probe => send(links, &tried, 0, wait).await?,
            Timed::Bytes(bytes) => send(links, &tried, bytes, wait).await?,
            Timed::End => join_all(tried.iter().map(|link| links.close_probe(link, wait))).await,
        };
        let times: Vec<Duration> = times.into_iter().flatten().collect();
        match (times.iter().min().copied(), times.iter().max().copied()) {
            (Some(fastest), Some(slowest)) if fastest >= least => {
                return Ok(Times { count: times.len(), fastest, slowest });
            }
            (Some(fastest), _) => {
                let what = format!("a probe took {fastest:.1?} over a link that should be late by {least:?}");
                return Err(FaultError::NotVerified(what));
            }
            (None, _) if are_cut && Instant::now() > deadline => return Err(FaultError::links_are_cut()),
            (None, _) if Instant::now() > deadline => {
                return Err(FaultError::NotVerified(format!("no probe passed {}", list(tried))));
            }
            // Another fault has reset the probes, or cut the links.
            (None, _) => _ = all_pass(links, slow).await?,
        }
    }
}

/// The numbers of the probe connections of links that are open at both ends.
pub(crate) async fn connections(links: &Links, over: &[Link]) -> Vec<(Link, u64)> {
    let mut numbers = Vec::new();
    for link in over {
        let probe = links.probe_ends(link).await.filter(|probe| probe.received);
        numbers.extend(probe.map(|probe| (link.clone(), probe.number)));
    }
    numbers
}

/// Waits while any of these probe connections has ends like this. Returns how many are still open at their sources.
pub(crate) async fn wait_while(
    links: &Links,
    probes: &[(Link, u64)],
    has_such_ends: fn(ProbeEnds) -> bool,
    failure: &str,
    deadline: &Deadline,
) -> Result<usize, FaultError> {
    let mut open = 0;
    for (link, number) in probes {
        // The heal of another fault may connect a new probe meanwhile.
        let same = async || links.probe_ends(link).await.filter(|probe| probe.number == *number);
        while let Some(probe) = same().await {
            if !has_such_ends(probe) {
                open += 1;
                break;
            }
            deadline.wait_or(FaultError::NotVerified(format!("a probe over {link} {failure}"))).await?;
        }
    }
    Ok(open)
}

/// Waits until these probe connections are reset.
pub(crate) async fn are_reset(links: &Links, probes: &[(Link, u64)]) -> Result<String, FaultError> {
    wait_while(links, probes, |_| true, "survived the reset", &Deadline::after(EVIDENCE_LIMIT)).await?;
    Ok(format!("{} probes were reset", probes.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn open_link_is_no_evidence_of_a_delay_or_a_reset() {
        let (links, over) =
            (Links::new(machine::process::Registry::default()).unwrap(), ["n1→n2".parse().unwrap()]);
        assert_eq!(all_pass(&links, &over).await.unwrap(), 1);
        let probes = connections(&links, &over).await;
        let reset = wait_while(&links, &probes, |_| true, "survived", &Deadline::after(Duration::ZERO)).await;
        assert_eq!(reset.unwrap_err().to_string(), "a probe over n1→n2 survived");
        let late = take_at_least(&links, &over, Timed::Probe, Duration::MAX).await;
        assert!(!late.unwrap_err().is_lost_precondition());
    }

    #[tokio::test]
    async fn open_link_passes_although_every_probe_is_late() {
        let links = Links::new(machine::process::Registry::default()).unwrap();
        let over = ["n1→n2".parse().unwrap()];

        // This takes the only thread between any two steps of a probe, as an overloaded machine does.
        let overload = tokio::spawn(async {
            loop {
                std::thread::sleep(PROBE_WAIT * 3 / 2);
                tokio::task::yield_now().await;
            }
        });
        assert_eq!(all_pass(&links, &over).await.unwrap(), 1);
        overload.abort();
    }
}
