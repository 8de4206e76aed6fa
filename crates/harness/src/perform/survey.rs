//! `private.json`: where a run of a campaign has values of its environment. The step that publishes the run may lack the variables.
//!
//! It also has what the description of a baseline shows, whose checkout may be gone by then. The file is never published.

mod recipients;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::ensure;
use history::RunPaths;
use serde::{Deserialize, Serialize};
use walkdir::{DirEntry, WalkDir};

pub(crate) use self::recipients::Owners;
use self::recipients::Recipients;
use super::private_values::environment::{self, Environment, Passed};
use super::private_values::own_words::OwnWords;
use super::private_values::{self, PrivateValues, content};
use crate::plan::upgrade::TwoBuilds;
use crate::plan::{Plan, build_digest};
use crate::store::withheld::{self, Cause, Reason};
use crate::store::{read_json, write_json};
use crate::{digest, files};

pub(crate) const FILE: &str = "private.json";
const SCHEMA: u32 = 1;

/// The entries of a run that no report needs. Those of a crash test remain only after a kill.
const UNPUBLISHED: [&str; 6] = [files::STATE_FOLDER, "jobs", "finding", "assertions.incoming", "lock", FILE];

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    schema: u32,
    /// The variables that have private values; `None` when the run has been searched.
    unsearched: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) passed: Passed,
    /// `None` if the nodes got no secret from the environment or from a Compose file. Otherwise the variables that have these.
    #[serde(default)]
    pub(crate) secrets_of_nodes: Option<BTreeSet<String>>,
    /// Whether there was anything to search for.
    pub(crate) had_values: bool,
    /// These values, as the files have them.
    pub(crate) values: BTreeSet<String>,
    /// The digests of the paths of the files that keep a secret of the run.
    files: BTreeSet<String>,
    /// The same for the entries that have one in their name.
    names: BTreeSet<String>,
    /// The variables that have the secrets, by the entries of `values`, `files` and `names`.
    #[serde(default)]
    owners: BTreeMap<String, BTreeSet<String>>,
    #[serde(default)]
    pub(crate) other_build: OtherBuild,
}

/// What must not be published of the second build of an upgrade. A run keeps no copy of its files.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct OtherBuild {
    pub(crate) values: Vec<String>,
    /// The names of the files that its nodes get from untracked templates.
    pub(crate) rendered: Vec<String>,
}

impl OtherBuild {
    fn of(plan: &Plan, builds: &TwoBuilds) -> anyhow::Result<Self> {
        let other = if plan.options.baseline.is_some() { &builds.old } else { &builds.new };
        let files = build_digest::system_files(&*other.target)?.filter(|_| builds.are_checkouts);
        let Some(files) = files else { return Ok(Self::default()) };

        let originals = files.originals();
        let values = private_values::in_system(files.description(), &originals);
        Ok(Self { values, rendered: files.rendered_from_private(&originals) })
    }
}

impl Survey {
    /// Notes the variables first, because a run can be killed at any time.
    pub(super) fn begin(paths: &RunPaths, plan: &Plan, builds: Option<&TwoBuilds>) -> anyhow::Result<()> {
        let environment = Environment::of_run(paths);
        let Recipients { passed, secrets_of_nodes } = Recipients::of(paths, plan, builds, &environment);

        let unsearched =
            Some(environment.private(&passed).into_iter().map(|(one, _)| one.name.clone()).collect());
        let other_build = builds.map(|builds| OtherBuild::of(plan, builds)).transpose()?.unwrap_or_default();
        write_json(
            &paths.dir.join(FILE),
            &Self { schema: SCHEMA, unsearched, passed, secrets_of_nodes, other_build, ..Self::default() },
        )
    }

    /// The variables that a run may have values of. A published copy has none.
    pub(crate) fn passed_in(paths: &RunPaths) -> Passed {
        if withheld::is_published(&paths.dir) {
            return Passed::NONE;
        }
        Self::read(paths).ok().flatten().unwrap_or_default().passed
    }

    /// `None` if the run belongs to no campaign, or is a published copy.
    pub(crate) fn read(paths: &RunPaths) -> anyhow::Result<Option<Self>> {
        let file = paths.dir.join(FILE);
        file.exists().then(|| read_json(&file)).transpose()
    }

    /// Why a file keeps a secret of the run, if it does. `path` is relative to the run directory.
    pub(crate) fn secret_in(&self, path: &Path) -> Option<Cause> {
        self.cause(&self.files, path)
    }

    pub(crate) fn secret_in_name(&self, path: &Path) -> Option<Cause> {
        self.cause(&self.names, path)
    }

    fn cause(&self, marked: &BTreeSet<String>, path: &Path) -> Option<Cause> {
        let key = marked.get(&key(path))?;
        Some(Cause { reason: Reason::Secret, variables: self.owners.get(key).cloned().unwrap_or_default() })
    }

    /// The variable that has one of the values.
    pub(crate) fn owner(&self, value: &str) -> Option<&str> {
        let within = || self.owners.iter().find_map(|(known, names)| value.contains(known).then_some(names));
        self.owners.get(value).or_else(within)?.first().map(String::as_str)
    }

    /// Fails if this process cannot know a value that the run may contain.
    pub(crate) fn require_variables(&self) -> anyhow::Result<()> {
        let here = environment::variables();
        let is_known =
            |name: &&String| here.iter().any(|one| one.name == **name && !self.passed.differs(one));

        let unknown = self.unsearched.iter().flatten().filter(|name| !is_known(name));
        let unknown = Vec::from_iter(unknown.map(String::as_str)).join(", ");
        ensure!(
            unknown.is_empty(),
            "it may contain the values of variables that are not set here, or have other values: {unknown}"
        );
        Ok(())
    }

    /// Searches a run from whose logs its `secrets` have been removed.
    pub(crate) fn complete(paths: &RunPaths, secrets: &[&str]) -> anyhow::Result<()> {
        let Some(mut survey) = Self::read(paths)? else { return Ok(()) };
        survey.require_variables()?;

        let environment = Environment::of_run(paths);
        let search = Search {
            inherited: PrivateValues::of_variables(environment.private_values(&survey.passed)),
            declared: PrivateValues::of_variables(
                secrets.iter().map(|secret| (*secret).to_owned()).collect(),
            ),
            own_words: OwnWords::of_run(paths),
            owners: Owners::new(paths, &environment, &survey.passed),
        };
        survey.unsearched = None;
        survey.had_values |= !search.inherited.is_empty() || !search.declared.is_empty();

        // What cannot be read is withheld in any case.
        let had_values = survey.had_values;
        for entry in publishable(&paths.dir).take_while(|_| had_values).flatten() {
            survey.add(&entry, entry.path().strip_prefix(&paths.dir)?, &search);
        }
        write_json(&paths.dir.join(FILE), &survey)
    }

    fn add(&mut self, entry: &DirEntry, path: &Path, sought: &Search) {
        let Search { inherited, declared, own_words, .. } = sought;
        let mut of_run = BTreeSet::<String>::new();
        let mut values = BTreeSet::<String>::new();
        let _unreadable = search(entry, &mut |block| {
            of_run.extend(declared.parts_in(block));
            values.extend(inherited.parts_in(block));
            false
        });

        // A test can send a value to a node. What the node has logged, it may also have stored.
        if path.iter().any(|name| name == "nodes") {
            let logged = sought.variables(&values);
            if !logged.is_empty() {
                self.secrets_of_nodes.get_or_insert_default().extend(logged);
            }
        }

        if of_run.iter().any(|value| !own_words.has(value)) {
            self.files.insert(key(path));
            self.owners.insert(key(path), sought.variables(&of_run));
        }

        // shakedown has chosen the first names.
        let in_name = if entry.depth() > 1 { declared.parts_of(files::name(path)) } else { Vec::new() };
        if in_name.iter().any(|value| !own_words.has(value)) {
            self.names.insert(key(path));
        }

        // The records of a run keep a secret that could occur by chance, and its pages quote them. No other may be stored.
        let is_record = entry.depth() == 1 || withheld::is_history(path);
        values.retain(|part| !declared.occurs_in(part.as_bytes()));
        values.extend(of_run.into_iter().filter(|_| is_record));

        // Records are searched without the escapes of JSON.
        for value in values.into_iter().filter(|value| !own_words.has_long(value)) {
            let owner = sought.variables([&value]);
            let unescaped = serde_json::from_str::<String>(&format!("\"{value}\"")).ok();
            for form in [value].into_iter().chain(unescaped) {
                self.owners.insert(form.clone(), owner.clone());
                self.values.insert(form);
            }
        }
    }
}

struct Search {
    inherited: PrivateValues,
    /// The secrets of the run.
    declared: PrivateValues,
    own_words: OwnWords,
    owners: Owners,
}

impl Search {
    /// The variables that have these values.
    fn variables<'a>(&self, values: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
        let values = values.into_iter().filter(|value| !self.own_words.has(value));
        values.filter_map(|value| self.owners.of(value)).map(str::to_owned).collect()
    }
}

fn key(path: &Path) -> String {
    digest::of_texts([&*path.to_string_lossy()])
}

/// Everything of a run that a published copy can have, each folder before its contents. Only findings need the data of nodes.
pub(crate) fn publishable(run: &Path) -> impl Iterator<Item = Result<DirEntry, walkdir::Error>> + use<> {
    let findings = run.join("findings");
    WalkDir::new(run).min_depth(1).sort_by_file_name().into_iter().filter_entry(move |entry| {
        let name = files::name(entry.path());
        let is_data = entry.file_type().is_dir() && files::DATA_FOLDERS.contains(&name);
        let is_left_out = is_data || entry.depth() == 1 && UNPUBLISHED.contains(&name);
        !is_left_out || entry.path().starts_with(&findings)
    })
}

/// Whether `is_wanted` accepts the name of an entry, the target of a link, or a block of a file.
pub(crate) fn search(entry: &DirEntry, is_wanted: &mut dyn FnMut(&[u8]) -> bool) -> std::io::Result<bool> {
    if is_wanted(entry.file_name().as_encoded_bytes()) {
        return Ok(true);
    }
    if entry.file_type().is_symlink() {
        return Ok(is_wanted(entry.path().read_link()?.as_os_str().as_encoded_bytes()));
    }
    Ok(entry.file_type().is_file() && content::has_block(entry.path(), is_wanted)?)
}
