//! What a load shows about each function: whether the system served it before the first fault, through which nodes, and on which keys.
//!
//! [Probes](super::probes) ask for the same after the faults. The memory does not grow with the load.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use history::{Nanos, NodeId};
use workloads::own::OwnTemplate;
use workloads::{Feature, Invocation, Request};

use super::answers::wording;

/// A node serves a function steadily if it succeeds once in so many attempts. The others may conflict, or belong to other shards.
const ATTEMPTS_PER_SUCCESS: u64 = 10;
const MOST_USUAL_ERRORS: usize = 100;
/// How many answers before the first fault are kept. The later half of them shows which errors last.
const LAST_ANSWERS: usize = 200;
/// How many keys are remembered: the first ones, the latest ones, and others whose last operation has failed.
const FIRST_KEYS: usize = 12;
const LATEST_KEYS: usize = 64;
const FAILING_KEYS: usize = 12;

#[derive(Default, Clone)]
pub(crate) struct ServedFunctions {
    pub(super) all: Vec<ServedFunction>,
    /// One template for each function of the user that the load calls.
    pub(super) own: BTreeMap<&'static str, OwnTemplate>,
}

/// The operations that a system treats alike. A `read` of a register and one of a set are two of these.
#[derive(Default, Clone)]
pub(super) struct ServedFunction {
    pub(super) name: &'static str,
    pub(super) is_read: bool,
    features: Vec<Feature>,
    /// What each node did before the first fault.
    nodes: BTreeMap<NodeId, Tally>,
    pub(super) errors: UsualErrors,
    first: Vec<Example>,
    latest: VecDeque<Example>,
    failing: VecDeque<Example>,
}

#[derive(Default, Clone)]
struct Tally {
    attempts: u64,
    successes: u64,
    /// The times of the first and the last success.
    served: Option<(Nanos, Nanos)>,
}

/// An operation that was served.
#[derive(Clone)]
pub(super) struct Example {
    pub(super) invocation: Invocation,
    /// Whether the last operation of its function on its key has failed.
    pub(super) is_failing: bool,
}

/// Whether a function got an error before the first fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Usual {
    #[default]
    No,
    /// Only from nodes that had not served it.
    OfFollower,
    /// From a node that had served it, but seldom or only for a while.
    Passing,
    /// From such a node, and often until the first fault. The error may depend on the key.
    OfServer,
}

/// Tells the lasting errors of a function from the passing ones, by its answers before the first fault.
#[derive(Default, Clone)]
pub(crate) struct UsualErrors {
    servers: BTreeSet<NodeId>,
    /// None is [`Usual::OfServer`], which only the last answers show.
    seen: BTreeMap<String, Usual>,
    /// The errors, or `None`, of the nodes that had served it.
    last_answers: VecDeque<Option<String>>,
}

/// An operation of the load that has ended.
pub(super) struct Ended<'a> {
    pub(super) invocation: &'a Invocation,
    pub(super) node: &'a NodeId,
    pub(super) time: Nanos,
    /// `None` if it was served.
    pub(super) error: Option<&'a str>,
    pub(super) is_before_faults: bool,
}

impl ServedFunctions {
    pub(super) fn observe(&mut self, ended: &Ended<'_>) {
        let invocation = ended.invocation;
        let features = match invocation {
            // These continue what an earlier request of their connection has begun.
            Invocation::Request(Request::Release { .. } | Request::TakeChanges { .. }) => return,
            Invocation::Request(request) => request.features(),
            _ => Vec::new(),
        };
        let name = invocation.function();
        let is_read = invocation.is_read();

        let is_same =
            |one: &ServedFunction| one.name == name && one.is_read == is_read && one.features == features;
        let position = self.all.iter().position(is_same).unwrap_or(self.all.len());
        if position == self.all.len() {
            self.all.push(ServedFunction { name, is_read, features, ..ServedFunction::default() });
        }

        let function = &mut self.all[position];
        if ended.is_before_faults {
            function.count(ended);
        }
        function.remember(invocation, ended.error.is_some());
    }

    pub(super) fn remember_own(&mut self, template: &OwnTemplate) {
        self.own.entry(template.function()).or_insert_with(|| template.clone());
    }
}

impl UsualErrors {
    /// `error` is `None` if the node has served it.
    pub(crate) fn observe(&mut self, node: &NodeId, error: Option<&str>) {
        let error = error.map(wording);
        if error.is_none() && !self.servers.contains(node) {
            self.servers.insert(node.clone());
        }

        let has_served = self.servers.contains(node);
        if has_served {
            self.last_answers.push_back(error.clone());
        }
        if self.last_answers.len() > LAST_ANSWERS {
            self.last_answers.pop_front();
        }

        if let Some(error) = error.filter(|_| self.seen.len() < MOST_USUAL_ERRORS) {
            let known = self.seen.entry(error).or_default();
            *known = (*known).max(if has_served { Usual::Passing } else { Usual::OfFollower });
        }
    }

    pub(crate) fn was_served(&self) -> bool {
        !self.servers.is_empty()
    }

    pub(crate) fn usual(&self, error: &str) -> Usual {
        let error = wording(error);
        let later_half = self.last_answers.range(self.last_answers.len() / 2..);
        let answers = later_half.len() as u64;
        let refusals = later_half.filter(|answer| answer.as_ref() == Some(&error)).count() as u64;

        if refusals > 0 && refusals * ATTEMPTS_PER_SUCCESS >= answers {
            return Usual::OfServer;
        }
        self.seen.get(&error).copied().unwrap_or_default()
    }
}

impl ServedFunction {
    fn count(&mut self, ended: &Ended<'_>) {
        let tally = self.nodes.entry(ended.node.clone()).or_default();
        tally.attempts += 1;
        if ended.error.is_none() {
            tally.successes += 1;
            tally.served = Some((tally.served.map_or(ended.time, |(first, _)| first), ended.time));
        }

        self.errors.observe(ended.node, ended.error);
    }

    fn remember(&mut self, invocation: &Invocation, is_failing: bool) {
        let key = invocation.first_key();
        let mut known = self.latest.iter_mut().rev().chain(&mut self.first).chain(&mut self.failing);
        if let Some(example) = known.find(|example| example.invocation.first_key() == key) {
            example.is_failing = is_failing;
            return;
        }
        if is_failing {
            return;
        }

        let example = Example { invocation: invocation.clone(), is_failing };
        if self.first.len() < FIRST_KEYS {
            return self.first.push(example);
        }

        self.latest.push_back(example);
        if self.latest.len() > LATEST_KEYS {
            self.failing.extend(self.latest.pop_front().filter(|oldest| oldest.is_failing));
        }
        if self.failing.len() > FAILING_KEYS {
            self.failing.pop_front();
        }
    }

    /// A rare function may not have been sent before the first fault. It then counts if it was served later.
    pub(super) fn was_steady(&self) -> bool {
        let is_steady = |tally: &Tally| tally.successes * ATTEMPTS_PER_SUCCESS >= tally.attempts;
        self.nodes.is_empty() || self.nodes.values().any(is_steady)
    }

    /// Whether these nodes all served it at the same time. Leaders that follow each other do not.
    pub(super) fn was_served_by_all(&self, nodes: &[NodeId]) -> bool {
        let times: Option<Vec<_>> = nodes.iter().map(|node| self.nodes.get(node)?.served).collect();
        times.is_some_and(|times| {
            times.iter().map(|(first, _)| first).max() < times.iter().map(|(_, last)| last).min()
        })
    }

    /// One for each key: first those that have failed since, then the oldest and the newest in turn.
    pub(super) fn examples(&self) -> Vec<&Example> {
        let all = Vec::from_iter(self.first.iter().chain(&self.failing).chain(&self.latest));
        let from_both_ends = (0..all.len()).map(|i| if i % 2 == 0 { i / 2 } else { all.len() - 1 - i / 2 });

        let (mut failing, others): (Vec<_>, Vec<_>) =
            from_both_ends.map(|at| all[at]).partition(|example| example.is_failing);
        failing.extend(others);
        failing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The function after writes, each with its node, its key and its error.
    fn after(writes: &[(usize, u64, Option<&str>)], is_before_faults: bool) -> ServedFunction {
        let mut functions = ServedFunctions::default();
        for (time, &(node, key, error)) in (0..).map(Nanos).zip(writes) {
            let invocation = &Request::Write { key: format!("k{key}"), value: 1 }.into();
            functions.observe(&Ended {
                invocation,
                node: &NodeId::numbered(node),
                time,
                error,
                is_before_faults,
            });
        }
        functions.all.remove(0)
    }

    #[test]
    fn function_is_steady_if_one_node_serves_it() {
        let refused = |node| vec![(node, 0, Some("503: busy")); 20];
        assert!(after(&[refused(2), vec![(1, 0, None)]].concat(), true).was_steady());
        assert!(!after(&[refused(1), vec![(1, 0, None)]].concat(), true).was_steady());
    }

    #[test]
    fn leaders_that_follow_each_other_have_not_all_served() {
        let nodes = [1, 2].map(NodeId::numbered);
        let through =
            |order: [usize; 4]| after(&order.map(|node| (node, 0, None)), true).was_served_by_all(&nodes);
        assert!(through([1, 2, 1, 2]));
        assert!(!through([1, 1, 2, 2]));
        assert!(!through([1, 1, 1, 1]));
    }

    #[test]
    fn error_is_usual_only_before_the_faults() {
        let writes = [(2, 0, Some("503: n1 leads")), (1, 0, None), (1, 1, Some("409: conflict"))];
        let usual = |is_before_faults| {
            ["503: n3 leads", "409: conflict", "500: broken"]
                .map(|error| after(&writes, is_before_faults).errors.usual(error))
        };
        assert_eq!(usual(true), [Usual::OfFollower, Usual::OfServer, Usual::No]);
        assert_eq!(usual(false), [Usual::No; 3]);
    }

    #[test]
    fn burst_of_errors_and_a_rare_one_are_passing() {
        let served = vec![(1, 0, None); 40];
        let burst = vec![(1, 0, Some("503: busy")); 20];
        let usual = |writes: &[&[_]]| after(&writes.concat(), true).errors.usual("503: busy");

        assert_eq!(usual(&[&served[..1], &burst, &served]), Usual::Passing);
        assert_eq!(usual(&[&served, &burst[..1]]), Usual::Passing);
        assert_eq!(usual(&[&served, &burst[..5]]), Usual::OfServer);
    }

    #[test]
    fn key_that_has_stopped_working_comes_first_however_many_follow() {
        let mut writes = Vec::from_iter((0..10_000).map(|key| (1, key, None)));
        writes.insert(510, (1, 500, Some("503: stuck")));
        writes.push((1, 20_000, Some("503: never served")));

        let function = after(&writes, false);
        let keys = Vec::from_iter(function.examples().iter().filter_map(|one| one.invocation.first_key()));
        assert_eq!(keys[..3], ["k500", "k0", "k9999"]);
        assert_eq!(keys.len(), FIRST_KEYS + LATEST_KEYS + 1);
    }
}
