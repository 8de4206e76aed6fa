//! Decides whether a fault can be aimed at something, and with which selectors.

use history::Role;

use super::{DESTINATION, SOURCE, Setting, removed};
use crate::terms::aim::Group;
use crate::terms::timing::Quorum;
use crate::{Aim, Kind, Nemesis};

/// What a role offers to faults, beside what its [`Role`] says.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Offers {
    pub has_leader: bool,
    /// Whether its nodes share their hosts with those of the main role.
    pub is_colocated: bool,
    /// The requested faults that need something of the target that this role lacks, such as an operation.
    pub unsupported: Vec<Nemesis>,
}

impl Setting {
    /// Checks the names in the aim of a fault, or in its script.
    ///
    /// # Errors
    /// Why the fault could never hit what it names.
    pub fn check_names(&self, nemesis: &Nemesis) -> Result<(), String> {
        if let Some(script) = self.scripts.get(nemesis) {
            let file = nemesis.argument().unwrap_or_default();
            let checked = script.check_places(&self.roles, &|role| self.reports_leader(role));
            return checked.map_err(|(line, why)| format!("{file}:{line}: {why}"));
        }
        let Some(aim) = nemesis.aim() else { return Ok(()) };

        for name in aim.names() {
            match Group::named(name, &self.roles)? {
                Group::Leader(role) if !self.reports_leader(role) => {
                    return Err(format!(
                        "`{name}` is never known: these nodes report no leader (see [status])"
                    ));
                }
                Group::All if !aim.names_links() => {
                    return Err(format!("`{name}` can only be an end of a link; leave it out"));
                }
                _ => {}
            }
        }

        let needs_links = aim.names_links() || nemesis.kind().needs_peer_addresses();
        if needs_links && aim.possible_links(&self.roles).is_empty() {
            return Err(match aim.concerns_clients() {
                true => "clients have links only with the nodes that serve them".to_owned(),
                false => "a link needs two different nodes".to_owned(),
            });
        }
        aim.role(&self.roles).and_then(|role| self.obstacle(nemesis, role)).map_or(Ok(()), Err)
    }

    pub(crate) fn reports_leader(&self, role: &Role) -> bool {
        self.offers.get(&role.name).map_or(self.has_leader, |offers| offers.has_leader)
    }

    /// Why a fault does not apply to the nodes of a role.
    fn obstacle(&self, nemesis: &Nemesis, role: &Role) -> Option<String> {
        let name = &role.name;
        if !role.keeps_data && (nemesis.needs_disks() || nemesis.kind() == Kind::Wipe) {
            return Some(format!("the role `{name}` keeps no data"));
        }
        let is_unsupported = self.offers.get(name)?.unsupported.contains(nemesis);
        is_unsupported.then(|| format!("the role `{name}` does not offer this fault"))
    }

    /// Whether the nodes of a role replace each other by elections, and so talk to each other.
    pub(crate) fn elects(&self, role: &Role) -> bool {
        role.nodes.len() > 1 && (self.reports_leader(role) || role.min_up.is_none())
    }

    /// The setting as if the cluster had only this role.
    pub(crate) fn within(&self, role: &Role) -> Self {
        Self {
            nodes: role.nodes.len(),
            has_leader: self.reports_leader(role),
            cuts_clients: self.cuts_clients && role.serves_clients,
            ..self.clone()
        }
    }

    /// The selectors of a fault with this aim; none if it is impossible.
    pub(super) fn selectors_at(&self, nemesis: &Nemesis, aim: &Aim) -> Vec<&'static str> {
        let kind = nemesis.kind();
        if aim.names_links() || kind == Kind::Hold {
            return of_all_links(kind);
        }
        let Ok(group) = Group::named(aim.names()[0], &self.roles) else { return Vec::new() };
        let Some(role) = group.role().filter(|role| self.obstacle(nemesis, role).is_none()) else {
            return Vec::new();
        };

        // A role has its own number of nodes that may be down, and even its only node has links.
        let mut within = self.within(role);
        if self.timing.quorum == Quorum::Never || !matches!(group, Group::Role(_)) {
            within.timing.quorum = Quorum::AtMost;
        }
        if kind.affects_links() || nemesis.needs_links() || nemesis.watches_peers() {
            within.nodes = within.nodes.max(2);
        }
        let mut selectors = within.unaimed_selectors(nemesis);
        selectors.retain(|selector| *selector != DESTINATION);

        let is_one_node = !matches!(group, Group::Role(_)) || role.nodes.len() == 1;
        if !selectors.is_empty() && !selectors.contains(&SOURCE) {
            match kind {
                _ if kind.cuts_links() && (is_one_node || !self.elects(role)) => {
                    selectors = vec!["isolate-one"]
                }
                _ if is_one_node => selectors = of_one_node(kind),
                _ => {}
            }
        }

        if self.timing.quorum == Quorum::Never {
            selectors.retain(|selector| removed(kind, selector, role.nodes.len()) <= role.spare());
        }
        self.within_limits(nemesis, role, selectors)
    }
}

/// The selectors that choose all links of an aim: one for each variant of the fault.
pub(super) fn of_all_links(kind: Kind) -> Vec<&'static str> {
    let variants = with_choice(kind, "all");
    if variants.is_empty() { vec!["all"] } else { variants }
}

fn of_one_node(kind: Kind) -> Vec<&'static str> {
    match kind {
        Kind::Transfer => vec!["leader"],
        Kind::HalfOpen => vec!["some"],
        Kind::Upgrade => vec!["all"],
        _ if kind.affects_links() => of_all_links(kind),
        _ => with_choice(kind, "one"),
    }
}

fn with_choice(kind: Kind, choice: &str) -> Vec<&'static str> {
    let selectors = kind.description().selectors.iter().copied();
    selectors.filter(|selector| selector.rsplit(' ').next() == Some(choice)).collect()
}
