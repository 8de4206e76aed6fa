//! The nodes and roles that a script names itself, and what its steps leave of a system with roles.

use std::collections::BTreeMap;

use history::{NodeId, Role, Roles};
use machine::links::{CLIENTS, Link};

use super::script::{Line, LinkChange, ProcessChange, Script, Step, Ways};
use crate::faults::network::grudges;
use crate::terms::aim::Group;
use crate::terms::quorum;
use crate::{Cluster, Kind, LeaderSource};

/// The name of a node or a role in a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) name: String,
    /// The line of the file, and the position among the steps.
    pub(crate) line: usize,
    pub(crate) step: usize,
}

/// The nodes of a role, or the node with this name.
pub(super) fn nodes_named(name: &str, roles: &Roles) -> Vec<NodeId> {
    Group::named(name, roles).map(|group| group.possible_nodes(roles)).unwrap_or_default()
}

/// Whether a step is only about the links between a name and the clients.
fn faces_clients(step: &Step, name: &String) -> bool {
    let Step::Links(_, Ways { from, to, .. }) = step else { return false };
    *from == [CLIENTS] && to.contains(name) || *to == [CLIENTS] && from.contains(name)
}

impl Line {
    /// The role in which it waits or picks.
    pub(super) fn role<'a>(&self, roles: &'a Roles) -> Option<&'a Role> {
        self.of.as_ref().map_or(roles.main(), |name| roles.named(name))
    }
}

/// Whether the leader of a role may show as the only node that accepts the writes of clients.
pub(crate) fn may_have_one_writer(role: &Role) -> bool {
    role.serves_clients && role.min_up.is_none()
}

impl Script {
    /// Whether it waits for a leader that cannot be known.
    pub(crate) fn lacks_leader(&self, cluster: &dyn Cluster) -> bool {
        let roles = cluster.roles();
        let line = self.steps.iter().find(|line| line.of.is_some()).or(self.steps.first());
        let role = line.and_then(|line| line.role(&roles));

        self.has(Step::needs_leader)
            && role.is_some_and(|role| cluster.leader_source(&role.name) == LeaderSource::Unknown)
    }

    /// Returns the line of the first name that does not fit the cluster or its step, and the reason.
    pub(crate) fn check_places(
        &self,
        roles: &Roles,
        has_leader: &dyn Fn(&Role) -> bool,
    ) -> Result<(), (usize, String)> {
        for Place { name, line, step } in &self.places {
            let Line { step, text, of } = &self.steps[*step];
            let wrong = |why: String| (*line, format!("`{text}`: {why}"));
            let group = Group::named(name, roles).map_err(wrong)?;

            let makes_leader = matches!(step, Step::Elect(_) | Step::Transfer(_));
            let needs_one = makes_leader
                || matches!(step, Step::WaitLeads(_) | Step::WaitUncommitted(_) | Step::Members(_));
            let can_know_leader = |role: &Role| has_leader(role) || may_have_one_writer(role);
            let why = match group {
                Group::Leader(_) => {
                    "can change; give it a name with `wait leader as L` or `wait leader of ROLE as L`"
                }
                _ if of.is_some() && !matches!(group, Group::Role(_)) => "is not a role",
                _ if needs_one && group.possible_nodes(roles).len() > 1 => {
                    "has several nodes; name one of them"
                }
                _ if step.needs_leader() && !group.role().is_some_and(can_know_leader) => {
                    "reports no leader (see [status])"
                }
                _ if step.needs_disks() && group.role().is_some_and(|role| !role.keeps_data) => {
                    "keeps no data"
                }
                _ if faces_clients(step, name) && group.role().is_some_and(|role| !role.serves_clients) => {
                    "has no clients"
                }
                _ => continue,
            };
            return Err(wrong(format!("`{name}` {why}")));
        }
        Ok(())
    }

    /// The single nodes that it names. Steps that pick nodes leave them out.
    pub(super) fn named_nodes(&self, roles: &Roles) -> Vec<NodeId> {
        let node = |place: &Place| crate::terms::aim::node_named(&place.name, roles).cloned();
        self.places.iter().filter_map(node).collect()
    }

    /// The links between nodes that it changes, if it names all their ends itself.
    pub(super) fn named_links(&self, roles: &Roles) -> Option<Vec<Link>> {
        let nodes = |side: &[String]| {
            let groups: Vec<Vec<NodeId>> = side.iter().map(|name| nodes_named(name, roles)).collect();
            groups.iter().all(|nodes| !nodes.is_empty()).then(|| groups.concat())
        };

        let mut links = Vec::new();
        for line in &self.steps {
            links.extend(match &line.step {
                Step::Links(_, ways) => grudges::split(&nodes(&ways.from)?, &nodes(&ways.to)?),
                Step::Isolate(side) => grudges::split(&nodes(side)?, &Group::All.possible_nodes(roles)),
                _ => continue,
            });
        }
        (!links.is_empty()).then_some(links)
    }

    /// Whether it needs [`Self::leaves_service`], because counting the harmed nodes is not enough.
    pub(crate) fn depends_on_names(&self, roles: &Roles) -> bool {
        !roles.is_uniform() || !self.places.is_empty()
    }

    /// Whether the system could serve if all changes were active at once, each name stood for other nodes, and
    /// those in `absent` were down as well.
    pub(crate) fn leaves_service(&self, roles: &Roles, absent: &[NodeId]) -> bool {
        let all = Group::All.possible_nodes(roles);
        let mut taken = [&self.named_nodes(roles), absent].concat();
        let mut names: BTreeMap<&String, Vec<NodeId>> = BTreeMap::new();
        let mut down = absent.to_vec();
        let mut cut: Vec<Link> = Vec::new();

        for line in &self.steps {
            for name in line.step.gives() {
                let among = match &line.step {
                    Step::PickAmong { place, .. } => nodes_named(place, roles),
                    _ => line.role(roles).map(|role| role.nodes.clone()).unwrap_or_default(),
                };
                let mut free = among.iter().filter(|node| !taken.contains(node)).cloned();
                let nodes: Vec<NodeId> = match line.step {
                    Step::Others(_) => free.collect(),
                    _ => free.next().or(among.last().cloned()).into_iter().collect(),
                };
                taken.extend(nodes.clone());
                names.insert(name, nodes);
            }

            let of_name =
                |name: &String| names.get(name).cloned().unwrap_or_else(|| nodes_named(name, roles));
            let nodes = |side: &[String]| -> Vec<NodeId> { side.iter().flat_map(of_name).collect() };
            match &line.step {
                Step::Process(ProcessChange::Start | ProcessChange::TryStart | ProcessChange::Resume, _) => {}
                Step::Elect(_) => return false,
                Step::Process(_, side) => down.extend(nodes(side)),
                Step::Inject(fault, side) if fault.kind() == Kind::DiskError => down.extend(nodes(side)),
                Step::Members(change) => down.extend(of_name(&change.node)),
                Step::Isolate(side) => {
                    cut.extend(nodes(side).iter().flat_map(|node| grudges::isolate(node, &all)))
                }
                Step::Links(LinkChange::Cut, ways) => {
                    cut.extend(grudges::split(&nodes(&ways.from), &nodes(&ways.to)))
                }
                _ => {}
            }
        }
        quorum::serves(roles, &|node| !down.contains(node), &|link| cut.contains(link))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::aim::tests::stack;

    #[test]
    fn wrong_name_is_reported_with_its_line() {
        let mistake = |step: &str| {
            let script = Script::parse("", &format!("kill api1\n\n{step}")).unwrap();
            let (line, why) = script.check_places(&stack(), &|role| role.name == "db").unwrap_err();
            format!("{line}: {why}\n")
        };
        let steps = [
            "cut api -> dbs",
            "kill db.leader",
            "others of db1 as R",
            "remove db",
            "wait leader of api as L",
            "power worker",
        ];
        expect_test::expect![[r#"
            3: `cut api -> dbs`: `dbs` is not a role or a node; expected one of db, api, worker, db1, db2, db3, api1, api2, worker1
            3: `kill db.leader`: `db.leader` can change; give it a name with `wait leader as L` or `wait leader of ROLE as L`
            3: `others of db1 as R`: `db1` is not a role
            3: `remove db`: `db` has several nodes; name one of them
            3: `wait leader of api as L`: `api` reports no leader (see [status])
            3: `power worker`: `worker` keeps no data
        "#]].assert_eq(&steps.map(mistake).concat());
    }

    #[test]
    fn service_is_left_if_every_needed_role_keeps_enough_nodes() {
        for (text, is_left) in [
            ("kill worker; kill n1; wait leader of db as L; isolate L", true),
            ("kill api", false),
            ("kill db1; wait leader of db as L; pause L", false),
            ("pick db1 as A; kill A; start A; kill db1", true),
            ("cut api -> db", false),
            ("cut worker -> db", true),
        ] {
            assert_eq!(Script::parse("", text).unwrap().leaves_service(&stack(), &[]), is_left, "{text}");
        }
    }
}
