//! When the processes of a node were traced for sites. The judge needs that, because tracing can end a correct server.

use history::{Nanos, NodeId, StartControl, TracedPeriod};

use super::Processes;
use crate::procfs::Identity;

/// Tracing counts for so long after the breakpoints are removed: a process takes time to react and to die, and its log is read later.
const AFTERMATH: Nanos = Nanos::from_millis(1000);
const OPEN: Nanos = Nanos(u64::MAX);

#[derive(Debug)]
struct Period {
    from: Nanos,
    to: Nanos,
    /// Only the last period of a process has it.
    exit: Option<(Identity, Nanos)>,
    control: Option<StartControl>,
}

/// The periods of one node, in their order. None spans two processes.
#[derive(Debug, Default)]
pub(super) struct TracedTimes(Vec<Period>);

impl TracedTimes {
    fn of_present_process(&mut self) -> Option<&mut Period> {
        self.0.last_mut().filter(|last| last.exit.is_none())
    }

    fn armed(&mut self, now: Nanos) {
        match self.of_present_process().filter(|last| now <= last.to) {
            Some(last) => last.to = OPEN,
            None => self.0.push(Period { from: now, to: OPEN, exit: None, control: None }),
        }
    }

    fn disarmed(&mut self, now: Nanos) {
        self.end_by(now + AFTERMATH);
    }

    /// Sites may have been armed while the node had no process.
    fn starting(&mut self, now: Nanos, has_sites: bool) {
        self.end_by(now);
        if has_sites {
            self.armed(now);
        }
    }

    pub(super) fn exited(&mut self, now: Nanos, process: Identity) {
        self.end_by(now);
        if let Some(last) = self.of_present_process() {
            last.exit = Some((process, now));
        }
    }

    fn end_by(&mut self, end: Nanos) {
        if let Some(last) = self.of_present_process() {
            last.to = last.to.min(end);
        }
    }

    pub(super) fn is_traced(&self, now: Nanos) -> bool {
        self.0.last().is_some_and(|last| last.exit.is_none() && now <= last.to)
    }
}

impl Processes {
    pub(super) fn note_armed(&self, node: &NodeId) {
        self.modify(node, |state| state.tracing.armed(self.run_clock.now()));
    }

    pub(super) fn note_disarmed(&self, node: &NodeId) {
        self.modify(node, |state| state.tracing.disarmed(self.run_clock.now()));
    }

    pub(super) fn note_start(&self, node: &NodeId, has_sites: bool) {
        self.modify(node, |state| state.tracing.starting(self.run_clock.now(), has_sites));
    }

    /// Records why the start of a process with breakpoints has failed. It must have exited.
    pub fn note_start_control(&self, node: &NodeId, process: Identity, control: StartControl) {
        self.modify(node, |state| {
            for period in &mut state.tracing.0 {
                if let Some((_, exit)) = period.exit.filter(|(ended, _)| *ended == process) {
                    period.to = exit;
                    period.control = Some(control);
                }
            }
        });
    }

    pub fn traced_periods(&self) -> Vec<TracedPeriod> {
        let now = self.run_clock.now();
        let mut all = Vec::new();

        for (node, state) in &self.state.borrow().nodes {
            all.extend(state.tracing.0.iter().map(|period| TracedPeriod {
                node: node.clone(),
                from: period.from,
                to: period.to.min(now),
                control: period.control,
            }));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Nanos {
        Nanos::from_millis(millis)
    }

    #[test]
    fn tracing_counts_until_shortly_after_the_breakpoints_are_removed() {
        let mut tracing = TracedTimes::default();
        assert!(!tracing.is_traced(ms(0)));

        tracing.armed(ms(10));
        assert!(tracing.is_traced(ms(9000)));

        tracing.disarmed(ms(9000));
        tracing.disarmed(ms(9900));
        assert!(tracing.is_traced(ms(10_000)) && !tracing.is_traced(ms(10_001)));
    }

    #[test]
    fn next_process_is_traced_only_if_it_starts_with_sites() {
        for has_sites in [false, true] {
            let mut tracing = TracedTimes::default();
            tracing.armed(ms(10));
            tracing.exited(ms(20), Identity { pid: 7, start_time: 1 });
            tracing.armed(ms(25));

            tracing.starting(ms(30), has_sites);
            assert_eq!(tracing.is_traced(ms(31)), has_sites);
        }
    }
}
