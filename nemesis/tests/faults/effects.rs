//! Keeps a fault active until the nodes have met it.
//!
//! A fault has an effect only if the nodes do something meanwhile, and on a busy machine no fixed time is enough for that.
//! The effect is recorded just before the heal, so a test waits for what links, processes and disks show of it.

use std::collections::BTreeMap;

use history::FaultPhase::{Effect, Failed, Skipped, Verified};
use history::{FaultPhase, RunEvent, ScheduledFault};
use machine::links::{Link, LinkStats};
use nemesis::Kind;

use crate::MESSAGE;
use crate::common::eventually;
use crate::scene::*;

/// Of so many messages to starved nodes, some arrive while they are stopped.
const STARVED_MESSAGES: usize = 500;

type Counters = BTreeMap<Link, LinkStats>;

impl Scene {
    /// Runs a fault that must be applied, verified, effective and healed; returns all recorded events.
    pub(crate) async fn run_one(&mut self, kind: Kind, selector: &str) -> Vec<RunEvent> {
        let before = self.links.stats();
        self.run_during(for_ever(kind, selector), async |scene| scene.meets(kind, &before).await).await
    }

    /// The same for a fault that is healed when `wait` returns.
    pub(crate) async fn run_during(
        &mut self,
        fault: ScheduledFault,
        wait: impl AsyncFnOnce(&mut Self),
    ) -> Vec<RunEvent> {
        let run = self.run(&[fault]);
        self.has_reached(0, Verified).await;
        wait(self).await;
        self.end_whole_life(run).await
    }

    /// Stops a run whose first fault must have gone through all phases; returns the events that the test has not read.
    pub(crate) async fn end_whole_life(&mut self, run: Run) -> Vec<RunEvent> {
        self.end(run).await;
        let events = self.host.unread();
        assert_eq!(first_failure(&events), None, "{events:#?}");
        assert_eq!(phases(&events, 0), WHOLE_LIFE, "{events:#?}");
        events
    }

    /// Waits until a fault has reached a phase, without being skipped or failing. Its events stay unread.
    pub(crate) async fn has_reached(&mut self, index: u32, wanted: FaultPhase) {
        let is_decided = |events: &[RunEvent]| {
            let phases = phases(events, index);
            assert!(!phases.contains(&Skipped) && !phases.contains(&Failed), "{events:#?}");
            phases.contains(&wanted)
        };
        self.host.until_unread(is_decided).await;
    }

    /// Waits until the nodes have met a verified fault. The links had the counters `before` at its start.
    pub(crate) async fn meets(&mut self, kind: Kind, before: &Counters) {
        let verified = self.links.stats();
        match kind {
            Kind::Partition | Kind::BlackHole => {
                self.grows(before, 1, |_, of| of.bytes_held + of.waited + of.resets).await;
            }
            Kind::Latency => self.grows(before, 1, |_, of| of.bytes_delayed).await,
            Kind::Bandwidth => self.grows(before, 1, |_, of| of.bytes_slowed).await,
            Kind::Reset => self.grows(&verified, 1, |_, of| of.resets).await,
            Kind::SlowClose => self.grows(before, 1, |_, of| of.late_ends).await,
            Kind::HalfOpen => self.grows(before, 1, |_, of| of.halved).await,
            Kind::Message => self.grows(&verified, 1, |_, of| of.messages).await,
            Kind::Packet => self.grows(&verified, 1, |_, of| of.packets_hit).await,
            Kind::Kill | Kind::Term | Kind::Power => self.grows(before, 1, |_, of| of.ended).await,
            Kind::Pause => {
                let is_paused =
                    |link: &Link| link.destination.node().is_some_and(|to| self.processes.is_paused(to));
                self.grows(&verified, 1, |link, of| if is_paused(link) { of.bytes_out } else { 0 }).await;
            }
            Kind::Starve => {
                self.grows(&verified, STARVED_MESSAGES * MESSAGE.len(), |_, of| of.bytes_out).await
            }
            // The runner records a change of the leader as soon as it notices one.
            Kind::Transfer => self.has_reached(0, Effect).await,
            Kind::CrashLoop => self.has_exits(4).await,
            Kind::RollingRestart => self.has_exits(NODES).await,
            Kind::DiskError | Kind::DiskFull | Kind::MemoryLimit => self.has_exits(1).await,
            // An fsync lies between two records.
            Kind::SlowDisk => self.writes_records(2).await,
            // The evidence of the others includes their effect.
            _ => {}
        }
    }

    /// Waits until so many exits are unread.
    pub(crate) async fn has_exits(&mut self, count: usize) {
        self.host.until_unread(|events| exits(events).len() >= count).await;
    }

    /// Waits until the sum of a counter of the links between nodes has grown by so much.
    pub(crate) async fn grows(
        &self,
        since: &Counters,
        by: usize,
        counter: impl Fn(&Link, &LinkStats) -> usize,
    ) {
        let sum = |all: &Counters| -> usize {
            let of_nodes = all.iter().filter(|(link, _)| link.is_between_nodes());
            of_nodes.map(|(link, stats)| counter(link, stats)).sum()
        };
        eventually("the links show the fault", || sum(&self.links.stats()) >= sum(since) + by).await;
    }
}
