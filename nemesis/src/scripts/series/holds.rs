//! Holds: one thread of a serving node waits at a site for some milliseconds, while requests meet on its keys.

use std::time::Duration;

use machine::process::{SiteUse, SiteWatch};
use tokio::time::sleep_until;

use super::Playing;
use crate::KeyStep;
use crate::faults::fault::FaultError::{self, NotApplicable};
use crate::faults::trigger::{Ambush, name_of, steady_phase};

/// The shortest and the longest hold, in seconds.
const HOLD_SECONDS: (f64, f64) = (0.002, 0.064);
/// No hold takes more than one in so many parts of a timeout of the system or of its clients.
const TIMEOUT_PARTS: u32 = 4;

impl Playing<'_> {
    pub(super) async fn holds(&mut self, mut watch: SiteWatch) -> Result<(), FaultError> {
        let cluster = self.cluster;
        let node = self.series.node.clone();
        let program = watch.program.clone();

        let shortest_timeout = cluster.election_timeout().min(cluster.request_timeout());
        let longest = Duration::from_secs_f64(HOLD_SECONDS.1).min(shortest_timeout / TIMEOUT_PARTS);
        watch.hold_limit = longest;

        let kind = (SiteUse::Hold, steady_phase(cluster, &node).await);
        let mut ambush = Ambush::new(watch, kind, &self.series.choice).map_err(NotApplicable)?;
        let asked = cluster.roles().serving_nodes();
        let asked = asked.iter().find(|serving| **serving == node).or(asked.first());

        // The node runs freely for as long as it was held, so that it does not fall behind.
        let mut rest = Duration::ZERO;
        while let Some(hit) = self.in_time(ambush.next(rest)).await {
            let hit = hit.map_err(NotApplicable)?;
            let drawn = self.series.rng.log_even(HOLD_SECONDS.0, HOLD_SECONDS.1);

            // A rare site does not come again soon, so it gets a long hold.
            let length = if hit.is_rare { longest } else { Duration::from_secs_f64(drawn).min(longest) };
            let step = if hit.is_rare { KeyStep::ChangeResting } else { KeyStep::ReadOpen };
            asked.inspect(|asked| cluster.begin_keys(step, asked));
            sleep_until(hit.since + length).await;

            ambush.watch.release();
            rest = length;
            let site = name_of(&program, hit.site);
            let lasted = hit.since.elapsed().min(longest);
            let detail = format!("a thread of {node} was held in `{site}` for {lasted:.0?}");
            self.record(&program, hit.site, hit.since, detail).await;
        }
        Ok(())
    }
}
