//! The sweep: a thread waits at a site while a maintenance operation runs, and the node is killed then or soon afterwards.

use std::time::Duration;

use machine::process::{SiteUse, SiteWatch};
use tokio::sync::oneshot;
use tokio::time::{sleep, sleep_until, timeout_at};

use super::Playing;
use super::new_keys::write_slowly;
use crate::Operation;
use crate::faults::fault::FaultError::{self, NotApplicable};
use crate::faults::trigger::{Ambush, Hit, name_of, steady_phase};
use crate::terms::cluster::operate;

/// The shortest hold outlasts a batch of commits, which many stores save ten times a second. The longest waits for an operation.
const SHORTEST_HOLD: Duration = Duration::from_millis(130);
const LONGEST_HOLD: Duration = Duration::from_millis(300);
/// The guardian ends a hold after this time, which leaves some for the kill.
const HOLD_LIMIT: Duration = Duration::from_millis(350);
/// The shortest and the longest time between the end of a hold and a later kill, in seconds.
const AFTERWARDS_SECONDS: (f64, f64) = (0.01, 0.1);
/// The first part of its time, in which the load goes on.
const LOADED_SHARE: f64 = 0.125;
/// The pause between two writes.
const WRITE_PAUSE: Duration = Duration::from_millis(10);

impl Playing<'_> {
    pub(super) async fn sweep(&mut self, mut watch: SiteWatch) -> Result<(), FaultError> {
        let cluster = self.cluster;
        let node = self.series.node.clone();
        watch.hold_limit = HOLD_LIMIT;

        let kind = (SiteUse::Sweep, steady_phase(cluster, &node).await);
        let mut ambush = Ambush::new(watch, kind, &self.series.choice).map_err(NotApplicable)?;

        // Some sites only run under the whole load.
        let end = self.end;
        self.end -= self.series.length.mul_f64(1.0 - LOADED_SHARE);
        self.kill_at_each(&mut ambush).await?;
        self.end = end;

        ambush.forget_process();
        self.rest_clients().await?;
        tokio::select! {
            killed = self.kill_at_each(&mut ambush) => killed?,
            never = write_slowly(cluster, &node, WRITE_PAUSE) => never,
        }

        drop(ambush);
        self.read_through_victim().await
    }

    async fn kill_at_each(&mut self, ambush: &mut Ambush) -> Result<(), FaultError> {
        let node = self.series.node.clone();

        while let Some(hit) = self.in_time(ambush.next(Duration::ZERO)).await {
            let hit = hit.map_err(NotApplicable)?;
            let cluster = self.cluster;
            let name = self.series.rng.pick(&self.series.operations).cloned();
            let beside =
                name.as_ref().map(|name| format!(" beside the operation `{name}`")).unwrap_or_default();

            // The thread may have a lock that the operation needs, so a failure or silence says nothing. It is never cut off,
            // because a script may have to undo its first steps.
            let (over, is_over) = oneshot::channel();
            let operation = async {
                if let Some(name) = name {
                    _ = operate(cluster, &Operation::Named(name), &node).await;
                }
                _ = over.send(());
            };
            let kill = async {
                _ = timeout_at(hit.since + LONGEST_HOLD, is_over).await;
                sleep_until(hit.since + SHORTEST_HOLD).await;
                self.kill_after_hold(ambush, hit, &beside).await
            };
            tokio::join!(operation, kill).1?;
        }
        Ok(())
    }

    async fn kill_after_hold(
        &mut self,
        ambush: &mut Ambush,
        hit: Hit,
        beside: &str,
    ) -> Result<(), FaultError> {
        let program = ambush.watch.program.clone();
        let held = hit.since.elapsed();
        let mut later = held.checked_sub(HOLD_LIMIT);

        // Two visits of a site have both: what the thread had not done yet, and what it did too late.
        if (program.lot(hit.site) % 2 + u64::from(ambush.visits(hit.site))).is_multiple_of(2) {
            let (shortest, longest) = AFTERWARDS_SECONDS;
            let pause = Duration::from_secs_f64(self.series.rng.log_even(shortest, longest));
            ambush.watch.disarm();
            sleep(pause).await;
            later = Some(later.unwrap_or_default() + pause);
        }

        let when = later.map(|later| format!("{later:.0?} after it went on ")).unwrap_or_default();
        let detail = format!(
            "{} was killed {when}in `{}`, where a thread had waited for {:.0?}{beside}",
            self.series.node,
            name_of(&program, hit.site),
            held.min(HOLD_LIMIT)
        );

        self.perform("kill V").await?;
        self.record(&program, hit.site, hit.since, detail).await;
        ambush.forget_process();
        self.perform("start V").await
    }
}
