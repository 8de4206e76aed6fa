//! Makes the clocks of nodes wrong: they jump, drift, or alternate between two times.
//!
//! `clock` changes the time of day only. `clock-monotonic` changes the monotonic clock, on which most programs rely, so
//! it is never chosen by default. That clock only moves forwards and keeps what it gained, because no machine has a monotonic
//! clock that runs backwards.
//!
//! Evidence: the node's server has read the new time, and a probe with the node's clocks reads the expected
//! time, to the precision of a system call. Many servers read no time while they are idle, so they get reads until they
//! have. Healing is verified in the same way, unless the node does not run; it starts with correct clocks. Effect: the
//! number of wrong times that the node read. Each node gets a change of its own, so that clocks differ even when all
//! nodes are chosen.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use internal::text::count;
use machine::SeededRng;
use machine::clock::{Area, Movement, NodeClock, ReportPage, Skew, probe};
use machine::wait::{POLL_INTERVAL, until};
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep};

use crate::Cluster;
use crate::faults::description::{Description, Need, resolve};
use crate::faults::fault::{
    EVIDENCE_LIMIT, Fault, FaultError, HEAL_LIMIT, Request, Resolved, Scope, any_left,
};
use crate::faults::selection::Victims;
use crate::terms::lists::list;
use crate::terms::skip::Skip;

pub(crate) const CLOCK: Description = Description {
    phrase: Some("clock fault"),
    needs: &[Need::Clock(Area::Wall)],
    selectors: &["leader", "leader", "one", "minority", "majority", "all"],
    details: "A clock jumps by milliseconds to days, or runs up to twice as fast or half as fast, \
              differently on each node. With a size, or the `clock_offset` of a description, it only jumps, \
              and no further than that allows. All processes of a node share its clock. Readings and absolute \
              deadlines follow that clock; the CPU's counter and io_uring do not. The fault counts as \
              missing if no server reads the clock during the load, or if a program of a node cannot be \
              given the clock. Verified by a probe that reads the same clock.",
    ..Description::new(
        "clock",
        "makes the wall clocks of nodes jump, drift, or alternate between two times",
        resolve::<WrongClock>,
    )
};

pub(crate) const CLOCK_MONOTONIC: Description = Description {
    name: "clock-monotonic",
    phrase: None,
    summary: "makes the monotonic clocks of nodes jump forwards or run fast; most systems rely on these clocks, so a \
              violation may be caused by the fault alone",
    needs: &[Need::Clock(Area::Monotonic), Need::PROMISE],
    details: "The clock never runs backwards, and keeps what it has gained. The limits of `clock` apply. \
              Verified by a probe that reads the same clock.",
    ..CLOCK
};

/// The shortest and the longest jump, in seconds: from what looks like latency to more than the lifetime of any lease,
/// certificate or log segment.
const JUMP_SECONDS: (f64, f64) = (0.01, 3.0 * 86_400.0);
/// The range of the drift of a clock that is too fast, as a share of the true time. A slow clock runs slower by the
/// same factor, so it never stops.
const DRIFT: (f64, f64) = (0.001, 1.0);
/// How long a strobing clock shows each of its two times, in seconds.
const STROBE_SECONDS: (f64, f64) = (0.005, 0.5);
/// The range of jumps of a monotonic clock, in seconds.
const MONOTONIC_JUMP_SECONDS: (f64, f64) = (0.01, 600.0);

/// The variant for scenarios and compositions: a jump back, which prolongs every lease that is measured with this clock.
pub(crate) const BACK: &str = "back";
const BACK_JUMP: Duration = Duration::from_secs(60);
/// Under a limit, half of the jumps reach it, and the others are at least this share of it.
const LEAST_SHARE: f64 = 0.1;

struct WrongClock {
    area: Area,
    victims: Victims,
    clocks: Vec<ChangedClock>,
}

struct ChangedClock {
    node: NodeId,
    clock: Arc<NodeClock>,
    area: Area,
    movement: Movement,
    /// Distinguishes its probes from those of other faults.
    id: u32,
    /// Where the server reports its readings.
    pages: Vec<ReportPage>,
    readings_before: u64,
    /// Whether the node has read the new time.
    verified: bool,
    /// Reserves the clock until it is verified to be correct again.
    _claim: OwnedMutexGuard<()>,
}

#[async_trait]
impl Fault for WrongClock {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let request = &request
            .split_variant()
            .ok()
            .filter(|split| split.variant == BACK)
            .unwrap_or(Request { ..*request });
        let area = request.kind.clock().ok_or_else(|| request.unknown_selector())?;
        let processes = cluster.processes();
        if processes.nodes().iter().all(|node| processes.clock(node).is_none()) {
            return Err(Skip("the nodes have no simulated clocks".into()));
        }
        if !processes.nodes().iter().any(|node| processes.server_uses_clock(node, area)) {
            return Err(Skip(format!("no server has read its {area} during the load")));
        }
        let eligible = |node: &NodeId| {
            processes.is_active(node)
                && processes.server_uses_clock(node, area)
                && processes.clock(node).is_some_and(|clock| clock.claim(area).is_some())
        };
        let victims = Victims::choose(request, cluster, &eligible).await?;

        // Two nodes can be wrong in opposite directions.
        let tolerated = cluster.clock_offset().filter(|_| area == Area::Wall).map(|offset| offset / 2);
        let limit = request.size.or(tolerated);

        let (mut rng, mut clocks) = (request.rng(), Vec::new());
        for node in victims.nodes.clone() {
            let Some(clock) = processes.clock(&node) else { continue };
            let Some(_claim) = clock.claim(area) else { continue };
            let id = request.id.0;
            let movement = match limit {
                _ if request.variant == BACK => {
                    Movement::Jump(-nanoseconds(limit.unwrap_or(BACK_JUMP).min(BACK_JUMP).as_secs_f64()))
                }
                Some(limit) => draw_within(limit, &mut rng, area),
                None => draw(&mut rng, area),
            };
            let pages = processes.server_pages(&node);
            let readings_before = clock.wrong_readings(&pages, area);
            clocks.push(ChangedClock {
                node,
                clock,
                area,
                movement,
                id,
                pages,
                readings_before,
                verified: false,
                _claim,
            });
        }
        let moves = list(clocks.iter().map(|moved| format!("{} {}", moved.node, moved.movement)));
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &[]).with(moves);
        Ok((scope, Box::new(Self { area, victims, clocks })))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        let change = |moved: &ChangedClock| moved.clock.change(self.area, moved.movement);
        let skews: Vec<Skew> = self.clocks.iter().map(change).collect();
        let deadline = Instant::now() + EVIDENCE_LIMIT;
        for (moved, skew) in self.clocks.iter_mut().zip(skews) {
            if moved.is_seen(cluster, deadline - Instant::now()).await {
                evidence.push(moved.probe(cluster, "start", skew).await?);
                moved.verified = true;
            }
        }
        if evidence.is_empty() {
            any_left(&cluster.processes().running(&self.victims.nodes), &self.victims.nodes)?;
            let nodes = list(&self.victims.nodes);
            let reason = format!("the server of {nodes} has not read its {} since the change", self.area);
            return Err(FaultError::NotApplicable(reason));
        }
        self.victims.locks.clear();
        Ok(format!("the {} is wrong: {}", self.area, list(evidence)))
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        let wrong = self.clocks.iter().filter_map(|moved| {
            let counted = moved.clock.wrong_readings(&moved.pages, self.area);
            // The count of a restarted process begins at zero.
            let readings = counted.checked_sub(moved.readings_before).unwrap_or(counted);
            (readings > 0).then(|| format!("{} ({})", moved.node, count(readings as usize, "time")))
        });
        Some(list(wrong)).filter(|wrong| !wrong.is_empty()).map(|wrong| format!("read a wrong time: {wrong}"))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        self.victims.locks.clear();
        let area = self.area;
        let went_back = self.clocks.iter().filter(|moved| !moved.clock.make_right(area));
        let (went_back, mut healed) = (list(went_back.map(|moved| &moved.node)), Vec::new());
        for moved in &self.clocks {
            let seen = moved.verified && moved.is_seen(cluster, HEAL_LIMIT).await;
            let rest = if seen { "" } else { "; it has not read the time" };
            let skew = if area == Area::Wall { Skew::default() } else { moved.clock.skew(area) };
            healed.push(moved.probe(cluster, "end", skew).await? + rest);
        }
        if !went_back.is_empty() {
            let reason = format!("the {area} of {went_back} went back, because the harness was suspended");
            return Err(FaultError::NotVerified(reason));
        }
        let kept = if area == Area::Monotonic { "runs at the right speed" } else { "is right" };
        Ok(format!("the {area} {kept}: {}", list(healed)))
    }
}

impl ChangedClock {
    /// Waits until the server has read it; `false` when it does not, or the node has no process.
    async fn is_seen(&self, cluster: &dyn Cluster, limit: Duration) -> bool {
        let Self { node, area, .. } = self;
        let processes = cluster.processes();
        let requests = async {
            loop {
                cluster.read(node).await;
                sleep(POLL_INTERVAL).await;
            }
        };
        let has_read = || processes.server_has_read(node, *area);
        tokio::select! {
            _ = until(limit, || has_read() || processes.identity(node).is_none()) => has_read(),
            never = requests => never,
        }
    }

    async fn probe(&self, cluster: &dyn Cluster, step: &str, skew: Skew) -> Result<String, FaultError> {
        let name = NodeId(format!("clock-{}-{}-{step}", self.id, self.node));
        let off = probe::send(cluster.processes(), &name, &self.clock, self.area, &skew).await?;
        Ok(format!("{} (a probe with its clock is off by {off})", self.node))
    }
}

fn nanoseconds(seconds: f64) -> i64 {
    (seconds * 1e9) as i64
}

/// No drift: its error would grow for as long as the heal is delayed.
fn draw_within(limit: Duration, rng: &mut SeededRng, area: Area) -> Movement {
    let share = if rng.one_in(2) { 1.0 } else { rng.log_even(LEAST_SHARE, 1.0) };
    let length = nanoseconds(limit.as_secs_f64() * share);
    if area == Area::Monotonic {
        return Movement::Jump(length);
    }

    let by_ns = if rng.one_in(2) { -length } else { length };
    let period = Duration::from_secs_f64(rng.log_even(STROBE_SECONDS.0, STROBE_SECONDS.1));
    if rng.one_in(4) { Movement::Strobe(by_ns, period) } else { Movement::Jump(by_ns) }
}

fn draw(rng: &mut SeededRng, area: Area) -> Movement {
    if area == Area::Monotonic {
        let by_ns = nanoseconds(rng.log_even(MONOTONIC_JUMP_SECONDS.0, MONOTONIC_JUMP_SECONDS.1));
        let rate = rng.log_even(DRIFT.0, DRIFT.1);
        return if rng.one_in(2) { Movement::Jump(by_ns) } else { Movement::Drift(rate) };
    }
    let backwards = rng.one_in(2);
    let length = nanoseconds(rng.log_even(JUMP_SECONDS.0, JUMP_SECONDS.1));
    let by_ns = if backwards { -length } else { length };
    match rng.below(4) {
        0 | 1 => Movement::Jump(by_ns),
        2 => {
            let gain = rng.log_even(DRIFT.0, DRIFT.1);
            Movement::Drift(if backwards { -gain / (1.0 + gain) } else { gain })
        }
        _ => {
            let period = Duration::from_secs_f64(rng.log_even(STROBE_SECONDS.0, STROBE_SECONDS.1));
            Movement::Strobe(by_ns, period)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jumps_reach_their_limit_in_both_directions_and_never_exceed_it() {
        let mut rng = SeededRng::new(1);
        let jump = |_| match draw_within(Duration::from_millis(250), &mut rng, Area::Wall) {
            Movement::Jump(by_ns) | Movement::Strobe(by_ns, _) => by_ns,
            other => panic!("{other}"),
        };
        let jumps = Vec::from_iter((0..200).map(jump));
        assert_eq!(jumps.iter().min(), Some(&-250_000_000));
        assert_eq!(jumps.iter().max(), Some(&250_000_000));
    }

    #[test]
    fn wall_clock_changes_cover_all_movements_and_magnitudes() {
        let mut rng = SeededRng::new(1);
        let drawn: Vec<Movement> = (0..1000).map(|_| draw(&mut rng, Area::Wall)).collect();
        let count = |wanted: fn(&Movement) -> bool| drawn.iter().filter(|drawn| wanted(drawn)).count();
        const HOUR: i64 = 3_600_000_000_000;
        const SECOND: i64 = 1_000_000_000;
        assert!(count(|m| matches!(m, Movement::Jump(by_ns) if *by_ns > HOUR)) > 50);
        assert!(count(|m| matches!(m, Movement::Jump(by_ns) if *by_ns < -HOUR)) > 50);
        assert!(count(|m| matches!(m, Movement::Jump(by_ns) if by_ns.abs() < SECOND)) > 50);
        assert!(count(|m| matches!(m, Movement::Drift(rate) if *rate > 0.0)) > 50);
        assert!(count(|m| matches!(m, Movement::Drift(rate) if (-0.5..0.0).contains(rate))) > 50);
        assert!(count(|m| matches!(m, Movement::Strobe(..))) > 100);
    }
}
