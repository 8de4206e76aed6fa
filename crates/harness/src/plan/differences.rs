//! Compares two builds role by role: their code, their images, and how their nodes start.

mod set_up;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use campaign::{Differences, RoleChange};
use images::MountSource;
use internal::lists::distinct;
use machine::process::version_words;
use targets::system::is_description;
use targets::{Launch, Node, NodeCommand, by_role};

use self::set_up::Changes;
use super::code::{Code, Entry, Installation, OwnCode, Roots};
use super::upgrade::Build;
use super::{HERE, version};

/// The result of the comparison.
#[derive(Debug, Default)]
pub(super) struct ComparedRoles {
    pub(super) differences: Differences,
    /// The roles that an upgrade restarts or runs again, with the code of the old and of the new build.
    pub(super) replaced: BTreeMap<String, [OwnCode; 2]>,
    /// See [`Changes::jobs_without_own_change`].
    pub(super) same_jobs: Vec<String>,
    changes: Changes,
}

/// One role in both builds. Each array has the old build first.
struct RolePair<'a> {
    builds: [&'a Build; 2],
    nodes: [Vec<Node>; 2],
    variables: &'a [(String, String)],
}

/// `named` is the value of the option that names the second build, and `variables` are those of `--node-env`.
pub(super) fn compare(builds: [&Build; 2], named: &Path, variables: &[(String, String)]) -> ComparedRoles {
    let all = builds.map(Build::nodes_and_jobs);
    let pair = |role: &String| {
        let nodes =
            all.each_ref().map(|nodes| nodes.iter().filter(|node| node.role == *role).cloned().collect());
        (role.clone(), RolePair { builds, nodes, variables })
    };
    let pairs = BTreeMap::from_iter(all.iter().flatten().map(|node| &node.role).map(pair));
    let seem_equal = |compared: &ComparedRoles| {
        compared.differences.are_none() && compared.differences.misplaced_code.is_none()
    };

    // The files that a program opens by itself are not known. They may be in the folder of its server, or show in its version.
    let mut compared = compare_pairs(&pairs, named, false);
    if seem_equal(&compared) && pairs.values().flat_map(RolePair::servers).any(|server| server.is_dir()) {
        compared = compare_pairs(&pairs, named, true);
    }
    if seem_equal(&compared) {
        compared.add_version(builds);
    }
    compared
}

fn compare_pairs(
    pairs: &BTreeMap<String, RolePair<'_>>,
    named: &Path,
    has_whole_server: bool,
) -> ComparedRoles {
    let mut compared = ComparedRoles::default();
    for (role, pair) in pairs {
        let change = match &pair.nodes {
            [old, _] if old.is_empty() => {
                compared.changes.add_new_role(pair);
                RoleChange::Added
            }
            [_, new] if new.is_empty() => RoleChange::Removed,
            _ if pair.is_reached_by(named) => compared.add(pair, is_description(named), has_whole_server),
            _ if pair.is_job(1) => RoleChange::UnreachedJob,
            _ => RoleChange::Unreached,
        };
        compared.differences.roles.insert(role.clone(), change);
    }
    compared.differences.changed_set_ups = compared.changes.passed_over();
    compared.same_jobs = compared.changes.jobs_without_own_change();
    compared
}

impl ComparedRoles {
    /// The main role has changed if its command `version` says so. Only its log can then prove a build.
    fn add_version(&mut self, builds: [&Build; 2]) {
        let printed = |build: &Build| {
            let command = build.target.version_command(&build.binaries.target);
            let text = command.and_then(|command| version::output_blocking(&command)).unwrap_or_default();
            BTreeSet::from_iter(version_words(&text).map(str::to_owned))
        };
        let [old, new] = builds.map(printed);
        if old.is_subset(&new) || new.is_subset(&old) {
            return;
        }

        let role = builds[1].target.parts().first().map_or("", |(main, _)| main).to_owned();
        self.replaced.entry(role.clone()).or_default().iter_mut().for_each(|code| code.needs_proof = true);
        self.differences.roles.insert(role, RoleChange::Changed);
    }

    fn add(&mut self, pair: &RolePair<'_>, is_checkout: bool, has_whole_server: bool) -> RoleChange {
        let [old_path, new_path] = pair.places(is_checkout);
        let roots = Roots::of(&old_path, &new_path);
        let code = [0, 1].map(|age| Code::of(&pair.entry(age, has_whole_server), roots[age].clone()));
        let [old, new] = &code;

        let own = Code::compare(&code);
        let starts = [0, 1].map(|age| pair.start(age, &roots[age]));
        let is_changed = own.iter().any(|code| !code.differing.is_empty()) || starts[0] != starts[1];
        self.changes.add_role(pair, &roots, &own[1], starts[0] != starts[1]);

        // A changed configuration must not hide that the program is the same.
        let programs = old.shared_programs(new).filter(|_| is_checkout && is_changed);
        let installation = LazyCell::new(|| Installation::of(&roots[0], &old_path));
        for (folder, name) in old.shared_packages(new).chain(programs) {
            add_package(&mut self.differences.shared_packages, folder, name);
            if is_checkout {
                for replaced in installation.replaced(folder, name) {
                    add_package(&mut self.differences.replaced_packages, folder, &replaced);
                }
            }
        }
        if self.differences.misplaced_code.is_none() && old_path != new_path {
            let misplaced = old.misplaced(new).or_else(|| new.misplaced(old));
            self.differences.misplaced_code = misplaced.map(|path| path.display().to_string());
        }

        // A program may load more than its command shows. So a role that knows its checkout gets the new one in any case,
        // unless it is spared: a stand-in may keep nothing across a restart.
        let knows_checkout =
            code.iter().any(Code::has_own_files) || starts[1].iter().any(|start| start.contains(HERE));
        if is_changed || !is_checkout || knows_checkout && !pair.is_spared() {
            self.replaced.insert(pair.nodes[0][0].role.clone(), own);
        }
        if is_changed { RoleChange::Changed } else { RoleChange::Unchanged }
    }
}

impl RolePair<'_> {
    /// Whether the option says what this role runs.
    fn is_reached_by(&self, named: &Path) -> bool {
        let [old, new] = [0, 1].map(|age| {
            let node = &self.nodes[age][0];
            (self.builds[age].path_of(node), node.container().map(|container| &container.image.id))
        });

        let role = &self.nodes[0][0].role;
        let is_main = self.builds[0].target.parts().first().is_none_or(|(main, _)| main == role);
        let is_named = |(name, path): (Option<&str>, &Path)| match name {
            Some(name) => name == role,
            None => is_main || resolved(path) == resolved(&old.0),
        };
        is_description(named) || old != new || by_role(named).into_iter().any(is_named)
    }

    fn is_job(&self, age: usize) -> bool {
        !self.builds[age].nodes.contains(&self.nodes[age][0])
    }

    fn is_spared(&self) -> bool {
        self.builds[1].roles().of(&self.nodes[1][0].id).is_some_and(|role| role.is_spared)
    }

    fn servers(&self) -> Vec<PathBuf> {
        let first =
            self.builds.iter().zip(&self.nodes).filter_map(|(build, nodes)| Some((build, nodes.first()?)));
        first.filter_map(|(build, node)| build.part_of(node).configuration().server_path()).collect()
    }

    /// The folders of the two descriptions, or the two servers.
    fn places(&self, is_checkout: bool) -> [PathBuf; 2] {
        [0, 1].map(|age| {
            let build = self.builds[age];
            let folder = build.target.configuration().folder_of_nodes().filter(|_| is_checkout);
            folder.map_or_else(|| resolved(&build.path_of(&self.nodes[age][0])), Path::to_owned)
        })
    }

    fn entry(&self, age: usize, has_whole_server: bool) -> Entry {
        let build = self.builds[age];
        let node = &self.nodes[age][0];
        let configuration = build.part_of(node).configuration();
        let NodeCommand { args, env, files, directory } = self.command(node);

        let containers = self.nodes[age].iter().filter_map(Node::container);
        let mounted =
            containers.flat_map(|container| &container.mounts).filter_map(|mount| match &mount.source {
                MountSource::Copy { path } => Some(path.clone()),
                _ => None,
            });
        let server = configuration.server_path().map(|path| resolved(&path));

        Entry {
            program: node.container().is_none().then(|| build.binaries.of_nodes[&node.id].clone()),
            arguments: args,
            texts: files.into_values().collect(),
            environment: env.into_iter().chain(self.variables.iter().cloned()).collect(),
            directory,
            here: configuration.folder_of_nodes().map(Path::to_owned),
            included: mounted.chain(server.clone().filter(|_| has_whole_server)).collect(),
            server,
            is_job: self.is_job(age),
        }
    }

    fn command(&self, node: &Node) -> NodeCommand {
        node.server.as_ref().map(|server| server.command(&self.launch(node))).unwrap_or_default()
    }

    /// A restart of a node in a made-up cluster, which is the same for both builds.
    fn launch(&self, node: &Node) -> Launch {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let placed = |node: &Node| (node.id.clone(), address);

        Launch {
            node: node.id.clone(),
            data: "node/data".into(),
            trace: "trace".into(),
            client_listen: address,
            peer_listen: address,
            peers: self.nodes.iter().flatten().map(placed).collect(),
            cluster: self.builds.iter().flat_map(|build| &build.nodes).map(placed).collect(),
            mutant: None,
            joins: None,
            contact: None,
            is_empty: false,
            loses_power: false,
            serves_commands: false,
            state: "state".into(),
            run: "run".into(),
        }
    }

    /// All that starts the nodes apart from the contents of files, without the place of the build.
    fn start(&self, age: usize, roots: &Roots) -> BTreeSet<String> {
        let of_node = |node: &Node| {
            let container = node.container().map(|container| {
                let targets = Vec::from_iter(container.mounts.iter().map(|mount| &mount.target));
                (
                    &container.image.id,
                    &container.entrypoint,
                    &container.environment,
                    &container.directory,
                    targets,
                )
            });
            let NodeCommand { args, env, files, directory } = self.command(node);
            placeless(format!("{} {args:?} {env:?} {files:?} {directory:?} {container:?}", node.id), roots)
        };
        self.nodes[age].iter().map(of_node).collect()
    }
}

/// A text without the places of the builds.
fn placeless(text: String, roots: &Roots) -> String {
    // The other place can begin with this one, or be named by both builds. The longer one is replaced first.
    let mut places = [&roots.own, &roots.other].map(|root| root.display().to_string());
    places.sort_by_key(|place| std::cmp::Reverse(place.len()));
    places.iter().fold(text, |text, place| text.replace(place, HERE))
}

fn add_package(by_folder: &mut BTreeMap<String, Vec<String>>, folder: &Path, name: &str) {
    let names = by_folder.entry(folder.display().to_string()).or_default();
    *names = distinct(names.drain(..).chain([name.to_owned()]));
}

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests;
