//! The second build of a run, and the upgrade between the two.
//!
//! With `--upgrade-to` the tested build is the old one, and the upgrade is a fault like others. With `--baseline` it is the new
//! one, and the run has one upgrade, which begins before all other faults and is never undone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use campaign::{Differences, RoleChange};
use history::{NodeId, Roles};
use targets::system::is_description;
use targets::{Executable, Node, Target, Transport, by_role};

use super::binary::Binaries;
pub(crate) use super::code::OwnCode;
use super::differences::{self, ComparedRoles};
use super::{Named, NodeCounts, Plan, containers};
use crate::exit::usage;
use crate::spelling;

/// The values of `--binary` and `--image` that choose a build.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct BuildOptions {
    pub(crate) binary: Option<PathBuf>,
    pub(crate) image: Option<String>,
}

#[derive(Debug, Clone)]
pub(crate) struct Build {
    pub(crate) target: Named<dyn Target>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) binaries: Binaries,
}

#[derive(Debug)]
pub(crate) struct TwoBuilds {
    pub(crate) old: Build,
    pub(crate) new: Build,
    /// The nodes and jobs that get the new build.
    pub(crate) upgraded: Vec<NodeId>,
    /// The code by which the old and the new build of their roles are known.
    pub(crate) code: BTreeMap<String, [OwnCode; 2]>,
    pub(crate) differences: Differences,
    /// The roles in which the comparison has found no difference, also if `differences` does not list them.
    pub(crate) unchanged: Vec<String>,
    /// The jobs that have no change apart from the code of the application.
    pub(crate) same_jobs: Vec<String>,
    /// Whether each build has a description of its own.
    pub(crate) are_checkouts: bool,
}

impl Build {
    pub(crate) fn nodes_and_jobs(&self) -> Vec<Node> {
        [self.nodes.clone(), self.target.jobs()].concat()
    }

    /// One of its nodes or jobs.
    pub(crate) fn node(&self, id: &NodeId) -> Option<Node> {
        self.nodes_and_jobs().into_iter().find(|node| node.id == *id)
    }

    pub(crate) fn roles(&self) -> Roles {
        self.target.roles(&self.nodes)
    }

    pub(crate) fn part_of(&self, node: &Node) -> &dyn Target {
        self.target.part(&node.role).unwrap_or(&*self.target)
    }

    /// The file, folder or image that a node runs.
    pub(crate) fn path_of(&self, node: &Node) -> PathBuf {
        let program = || self.binaries.of_nodes[&node.id].clone();
        self.part_of(node).configuration().server_path().unwrap_or_else(program)
    }
}

impl TwoBuilds {
    /// `None` if the plan has only its own build.
    pub(super) fn of(plan: &Plan, binaries: &Binaries) -> anyhow::Result<Option<Self>> {
        let (option, named) = match (&plan.options.baseline, &plan.upgrade_to) {
            (Some(baseline), _) => ("--baseline", baseline),
            (None, Some(newer)) => ("--upgrade-to", newer),
            (None, None) => return Ok(None),
        };

        let own =
            Build { target: plan.target.clone(), nodes: plan.nodes.clone(), binaries: binaries.clone() };
        let other = plan.other_build(named, option)?;
        let is_baseline = plan.options.baseline.is_some();
        let (old, new) = if is_baseline { (other, own) } else { (own, other) };

        let given = plan.options.node_env.iter();
        let variables =
            Vec::from_iter(given.map(|given| (given.name().to_owned(), given.value().to_owned())));
        let ComparedRoles { mut differences, replaced, same_jobs, .. } =
            differences::compare([&old, &new], named, &variables);

        let unchanged = differences.roles.iter().filter(|(_, change)| **change == RoleChange::Unchanged);
        let unchanged = unchanged.map(|(role, _)| role.clone()).collect();

        // Only a run that is about the release needs the builds to differ.
        if plan.repeats_baseline() || !is_baseline || plan.is_bisected && !differences.lacks_migration() {
            differences =
                Differences { misplaced_code: differences.misplaced_code, ..Differences::default() };
        }

        // Without its migration, a correct build can lose data.
        let upgraded =
            if differences.lacks_migration() { Vec::new() } else { upgraded(&old, &new, &replaced) };

        let is_same =
            |one: &Build, other: &Build| one.nodes.iter().all(|node| other.node(&node.id).is_some());
        ensure!(
            is_baseline || is_same(&old, &new) && is_same(&new, &old),
            usage("--upgrade-to: the builds have different roles; test the new one with --baseline")
        );

        Ok(Some(Self {
            upgraded,
            code: replaced,
            differences,
            unchanged,
            same_jobs,
            are_checkouts: is_description(named),
            old,
            new,
        }))
    }

    /// The builds of the upgrade from a baseline to the build of a plan.
    pub(crate) fn with_baseline(plan: &Plan, named: &Path) -> anyhow::Result<Self> {
        let mut plan = Plan { upgrade_to: None, ..plan.clone() };
        plan.options.baseline = Some(named.to_owned());
        plan.labels.campaign = None;

        let own = Binaries::of_one_build(&plan, "--binary")?;
        Ok(Self::of(&plan, &own)?.expect("invariant: the plan has a baseline"))
    }

    /// Why the run cannot show that the upgrade works, as a sentence.
    pub(crate) fn lack(&self) -> Option<String> {
        self.differences.obstacle().map(|why| format!("The upgrade is not decided: {why}."))
    }

    /// What the upgrade leaves out, as a sentence.
    pub(crate) fn note(&self) -> Option<String> {
        let notes = self.differences.notes();
        (!notes.is_empty()).then(|| format!("The upgrade: {}.", notes.join("; ")))
    }

    /// Each description can name secrets that the other does not.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = &str> {
        [&self.old, &self.new].into_iter().flat_map(|build| build.target.configuration().secrets())
    }

    /// The nodes of the new build, and then those that only the old one has. Each is as it starts first, with the ports of both.
    pub(crate) fn all_nodes(&self) -> Vec<Node> {
        let first = |new: &Node| {
            let Some(mut old) = self.old.nodes.iter().find(|old| old.id == new.id).cloned() else {
                return new.clone();
            };
            if let (Transport::FixedPorts(ports), Some(later)) = (&mut old.transport, new.fixed_ports()) {
                ports.add(later);
            }
            old
        };
        let removed = self.old.nodes.iter().filter(|old| self.new.nodes.iter().all(|new| new.id != old.id));
        self.new.nodes.iter().map(first).chain(removed.cloned()).collect()
    }

    /// The jobs of the old build, and those that only the new one has.
    pub(crate) fn all_jobs(&self) -> Vec<Node> {
        let added = self.new.target.jobs().into_iter().filter(|job| self.old.node(&job.id).is_none());
        self.old.target.jobs().into_iter().chain(added).collect()
    }

    /// The roles of all nodes. The faults are those of the new description, and so spare the roles that it lacks.
    pub(crate) fn all_roles(&self) -> Roles {
        let mut all = self.new.roles().all().to_vec();
        for old in self.old.roles().all() {
            match all.iter_mut().find(|role| role.name == old.name) {
                Some(role) if role.nodes.len() < old.nodes.len() => role.nodes.clone_from(&old.nodes),
                Some(_) => {}
                None => {
                    let mut removed = old.clone();
                    removed.is_spared = true;
                    removed.has_spared_links = true;
                    all.push(removed);
                }
            }
        }
        Roles::new(all)
    }
}

impl Plan {
    /// A role as a system of its own; without a name, the main role.
    pub(super) fn part(&self, role: Option<&str>) -> &dyn Target {
        role.and_then(|role| self.target.part(role)).unwrap_or(&*self.target)
    }

    /// The options for a build that is named like the baseline. Roles that it does not name keep that of this plan.
    pub(crate) fn build_options(&self, named: &Path, option: &str) -> anyhow::Result<BuildOptions> {
        if is_description(named) {
            ensure!(named.is_file(), usage(format!("{} does not exist; check {option}", named.display())));
            return Ok(BuildOptions { binary: Some(named.to_owned()), image: None });
        }
        ensure!(
            !named.extension().is_some_and(|ending| ending == "yml" || ending == "yaml"),
            usage(format!(
                "{option}: name the description beside {}, which has the key `compose`",
                named.display()
            ))
        );

        let roles = Vec::from_iter(self.target.parts().into_iter().map(|(name, _)| name));
        let mut programs = self.binary.as_deref().map(by_role).unwrap_or_default();
        let mut images =
            self.options.image.as_deref().map(|value| by_role(value.as_ref())).unwrap_or_default();

        for (role, path) in by_role(named) {
            if let Some(unknown) = role.filter(|role| !roles.contains(role)) {
                return Err(usage(format!("{option}: {}", spelling::unknown("role", unknown, &roles, None))));
            }

            let is_image = matches!(self.part(role).provider().executable(), Executable::Image(_));
            ensure!(
                is_image || path.exists(),
                usage(format!("{} does not exist; check {option}", path.display()))
            );

            let builds = if is_image { &mut images } else { &mut programs };
            builds.retain(|(other, _)| *other != role.or(roles.first().copied()) && *other != role);
            builds.push((role, path));
        }
        Ok(BuildOptions { binary: joined(&programs).map(PathBuf::from), image: joined(&images) })
    }

    pub(crate) fn other_build(&self, named: &Path, option: &str) -> anyhow::Result<Build> {
        let BuildOptions { binary, image } = self.build_options(named, option)?;
        let wrong = |reason: String| usage(format!("{option}: {}", reason.trim_start_matches("--image: ")));

        let mut target = self.target.clone();
        if binary != self.binary {
            target = target.with_choice(self.options.setting.as_deref(), binary.as_deref()).map_err(wrong)?;
        }
        if is_description(named) {
            target = target.loaded(None, BTreeMap::new()).map_err(wrong)?;
        } else if image != self.options.image {
            // A name may have got another image since.
            let mut earlier = containers::image_ids(&*self.target);
            by_role(named).iter().for_each(|(_, name)| _ = earlier.remove(&*name.to_string_lossy()));
            target = target.loaded(image.as_deref(), earlier).map_err(wrong)?;
        }

        let nodes = NodeCounts::of(&self.roles(), self.nodes.len()).nodes(&*target).map_err(wrong)?;
        let plan = Self { target, nodes, binary, ..self.clone() };
        let binaries = Binaries::of_one_build(&plan, option)?;

        let inside = self.commands.as_ref().and_then(|commands| commands.inside.as_deref());
        if let Some(role) =
            inside.filter(|role| self.roles().named(role).is_some() && plan.roles().named(role).is_none())
        {
            return Err(wrong(format!(
                "the commands run inside the role `{role}`, which {} lacks",
                named.display()
            )));
        }
        let [own, other] = [self, &plan].map(|plan| plan.roles().serving_nodes().len());
        ensure!(
            own == other,
            wrong(format!("the clients connect to {own} nodes, but {} has {other}", named.display()))
        );
        Ok(Build { target: plan.target, nodes: plan.nodes, binaries })
    }
}

/// The nodes and jobs that get the new build, by the roles that are `replaced`.
fn upgraded(old: &Build, new: &Build, replaced: &BTreeMap<String, [OwnCode; 2]>) -> Vec<NodeId> {
    let (kept, added): (Vec<_>, Vec<_>) =
        new.nodes_and_jobs().into_iter().partition(|node| old.node(&node.id).is_some());
    let has_same_nodes =
        old.nodes.len() == new.nodes.len() && new.nodes.iter().all(|node| kept.contains(node));
    let restarts_any = new.nodes.iter().any(|node| replaced.contains_key(&node.role));
    let main = new.roles().serving_nodes();

    let is_upgraded = |node: &Node| match replaced.contains_key(&node.role) {
        true => true,
        // Other roles start and stop around a restart.
        false if !has_same_nodes => !restarts_any && main.contains(&node.id),
        // A build can be tested against itself.
        false => replaced.is_empty() && added.is_empty(),
    };
    let added_jobs = added.iter().filter(|job| !new.nodes.contains(job));
    kept.iter().filter(|node| is_upgraded(node)).chain(added_jobs).map(|node| node.id.clone()).collect()
}

fn joined(builds: &[(Option<&str>, &Path)]) -> Option<String> {
    let text = |(role, path): &(Option<&str>, &Path)| match role {
        Some(role) => format!("{role}={}", path.display()),
        None => path.display().to_string(),
    };
    (!builds.is_empty()).then(|| Vec::from_iter(builds.iter().map(text)).join(","))
}

/// The same builds, as a command in another directory has to name them.
pub(crate) fn anchored(builds: &Path) -> PathBuf {
    let absolute = |path: &Path| std::path::absolute(path).ok().filter(|path| path.exists());
    let each = Vec::from_iter(
        by_role(builds).into_iter().map(|(role, path)| (role, absolute(path).unwrap_or(path.into()))),
    );
    let each = Vec::from_iter(each.iter().map(|(role, path)| (*role, path.as_path())));
    joined(&each).unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn only_roles_with_another_build_are_upgraded() {
        let dir = tempfile::tempdir().unwrap();
        let roles = "command = ['true']\nrole.api = { port = 8001 }\nrole.worker = {}\nrole.db = { command = ['env'] }";
        let file = description(dir.path(), roles);
        let upgraded = |options: &str| {
            let plan = plan_of(&format!("{} --net=links --faults=none {options}", file.display()))?;
            let builds = Binaries::find(&plan)?.upgrade.unwrap();
            anyhow::Ok(Vec::from_iter(builds.upgraded.iter().map(ToString::to_string)).join(" "))
        };

        assert_eq!(upgraded("--baseline=/bin/sh").unwrap(), "api1 worker1");
        assert_eq!(upgraded("--baseline=db=/bin/sh").unwrap(), "db1");
        assert_eq!(upgraded("--binary=db=/bin/cat --baseline=worker=/bin/sh").unwrap(), "worker1");
        assert_eq!(
            upgraded("--baseline=bd=/bin/sh").unwrap_err().to_string().split(';').next(),
            Some("--baseline: unknown role `bd`")
        );
    }
}
