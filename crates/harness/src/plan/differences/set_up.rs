//! Finds the changed set-ups that an upgrade would pass over.
//!
//! A set-up prepares the data of a role before its first use: `init`, `schema`, the files in the arguments of a first start, and the
//! scripts that an image runs in an empty volume. An upgrade repeats none of them, so only a job can bring their change to old data.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use images::MountSource;
use targets::Launch;
use targets::search::find_in_path;

use super::{RolePair, placeless};
use crate::plan::code::{Code, Entry, OwnCode, Roots, SEARCH_VARIABLES, is_code, is_compiled};

/// The folder of these scripts, by the convention of the images of PostgreSQL, MySQL and MongoDB.
const IMAGE_SCRIPTS: &str = "/docker-entrypoint-initdb.d";

/// What the new build has changed in a set-up, or in the jobs.
#[derive(Debug, Default)]
struct Change {
    has_other_command: bool,
    /// Whether it runs a program of an image, and that is another one.
    has_other_image: bool,
    files: BTreeSet<PathBuf>,
}

/// The changes of all roles.
#[derive(Debug, Default)]
pub(super) struct Changes {
    set_ups: BTreeMap<String, Change>,
    /// `None` if the new build has no job.
    jobs: Option<Change>,
    /// The changed files of each job that has the same command in both builds.
    of_jobs: BTreeMap<String, BTreeSet<PathBuf>>,
    /// The changed code of the roles that keep running.
    application: BTreeSet<PathBuf>,
}

/// The set-up of a role in one build.
#[derive(Default)]
struct SetUp {
    /// Its commands, and the scripts that are written for it.
    texts: Vec<String>,
    /// The id of the image that has its program.
    image: Option<String>,
    entries: Vec<Entry>,
}

impl Changes {
    /// A new role runs its set-up in the upgrade.
    pub(super) fn add_new_role(&mut self, pair: &RolePair<'_>) {
        if pair.is_job(1) {
            self.jobs.get_or_insert_default().has_other_command = true;
        }
    }

    /// Adds a role that both builds have, with the code of the new one.
    pub(super) fn add_role(
        &mut self,
        pair: &RolePair<'_>,
        roots: &[Roots; 2],
        new: &OwnCode,
        has_other_start: bool,
    ) {
        if pair.is_job(1) {
            let jobs = self.jobs.get_or_insert_default();
            jobs.has_other_command |= has_other_start;
            jobs.files.extend(new.differing.iter().cloned());
            if !has_other_start {
                self.of_jobs.insert(pair.nodes[1][0].role.clone(), new.differing.iter().cloned().collect());
            }
            return;
        }

        self.application.extend(new.differing.iter().filter(|path| is_code(path)).cloned());
        self.set_ups.insert(pair.nodes[1][0].role.clone(), Change::of_set_up(pair, roots));
    }

    /// The jobs that have changed at most by the code of the application, as every command of its `manage.py` does in each release.
    pub(super) fn jobs_without_own_change(&self) -> Vec<String> {
        let jobs = self.of_jobs.iter().filter(|(_, files)| files.is_subset(&self.application));
        jobs.map(|(role, _)| role.clone()).collect()
    }

    /// The roles whose set-up has a change that no job stands in for.
    ///
    /// A set-up that uses the application changes with every release. If there is a job, such a change is taken for no migration.
    pub(super) fn passed_over(&self) -> BTreeSet<String> {
        let is_own = |path: &PathBuf| !self.application.contains(path);
        let is_passed_over = |set_up: &Change| match &self.jobs {
            None => set_up.has_other_command || set_up.has_other_image || !set_up.files.is_empty(),
            Some(jobs) if jobs.has_other_command || jobs.files.iter().any(is_own) => false,
            Some(_) => {
                set_up.has_other_command || set_up.files.iter().any(|path| is_own(path) && !is_compiled(path))
            }
        };
        self.set_ups
            .iter()
            .filter(|(_, set_up)| is_passed_over(set_up))
            .map(|(role, _)| role.clone())
            .collect()
    }
}

impl Change {
    fn of_set_up(pair: &RolePair<'_>, roots: &[Roots; 2]) -> Self {
        let [old, new] = [0, 1].map(|age| SetUp::of(pair, age, &roots[age]));

        // The first starts always have an entry, so a command without a counterpart shows in the texts.
        let mut files = BTreeSet::new();
        for (old_entry, new_entry) in old.entries.iter().zip(&new.entries) {
            let code = [Code::of(old_entry, roots[0].clone()), Code::of(new_entry, roots[1].clone())];
            let [_, own] = Code::compare(&code);
            files.extend(own.differing);
        }

        Self {
            has_other_command: new.texts.iter().any(|text| !old.texts.contains(text)),
            has_other_image: new.image.is_some() && new.image != old.image,
            files,
        }
    }
}

impl SetUp {
    fn of(pair: &RolePair<'_>, age: usize, roots: &Roots) -> Self {
        let node = &pair.nodes[age][0];
        let Some(server) = &node.server else { return Self::default() };
        let configuration = pair.builds[age].part_of(node).configuration();
        let launch = pair.launch(node);
        let restart = server.command(&launch);

        let first = server.command(&Launch { is_empty: true, ..pair.launch(node) });
        let of_first_start = first.args.iter().filter(|word| !restart.args.contains(word));
        let named = of_first_start.flat_map(|word| word.split('=')).map(PathBuf::from);

        let mounts = node.container().into_iter().flat_map(|container| &container.mounts);
        let mounted = mounts.filter_map(|mount| match &mount.source {
            MountSource::Copy { path } if mount.target.starts_with(IMAGE_SCRIPTS) => Some(path.clone()),
            _ => None,
        });
        let included = named.filter(|path| path.is_absolute() && path.is_file()).chain(mounted).collect();

        let written = restart.files.iter().filter(|(path, _)| path.starts_with(IMAGE_SCRIPTS));
        let mut set_up = Self {
            texts: written.map(|(_, text)| placeless(text.clone(), roots)).collect(),
            image: None,
            entries: vec![Entry { included, ..Entry::default() }],
        };

        // The `init` of a system that comes with shakedown only forms the cluster.
        let initialization = server.initialization(&launch).filter(|_| !configuration.is_shipped());
        for words in initialization.into_iter().chain(server.preparation(&launch)) {
            set_up.texts.push(placeless(format!("{words:?}"), roots));

            let container = node.container().filter(|container| container.own_command(&words).is_some());
            set_up.image = container.map(|container| container.image.id.clone());

            let here = configuration.folder_of_nodes();
            set_up.entries.push(Entry {
                program: find_in_path(&words[0]).filter(|_| container.is_none()),
                arguments: words[1..].to_vec(),
                environment: restart
                    .env
                    .clone()
                    .into_iter()
                    .filter(|(name, value)| is_meant(name, value, here))
                    .collect(),
                here: here.map(Path::to_owned),
                is_job: true,
                ..Entry::default()
            });
        }
        set_up
    }
}

/// A set-up gets all variables of its node. A search path or a folder of migrations may be meant for it, but hardly the whole build
/// or a single file.
fn is_meant(variable: &str, value: &str, here: Option<&Path>) -> bool {
    let path = Path::new(value);
    SEARCH_VARIABLES.contains(&variable) || path.is_absolute() && path.is_dir() && Some(path) != here
}
