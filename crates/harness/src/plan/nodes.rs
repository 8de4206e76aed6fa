//! The options that count or name nodes, `--nodes` and `--clients`, for systems with and without roles.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use history::{NodeId, Roles};
use targets::{Node, Target};

/// The value of `--nodes`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeCounts {
    /// Those that serve clients; without roles, all.
    Main(usize),
    ByRole(BTreeMap<String, usize>),
}

impl NodeCounts {
    /// Those of a cluster with these roles and so many nodes in all.
    pub fn of(roles: &Roles, total: usize) -> Self {
        if roles.is_uniform() {
            return Self::Main(total);
        }
        Self::ByRole(roles.all().iter().map(|role| (role.name.clone(), role.nodes.len())).collect())
    }

    pub fn nodes(&self, target: &dyn Target) -> Result<Vec<Node>, String> {
        let counts = match self {
            Self::Main(count) => return target.nodes(Some(*count)),
            Self::ByRole(counts) => counts,
        };

        let without_roles = || Err(format!("`{}` has no roles; write a number", target.name()));
        let nodes = target.nodes_of_roles(counts).unwrap_or_else(without_roles);
        nodes.map_err(|reason| format!("--nodes {self}: {reason}"))
    }
}

impl FromStr for NodeCounts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains('=') {
            return usize::from_str(text).map(Self::Main).map_err(|error| error.to_string());
        }

        let mut counts = BTreeMap::new();
        for entry in text.split(',') {
            let parsed =
                entry.split_once('=').and_then(|(role, count)| Some((role, count.trim().parse().ok()?)));
            let (role, count) = parsed.ok_or("write a number, or numbers of roles such as `db=3,api=2`")?;
            if counts.insert(role.trim().to_owned(), count).is_some() {
                return Err(format!("the role `{role}` is there twice"));
            }
        }
        Ok(Self::ByRole(counts))
    }
}

impl fmt::Display for NodeCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Main(count) => write!(f, "{count}"),
            Self::ByRole(counts) => {
                let entries: Vec<String> =
                    counts.iter().map(|(role, count)| format!("{role}={count}")).collect();
                f.write_str(&entries.join(","))
            }
        }
    }
}

/// The names of the nodes that `--clients` means by nodes, by their role, or by aliases such as `n1`.
pub(super) fn client_names(typed: Vec<String>, roles: &Roles) -> Result<Vec<String>, String> {
    let Some(main) = roles.all().iter().find(|role| role.serves_clients && !role.name.is_empty()) else {
        return Ok(typed);
    };
    let serving: Vec<&str> = main.nodes.iter().map(|node| node.0.as_str()).collect();

    let mut names = Vec::new();
    for name in &typed {
        let is_meant = |(node, number): &(&&str, usize)| {
            [&main.name, **node, &NodeId::numbered(*number).0].contains(&name.as_str())
        };
        let meant: Vec<String> =
            serving.iter().zip(1..).filter(is_meant).map(|(node, _)| (*node).to_owned()).collect();
        if meant.is_empty() {
            return Err(format!("--clients {name}: the nodes that serve clients are {}", serving.join(", ")));
        }
        names.extend(meant);
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use history::RunPaths;
    use proptest::prelude::*;

    use super::*;
    use crate::plan::arguments::tests::{description, plan_of};
    use crate::plan::{Plan, build_digest};

    const ROLES: &str = "command = ['true']\nfaults = []\n\
                         role.db = { port = 5432 }\n\
                         role.api = { port = 8000, nodes = 2, after = ['db'] }";

    fn planned(folder: &tempfile::TempDir, options: &str) -> Result<Plan, String> {
        let file = description(folder.path(), ROLES);
        plan_of(&format!("{} --net links --seed 1 {options}", file.display()))
            .map_err(|error| error.to_string())
    }

    fn names(nodes: Vec<NodeId>) -> String {
        nodes.into_iter().map(|node| node.0).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn number_of_nodes_is_that_of_the_main_role_unless_roles_are_named() {
        let folder = tempfile::tempdir().unwrap();
        for (option, expected) in [
            ("", "db1 api1 api2"),
            ("--nodes 1", "db1 api1"),
            ("--nodes db=2", "db1 db2 api1 api2"),
            ("--nodes 16", "--nodes 16: all roles together can have at most 16 nodes"),
            ("--nodes db=0", "--nodes db=0: the role `db` needs at least 1 node"),
            ("--nodes apy=1", "--nodes apy=1: unknown role `apy`; did you mean `api`?"),
        ] {
            let found = planned(&folder, option).map_or_else(|error| error, |plan| names(plan.node_ids()));
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn clients_are_named_by_node_role_or_alias() {
        let folder = tempfile::tempdir().unwrap();
        for (name, expected) in [
            ("api2", "api2"),
            ("n1", "api1"),
            ("api", "api1 api2"),
            ("db1", "--clients db1: the nodes that serve clients are api1, api2"),
        ] {
            let plan = planned(&folder, &format!("--clients {name}"));
            assert_eq!(plan.map_or_else(|error| error, |plan| names(plan.client_nodes())), expected);
        }
    }

    #[test]
    fn sizes_of_roles_are_repeated_and_tell_plans_apart() {
        let folder = tempfile::tempdir().unwrap();
        let plan = planned(&folder, "--concurrency 4 --nodes db=2,api=1").unwrap();
        let usual = planned(&folder, "--concurrency 4").unwrap();

        assert_ne!(plan.id(&[]).unwrap(), usual.id(&[]).unwrap());
        assert!(plan.repro().contains("api=1,db=2"), "{}", plan.repro());

        let mut record = plan.to_record();
        record.origin.roles = plan.roles();
        record.set_files(build_digest::system_files(&*plan.target).unwrap().unwrap());
        assert_eq!(Plan::of_run(&record, &RunPaths::new("run")).unwrap().nodes, plan.nodes);
    }

    proptest! {
        #[test]
        fn counts_are_read_as_they_are_written(
            counts in prop::collection::btree_map("[a-z][a-z0-9-]{0,3}", 0..20_usize, 1..4),
        ) {
            let counts = NodeCounts::ByRole(counts);
            prop_assert_eq!(counts.to_string().parse(), Ok(counts));
        }
    }
}
