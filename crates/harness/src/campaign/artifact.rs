//! Makes the published copy of a run. It changes nothing in the original.
//!
//! Every file is searched for the run's secrets and [private values](crate::perform::private_values). Logs and records hide them, and the
//! pages are rendered again from these. Data, histories and the user's files are withheld whole, because a changed one would mislead.
//!
//! GitHub refuses a whole artifact if one path has one of [`REFUSED`], and replaces links by what they point to. Such files get
//! another name. The data of a crash finding has to stay as it is, so there they are packed into `files.tar`, which `start.sh`
//! unpacks.

mod hiding;
#[cfg(test)]
mod tests;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use history::RunPaths;
use internal::lists::distinct;
use machine::disk::tree;
use walkdir::{DirEntry, WalkDir};

use crate::perform::private_values::PrivateValues;
use crate::perform::survey::{self, Survey};
use crate::store::redact::names::is_distinctive;
use crate::store::system_files::{self, SystemFiles};
use crate::store::withheld::{self, Reason, Withheld};
use crate::store::{Record, private_keys};
use crate::{files, own_files, perform, print};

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

/// What becomes of a file that contains a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    /// It is rendered again.
    Rendered,
    /// JSON of shakedown, whose texts are changed.
    Record,
    /// It is withheld.
    Exact,
    /// It is changed if it is text, and else withheld.
    Other,
}

impl Content {
    /// `path` is relative to the run, or to its finding.
    fn of(path: &Path) -> Self {
        match Vec::from_iter(path.iter().map(|part| part.to_str().unwrap_or_default()))[..] {
            ["report.html" | "junit.xml" | "failure.md" | "metrics.json"] | ["plots", _] => Self::Rendered,
            [START_SCRIPT] | [system_files::FOLDER, ..] => Self::Exact,
            _ if withheld::is_history(path) => Self::Exact,
            [_] if path.extension().is_some_and(|end| end == "json" || end == "jsonl") => Self::Record,
            _ => Self::Other,
        }
    }
}

/// Copies a run to a folder that does not exist. `values` are those that its result has found. A run that cannot be searched gets only
/// a page that says so, because the rest of the report must not be lost with it.
pub(super) fn copy_run(from: &Path, to: &Path, values: &[String]) -> anyhow::Result<()> {
    if let Err(error) = Publication::new(from, to, values).and_then(Publication::write) {
        let cause = print::with_causes(&error);
        print::notice("warning:", &format!("{} is not published: {cause}", from.display()));

        // The cause can name a file, and so a secret.
        let whole = Withheld { path: ".".to_owned(), reason: Reason::Unsearchable };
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
    private: Rc<PrivateValues>,
    /// What the run itself has found.
    survey: Survey,
    /// Whether a secret of the run is known neither here nor by the survey.
    lacks_secrets: bool,
    system: Option<SystemFiles>,
    /// The names of the files of nodes that have the content of an untracked template.
    rendered_from_untracked: Vec<String>,
    /// Whether the source is a published copy too.
    is_repeated: bool,
    withheld: Vec<Withheld>,
    /// Whether the pages may show a value.
    needs_rendering: bool,
}

impl<'a> Publication<'a> {
    fn new(from: &'a Path, to: &'a Path, values: &[String]) -> anyhow::Result<Self> {
        let paths = RunPaths::new(from);
        let is_repeated = withheld::is_published(from);
        let survey = Survey::read(&paths)?;
        survey.iter().try_for_each(Survey::require_variables)?;

        let secrets = perform::stored_secrets(&paths);
        let lacks_secrets =
            secrets.is_err() && !is_repeated && !survey.as_ref().is_some_and(Survey::is_complete);
        let values = [values, &secrets.unwrap_or_default()].concat();

        let system = Record::read(&paths).ok().and_then(|record| record.files());
        let own = system
            .iter()
            .filter(|_| !is_repeated)
            .flat_map(|files| files.rendered_from_private(&files.kept(from)));
        let of_other_build = survey.iter().flat_map(|survey| survey.other_build.rendered.clone());
        let rendered_from_untracked = own.chain(of_other_build).collect();

        Ok(Self {
            from,
            to,
            private: Rc::new(PrivateValues::of_run_with(&paths, values)),
            survey: survey.unwrap_or_default(),
            lacks_secrets,
            system,
            rendered_from_untracked,
            is_repeated,
            withheld: withheld::read(from)?,
            needs_rendering: false,
        })
    }

    fn write(mut self) -> anyhow::Result<()> {
        files::create_folder(self.to)?;

        let mut rendered = Vec::new();
        for entry in survey::publishable(self.from) {
            let entry = entry?;
            let path = entry.path().strip_prefix(self.from)?;
            let folder = if entry.file_type().is_dir() { path } else { path.parent().unwrap_or(path) };

            if Content::of(path) == Content::Rendered && entry.file_type().is_file() {
                self.needs_rendering |= !self.is_repeated && self.objection(&entry).is_some();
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
            hiding::render(&original, &copy, &self.private)?;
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

    /// Why an entry cannot be published as it is.
    fn objection(&self, entry: &DirEntry) -> Option<Reason> {
        let path = entry.path().strip_prefix(self.from).unwrap_or(entry.path());
        if self.survey.has_secret(path) {
            return Some(Reason::Secret);
        }
        let is_rendered = self.rendered_from_untracked.iter().any(|name| name == files::name(path));
        if is_rendered && in_finding(path).starts_with("nodes") {
            return Some(Reason::Untracked);
        }
        if self.private.is_empty() && !self.survey.had_values {
            return None;
        }
        match survey::search(entry, &mut |block| self.private.occurs_in(block)) {
            Ok(is_found) => is_found.then_some(Reason::Secret),
            Err(_) => Some(Reason::Unsearchable),
        }
    }

    fn withhold(&mut self, path: &Path, reason: Reason) {
        // The name may have a secret that only the run knew.
        let outer = path.ancestors().filter(|outer| self.survey.has_secret_name(outer)).last();
        let mut path =
            outer.map_or(path.to_owned(), |outer| outer.with_file_name("…")).to_string_lossy().into_owned();

        self.private.replace("", &mut path, &|_| internal::text::REMOVED.to_owned());
        self.withheld.push(Withheld { path, reason });
    }

    /// Whether the name of an entry, or of a folder above it, has a value. shakedown has chosen the first name itself.
    fn has_private_name(&self, path: &Path) -> bool {
        let is_marked = |outer: &Path| self.survey.has_secret_name(outer);
        let names = PathBuf::from_iter(in_finding(path).iter().skip(1));
        path.ancestors().any(is_marked) || !self.private.parts_of(&names.to_string_lossy()).is_empty()
    }

    fn copy_entry(&mut self, entry: &DirEntry, path: &Path) -> anyhow::Result<()> {
        let inner = in_finding(path);
        let is_of_finding = inner != path;
        let target = self.to.join(if is_of_finding { path.to_owned() } else { accepted_path(path) });
        let kind = entry.file_type();

        if self.has_private_name(path) {
            self.needs_rendering = true;
            self.withhold(path, Reason::Secret);
        } else if kind.is_dir() {
            fs::create_dir_all(target)?;
        } else if kind.is_file() {
            if let Some(reason) = self.copy_file(entry, inner, &target)? {
                self.withhold(path, reason);
            }
        } else if kind.is_symlink() && is_of_finding && files::is_started_from(inner) {
            // `pack` moves it into the archive.
            match self.objection(entry) {
                None => symlink(entry.path().read_link()?, target)?,
                Some(reason) => self.withhold(path, reason),
            }
        }
        Ok(())
    }

    /// Returns what the copy lacks. `inner` is the path in the run, or in the finding.
    fn copy_file(&mut self, entry: &DirEntry, inner: &Path, target: &Path) -> anyhow::Result<Option<Reason>> {
        let source = entry.path();
        let content = Content::of(inner);
        if content == Content::Record {
            let changed = hiding::copy_record(source, target, &self.private)?;
            self.needs_rendering |= !changed.is_empty();

            let has_lost_option =
                inner == Path::new("run.json") && changed.iter().any(|name| hiding::is_option(name));
            return Ok(has_lost_option.then_some(Reason::HiddenOption));
        }

        let is_public =
            || self.is_repeated || self.system.as_ref().is_some_and(|files| files.is_public(inner));
        if inner.starts_with(system_files::FOLDER) && !is_public() {
            return Ok(Some(Reason::Untracked));
        }
        if private_keys::is_reachable(source) {
            self.needs_rendering = true;
            return Ok(Some(Reason::PrivateKey));
        }

        let Some(reason) = self.objection(entry) else {
            fs::copy(source, target)?;
            return Ok(None);
        };
        self.needs_rendering = true;

        // The run has removed its secrets from all text. So a marked file has one in a form that only this search finds.
        let is_marked = source.strip_prefix(self.from).is_ok_and(|path| self.survey.has_secret(path));
        if reason == Reason::Secret && content != Content::Exact && !is_marked && hiding::is_text(source)? {
            hiding::copy_text(source, target, &self.private)?;
            return Ok(None);
        }
        Ok(Some(reason))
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

        let objection = folders.iter().find_map(|folder| self.objection_to_data(folder));
        for folder in &folders {
            let path = folder.strip_prefix(self.from)?;
            match objection {
                Some(reason) => self.withhold(path, reason),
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

    fn objection_to_data(&self, folder: &Path) -> Option<Reason> {
        if self.lacks_secrets {
            return Some(Reason::Unsearchable);
        }

        let is_state = folder.ends_with(files::STATE_FOLDER);
        WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter().find_map(|entry| {
            let Ok(entry) = entry else { return Some(Reason::Unsearchable) };
            let is_file = entry.file_type().is_file();
            if is_file && private_keys::is_reachable(entry.path()) {
                return Some(Reason::PrivateKey);
            }

            // The search knows a binary key of `{state}` only as it is printed.
            if is_file && is_state && perform::private_values::has_values(entry.path()) {
                return Some(Reason::Secret);
            }
            let path = entry.path().strip_prefix(self.from).ok()?;
            self.survey.has_secret_name(path).then_some(Reason::Secret).or_else(|| self.objection(&entry))
        })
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

            let text = self.private.without(&fs::read(entry.path())?, is_distinctive);
            let mut text = String::from_utf8_lossy(&text).into_owned();
            if entry.path() == copy.report() {
                let sentences = distinct(self.withheld.iter().map(|one| format!("{one}.")));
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
