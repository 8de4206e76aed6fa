//! The membership state of nodes.

use history::NodeId;

use super::Processes;

/// The membership state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Place {
    /// A member with everything that it ever acknowledged.
    #[default]
    Settled,
    /// Not a member: only the fault that removed it may start it.
    Away,
    /// A new member that may have no vote yet.
    Joining,
    /// A voting member that has not caught up since its data was deleted.
    Returning,
}

/// A fault that could not bring back a removed node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Removal {
    /// The position of the fault in the schedule.
    pub(crate) fault: u32,
    /// Its kind.
    pub(crate) kind: String,
}

impl Processes {
    /// Sets the membership state of a node.
    pub(crate) fn set_place(&self, node: &NodeId, place: Place) {
        self.modify(node, |state| {
            state.place = place;
            // Nothing is left to do for the fault that removed it.
            state.removal.take_if(|_| place == Place::Settled);
        });
    }

    /// Makes a node a new member, which starts with these arguments; the first is the name of the program.
    pub(crate) fn set_joining(&self, node: &NodeId, arguments: Vec<String>) {
        self.modify(node, |state| (state.place, state.command.arguments) = (Place::Joining, arguments));
    }

    /// Remembers that a fault could not bring back its nodes, which are those that are not settled.
    pub(crate) fn postpone_return(&self, removal: &Removal) {
        self.state.send_modify(|state| {
            let unsettled = state.nodes.values_mut().filter(|node| node.place != Place::Settled);
            unsettled.for_each(|node| node.removal = Some(removal.clone()));
        });
    }

    /// The fault that could not bring back a node. It is returned once.
    pub(crate) fn take_removal(&self, node: &NodeId) -> Option<Removal> {
        let mut removal = None;
        self.modify(node, |state| removal = state.removal.take());
        removal
    }

    /// Whether a node is a voting member.
    pub fn votes(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Settled) || self.has_place(node, Place::Returning)
    }

    /// Whether a node is removed.
    pub fn is_away(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Away)
    }

    /// Whether a node is a member with everything that it ever acknowledged.
    pub(crate) fn is_settled(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Settled)
    }

    fn has_place(&self, node: &NodeId, place: Place) -> bool {
        self.state.borrow().nodes.get(node).is_some_and(|state| state.place == place)
    }

    /// The nodes that are members.
    pub fn members(&self) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|node| !self.is_away(node)).collect()
    }
}
