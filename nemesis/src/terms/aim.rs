//! What a fault is aimed at: a node, a role, the leader of a role, or the links between two of these.
//!
//! An [`Aim`] has the names as they were written. [`Group`] is what a name means in one cluster.

use std::fmt;
use std::str::FromStr;

use history::{NodeId, Role, Roles};
use machine::links::{CLIENTS, Endpoint, Link};
use machine::wait::retry;

use crate::Cluster;
use crate::terms::lists::list;
use crate::terms::skip::Skip;

const ALL: &str = "all";
const LEADER: &str = "leader";
const LEADER_SUFFIX: &str = ".leader";
/// How long to wait for a leader when none is known.
const LEADER_LIMIT_UNITS: u32 = 1;

/// The text after the name of a fault: `db`, `api1`, `db.leader`, `api -> db`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Aim {
    Nodes(String),
    Links { from: String, to: String, and_back: bool },
}

impl Aim {
    /// The links between the clients and all nodes that serve them.
    pub(crate) fn clients() -> Self {
        Self::Nodes(CLIENTS.to_owned())
    }

    /// Parses an aim whose names may have alternatives, as in `api|worker -> db`. Returns each combination.
    pub(crate) fn parse_each(text: &str) -> Result<Vec<Self>, String> {
        let names = |side: &str| {
            let names: Vec<String> = side.split('|').map(|name| name.trim().to_owned()).collect();
            if names.iter().all(|name| is_name(name)) {
                return Ok(names);
            }
            Err(format!(
                "{:?} is not a node, a role or a link; write `n1`, `db`, `db.leader`, `api|worker`, \
                 `api -> db` or `n1 <-> n2`",
                text.trim()
            ))
        };

        let split = |arrow| Some((text.split_once(arrow)?, arrow == "<->"));
        let Some(((from, to), and_back)) = ["<->", "->", "→"].into_iter().find_map(split) else {
            return Ok(names(text)?.into_iter().map(Self::Nodes).collect());
        };

        let mut aims = Vec::new();
        for from in names(from)? {
            aims.extend(names(to)?.into_iter().map(|to| Self::Links { from: from.clone(), to, and_back }));
        }
        Ok(aims)
    }

    pub fn names(&self) -> Vec<&str> {
        match self {
            Self::Nodes(name) => vec![name],
            Self::Links { from, to, .. } => vec![from, to],
        }
    }

    pub(crate) fn concerns_clients(&self) -> bool {
        self.names().contains(&CLIENTS)
    }

    /// Whether it says which links are affected, and not only which nodes.
    pub(crate) fn names_links(&self) -> bool {
        matches!(self, Self::Links { .. }) || self.concerns_clients()
    }

    /// The role of its nodes, unless it names links.
    pub fn role<'a>(&self, roles: &'a Roles) -> Option<&'a Role> {
        let Self::Nodes(name) = self else { return None };
        Group::named(name, roles).ok()?.role()
    }

    /// Both ends of its links, and whether both directions are meant. Nodes have links with all others.
    fn sides(&self) -> (&str, &str, bool) {
        match self {
            Self::Nodes(name) => (name, ALL, true),
            Self::Links { from, to, and_back } => (from, to, *and_back),
        }
    }

    /// Its links with the present leaders.
    pub(crate) async fn links(&self, cluster: &dyn Cluster) -> Result<Vec<Link>, Skip> {
        let roles = cluster.roles();
        let (from, to, and_back) = self.sides();

        // Commands choose their nodes themselves, also among the other roles.
        let mut reached = cluster.client_nodes();
        if from != ALL && to != ALL {
            reached.extend(roles.serving_nodes());
        }

        let from = Group::named(from, &roles).map_err(Skip)?.ends(cluster).await?;
        let to = Group::named(to, &roles).map_err(Skip)?.ends(cluster).await?;
        Ok(links_between(&from, &to, and_back, &reached))
    }

    /// The links that it can mean, whichever nodes lead.
    pub fn possible_links(&self, roles: &Roles) -> Vec<Link> {
        let ends =
            |name| Group::named(name, roles).map(|group| group.possible_ends(roles)).unwrap_or_default();
        let (from, to, and_back) = self.sides();
        links_between(&ends(from), &ends(to), and_back, &roles.serving_nodes())
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
}

/// Clients have links only with the `serving` nodes.
fn links_between(from: &[Endpoint], to: &[Endpoint], and_back: bool, serving: &[NodeId]) -> Vec<Link> {
    let exists = |link: &Link| match (link.source.node(), link.destination.node()) {
        (Some(node), None) | (None, Some(node)) => serving.contains(node),
        (source, destination) => source != destination,
    };

    let mut links = Vec::new();
    for source in from {
        for link in to.iter().map(|destination| Link::new(source.clone(), destination.clone())) {
            links.extend(and_back.then(|| link.reversed()));
            links.push(link);
        }
    }
    internal::lists::distinct(links.into_iter().filter(exists))
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes(name) => f.write_str(name),
            Self::Links { from, to, and_back: false } => write!(f, "{from} -> {to}"),
            Self::Links { from, to, and_back: true } => write!(f, "{from} <-> {to}"),
        }
    }
}

impl FromStr for Aim {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match &Self::parse_each(text)?[..] {
            [aim] => Ok(aim.clone()),
            _ => Err(format!("{:?} has alternatives; name one of them", text.trim())),
        }
    }
}

/// What a name stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group<'a> {
    Clients,
    /// The nodes of all roles.
    All,
    Role(&'a Role),
    Leader(&'a Role),
    Node(&'a Role, &'a NodeId),
}

impl<'a> Group<'a> {
    pub(crate) fn named(name: &str, roles: &'a Roles) -> Result<Self, String> {
        let of_node = || {
            let node = node_named(name, roles)?;
            Some(Self::Node(roles.of(node)?, node))
        };
        let of_leader = || roles.named(name.strip_suffix(LEADER_SUFFIX)?).map(Self::Leader);
        let found = match name {
            CLIENTS => Some(Self::Clients),
            ALL => Some(Self::All),
            LEADER => roles.main().map(Self::Leader),
            _ => roles.named(name).map(Self::Role).or_else(of_node).or_else(of_leader),
        };

        found.ok_or_else(|| {
            let what = if roles.is_uniform() { "a node" } else { "a role or a node" };
            format!("`{name}` is not {what}; expected one of {}", list(names_in(roles)))
        })
    }

    pub(crate) fn role(self) -> Option<&'a Role> {
        match self {
            Self::Role(role) | Self::Leader(role) | Self::Node(role, _) => Some(role),
            Self::Clients | Self::All => None,
        }
    }

    /// Its nodes; for a leader, all that can lead.
    pub(crate) fn possible_nodes(self, roles: &Roles) -> Vec<NodeId> {
        match self {
            Self::Clients => Vec::new(),
            Self::All => roles.all().iter().flat_map(|role| role.nodes.clone()).collect(),
            Self::Role(role) | Self::Leader(role) => role.nodes.clone(),
            Self::Node(_, node) => vec![node.clone()],
        }
    }

    fn possible_ends(self, roles: &Roles) -> Vec<Endpoint> {
        let clients = (self == Self::Clients).then_some(Endpoint::Clients);
        self.possible_nodes(roles).into_iter().map(Endpoint::Node).chain(clients).collect()
    }

    /// Its nodes at this moment, or the clients.
    pub(crate) async fn ends(self, cluster: &dyn Cluster) -> Result<Vec<Endpoint>, Skip> {
        match self {
            Self::Leader(role) => Ok(vec![leader_of(cluster, &role.name).await?.into()]),
            _ => Ok(self.possible_ends(&cluster.roles())),
        }
    }
}

/// The leader of a role. A fault often comes during an election that an earlier one has caused, so this waits for the next
/// leader.
pub(crate) async fn leader_of(cluster: &dyn Cluster, role: &str) -> Result<NodeId, Skip> {
    let known = || async { cluster.leader_of(role).await.ok_or_else(|| Skip("no leader is known".into())) };
    retry(cluster.election_timeout() * LEADER_LIMIT_UNITS, known).await
}

/// The node with a name. `n1` is also the first node of the main role, which had that name before the system
/// was described with roles.
pub(crate) fn node_named<'a>(name: &str, roles: &'a Roles) -> Option<&'a NodeId> {
    let by_alias = || {
        let mut numbered = (1..).map(NodeId::numbered).zip(&roles.main()?.nodes);
        numbered.find(|(alias, _)| alias.0 == name).map(|(_, node)| node)
    };
    roles.all().iter().flat_map(|role| &role.nodes).find(|node| node.0 == name).or_else(by_alias)
}

/// The names of all roles and nodes.
pub fn names_in(roles: &Roles) -> Vec<&str> {
    let of_roles = roles.all().iter().map(|role| role.name.as_str()).filter(|name| !name.is_empty());
    let of_nodes = roles.all().iter().flat_map(|role| &role.nodes).map(|node| node.0.as_str());
    of_roles.chain(of_nodes).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Nemesis;
    use crate::terms::lists::words;

    /// Three nodes of a database, two of an application that serves the clients, and a worker.
    pub(crate) fn stack() -> Roles {
        let role = |(name, count): (&str, usize)| {
            let mut role =
                Role::new(name, (1..=count).map(|index| NodeId(format!("{name}{index}"))).collect());
            role.serves_clients = name == "api";
            if name != "db" {
                role.keeps_data = false;
                role.min_up = Some(usize::from(role.serves_clients));
                role.needs = vec!["db".to_owned()];
            }
            role
        };
        Roles::new([("db", 3), ("api", 2), ("worker", 1)].map(role).into())
    }

    #[test]
    fn aim_has_the_links_between_its_ends() {
        for (aim, links) in [
            ("api -> db1", "api1→db1 api2→db1"),
            ("n2<->worker", "api2→worker1 worker1→api2"),
            ("api -> api", "api1→api2 api2→api1"),
            ("clients -> all", "clients→api1 clients→api2"),
            ("clients -> db", ""),
            ("n3 -> db", ""),
        ] {
            assert_eq!(words(aim.parse::<Aim>().unwrap().possible_links(&stack())), links, "{aim}");
        }
    }

    #[test]
    fn alternatives_are_separate_faults_but_not_in_a_pattern() {
        for (text, faults) in [
            ("kill api | worker:a|b c", "kill api:a|b c, kill worker:a|b c"),
            ("kill:a|b c", "kill:a|b c"),
            ("power@sync:2  db", "power@sync:2 db"),
            ("latency a|b->c", "latency a -> c, latency b -> c"),
            ("operation:compact db", "operation db:compact"),
        ] {
            assert_eq!(list(Nemesis::parse_each(text).unwrap()), faults);
        }
    }

    proptest! {
        #[test]
        fn accepted_fault_is_read_as_it_is_printed(
            text in "(kill|partition|operation|command)(@acked(:2)?)?( |:|db|n1|-|->|<->|→|\\||\\.leader|é|8s|0.5|1ms){0,7}",
        ) {
            for nemesis in Nemesis::parse_each(&text).unwrap_or_default() {
                prop_assert_eq!(nemesis.to_string().parse(), Ok(nemesis));
            }
        }
    }
}
