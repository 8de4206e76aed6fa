//! Finds nodes that have forgotten a member. Clients notice that only when a further node fails.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use history::{Caveat, NodeId};
use internal::text::shortened;

use super::wait::Expired;
use super::{Examination, ExaminedSystem, Observation, Question};

const SHOWN_CHARS: usize = 300;

impl<S: ExaminedSystem> Examination<'_, S> {
    pub(super) async fn first_members(&self) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
        let nodes: Vec<NodeId> = self.system.roles().into_iter().flat_map(|role| role.nodes).collect();
        let lists = join_all(nodes.iter().map(|node| self.system.members(node))).await;

        let answered = nodes.into_iter().zip(lists).filter_map(|(node, list)| Some((node, list?.ok()?)));
        answered.filter(|(_, list)| !list.is_empty()).collect()
    }

    pub(super) async fn members(&self) {
        let asked = self.first.members.iter().filter(|(node, _)| self.is_asked(Question::SameMembers, node));
        join_all(asked.map(|(node, first)| self.until_it_lists(node, first))).await;
    }

    async fn until_it_lists(&self, node: &NodeId, first: &BTreeSet<NodeId>) {
        let mut wait = self.wait(self.time_to_recover(), format!("{node} to list the members"));
        let mut process = self.system.process(node);

        let last = loop {
            let missing = match self.system.members(node).await {
                Some(Ok(list)) => Ok(self.expected(first, first.difference(&list)).await),
                Some(Err(error)) => Err(shortened(&error.to_string(), SHOWN_CHARS)),
                None => return,
            };
            if missing.as_ref().is_ok_and(Vec::is_empty) || !self.system.is_member(node) {
                return self.note_success(Question::SameMembers, node);
            }

            if std::mem::replace(&mut process, self.system.process(node)) != process {
                wait.renew();
            }
            match wait.again().await {
                Ok(()) => {}
                Err(Expired::Stuck) => break missing,
                Err(Expired::Slow) => break missing.and(Err("it kept restarting".to_owned())),
                Err(Expired::Starved) => return self.starved(Question::SameMembers, node, &wait).await,
            }
        };

        match last {
            Ok(missing) => {
                let time = self.system.now();
                let caveat =
                    Caveat::MembersMissing { time, node: node.clone(), limit: wait.limit().into(), missing };
                self.fail(Question::SameMembers, node, Observation::Caveat(caveat)).await;
            }
            Err(error) => {
                let detail = format!("{node} did not list its members after the faults: `{error}`.");
                self.doubt(Question::SameMembers, node, detail).await;
            }
        }
    }

    /// The unlisted nodes that have to be listed. Some systems list only the members that run.
    async fn expected(&self, all: &BTreeSet<NodeId>, unlisted: impl Iterator<Item = &NodeId>) -> Vec<NodeId> {
        let mut expected = Vec::new();
        for node in unlisted.filter(|node| self.system.is_member(node)) {
            // A request without an answer may still take effect, so only the cluster knows the result of a change.
            let is_expected = match self.system.was_added_again(node) {
                None => true,
                Some(is_added) => is_added && self.is_listed_by_most(node, all).await,
            };
            expected.extend(is_expected.then(|| node.clone()));
        }
        expected
    }

    async fn is_listed_by_most(&self, node: &NodeId, all: &BTreeSet<NodeId>) -> bool {
        let lists = join_all(all.iter().map(|other| self.system.members(other))).await;
        let listing = lists.into_iter().flatten().flatten().filter(|list| list.contains(node));
        2 * listing.count() > all.len()
    }
}
