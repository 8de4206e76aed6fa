//! `private.json`: where a run of a campaign has values of its environment. The step that publishes the run may lack the variables.
//!
//! It also has what the description of a baseline shows, whose checkout may be gone by then. The file is never published.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::ensure;
use history::RunPaths;
use serde::{Deserialize, Serialize};
use walkdir::{DirEntry, WalkDir};

use super::private_values::{self, PrivateValues, content};
use crate::plan::upgrade::TwoBuilds;
use crate::plan::{Plan, build_digest};
use crate::store::{read_json, withheld, write_json};
use crate::{digest, files};

pub(crate) const FILE: &str = "private.json";
const SCHEMA: u32 = 1;

/// The entries of a run that no report needs. Those of a crash test remain only after a kill.
const UNPUBLISHED: [&str; 6] = [files::STATE_FOLDER, "jobs", "finding", "assertions.incoming", "lock", FILE];

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    schema: u32,
    /// The variables whose values look like secrets; `None` when the run has been searched.
    unsearched: Option<Vec<String>>,
    /// Whether there was anything to search for.
    pub(crate) had_values: bool,
    /// These values, as the files have them.
    pub(crate) values: BTreeSet<String>,
    /// The digests of the paths of the files that keep a secret of the run.
    files: BTreeSet<String>,
    /// The same for the entries that have one in their name.
    names: BTreeSet<String>,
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
        let unsearched = Some(private_values::inherited().map(|(name, _)| name).collect());
        let other_build = builds.map(|builds| OtherBuild::of(plan, builds)).transpose()?.unwrap_or_default();
        write_json(
            &paths.dir.join(FILE),
            &Self { schema: SCHEMA, unsearched, other_build, ..Self::default() },
        )
    }

    /// `None` if the run belongs to no campaign, or is a published copy.
    pub(crate) fn read(paths: &RunPaths) -> anyhow::Result<Option<Self>> {
        let file = paths.dir.join(FILE);
        file.exists().then(|| read_json(&file)).transpose()
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.unsearched.is_none()
    }

    /// `path` is relative to the run directory.
    pub(crate) fn has_secret(&self, path: &Path) -> bool {
        self.files.contains(&key(path))
    }

    pub(crate) fn has_secret_name(&self, path: &Path) -> bool {
        self.names.contains(&key(path))
    }

    /// Fails if this process cannot know a value that the run may contain.
    pub(crate) fn require_variables(&self) -> anyhow::Result<()> {
        let unset = self.unsearched.iter().flatten().filter(|name| std::env::var_os(name).is_none());
        let unset = Vec::from_iter(unset.map(String::as_str)).join(", ");
        ensure!(unset.is_empty(), "it may contain the values of variables that are not set here: {unset}");
        Ok(())
    }

    /// Searches a run from whose logs its `secrets` have been removed.
    pub(crate) fn complete(paths: &RunPaths, secrets: &[&str]) -> anyhow::Result<()> {
        let Some(begun) = Self::read(paths)? else { return Ok(()) };
        begun.require_variables()?;

        let inherited = PrivateValues::of_environment();
        let declared = PrivateValues::named(secrets.iter().map(|secret| (*secret).to_owned()).collect());
        let had_values = !inherited.is_empty() || !declared.is_empty();
        let mut survey =
            Self { schema: SCHEMA, had_values, other_build: begun.other_build, ..Self::default() };

        // What cannot be read is withheld in any case.
        for entry in publishable(&paths.dir).take_while(|_| had_values).flatten() {
            let path = entry.path().strip_prefix(&paths.dir)?;
            let mut has_secret = false;

            // The records of a run keep a secret that could occur by chance, and its pages quote them.
            let is_record = entry.depth() == 1 || withheld::is_history(path);
            let _unreadable = search(&entry, &mut |block| {
                let of_run = declared.parts_in(block);
                has_secret |= !of_run.is_empty();
                survey.values.extend(of_run.into_iter().filter(|_| is_record));

                // No other secret of the run may be stored.
                survey.values.extend(
                    inherited.parts_in(block).into_iter().filter(|part| !declared.occurs_in(part.as_bytes())),
                );
                false
            });
            survey.files.extend(has_secret.then(|| key(path)));

            // shakedown has chosen the first names.
            let has_secret_name = entry.depth() > 1 && !declared.parts_of(files::name(path)).is_empty();
            survey.names.extend(has_secret_name.then(|| key(path)));
        }

        // Records are searched without the escapes of JSON.
        let unescaped = survey.values.iter().flat_map(|part| serde_json::from_str(&format!("\"{part}\"")));
        let unescaped: Vec<String> = unescaped.collect();
        survey.values.extend(unescaped);
        write_json(&paths.dir.join(FILE), &survey)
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
