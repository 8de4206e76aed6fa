//! How long TCP waits after a heal before it sends again what the cut has dropped.
//!
//! The kernel doubles its retransmission timeout at each loss (RFC 6298, section 5.5). So a connection can stay idle after the heal
//! for about as long as the cut has lasted. A real network does the same, and the server has no part in it.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::frame::Segment;
use crate::links::table::LinkView;

/// Shorter waits are not kept. It is the least retransmission timeout of Linux.
const SHORTEST_WAIT: Duration = Duration::from_millis(200);
/// Of the waits of one link that end within this time, the first stands for all.
const RESOLUTION: Duration = Duration::from_millis(100);
/// The most waits of one link.
const WAITS_LIMIT: usize = 1000;

/// The waits on one link.
#[derive(Debug, Default)]
pub(in crate::links) struct Backoffs {
    /// The end of its last cut.
    pub(in crate::links) reopened: Option<Instant>,
    /// Each from a heal to a retransmission.
    pub(in crate::links) waits: Vec<(Instant, Instant)>,
}

impl Backoffs {
    fn add(&mut self, healed: Instant, now: Instant) {
        let is_new = self.waits.last().is_none_or(|(_, last)| now >= *last + RESOLUTION);
        if is_new && now >= healed + SHORTEST_WAIT && self.waits.len() < WAITS_LIMIT {
            self.waits.push((healed, now));
        }
    }
}

/// The connections of one direction that have sent into a cut, by their ports.
#[derive(Debug, Default)]
pub(super) struct Blocked(HashSet<[u8; 4]>);

impl Blocked {
    /// `needs_acknowledgement` is whether TCP would send the segment again, and `is_new` whether it has bytes that were not sent
    /// before. A cut of the way `back` drops the acknowledgements, which has the same effect.
    pub(super) fn observe(
        &mut self,
        segment: &Segment,
        [needs_acknowledgement, is_new]: [bool; 2],
        [forth, back]: [&LinkView; 2],
    ) {
        if !needs_acknowledgement {
            return;
        }
        if forth.is_held() || back.is_held() {
            self.0.insert(segment.ports);
            return;
        }

        if self.0.remove(&segment.ports) && !is_new {
            let reopened_back = back.backoffs.lock().reopened;
            let mut backoffs = forth.backoffs.lock();
            if let Some(healed) = backoffs.reopened.max(reopened_back) {
                backoffs.add(healed, Instant::now());
            }
        }
    }
}
