//! Makes the published copy of a run. It changes nothing in the original.
//!
//! Every file is searched for the run's secrets and [private values](crate::perform::private_values). Logs and records hide them, and the
//! pages are rendered again from these. Data, histories and the user's files are withheld whole, because a changed one would mislead, and
//! then nothing is quoted from them. [`rules`] decides that for each file.
//!
//! GitHub refuses a whole artifact if one path has one of [`REFUSED`], and replaces links by what they point to. Such files get
//! another name. The data of a crash finding has to stay as it is, so there they are packed into `files.tar`, which `start.sh`
//! unpacks.

mod hiding;
mod operations;
mod quotations;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use campaign::{RunResult, Summary};
use history::RunPaths;
use internal::lists::distinct;
use machine::disk::tree;
use walkdir::{DirEntry, WalkDir};

use self::rules::{Content, Fate, Rules};
use crate::perform::private_values::PrivateValues;
use crate::perform::private_values::environment::Passed;
use crate::perform::survey::{self, Survey};
use crate::store::redact::names::is_distinctive;
use crate::store::system_files;
use crate::store::withheld::{self, Cause, Reason, Withheld};
use crate::{files, own_files, print};

/// From `path-and-artifact-name-validation.ts` of actions/toolkit.
const REFUSED: [char; 9] = ['"', ':', '<', '>', '|', '*', '?', '\r', '\n'];

const FINDINGS: &str = "findings";
const ARCHIVE: &str = "files.tar";
const START_SCRIPT: &str = "start.sh";
/// The script of a finding that cannot be started.
const NO_START: &str = "#!/bin/sh\n\
    echo 'This published copy lacks files that the server starts from; see withheld.json of the run. Repeat the crash test.' >&2\n\
    exit 2\n";
/// The page of a run that is withheld as a whole.
const NO_REPORT: &str =
    "<!doctype html>\n<meta charset=\"utf-8\">\n<title>Withheld</title>\n<main>\n</main>\n";

/// Follows the list of withheld files if that names a variable.
const ADVICE: &str = "If a variable has no secret, add its name to `public_env` in the description.";

/// The parts of the texts of a result that a published copy hides. The machine that writes it may have neither the run nor its variables.
pub(super) fn private_parts(paths: &RunPaths, result: &RunResult) -> Vec<String> {
    let private = if result.outcome == checker::RunOutcome::Valid {
        PrivateValues::named(Vec::from_iter(Survey::read(paths).ok().flatten().unwrap_or_default().values))
    } else {
        let rules = Rules::new(&paths.dir, &[]);
        let quoted = rules.and_then(|rules| Ok(rules.quotations(&rules.fates()?)));
        PrivateValues::of_run_with(paths, quoted.unwrap_or_default())
    };
    distinct(reports::published::texts(result).iter().flat_map(|text| private.parts_of(text)))
}

/// A summary whose results also hide what only this process knows. Each run that has recorded its variables has done that itself.
pub(super) fn with_private_parts(summary: &Summary, directories: &[PathBuf]) -> Summary {
    let mut summary = summary.clone();
    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);

    for result in summary.runs.iter_mut().chain(compared).flat_map(|row| &mut row.result) {
        let places = directories.iter().filter_map(|path| Some(path.join(result.directory.as_ref()?)));
        let run = places.map(RunPaths::new).find(|run| run.dir.is_dir());

        if let Some(run) = run.filter(|run| matches!(Survey::passed_in(run), Passed::Any)) {
            let parts = private_parts(&run, result);
            result.private_values.extend(parts);
        }
    }
    summary
}

/// Copies a run to a folder that does not exist. `values` are those that its result has found. A run that cannot be searched gets only
/// a page that says so, because the rest of the report must not be lost with it.
pub(super) fn copy_run(from: &Path, to: &Path, values: &[String]) -> anyhow::Result<()> {
    if let Err(error) = Publication::new(from, to, values).and_then(Publication::write) {
        let cause = print::with_causes(&error);
        print::notice("warning:", &format!("{} is not published: {cause}", from.display()));

        // The cause can name a file, and so a secret.
        let whole = Cause::from(Reason::Unsearchable).of(".".to_owned());
        let sentence = "The run is withheld, because it cannot be searched for secrets. The log of the merge has the cause.";

        tree::remove(to)?;
        files::write(
            &RunPaths::new(to).report(),
            &reports::published::with_notice(NO_REPORT, &[sentence.to_owned()]),
        )?;
        withheld::write(to, vec![whole])?;
    }
    own_files::list_run(to)
}

struct Publication<'a> {
    from: &'a Path,
    to: &'a Path,
    rules: Rules,
    /// By the path of each file in the run.
    fates: BTreeMap<PathBuf, Fate>,
    /// The values of the rules, and the quotations from withheld files.
    hidden: Rc<PrivateValues>,
    withheld: Vec<Withheld>,
    /// Whether the pages may show a value.
    needs_rendering: bool,
}

impl<'a> Publication<'a> {
    fn new(from: &'a Path, to: &'a Path, values: &[String]) -> anyhow::Result<Self> {
        let rules = Rules::new(from, values)?;
        let fates = rules.fates()?;

        let quotations = rules.quotations(&fates);
        let needs_rendering = !quotations.is_empty();
        let hidden = rules.private_with(quotations);

        let withheld = withheld::read(from)?;
        Ok(Self { from, to, rules, fates: BTreeMap::from_iter(fates), hidden, withheld, needs_rendering })
    }

    fn write(mut self) -> anyhow::Result<()> {
        files::create_folder(self.to)?;

        let mut rendered = Vec::new();
        for entry in survey::publishable(self.from) {
            let entry = entry?;
            let path = entry.path().strip_prefix(self.from)?;
            let folder = if entry.file_type().is_dir() { path } else { path.parent().unwrap_or(path) };

            if Content::of(path) == Content::Rendered && entry.file_type().is_file() {
                self.needs_rendering |= !self.rules.is_repeated && self.rules.has_values(&entry);
                rendered.push(path.to_owned());
            } else if !is_data(folder) && path != Path::new(withheld::FILE) {
                self.copy_entry(&entry, path)?;
            }
        }
        for finding in distinct(files::folders(&self.from.join(FINDINGS))) {
            self.complete_finding(finding.strip_prefix(self.from)?)?;
        }

        let [original, copy] = [self.from, self.to].map(RunPaths::new);
        if self.needs_rendering {
            hiding::render(&original, &copy, &self.hidden)?;
        } else {
            for path in &rendered {
                let target = self.to.join(accepted_path(path));
                target.parent().map_or(Ok(()), fs::create_dir_all)?;
                fs::copy(self.from.join(path), target)?;
            }
        }
        self.finish_pages(&copy)?;
        withheld::write(self.to, distinct(self.withheld))
    }

    fn withhold(&mut self, path: &Path, cause: Cause) {
        self.withheld.push(cause.of(self.rules.listed(path)));
    }

    fn copy_entry(&mut self, entry: &DirEntry, path: &Path) -> anyhow::Result<()> {
        let inner = in_finding(path);
        let is_of_finding = inner != path;
        let target = self.to.join(if is_of_finding { path.to_owned() } else { accepted_path(path) });
        let kind = entry.file_type();

        if let Some(fate) = self.fates.remove(path) {
            self.copy_file(path, fate, &target)?;
        } else if let Some(cause) = self.rules.objection_to_name(path) {
            self.needs_rendering = true;
            self.withhold(path, cause);
        } else if kind.is_dir() {
            fs::create_dir_all(target)?;
        } else if kind.is_symlink() && is_of_finding && files::is_started_from(inner) {
            // `pack` moves it into the archive.
            match self.rules.objection(entry) {
                None => symlink(entry.path().read_link()?, target)?,
                Some(cause) => self.withhold(path, cause),
            }
        }
        Ok(())
    }

    fn copy_file(&mut self, path: &Path, fate: Fate, target: &Path) -> anyhow::Result<()> {
        let source = self.from.join(path);
        let inner = in_finding(path);

        match (fate, Content::of(inner)) {
            (Fate::Withheld(cause), _) => {
                // No page quotes the files of a description.
                self.needs_rendering |=
                    cause.reason != Reason::Untracked || !inner.starts_with(system_files::FOLDER);
                self.withhold(path, cause);
            }
            (_, Content::Record) => {
                let changed = hiding::copy_record(&source, target, &self.hidden)?;
                self.needs_rendering |= !changed.is_empty();

                if inner == Path::new("run.json") && changed.iter().any(|name| hiding::is_option(name)) {
                    self.withhold(path, self.rules.cause_of_hidden_option());
                }
            }
            (Fate::Changed, content) => {
                self.needs_rendering = true;
                match content {
                    Content::Operations => operations::copy(&source, target, &self.hidden)?,
                    _ => hiding::copy_text(&source, target, &self.hidden)?,
                }
            }

            // A text such as `run.log` can have a quotation.
            (Fate::Copied, Content::Other | Content::Rendered)
                if inner.iter().count() == 1 && hiding::is_text(&source)? =>
            {
                hiding::copy_text(&source, target, &self.hidden)?;
            }
            (Fate::Copied, _) => _ = fs::copy(source, target)?,
        }
        Ok(())
    }

    /// Adds the data of a finding, all of it or none.
    fn complete_finding(&mut self, finding: &Path) -> anyhow::Result<()> {
        let source = self.from.join(finding);
        let nodes = distinct(files::folders(&source.join("nodes")));
        let folders = nodes.iter().flat_map(|node| files::DATA_FOLDERS.map(|name| node.join(name)));
        let folders = folders.chain([source.join(files::STATE_FOLDER)]);
        let folders = Vec::from_iter(
            folders.filter(|folder| folder.symlink_metadata().is_ok_and(|found| found.is_dir())),
        );

        let objection = self.rules.objection_to_data(&folders);
        for folder in &folders {
            let path = folder.strip_prefix(self.from)?;
            match objection.clone() {
                Some(cause) => self.withhold(path, cause),
                None => tree::copy(folder, &self.to.join(path))?,
            }
        }

        // Without its data the server would start, and seem to have lost everything.
        let is_needed = |one: &Withheld| {
            let inner = Path::new(&one.path).strip_prefix(finding);
            inner.is_ok_and(|inner| {
                files::is_started_from(inner) || [START_SCRIPT, ARCHIVE].map(Path::new).contains(&inner)
            })
        };
        let copy = self.to.join(finding);
        if objection.is_some() || self.withheld.iter().any(is_needed) {
            files::write(&copy.join(START_SCRIPT), NO_START)?;
        }
        Ok(pack(&copy)?)
    }

    /// Searches the pages themselves, and adds the notice. An ordinary word there may be markup, so only the rendering can hide one.
    fn finish_pages(&self, copy: &RunPaths) -> anyhow::Result<()> {
        for entry in WalkDir::new(self.to).max_depth(2) {
            let entry = entry?;
            if !entry.file_type().is_file()
                || Content::of(entry.path().strip_prefix(self.to)?) != Content::Rendered
            {
                continue;
            }

            let text = self.hidden.without(&fs::read(entry.path())?, is_distinctive);
            let mut text = String::from_utf8_lossy(&text).into_owned();
            if entry.path() == copy.report() {
                let mut sentences = distinct(self.withheld.iter().map(|one| format!("{one}.")));
                sentences.extend(
                    self.withheld.iter().any(|one| !one.variables.is_empty()).then(|| ADVICE.to_owned()),
                );
                text = reports::published::with_notice(&text, &sentences);
            }
            files::write(entry.path(), &text)?;
        }
        Ok(())
    }
}

/// The path below its finding, or else in the run.
fn in_finding(path: &Path) -> &Path {
    let mut parts = path.components();
    if path.starts_with(FINDINGS) && parts.nth(1).is_some() { parts.as_path() } else { path }
}

/// Whether a folder of a run is in the data or the `{state}` of a finding.
fn is_data(path: &Path) -> bool {
    let inner = in_finding(path);
    let is_of_node =
        inner.iter().nth(2).is_some_and(|name| files::DATA_FOLDERS.iter().any(|data| name == *data));
    inner != path && (inner.starts_with(files::STATE_FOLDER) || inner.starts_with("nodes") && is_of_node)
}

fn accepted_path(path: &Path) -> PathBuf {
    path.iter().map(accepted).collect()
}

/// The name with `%3A` for `:`, and so on.
fn accepted(name: &OsStr) -> OsString {
    let escaped =
        |c: char| if REFUSED.contains(&c) { format!("%{:02X}", u32::from(c)) } else { c.to_string() };
    name.to_string_lossy().chars().map(escaped).collect::<String>().into()
}

/// Moves the entries of a finding that an artifact would refuse or change into an archive.
fn pack(finding: &Path) -> io::Result<()> {
    let entries = tree::entries(finding)?;
    let is_packed = |path: &PathBuf, is_link: bool| is_link || accepted_path(path) != *path;
    let packed =
        Vec::from_iter(entries.iter().filter(|(path, metadata)| is_packed(path, metadata.is_symlink())));
    if packed.is_empty() {
        return Ok(());
    }

    let mut archive = tar::Builder::new(File::create(finding.join(ARCHIVE))?);
    archive.follow_symlinks(false);
    for (path, _) in &packed {
        archive.append_path_with_name(finding.join(path), path)?;
    }
    archive.finish()?;

    for (path, metadata) in packed.into_iter().rev() {
        let path = finding.join(path);
        if metadata.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) }?;
    }
    Ok(())
}
