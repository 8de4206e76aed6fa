//! What is known of a cluster before it runs, and which faults, selectors and scripts it therefore allows.
//!
//! Generated scenarios and random faults are both drawn from what a [`Setting`] allows. `aims` answers for the faults that
//! name their place, and `visits` for those that get one in a system with roles. Nothing here gives a fault its time.

mod aims;
mod visits;

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Role, Roles};

use crate::faults::description::Removes;
use crate::scripts::{Script, Scripts};
use crate::terms::quorum::{spare, spare_of_existing};
use crate::terms::timing::{Quorum, Timing};
use crate::{Event, Kind, Nemesis};

pub use aims::Offers;
pub(crate) use visits::Visit;

/// The nodes whose power fails when a write is acknowledged. A write that some nodes still know is rarely lost.
const UNPROMISED: &[&str] = &["majority", "all", "all", "all"];
/// Selectors of the node that an event comes from, and of the one that it goes to.
pub(crate) const SOURCE: &str = "source";
pub(crate) const DESTINATION: &str = "destination";

#[derive(Debug, Clone, PartialEq)]
pub struct Setting {
    pub seed: u64,
    /// The duration of the load.
    pub time_limit: Duration,
    pub election_timeout: Duration,
    /// The number of nodes of the main role.
    pub nodes: usize,
    pub roles: Roles,
    /// For each role with a name.
    pub offers: BTreeMap<String, Offers>,
    /// Whether the system reports its leader. Otherwise no fault chooses nodes by their role.
    pub has_leader: bool,
    /// Whether a partition may separate a node from its clients.
    pub cuts_clients: bool,
    /// Whether generated scenarios may use simulated disks only to see the steps of recoveries.
    pub shows_steps: bool,
    pub timing: Timing,
    /// Whether the seed chooses among the kinds if they do not all fit. Otherwise they get shorter than their least length.
    pub rotates: bool,
    pub scripts: Scripts,
    pub custom: CustomLimits,
}

/// What limits the number of nodes that a fault of the user hits.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CustomLimits {
    /// The names of the faults that delete data. They hit one node.
    pub losing_data: Vec<String>,
    /// Whether all of them together may hit only one node, and have to leave a quorum, whatever other faults may do.
    pub keep_quorum: bool,
}

/// How much of a load is for generated scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CaseQuota {
    /// The share of the load for generated scenarios, in percent.
    pub case_share: u32,
    /// The number of them that have to be completed, if necessary after the planned load.
    pub min_cases: u32,
    /// The name of their situation, if there is to be only one.
    pub only: Option<&'static str>,
}

impl Setting {
    /// Whether the cluster is large enough for this kind, and the quorum option allows it.
    pub fn allows(&self, nemesis: &Nemesis) -> bool {
        if self.visits(nemesis) {
            return self.has_place_for(nemesis);
        }

        // A scenario has no selectors.
        let Some(script) = self.scripts.get(nemesis) else { return !self.selectors(nemesis).is_empty() };
        self.allows_script(script)
    }

    pub(crate) fn allows_script(&self, script: &Script) -> bool {
        let is_borne = match script.depends_on_names(&self.roles) {
            true => self.timing.quorum != Quorum::Never || script.leaves_service(&self.roles, &[]),
            false => self.bears(script.harms(self.nodes)),
        };
        self.nodes >= script.nodes_needed && is_borne
    }

    pub(crate) fn selectors(&self, nemesis: &Nemesis) -> Vec<&'static str> {
        match (nemesis.aim(), self.roles.main()) {
            (Some(aim), _) => self.selectors_at(nemesis, aim),
            (None, Some(main)) => self.within_limits(nemesis, main, self.unaimed_selectors(nemesis)),
            (None, None) => self.unaimed_selectors(nemesis),
        }
    }

    /// Replaces the selectors with which a fault of the user would hit too many nodes of a role. None is left if one is too many.
    fn within_limits(
        &self,
        nemesis: &Nemesis,
        role: &Role,
        selectors: Vec<&'static str>,
    ) -> Vec<&'static str> {
        let Some(name) = nemesis.argument().filter(|_| nemesis.kind() == Kind::Custom) else {
            return selectors;
        };
        let loses_data = self.custom.losing_data.iter().any(|losing| losing == name);
        let most = if self.custom.keep_quorum { spare_of_existing(role) } else { usize::MAX };

        let fits = |selector: &str| {
            let is_single = matches!(selector, "one" | "leader");
            (is_single || !loses_data) && removed(Kind::Custom, selector, role.nodes.len()) <= most
        };
        let narrowed = selectors.into_iter().map(|selector| if fits(selector) { selector } else { "one" });
        narrowed.filter(|selector| fits(selector)).collect()
    }

    /// The selectors of a kind that fit the cluster and the quorum option.
    fn unaimed_selectors(&self, nemesis: &Nemesis) -> Vec<&'static str> {
        let kind = nemesis.kind();
        let takes = |selector: &&str| removed(kind, selector, self.nodes) > spare(&self.roles, self.nodes);
        let mut usual = kind.description().selectors.to_vec();
        usual.retain(|selector| self.nodes >= (kind.description().min_nodes)(selector));
        usual.retain(|selector| self.has_leader || !names_a_role(selector));
        usual.retain(|selector| self.cuts_clients || !selector.starts_with("clients"));
        let needs_links = nemesis.trigger().is_some_and(|trigger| trigger.event.needs_links());
        let has_event = nemesis.trigger().is_some() || !kind.needs_event();
        if usual.is_empty() || !has_event || needs_links && self.nodes < 2 {
            return Vec::new();
        }
        let all = match selectors_at_event(nemesis) {
            Some(all) if self.timing.quorum != Quorum::Never || !all.iter().all(takes) => all.to_vec(),
            _ => usual,
        };
        match self.timing.quorum {
            Quorum::AtMost => all,
            Quorum::Never => all.into_iter().filter(|selector| !takes(selector)).collect(),
            Quorum::Break if stops_chosen(kind) => vec!["majority", "all"],
            Quorum::Break if all.iter().any(takes) => all.into_iter().filter(takes).collect(),
            Quorum::Break => all,
        }
    }

    /// Whether the quorum option allows this number of removed nodes.
    pub(crate) fn bears(&self, gone: usize) -> bool {
        self.timing.quorum != Quorum::Never || gone <= spare(&self.roles, self.nodes)
    }
}

/// The selectors of a fault that waits for an event; `None` if they are those of its kind.
fn selectors_at_event(nemesis: &Nemesis) -> Option<&'static [&'static str]> {
    match (nemesis.kind(), nemesis.trigger()?.event) {
        (Kind::Power, Event::Acked) => Some(UNPROMISED),
        (Kind::Hold, _) | (_, Event::Acked) => None,
        (_, Event::Code) => Some(&[SOURCE]),
        (Kind::Operation, Event::Bulk) => Some(&[DESTINATION]),
        (Kind::Power | Kind::Operation, _) => Some(&[SOURCE]),
        _ => Some(&[SOURCE, SOURCE, DESTINATION]),
    }
}

/// Whether a selector depends on which node leads.
pub(crate) fn names_a_role(selector: &str) -> bool {
    selector.contains("leader") || selector.contains("follower")
}

/// Whether the chosen nodes do nothing while it is active.
pub(crate) fn stops_chosen(kind: Kind) -> bool {
    matches!(kind.description().removes, Removes::Chosen)
}

/// The number of nodes that a selector separates from the others.
pub(crate) fn removed(kind: Kind, selector: &str, nodes: usize) -> usize {
    kind.description().removes.count(selector, nodes)
}
