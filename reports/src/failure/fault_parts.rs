//! What a record says beside its faults: the migrations within its proof, and the kills of nodes that ignored their stop signal.
//!
//! Both are parts of a fault whose name does not show them, and both are likelier causes of a loss than that fault itself.

use history::{Caveat, Nanos, NodeId, RunEntry};
use internal::lists::distinct;
use judge::failure::{Event, Failure, Period};

use super::NAME_CHARACTERS;
use crate::faults::forced_stops;
use crate::text::shortened;

/// How many events of each sort a record lists.
const MAX_EVENTS: usize = 3;

/// A job that an upgrade has run with the new build.
#[derive(Clone, Copy)]
pub(super) struct Migration<'a> {
    pub(super) node: &'a NodeId,
    pub(super) began: Nanos,
    pub(super) ended: Nanos,
    earlier_lines: &'a [(String, u64)],
}

impl<'a> Migration<'a> {
    pub(super) fn all(caveats: &'a [Caveat]) -> impl Iterator<Item = Self> {
        caveats.iter().filter_map(|caveat| match caveat {
            Caveat::JobRan { node, began, ended, earlier_lines } => {
                Some(Self { node, began: *began, ended: *ended, earlier_lines })
            }
            _ => None,
        })
    }

    /// Those that a record names.
    pub(super) fn of(caveats: &'a [Caveat], failure: &Failure) -> Vec<Self> {
        let is_named = |migration: &Self| failure.events.contains(&migration.event());
        Self::all(caveats).filter(is_named).collect()
    }

    pub(super) fn overlaps(self, from: Nanos, to: Nanos) -> bool {
        self.began <= to && self.ended >= from
    }

    /// Whether it has written the line with this number, and not the job of the baseline.
    pub(super) fn wrote(self, file: &str, number: usize) -> bool {
        self.earlier_lines.iter().any(|(name, earlier)| name == file && number as u64 > *earlier)
    }

    fn event(self) -> Event {
        let text = format!("migration {} of the new build, until {}", name(self.node), self.ended);
        Event { time: self.began, text }
    }
}

/// Names those from `since` to the end of the proof in the headline. Those of the first named fault are at least events.
pub(super) fn add(failure: &mut Failure, caveats: &[Caveat], entries: &[RunEntry], since: Nanos) {
    let Some(Period { seen, .. }) = failure.period else { return };
    let listed_since = failure.faults.first().map_or(since, |fault| fault.began.min(since));

    let migrations = Vec::from_iter(Migration::all(caveats).filter(|one| one.overlaps(listed_since, seen)));
    failure.events.extend(migrations.iter().take(MAX_EVENTS).map(|migration| migration.event()));

    // The headline of a job that has failed names it already.
    let within =
        migrations.iter().filter(|one| one.overlaps(since, seen) && failure.node.as_ref() != Some(one.node));
    match &distinct(within.map(|migration| name(migration.node)))[..] {
        [] => {}
        [only] => failure.headline += &format!("; the migration {only} had run"),
        several => failure.headline += &format!("; the migrations {} had run", several.join(", ")),
    }

    let kills =
        Vec::from_iter(forced_stops(entries).filter(|(time, _)| (listed_since..=seen).contains(time)));
    for (time, node) in kills.iter().take(MAX_EVENTS) {
        let text = format!("kill of {}, which had ignored its stop signal", name(node));
        failure.events.push(Event { time: *time, text });
    }

    let killed = distinct(kills.iter().filter(|(time, _)| *time >= since).map(|(_, node)| name(node)));
    if !killed.is_empty() {
        failure.headline += &format!("; an ignored stop signal led to a kill of {}", killed.join(", "));
    }
}

fn name(node: &NodeId) -> String {
    shortened(&node.0, NAME_CHARACTERS)
}

#[cfg(test)]
mod tests {
    use history::RunEvent;

    use super::*;

    /// The record of a proof between two times in seconds, in a run with a migration at 3 s and a forced stop at 6 s.
    fn record(from: u64, to: u64) -> Failure {
        let at = |second: u64| Nanos::from_millis(1000 * second);
        let job = NodeId("migrate1".to_owned());
        let caveats = [Caveat::JobRan { node: job, began: at(3), ended: at(4), earlier_lines: Vec::new() }];

        let exit = |second, ignored_stop_signal| {
            let status = "signal 9".to_owned();
            let node = NodeId::numbered(second as _);
            let mut entry =
                RunEntry::from(RunEvent::Exited { time: at(second), node, pid: 7, status, licensed: true });
            entry.ignored_stop_signal = ignored_stop_signal;
            entry
        };

        let period = Period { began: at(from), seen: at(to), lasts: false };
        let mut failure =
            Failure { headline: "lost write".to_owned(), period: Some(period), ..Failure::default() };
        add(&mut failure, &caveats, &[exit(5, false), exit(6, true)], period.began);
        failure
    }

    #[test]
    fn migration_and_forced_stop_are_named_only_within_the_proof() {
        assert_eq!(record(1, 2).headline, "lost write");
        assert_eq!(record(1, 5).headline, "lost write; the migration migrate1 had run");
        assert_eq!(record(5, 7).headline, "lost write; an ignored stop signal led to a kill of n6");
        assert_eq!(record(7, 8).events, []);

        let events = Vec::from_iter(record(1, 7).events.into_iter().map(|event| event.text));
        assert_eq!(
            events,
            [
                "migration migrate1 of the new build, until 4.000 s",
                "kill of n6, which had ignored its stop signal"
            ]
        );
    }
}
