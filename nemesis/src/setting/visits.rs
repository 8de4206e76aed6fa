//! The places of a system with roles: each fault without an aim visits every role, or every busy link.
//!
//! Which links carry traffic is known only during the run, so a schedule has their numbers (see `network::traffic`).

use history::Role;

use super::Setting;
use super::aims::of_all_links;
use crate::{Aim, Kind, Nemesis};

const OF: &str = " of ";
const BUSY_LINK: &str = "busy link ";

/// Where a fault without an aim is applied. It is the end of its selector: `leader of db`, `all of busy link 3`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Visit {
    Role(String),
    BusyLink(usize),
}

impl Visit {
    pub(crate) fn appended_to(&self, selector: &str) -> String {
        match self {
            Self::Role(name) => format!("{selector}{OF}{name}"),
            Self::BusyLink(number) => format!("{selector}{OF}{BUSY_LINK}{number}"),
        }
    }

    /// Splits a selector that is not a script.
    pub(crate) fn split(selector: &str) -> (&str, Option<Self>) {
        let Some((choice, place)) = selector.split_once(OF) else { return (selector, None) };
        let number = place.strip_prefix(BUSY_LINK).and_then(|number| number.parse().ok());
        (choice, Some(number.map_or_else(|| Self::Role(place.to_owned()), Self::BusyLink)))
    }
}

impl Setting {
    /// Whether the schedule chooses the place of a fault.
    pub(crate) fn visits(&self, nemesis: &Nemesis) -> bool {
        !self.roles.is_uniform()
            && nemesis.aim().is_none()
            && !matches!(nemesis.kind(), Kind::Scenario | Kind::Idle | Kind::Hold)
    }

    pub(crate) fn visits_links(&self, nemesis: &Nemesis) -> bool {
        self.visits(nemesis) && nemesis.kind().affects_links() && nemesis.trigger().is_none()
    }

    pub(crate) fn selectors_of_visit(&self, nemesis: &Nemesis, visit: &Visit) -> Vec<&'static str> {
        match visit {
            Visit::Role(name) => self.selectors_at(nemesis, &Aim::Nodes(name.clone())),
            Visit::BusyLink(_) => of_all_links(nemesis.kind()),
        }
    }

    pub(crate) fn has_place_for(&self, nemesis: &Nemesis) -> bool {
        self.visits_links(nemesis) || self.roles.all().iter().any(|role| self.visits_role(nemesis, role))
    }

    pub(crate) fn visits_role(&self, nemesis: &Nemesis, role: &Role) -> bool {
        // The visits of links cover all but the shapes within a role that elects.
        let has_shapes = self.elects(role) && !nemesis.kind().affects_replies();
        self.visits(nemesis)
            && !role.is_spared
            && (has_shapes || !self.visits_links(nemesis))
            && !self.selectors_at(nemesis, &Aim::Nodes(role.name.clone())).is_empty()
    }

    /// The number of links if all roles talk to each other, and all that have several nodes among themselves.
    pub(crate) fn possible_links(&self) -> usize {
        let of_role = |(earlier, role): (usize, &Role)| {
            earlier + usize::from(role.serves_clients) + usize::from(role.nodes.len() > 1)
        };
        self.roles.all().iter().enumerate().map(of_role).sum()
    }

    /// The number of links that the description suggests.
    pub(crate) fn expected_links(&self) -> usize {
        let of_role = |role: &Role| {
            role.needs.len() + usize::from(role.serves_clients) + usize::from(self.elects(role))
        };
        self.roles.all().iter().map(of_role).sum()
    }
}
