//! Meetings: all workers use one register as fast as they can, then they stop writing, and each reads it.
//!
//! A race between the threads of a server needs many operations on one key at once. Its damage, such as a stale entry of a cache, is
//! seen only by a read that no write overlaps, and before the next write repairs it. Values are unique, so the check needs no search.

use std::time::Duration;

use crate::generator::{Pace, unique};
use crate::shape::{HOT, hot_template};
use crate::workload::only_reads;
use crate::{Rng, Template};

/// The turns from one meeting to the next. It is a prime, so that meetings take few of the common turns.
const PERIOD: u64 = 23;
/// The first turn of a meeting in its period, and the turns that begin together with it. The read has the next one.
const FIRST_TURN: u64 = 3;
const BUSY_TURNS: u64 = 4;
/// The meetings after which they move on to another key, so that no history of a key grows long.
const MEETINGS_PER_KEY: u64 = 8;
/// Separates the random numbers of meetings from those of templates.
const MEETING_STREAM: u64 = 0x6d65_6574;

/// The meetings of a load with a limited rate.
#[derive(Debug, Clone, Copy)]
pub struct Meetings(pub Pace);

impl Meetings {
    /// The start of a turn since the beginning of the load, if it is a busy one.
    pub fn intended(&self, turn: u64) -> Option<Duration> {
        let place = place(turn).filter(|place| *place < BUSY_TURNS)?;
        Some(self.0.intended(0, turn - place))
    }

    /// The operation of a worker that begins a turn at this time; `None` if it is not in a meeting.
    pub fn template(&self, worker: u32, turn: u64, time: Duration) -> Option<Template> {
        let Pace { seed, workers, rate } = self.0;
        let place = place(turn)?;

        // A worker that is late must not write while the others read, or after that.
        let reading = turn - place + BUSY_TURNS;
        let is_over = |turn: u64| time.as_secs_f64() * rate >= turn as f64 * f64::from(workers);
        if is_over(reading + PERIOD - BUSY_TURNS) {
            return None;
        }

        let reads = place == BUSY_TURNS || is_over(reading - 1) || only_reads(worker, workers);
        let key = HOT + 1 + turn / PERIOD / MEETINGS_PER_KEY;
        let mut rng = Rng::of(seed ^ MEETING_STREAM, worker, turn);
        Some(hot_template(key, &mut rng, reads, unique(worker, workers, turn)))
    }
}

/// The number of a turn within its meeting.
fn place(turn: u64) -> Option<u64> {
    (turn % PERIOD).checked_sub(FIRST_TURN).filter(|place| *place <= BUSY_TURNS)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const MEETINGS: Meetings = Meetings(Pace { seed: 1, workers: 9, rate: 200.0 });

    /// The operations of all workers in a turn, if they begin so late.
    fn templates(turn: u64, delay: Duration) -> Vec<Template> {
        let time = |worker| MEETINGS.intended(turn).unwrap_or(MEETINGS.0.intended(worker, turn)) + delay;
        (0..9).filter_map(|worker| MEETINGS.template(worker, turn, time(worker))).collect()
    }

    fn writes(templates: &[Template]) -> usize {
        templates.iter().filter(|template| !template.is_read(&[])).count()
    }

    #[test]
    fn all_workers_meet_on_one_key_and_read_it_after_the_writes() {
        let turns = Vec::from_iter((0..PERIOD).map(|turn| templates(turn, Duration::ZERO)));
        let keys = BTreeSet::from_iter(turns.iter().flatten().flat_map(Template::keys));
        assert_eq!(keys.len(), 1);

        let met = Vec::from_iter(turns.iter().filter(|templates| templates.len() == 9));
        let has_writes = Vec::from_iter(met.iter().map(|templates| writes(templates) > 0));
        assert_eq!(has_writes, [true, true, true, true, false]);
        assert_eq!(MEETINGS.intended(FIRST_TURN), MEETINGS.intended(FIRST_TURN + BUSY_TURNS - 1));
    }

    #[test]
    fn late_worker_only_reads_and_a_very_late_one_stays_away() {
        let late = templates(FIRST_TURN, Duration::from_millis(300));

        assert_eq!([late.len(), writes(&late)], [9, 0]);
        assert!(templates(FIRST_TURN, Duration::from_secs(5)).is_empty());
    }
}
