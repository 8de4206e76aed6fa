//! Voters, learners, and quorums.
//!
//! This is the only place that counts quorums: elections, commit, check-quorum and ReadIndex use it. While
//! the voters change, a decision needs a majority of the old and of the new voters (joint consensus: Raft,
//! section 6), so that there are never two disjoint majorities.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::types::NodeId;

/// The members of the cluster, as stored in a log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Membership {
    /// The voters; in a joint configuration the new ones.
    pub voters: BTreeSet<NodeId>,
    /// The old voters during a joint configuration, else empty.
    pub outgoing: BTreeSet<NodeId>,
    /// Learners receive the log and do not vote.
    pub learners: BTreeSet<NodeId>,
    /// The peer addresses of members that were added at run time; those of the founders are in the options.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
}

/// A requested change of the members. All changes of voters take effect in one joint configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// New learners, with their peer address unless the other nodes know it.
    pub add: BTreeMap<NodeId, Option<SocketAddr>>,
    pub promote: BTreeSet<NodeId>,
    /// Voters and learners to remove.
    pub remove: BTreeSet<NodeId>,
}

/// Why a membership change is rejected. The members are unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChangeError {
    Empty,
    /// Another change is in progress.
    Pending,
    /// The leader has not committed an entry of its term yet, so it may not know the latest members.
    TooEarly,
    /// The node to add is already a member.
    Member(NodeId),
    /// The node to promote is not a learner, or the node to remove is not a member.
    NotMember(NodeId),
    /// The learner to promote lacks too much of the log, or the new majority would need a voter that is
    /// recovering from data loss.
    Behind(NodeId),
    /// The change would remove all voters.
    NoVoter,
}

impl Membership {
    /// A cluster of these voters, without learners. A node that waits to be added starts without voters.
    pub fn of_voters(ids: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: ids.into_iter().collect(), ..Self::default() }
    }

    /// False for a learner that votes, an address of a non-member, or old voters without new ones.
    pub(crate) fn is_consistent(&self) -> bool {
        self.learners.iter().all(|id| !self.votes(*id))
            && self.addresses.keys().all(|id| self.contains(*id))
            && (self.outgoing.is_empty() || !self.voters.is_empty())
    }

    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `id` is a voter, in a joint configuration an old or a new one.
    pub fn votes(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Whether `id` is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.votes(id) || self.learners.contains(&id)
    }

    /// All voters and learners, sorted by name.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect()
    }

    /// All old and new voters, sorted by name.
    pub fn all_voters(&self) -> BTreeSet<NodeId> {
        self.voters.union(&self.outgoing).copied().collect()
    }

    /// Whether a quorum satisfies `holds`: a majority of the voters, and in a joint configuration also of
    /// the old voters. It counts voters, not replies, so duplicated replies do no harm.
    pub fn has_quorum(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        self.voter_sets()
            .all(|voters| voters.iter().filter(|&&id| holds(id)).count() >= majority(voters.len()))
    }

    /// Whether every quorum contains a voter that satisfies `has`.
    pub(crate) fn every_quorum_has(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let others = |voters: &BTreeSet<NodeId>| voters.iter().filter(|&&id| !has(id)).count();
        self.voter_sets().all(|voters| others(voters) < majority(voters.len()))
    }

    /// The largest value that a quorum has reached; `None` without voters.
    pub fn quorum_value<V: Ord>(&self, value: impl Fn(NodeId) -> V) -> Option<V> {
        self.quorum_value_with(majority, value)
    }

    /// Like [`Self::quorum_value`], with the required number of voters given by `quorum`.
    pub(crate) fn quorum_value_with<V: Ord>(
        &self,
        quorum: impl Fn(usize) -> usize,
        value: impl Fn(NodeId) -> V,
    ) -> Option<V> {
        let value_of = |voters: &BTreeSet<NodeId>| {
            let mut values: Vec<V> = voters.iter().copied().map(&value).collect();
            let position = values.len().checked_sub(quorum(values.len()))?;
            values.sort_unstable();
            Some(values.swap_remove(position))
        };
        // `None` is the minimum, so an empty set of voters decides nothing.
        self.voter_sets().map(value_of).min().flatten()
    }

    /// The sets of voters of which a majority each must agree.
    fn voter_sets(&self) -> impl Iterator<Item = &BTreeSet<NodeId>> {
        [&self.voters, &self.outgoing].into_iter().take(if self.is_joint() { 2 } else { 1 })
    }

    /// The members after `change`, as a joint configuration if the voters change.
    pub(crate) fn with_change(&self, change: &Change) -> Result<Self, ChangeError> {
        if *change == Change::default() {
            return Err(ChangeError::Empty);
        }
        if self.is_joint() {
            return Err(ChangeError::Pending);
        }
        let mut next = self.clone();
        for (&id, address) in &change.add {
            if self.contains(id) {
                return Err(ChangeError::Member(id));
            }
            next.learners.insert(id);
            next.addresses.extend(address.map(|address| (id, address)));
        }
        for &id in &change.promote {
            if !self.learners.contains(&id) {
                return Err(ChangeError::NotMember(id));
            }
            next.learners.remove(&id);
            next.voters.insert(id);
        }
        for &id in &change.remove {
            if !(next.voters.remove(&id) || next.learners.remove(&id)) {
                return Err(ChangeError::NotMember(id));
            }
        }
        if next.voters.is_empty() {
            return Err(ChangeError::NoVoter);
        }
        if next.voters != self.voters {
            next.outgoing.clone_from(&self.voters);
        }
        next.drop_unused_addresses();
        Ok(next)
    }

    /// The members after the joint configuration.
    pub(crate) fn leave_joint(&self) -> Self {
        let mut next = Self { outgoing: BTreeSet::new(), ..self.clone() };
        next.drop_unused_addresses();
        next
    }

    /// Mutant F6 counts learners as voters.
    #[cfg(feature = "mutants")]
    pub(crate) fn with_learners_voting(&self) -> Self {
        Self { voters: self.voters.union(&self.learners).copied().collect(), ..self.clone() }
    }

    fn drop_unused_addresses(&mut self) {
        let members = self.members();
        self.addresses.retain(|id, _| members.contains(id));
    }
}

/// The smallest number of voters such that any two groups of that size overlap.
pub(crate) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::describe::{describe_members, parse_change};
    use crate::testing::host::{id, number_of};

    fn voters(count: usize) -> Membership {
        Membership::of_voters((1..=count).map(id))
    }

    fn among(numbers: &'static [usize]) -> impl Fn(NodeId) -> bool {
        move |id| numbers.contains(&number_of(id))
    }

    /// The voters change from 1..=3 to 3..=5; node 6 is a learner.
    fn joint() -> Membership {
        let before = voters(3).with_change(&parse_change("+4 +5 +6")).expect("it fits");
        before.with_change(&parse_change("^4 ^5 -1 -2")).expect("it fits")
    }

    #[test]
    fn any_two_majorities_share_a_voter() {
        for count in 1..=9 {
            assert!(2 * majority(count) > count);
        }
    }

    #[test]
    fn value_reached_by_a_majority_is_the_median_of_an_odd_cluster() {
        assert_eq!(voters(5).quorum_value(number_of), Some(3));
        assert_eq!(voters(4).quorum_value(number_of), Some(2));
        assert_eq!(voters(1).quorum_value(number_of), Some(1));
    }

    #[test]
    fn half_of_an_even_cluster_does_not_agree() {
        assert!(!voters(4).has_quorum(|id| number_of(id) <= 2));
        assert!(voters(4).has_quorum(|id| number_of(id) <= 3));
    }

    #[test]
    fn every_quorum_contains_one_of_half_the_voters() {
        for even_or_odd in [voters(4), voters(3)] {
            assert!(even_or_odd.every_quorum_has(among(&[1, 2])));
            assert!(!even_or_odd.every_quorum_has(among(&[1])));
        }
        assert!(!joint().every_quorum_has(among(&[1, 2])), "the new voters have a majority without them");
        assert!(joint().every_quorum_has(among(&[1, 2, 4, 5])));
    }

    #[test]
    fn membership_without_voters_has_no_quorum() {
        let empty = Membership::default();
        assert!(!empty.has_quorum(|_| true));
        assert_eq!(empty.quorum_value(number_of), None);
    }

    #[test]
    fn joint_configuration_needs_both_majorities() {
        let joint = joint();
        assert!(joint.is_joint());
        assert!(!joint.has_quorum(among(&[1, 2, 3])) && !joint.has_quorum(among(&[3, 4, 5])));
        assert!(joint.has_quorum(among(&[1, 2, 4, 5])) && joint.has_quorum(among(&[1, 3, 4])));
        assert_eq!(joint.quorum_value(number_of), Some(2), "the old voters are behind");
    }

    #[test]
    fn learners_never_count() {
        let joint = joint();
        assert!(joint.contains(id(6)));
        assert!(!joint.has_quorum(among(&[4, 5, 6])));
    }

    #[test]
    fn removed_voters_are_gone_after_the_joint_configuration() {
        assert_eq!(describe_members(&joint().leave_joint()), "3+4+5 learners 6");
    }

    #[test]
    fn learners_are_added_and_removed_without_a_joint_configuration() {
        let address = "127.0.0.1:7".parse().expect("an address");
        let add = Change { add: BTreeMap::from([(id(4), Some(address))]), ..Change::default() };
        let with = voters(3).with_change(&add).expect("it fits");
        assert_eq!((with.is_joint(), with.addresses.get(&id(4))), (false, Some(&address)));
        assert_eq!(with.with_change(&parse_change("-4")), Ok(voters(3)));
    }

    #[test]
    fn invalid_change_is_rejected() {
        let refused = |change| voters(3).with_change(&parse_change(change)).expect_err("it does not fit");
        assert_eq!(refused(""), ChangeError::Empty);
        assert_eq!(refused("^1"), ChangeError::NotMember(id(1)));
        assert_eq!(refused("-7"), ChangeError::NotMember(id(7)));
        assert_eq!(refused("-1 -2 -3"), ChangeError::NoVoter);
        assert_eq!(refused("+2"), ChangeError::Member(id(2)));
        assert_eq!(joint().with_change(&parse_change("-3")), Err(ChangeError::Pending));
    }
}
