//! Whether the final reads were complete: through every node, or through the leader of a system whose followers
//! refuse clients (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", section 8).
//!
//! A refusal is accepted only if followers gave the same one before the load, and did not serve during it. Any other
//! error, and silence, may come from a broken node.

use history::{
    Caveat, FaultPhase, Nanos, NodeId, Operation, Operations, Outcome, RunEvent, RunInfo, Unreadable,
};
use rustc_hash::FxHashSet;

use super::{Measured, Need, Times, windows};
use crate::incident::{Doubt, Incident, Standing};
use checker::symptom::{Symptom, name_of_line};
use checker::text::joined;

/// If the node that serves reads changes so often within an election timeout, several nodes serve at once.
const CHANGES_WITHOUT_ELECTION: usize = 6;
/// How many words of an error are compared. Long errors are cut, at a place that depends on the numbers in them.
const COMPARED_WORDS: usize = 16;

pub(crate) struct FinalReads<'a> {
    operations: &'a Operations,
    complete: Vec<&'a NodeId>,
    followers: Vec<&'a NodeId>,
    failed: Vec<&'a NodeId>,
}

impl<'a> FinalReads<'a> {
    pub(crate) fn of(
        info: &'a RunInfo,
        operations: &'a Operations,
        events: &[RunEvent],
        caveats: &[Caveat],
    ) -> Self {
        let removed = refused(events);
        let nodes = info.nodes.iter().filter(|node| !removed.contains(node));

        // A client starts its next final read only after the last one was answered, so the last one shows whether
        // all were. Concurrent reads of durability and of kept keys are also checked for unread keys elsewhere.
        let last_read = |node: &NodeId| last(operations, node, |at| operations.is_final(at));
        let (complete, others): (Vec<_>, Vec<_>) =
            nodes.partition(|node| last_read(node).is_some_and(|read| read.outcome == Outcome::Ok));

        let refusals = follower_refusals(operations, events, caveats);
        let is_follower = |node: &&NodeId| {
            let Some(error) = last_read(node).and_then(|read| read.error) else { return false };
            !complete.is_empty() && refusals.iter().any(|refusal| is_same_refusal(refusal, &error))
        };
        let (followers, failed) = others.into_iter().partition(is_follower);
        Self { operations, complete, followers, failed }
    }

    pub(super) fn measured(&self) -> Measured {
        let words = if !self.failed.is_empty() {
            unmet(&joined(&self.failed, ", "))
        } else if self.followers.is_empty() && self.complete.len() == 1 {
            format!("final reads were answered through {}", joined(&self.complete, ", "))
        } else if self.followers.is_empty() {
            format!("final reads were answered through all {} nodes", self.complete.len())
        } else {
            format!(
                "final reads were answered through {}; {} refused them as followers did before the load",
                joined(&self.complete, ", "),
                joined(&self.followers, ", ")
            )
        };
        let found = (self.complete.len() + self.followers.len()) as u64;
        Measured { need: Need::FinalReads, found, least: found + self.failed.len() as u64, words }
    }

    /// The nodes through which they are incomplete.
    pub(crate) fn failed(&self) -> &[&'a NodeId] {
        &self.failed
    }

    /// `None` unless a read through the node has failed.
    pub(crate) fn doubt(&self, node: &NodeId) -> Option<Incident> {
        let (read, sentence) = self.failure(node)?;
        let error = read.error.as_deref()?;
        let symptom = match Unreadable::parse(error) {
            // The response is another one for each key.
            Some(_) => Symptom::of_kind(UNREADABLE_VALUE),
            None => Symptom { name: name_of_line(error), ..Symptom::of_kind(UNANSWERED_READ) },
        };

        let text = format!("{sentence} So {}.", unmet(&node.0));
        let incident = Incident::new(symptom, Standing::Doubt(Doubt::NoAnswer), text).on(Some(node));
        Some(
            Incident { operation: Some(read.index), ..incident }
                .during(read.call, read.ret.unwrap_or(read.call)),
        )
    }

    /// The function of the last final operation through a node.
    pub(crate) fn last_function(&self, node: &NodeId) -> Option<String> {
        last(self.operations, node, |at| self.operations.is_final(at)).map(|read| read.f)
    }

    /// A sentence about the first node whose final reads failed.
    pub(super) fn first_failure(&self) -> Option<String> {
        self.failure(self.failed.first()?).map(|(_, sentence)| sentence)
    }

    /// The last read through a node, and a sentence: since when it fails, and how.
    fn failure(&self, node: &NodeId) -> Option<(Operation, String)> {
        let operations = self.operations;
        let read = last(operations, node, |at| operations.is_final(at))?;
        let error = read.error.as_ref()?;

        let of_key = read.key.as_ref().map(|key| format!(" of key {key}")).unwrap_or_default();
        if let Some(Unreadable(response)) = Unreadable::parse(error) {
            let sentence = format!(
                "Data may be corrupt: node {node} answered `{}`{of_key} with `{response}`, which is neither a value nor a known error.",
                read.f
            );
            return Some((read, sentence));
        }

        let served = last(operations, node, |at| operations.outcome(at) == Outcome::Ok);
        if served.as_ref().is_some_and(|operation| operation.is_final) {
            let sentence = format!(
                "Node {node} served other final reads, but `{}`{of_key} failed with `{error}`.",
                read.f
            );
            return Some((read, sentence));
        }
        let since = match served.and_then(|operation| operation.ret) {
            Some(time) => format!("has served no request since {:.1} s", time.as_secs_f64()),
            None => "has never served a request".to_owned(),
        };
        let sentence =
            format!("Node {node} {since}, although no fault is active; its last error was `{error}`.");
        Some((read, sentence))
    }
}

const UNANSWERED_READ: &str = "unanswered-read";
const UNREADABLE_VALUE: &str = "unreadable-value";

fn unmet(nodes: &str) -> String {
    format!("not every final read was answered through {nodes}")
}

/// The missing requirement that the explanation of a doubt quotes.
pub(crate) fn quoted_requirement(doubt: &Incident) -> Option<String> {
    doubt
        .node
        .as_ref()
        .filter(|_| [UNANSWERED_READ, UNREADABLE_VALUE].contains(&&*doubt.symptom.kind))
        .map(|node| unmet(&node.0))
}

/// The last operation through a node among those at some positions.
fn last(operations: &Operations, node: &NodeId, is_wanted: impl Fn(usize) -> bool) -> Option<Operation> {
    let is_through = |at: usize| operations.names().get(operations.home(at)) == Some(&*node.0);
    (0..operations.len()).rfind(|at| is_wanted(*at) && is_through(*at)).map(|at| operations.get(at))
}

/// The errors with which healthy followers refuse reads; none if followers serve.
fn follower_refusals<'a>(
    operations: &Operations,
    events: &[RunEvent],
    caveats: &'a [Caveat],
) -> &'a [String] {
    for caveat in caveats {
        if let Caveat::OnlyLeaderServes { refusals, election_timeout } = caveat
            && !several_nodes_served(operations, events, *election_timeout)
        {
            return refusals;
        }
    }
    &[]
}

/// Whether several nodes served at once without a fault. Followers that refused before the load were then only slow to
/// start. Only the functions of the final reads count, because followers may forward writes and refuse reads.
fn several_nodes_served(operations: &Operations, events: &[RunEvent], election_timeout: Nanos) -> bool {
    // After a heal, a node needs some time to learn that another one leads.
    let mut faults = windows(operations, events);
    faults.iter_mut().for_each(|fault| fault.to = Nanos(fault.to.0.saturating_add(election_timeout.0)));
    let faults = Times::of(&faults);

    let final_reads = (0..operations.len()).filter(|at| operations.is_final(*at));
    let unanswered = final_reads.filter(|at| operations.outcome(*at) != Outcome::Ok);
    let functions: FxHashSet<String> = unanswered.map(|at| operations.get(at).f).collect();

    let mut serving = None;
    let mut changes = Vec::new();
    for read in operations.iter().filter(|read| read.outcome == Outcome::Ok && functions.contains(&read.f)) {
        if !faults.meet(read.call, read.call) && read.client_node() != serving.as_ref() {
            serving = read.client_node().cloned();
            changes.push(read.call);
        }
    }
    changes
        .windows(CHANGES_WITHOUT_ELECTION)
        .any(|times| times[times.len() - 1] <= times[0] + election_timeout)
}

/// Whether two errors are the same refusal. They may name different leaders, terms, keys and times.
pub fn is_same_refusal(one: &str, other: &str) -> bool {
    lasting_words(one) == lasting_words(other)
}

/// The words of an error without those that contain a digit, except for a status or an error code.
fn lasting_words(error: &str) -> Vec<&str> {
    let is_separator = |c: char| !c.is_alphanumeric() && !"-_.".contains(c);
    let mut words = Vec::new();
    let mut is_code = true;
    for word in error.split(is_separator).filter(|word| !word.is_empty()) {
        let has_digit = word.contains(|c: char| c.is_ascii_digit());
        if !has_digit || is_code && word.parse::<i16>().is_ok() {
            words.push(word);
        }
        let name = word.to_lowercase();
        is_code = ["code", "status", "err", "error", "errno"].iter().any(|end| name.ends_with(end));
    }
    words.truncate(COMPARED_WORDS);
    words
}

/// The nodes that are down at the end because the system refused to add them again. It may do that, so nothing can be read
/// through them.
pub(super) fn refused(events: &[RunEvent]) -> FxHashSet<&NodeId> {
    let (mut down, mut refused) = (FxHashSet::default(), FxHashSet::default());
    for event in events {
        match event {
            RunEvent::Exited { node, .. } => _ = down.insert(node),
            RunEvent::Started { node, .. } => {
                down.remove(node);
                refused.remove(node);
            }
            RunEvent::Fault { phase: FaultPhase::Skipped, nodes, .. } => {
                refused.extend(nodes.iter().filter(|node| down.contains(node)));
            }
            _ => {}
        }
    }
    refused
}

#[cfg(test)]
mod tests {
    use super::*;

    const REDIRECT: &str = "307: the leader is 10.0.0.1:8001";

    #[test]
    fn refusals_may_differ_in_the_leader_but_not_in_the_cause() {
        let table = [
            (REDIRECT, "307: the leader is 10.0.0.23:8001", true),
            (REDIRECT, "500: the leader is 10.0.0.1:8001", false),
            (REDIRECT, "no-answer: timeout", false),
            ("n2 is not the leader of term 4", "n3 is not the leader of term 19", true),
            ("503: not the leader", "503: the log is corrupt", false),
            (r#"200: {"RespStatus":2,"leader":1}"#, r#"200: {"RespStatus":2,"leader":3}"#, true),
            (r#"200: {"RespStatus":2,"leader":1}"#, r#"200: {"RespStatus":3,"leader":1}"#, false),
        ];
        for (one, other, is_same) in table {
            assert_eq!(is_same_refusal(one, other), is_same, "{one} / {other}");
        }
    }

    /// The nodes that are reported after successful reads through the nodes of `load`, 10 ms apart, and one final read
    /// through each node, with these errors.
    fn failed(load: &[usize], errors: [Option<&str>; 3], refusals: &[&str]) -> String {
        failed_after(&[], load, errors, refusals)
    }

    fn failed_after(
        events: &[RunEvent],
        load: &[usize],
        errors: [Option<&str>; 3],
        refusals: &[&str],
    ) -> String {
        let load = load.iter().map(|node| (*node, None, false));
        let reads = load.chain((1..).zip(errors).map(|(node, error)| (node, error, true)));
        let operations = (0..).zip(reads).map(|(index, (node, error, is_final))| Operation {
            index,
            node: Some(NodeId::numbered(node)),
            f: "read".to_owned(),
            call: Nanos::from_millis(10 * index),
            ret: Some(Nanos::from_millis(10 * index + 1)),
            outcome: if error.is_some() { Outcome::Fail } else { Outcome::Ok },
            error: error.map(str::to_owned),
            is_final,
            ..Operation::default()
        });

        let info = RunInfo { nodes: (1..=3).map(NodeId::numbered).collect(), ..RunInfo::default() };
        let refusals = refusals.iter().map(ToString::to_string).collect();
        let caveat = Caveat::OnlyLeaderServes { refusals, election_timeout: Nanos::from_millis(300) };
        joined(FinalReads::of(&info, &operations.collect(), events, &[caveat]).failed, " ")
    }

    #[test]
    fn only_the_usual_refusal_of_followers_replaces_final_reads() {
        let refused = Some(REDIRECT);
        assert_eq!(failed(&[1, 1, 2, 2], [refused, None, refused], &[REDIRECT]), "");
        assert_eq!(failed(&[1, 1], [None, refused, refused], &[]), "n2 n3");
        assert_eq!(failed(&[1, 1], [None, refused, Some("500: corrupt")], &[REDIRECT]), "n3");
        assert_eq!(failed(&[1, 1], [None, Some("no-answer: timeout"), refused], &[REDIRECT]), "n2");
        assert_eq!(failed(&[1, 1], [refused; 3], &[REDIRECT]), "n1 n2 n3");
    }

    #[test]
    fn two_leaders_just_after_a_heal_do_not_show_that_followers_serve() {
        let events = [FaultPhase::Injected, FaultPhase::Healed].map(|phase| RunEvent::Fault {
            time: Nanos(0),
            fault: 0,
            kind: "partition".to_owned(),
            phase,
            nodes: Vec::new(),
            leaves_quorum: None,
            detail: String::new(),
        });
        let errors = [None, Some(REDIRECT), Some(REDIRECT)];
        assert_eq!(failed_after(&events, &[1, 2].repeat(5), errors, &[REDIRECT]), "");
        assert_eq!(failed_after(&events, &[1, 2].repeat(25), errors, &[REDIRECT]), "n2 n3");
    }

    #[test]
    fn follower_that_served_during_the_load_must_serve_after_it() {
        let refused = Some(REDIRECT);
        assert_eq!(failed(&[1, 2, 3, 1, 2, 3, 1], [None, refused, refused], &[REDIRECT]), "n2 n3");
    }
}
