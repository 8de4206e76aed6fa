//! Finds two leaders of one term, and nodes whose term falls below one in which they led.
//!
//! It sends no requests, but reads the responses that the search for the leader gets. A state counts when two
//! consecutive polls show it, because a server may read its role and its term at different moments. Only terms
//! in which a node led are compared: a follower may report a term before it has stored it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use history::{Nanos, NodeId, Role};
use machine::EventSink;
use targets::{StatusPoll, Terms};

use super::RunCluster;
use crate::store::terms::{ConfirmedTerm, ConflictKind, ObservedTerms, TermConflict};

/// Shorter than the time between two polls.
const PERIOD: Duration = Duration::from_millis(25);
/// The most conflicts of one kind that are kept for a role.
const CONFLICT_LIMIT: usize = 5;
/// How long the last response of a leader shows that it still leads.
const LEADER_AGE: Duration = Duration::from_secs(1);

/// The terms of one role.
#[derive(Default)]
pub(crate) struct TermWatch {
    pub(crate) observed: ObservedTerms,
    /// How long a node may load its state.
    start_timeout: Duration,
    nodes: BTreeMap<NodeId, NodeTerms>,
    /// The first leader of each term.
    leaders: BTreeMap<u64, ConfirmedTerm>,
}

#[derive(Default)]
struct NodeTerms {
    last: Option<StatusPoll>,
    /// Polls that were sent earlier overlap the last one, or show data that are lost.
    valid_from: Option<Instant>,
    /// The process of the last poll, if the run has started it.
    process: Option<i32>,
    /// The highest term in which it led.
    led: Option<ConfirmedTerm>,
    /// Whether its process has reported at least that term, and so has loaded its state.
    has_loaded: bool,
    /// Since when its process reports a lower one.
    lower_since: Option<Instant>,
    data_losses: u32,
}

impl RunCluster {
    /// One for each role that reports terms.
    pub(crate) fn term_watches(&self) -> Vec<TermWatch> {
        let watch = |role: &Role| {
            let part = self.part_of(&role.nodes[0]);
            let is_raft = part.control().terms()? == Terms::Raft;
            Some(TermWatch {
                observed: ObservedTerms { role: role.name.clone(), is_raft, ..ObservedTerms::default() },
                start_timeout: part.start_timeout(),
                ..TermWatch::default()
            })
        };
        self.roles.all().iter().filter_map(watch).collect()
    }

    pub(crate) async fn watch_terms(&self, watches: &mut [TermWatch], sink: &EventSink) -> ! {
        loop {
            watches.iter_mut().for_each(|watch| self.update_terms(watch, sink));
            tokio::time::sleep(PERIOD).await;
        }
    }

    fn update_terms(&self, watch: &mut TermWatch, sink: &EventSink) {
        let role = self.roles.named(&watch.observed.role).expect("invariant: the watch is of a role");
        for node in &role.nodes {
            // The poll comes first, so that a loss before it cannot be missed.
            let poll = self.probe_of(node).last_poll(self.direct[node]);
            watch.set_data_losses(node, self.processes.data_losses(node), Instant::now());
            watch.set_process(node, self.processes.identity(node).map(|process| process.pid), Instant::now());

            if let Some(poll) = poll {
                watch.add(node, poll, sink.now().saturating_sub(poll.received.elapsed().into()));
            }
        }
    }
}

impl TermWatch {
    fn set_data_losses(&mut self, node: &NodeId, data_losses: u32, now: Instant) {
        let own = self.nodes.entry(node.clone()).or_default();
        if own.data_losses != data_losses {
            *own = NodeTerms { data_losses, valid_from: Some(now), ..NodeTerms::default() };

            // Its votes are lost too, so an earlier term can get another leader.
            self.leaders.clear();
        }
    }

    fn set_process(&mut self, node: &NodeId, process: Option<i32>, now: Instant) {
        let own = self.nodes.entry(node.clone()).or_default();
        if own.process != process {
            let fresh = NodeTerms { process, valid_from: Some(now), ..NodeTerms::default() };
            *own = NodeTerms { led: own.led.take(), data_losses: own.data_losses, ..fresh };
        }
    }

    fn add(&mut self, node: &NodeId, poll: StatusPoll, time: Nanos) {
        let own = self.nodes.entry(node.clone()).or_default();
        if own.valid_from.is_some_and(|from| poll.sent < from) {
            return;
        }
        own.valid_from = Some(poll.received);
        let before = own.last.replace(poll).map(|before| (before.status.leads, before.status.term));

        self.observed.polls += 1;
        let Some(term) = poll.status.term else { return };
        self.observed.readable += 1;

        let leads = poll.status.leads;
        if before == Some((leads, Some(term))) {
            let confirmed = ConfirmedTerm { time, node: node.clone(), term, leads };
            self.check_fall(&confirmed, poll.received);
            self.check_leader(confirmed);
        }
    }

    fn check_fall(&mut self, state: &ConfirmedTerm, now: Instant) {
        let leads_in_it = |poll: StatusPoll| {
            poll.status.leads && poll.status.term == Some(state.term) && now - poll.received < LEADER_AGE
        };
        let has_leader = self.nodes.values().filter_map(|other| other.last).any(leads_in_it);

        let own = self.nodes.entry(state.node.clone()).or_default();
        let Some(led) = own.led.clone().filter(|led| state.term < led.term) else {
            own.has_loaded = own.process.is_some();
            own.lower_since = None;
            return;
        };

        // A node that loads its state reports 0, or the terms of old entries. So a lower term counts only if
        // it is in use, or if loading cannot explain it.
        let is_in_use = state.term > 0 && (has_leader || own.has_loaded);
        let is_lasting = now - *own.lower_since.get_or_insert(now) > self.start_timeout;
        if is_in_use || is_lasting {
            own.led = None;
            self.record(ConflictKind::TermWentBack, led, state.clone());
        }
    }

    fn check_leader(&mut self, state: ConfirmedTerm) {
        // No election has the term 0.
        if !state.leads || state.term == 0 {
            return;
        }
        self.nodes.entry(state.node.clone()).or_default().led = Some(state.clone());

        let first = self.leaders.entry(state.term).or_insert_with(|| state.clone()).clone();
        if first.node != state.node {
            self.record(ConflictKind::TwoLeaders, first, state);
        }
    }

    fn record(&mut self, kind: ConflictKind, led: ConfirmedTerm, later: ConfirmedTerm) {
        let known: Vec<_> = self.observed.conflicts.iter().filter(|known| known.kind == kind).collect();
        let is_new = known.iter().all(|known| known.led.term != led.term || known.led.node != led.node);
        if is_new && known.len() < CONFLICT_LIMIT {
            self.observed.conflicts.push(TermConflict { kind, led, later });
        }
    }
}

#[cfg(test)]
mod tests {
    use targets::ReportedStatus;

    use super::*;

    /// The conflicts after steps of 100 ms. `aL3` is a poll in which node `a` leads in term 3, `aF?` one in
    /// which it follows without a term; `aS` starts it, and `aW` wipes it.
    fn conflicts(steps: &str) -> String {
        let mut watch = TermWatch { start_timeout: Duration::from_secs(1), ..TermWatch::default() };
        let mut sent = Instant::now();

        for (number, step) in (1..).zip(steps.split_whitespace()) {
            let node = NodeId(step[..1].to_owned());
            let received = sent + Duration::from_millis(100);
            let status =
                ReportedStatus { leads: &step[1..2] == "L", term: step[2..].parse().ok(), applied: None };
            match &step[1..2] {
                "S" => watch.set_process(&node, Some(number), sent),
                "W" => watch.set_data_losses(&node, number.cast_unsigned(), sent),
                // The watch sees each poll more than once.
                _ => (0..2).for_each(|_| watch.add(&node, StatusPoll { sent, received, status }, Nanos(0))),
            }
            sent = received;
        }
        Vec::from_iter(watch.observed.conflicts.iter().map(|conflict| conflict.kind.to_string())).join(" ")
    }

    #[test]
    fn confirmed_conflicts_are_found_once() {
        assert_eq!(conflicts("aL1 aL1 bL1 bL1 bL1"), "two-leaders");
        assert_eq!(conflicts("aL1 aL1 bL2 bL2 bS bL1 bL1 bL1"), "term-went-back two-leaders");
        assert_eq!(conflicts("aL5 aL5 aS bL1 aF1 aF1 aF1"), "term-went-back");
        assert_eq!(conflicts("aS aL5 aL5 aF4 aF4"), "term-went-back");
        assert_eq!(conflicts(&format!("aL5 aL5 aS {}", "aF0 ".repeat(20))), "term-went-back");
    }

    #[test]
    fn correct_nodes_have_no_conflicts() {
        for (steps, why) in [
            ("aL1 aL1 bL2 bL2 aL1 aL1", "an isolated leader keeps its term"),
            ("aL1 aL1 bL2 bL2 aL2 aF2", "one poll saw the old role and the new term"),
            ("aL5 aL5 aL? aL? bL? bL?", "the terms are unreadable"),
            ("aS aL5 aL5 aS aF0 aF0 aF3 aF3 aF5 aF5", "it loads its state"),
            ("bL3 bL3 aL5 aL5 bS aS aF3 aF3", "the leader of the loaded term has ended"),
            ("aL5 aL5 aF3 aF3", "an existing node may have been restarted"),
            ("aS aF5 aF5 aS bL4 aF4 aF4", "it did not lead"),
            ("bL1 bL1 aL5 aL5 aW bW aL1 aL1", "they were wiped"),
        ] {
            assert_eq!(conflicts(steps), "", "{why}");
        }
    }
}
