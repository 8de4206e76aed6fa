//! Decides what becomes of each file of a run in its published copy. It writes nothing.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use history::RunPaths;
use internal::lists::distinct;
use targets::shipped::Shipped;
use walkdir::{DirEntry, WalkDir};

use super::{START_SCRIPT, hiding, in_finding, is_data, operations, quotations};
use crate::perform::private_values::environment::{Environment, Passed};
use crate::perform::private_values::own_words::OwnWords;
use crate::perform::private_values::{self, PrivateValues};
use crate::perform::survey::{self, Owners, Survey};
use crate::store::system_files::{self, SystemFiles};
use crate::store::withheld::{self, Cause, Reason};
use crate::store::{Record, private_keys};
use crate::{files, perform};

/// What becomes of a file that contains a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// It is rendered again.
    Rendered,
    /// JSON of shakedown, whose texts are changed.
    Record,
    /// It is changed if only its free text has the value, and else withheld.
    Operations,
    /// It is withheld.
    Exact,
    /// It is changed if it is text, and else withheld.
    Other,
}

impl Content {
    /// `path` is relative to the run, or to its finding.
    pub(super) fn of(path: &Path) -> Self {
        match Vec::from_iter(path.iter().map(|part| part.to_str().unwrap_or_default()))[..] {
            ["report.html" | "junit.xml" | "failure.md" | "metrics.json"] | ["plots", _] => Self::Rendered,
            [START_SCRIPT] | [system_files::FOLDER, ..] => Self::Exact,
            [_] if operations::is_file(path) => Self::Operations,
            _ if withheld::is_history(path) => Self::Exact,
            [_] if path.extension().is_some_and(|end| end == "json" || end == "jsonl") => Self::Record,
            _ => Self::Other,
        }
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Fate {
    Copied,
    /// It is copied without its values.
    Changed,
    Withheld(Cause),
}

pub(super) struct Rules {
    paths: RunPaths,
    /// The values that the run and this process know.
    private: Rc<PrivateValues>,
    /// Those of them that were not found in the run itself.
    given: Vec<String>,
    own_words: OwnWords,
    /// What the run itself has found.
    survey: Survey,
    owners: OnceCell<Owners>,
    /// Why the data of the nodes is withheld, whatever it contains.
    objection_to_nodes: Option<Cause>,
    system: Option<SystemFiles>,
    /// The names of the files of nodes that have the content of an untracked template.
    rendered_from_untracked: Vec<String>,
    /// Whether the source is a published copy too.
    pub(super) is_repeated: bool,
}

impl Rules {
    /// `values` are those that the result of the run has found.
    pub(super) fn new(run: &Path, values: &[String]) -> anyhow::Result<Self> {
        let paths = RunPaths::new(run);
        let is_repeated = withheld::is_published(run);
        let survey = Survey::read(&paths)?.unwrap_or_default();
        survey.require_variables()?;

        let secrets = perform::stored_secrets(&paths).ok();
        let values = [values, secrets.as_deref().unwrap_or_default()].concat();

        let system = Record::read(&paths).ok().and_then(|record| record.files());
        let own = system.iter().filter(|_| !is_repeated);
        let own = own.flat_map(|files| files.rendered_from_private(&files.kept(run)));
        let rendered_from_untracked = own.chain(survey.other_build.rendered.clone()).collect();

        let mut rules = Self {
            private: Rc::new(PrivateValues::of_run_with(&paths, values.clone())),
            given: values,
            own_words: OwnWords::of_run(&paths),
            paths,
            survey,
            owners: OnceCell::new(),
            objection_to_nodes: None,
            system,
            rendered_from_untracked,
            is_repeated,
        };
        rules.objection_to_nodes = rules.secrets_of_nodes(secrets.as_deref()).filter(|_| !is_repeated);
        Ok(rules)
    }

    /// A database compresses and encodes what it stores, so no search can show that it lacks a value. `declared` are the secrets of the
    /// run, if this process can know them.
    fn secrets_of_nodes(&self, declared: Option<&[String]>) -> Option<Cause> {
        if let Some(variables) = &self.survey.secrets_of_nodes {
            return Some(Cause { reason: Reason::SecretOfNodes, variables: variables.clone() });
        }

        let is_recorded = matches!(self.survey.passed, Passed::Only(_));
        if !is_recorded && declared.is_none_or(|secrets| !secrets.is_empty()) {
            return Some(Cause { reason: Reason::SecretOfNodes, ..self.cause(declared.unwrap_or_default()) });
        }

        let typed = Record::read(&self.paths).map(|record| private_values::typed(&self.paths, &record));
        let mut typed = typed.iter().flatten().chain(&self.survey.other_build.values);
        if typed.any(|value| !self.own_words.has(value)) {
            return Some(Reason::SecretOfNodes.into());
        }

        // Git does not track the templates of a shipped system either.
        let is_shipped =
            self.system.as_ref().is_some_and(|files| Shipped::of_path(files.description()).is_some());
        (!self.rendered_from_untracked.is_empty() && !is_shipped).then(|| Reason::SecretOfNodes.into())
    }

    /// The private values, and further ones.
    pub(super) fn private_with(&self, values: Vec<String>) -> Rc<PrivateValues> {
        if values.is_empty() {
            return Rc::clone(&self.private);
        }
        Rc::new(PrivateValues::of_run_with(&self.paths, [self.given.clone(), values].concat()))
    }

    pub(super) fn cause_of_hidden_option(&self) -> Cause {
        let record = std::fs::read(self.paths.dir.join("run.json")).unwrap_or_default();
        Cause { reason: Reason::HiddenOption, ..self.cause(&self.private.parts_in(&record)) }
    }

    fn relative<'a>(&self, entry: &'a DirEntry) -> &'a Path {
        entry.path().strip_prefix(&self.paths.dir).unwrap_or(entry.path())
    }

    /// The cause of withholding a file that has these values.
    fn cause(&self, values: &[String]) -> Cause {
        let here = self.owners.get_or_init(|| {
            Owners::new(&self.paths, &Environment::of_run(&self.paths), &Survey::passed_in(&self.paths))
        });
        let owner = |value: &String| self.survey.owner(value).or_else(|| here.of(value));
        Cause {
            reason: Reason::Secret,
            variables: values.iter().filter_map(owner).map(str::to_owned).collect(),
        }
    }

    /// The same, unless they are all words of shakedown's own.
    fn objection_to(&self, mut values: Vec<String>) -> Option<Cause> {
        values.retain(|value| !self.own_words.has(value));
        (!values.is_empty()).then(|| self.cause(&distinct(values)))
    }

    /// The values in an entry, up to the first block with one that withholds it. `None` if it cannot be searched.
    fn values_in(&self, entry: &DirEntry) -> Option<Vec<String>> {
        let mut found = BTreeSet::<String>::new();
        if !self.private.is_empty() || self.survey.had_values {
            let mut search = |block: &[u8]| {
                found.extend(self.private.parts_in(block));
                found.iter().any(|value| !self.own_words.has(value))
            };
            survey::search(entry, &mut search).ok()?;
        }
        Some(Vec::from_iter(found))
    }

    /// Why an entry is withheld, whatever a search finds in it. The run has removed its secrets from all text, so a file that it has
    /// marked has one in a form that cannot be removed here.
    fn marked(&self, path: &Path) -> Option<Cause> {
        let is_rendered = self.rendered_from_untracked.iter().any(|name| name == files::name(path));
        let is_untracked = is_rendered && in_finding(path).starts_with("nodes");
        self.survey.secret_in(path).or_else(|| is_untracked.then(|| Reason::Untracked.into()))
    }

    /// Why an entry cannot be published as it is.
    pub(super) fn objection(&self, entry: &DirEntry) -> Option<Cause> {
        self.marked(self.relative(entry)).or_else(|| match self.values_in(entry) {
            Some(values) => self.objection_to(values),
            None => Some(Reason::Unsearchable.into()),
        })
    }

    /// Whether a page may show a value, also one that withholds nothing.
    pub(super) fn has_values(&self, entry: &DirEntry) -> bool {
        self.marked(self.relative(entry)).is_some() || self.values_in(entry).is_none_or(|all| !all.is_empty())
    }

    /// Whether the name of an entry, or of a folder above it, has a value. shakedown has chosen the first name itself.
    pub(super) fn objection_to_name(&self, path: &Path) -> Option<Cause> {
        let names = PathBuf::from_iter(in_finding(path).iter().skip(1));
        let marked = path.ancestors().find_map(|outer| self.survey.secret_in_name(outer));
        marked.or_else(|| self.objection_to(self.private.parts_of(&names.to_string_lossy())))
    }

    /// A path as the list of withheld files has it. Its name may have a secret that only the run knew.
    pub(super) fn listed(&self, path: &Path) -> String {
        let outer = path.ancestors().filter(|outer| self.survey.secret_in_name(outer).is_some()).last();
        let path = outer.map_or(path.to_owned(), |outer| outer.with_file_name("…"));

        let mut path = path.to_string_lossy().into_owned();
        self.private.replace("", &mut path, &|_| internal::text::REMOVED.to_owned());
        path
    }

    /// The fate of a file that is neither a page nor in the data of a finding.
    pub(super) fn fate(&self, entry: &DirEntry) -> Fate {
        let path = self.relative(entry);
        let inner = in_finding(path);
        let content = Content::of(inner);
        if let Some(cause) = self.objection_to_name(path) {
            return Fate::Withheld(cause);
        }

        let is_public =
            || self.is_repeated || self.system.as_ref().is_some_and(|files| files.is_public(inner));
        match content {
            Content::Record => return Fate::Changed,
            Content::Operations => return self.fate_of_operations(entry),
            _ if inner.starts_with(system_files::FOLDER) && !is_public() => {
                return Fate::Withheld(Reason::Untracked.into());
            }
            _ if private_keys::is_reachable(entry.path()) => {
                return Fate::Withheld(Reason::PrivateKey.into());
            }
            _ => {}
        }

        if let Some(cause) = self.marked(path) {
            return Fate::Withheld(cause);
        }
        let Some(values) = self.values_in(entry) else { return Fate::Withheld(Reason::Unsearchable.into()) };
        if content != Content::Exact && !values.is_empty() && hiding::is_text(entry.path()).unwrap_or(false) {
            return Fate::Changed;
        }
        self.objection_to(values).map_or(Fate::Copied, Fate::Withheld)
    }

    /// The survey has all values of a history, so its mark is not needed.
    fn fate_of_operations(&self, entry: &DirEntry) -> Fate {
        if self.values_in(entry).is_some_and(|values| values.is_empty()) {
            return Fate::Copied;
        }
        match operations::compared_values(entry.path(), &self.private) {
            Ok(values) => self.objection_to(values).map_or(Fate::Changed, Fate::Withheld),
            Err(_) => Fate::Withheld(Reason::Unsearchable.into()),
        }
    }

    /// Why the data and the `{state}` of a finding are withheld.
    pub(super) fn objection_to_data(&self, folders: &[PathBuf]) -> Option<Cause> {
        let mut entries = folders.iter().flat_map(|folder| {
            let is_state = folder.ends_with(files::STATE_FOLDER);
            WalkDir::new(folder)
                .min_depth(1)
                .sort_by_file_name()
                .into_iter()
                .map(move |entry| (entry, is_state))
        });
        let objection = |(entry, is_state): (Result<DirEntry, walkdir::Error>, bool)| {
            let Ok(entry) = entry else { return Some(Reason::Unsearchable.into()) };
            let is_file = entry.file_type().is_file();
            if is_file && private_keys::is_reachable(entry.path()) {
                return Some(Reason::PrivateKey.into());
            }

            // The search knows a binary key of `{state}` only as it is printed.
            if is_file && is_state && private_values::has_values(entry.path()) {
                return Some(Reason::Secret.into());
            }
            self.survey.secret_in_name(self.relative(&entry)).or_else(|| self.objection(&entry))
        };
        let of_nodes = self.objection_to_nodes.clone().filter(|_| !folders.is_empty());
        of_nodes.or_else(|| entries.find_map(objection))
    }

    /// The files that have a fate, by their paths in the run.
    pub(super) fn fates(&self) -> anyhow::Result<Vec<(PathBuf, Fate)>> {
        let mut all = Vec::new();
        for entry in survey::publishable(&self.paths.dir) {
            let entry = entry?;
            let path = self.relative(&entry);
            let is_exempt = Content::of(path) == Content::Rendered || path == Path::new(withheld::FILE);

            if entry.file_type().is_file() && !is_exempt && !is_data(path.parent().unwrap_or(path)) {
                all.push((path.to_owned(), self.fate(&entry)));
            }
        }
        Ok(all)
    }

    /// What the records quote from withheld files.
    pub(super) fn quotations(&self, fates: &[(PathBuf, Fate)]) -> Vec<String> {
        let [mut records, mut withheld, mut published] = [const { Vec::new() }; 3];
        for (path, fate) in fates {
            let inner = in_finding(path);
            let is_withheld = matches!(fate, Fate::Withheld(_));
            let is_input = inner.starts_with(system_files::FOLDER)
                || ["run.json", START_SCRIPT].map(Path::new).contains(&inner);
            let is_record = inner.iter().count() == 1 && !withheld::is_history(inner);

            let list = match (is_withheld, is_input) {
                (true, true) => continue,
                (true, false) => &mut withheld,
                (false, false) if is_record => &mut records,
                (false, _) => &mut published,
            };
            list.push(self.paths.dir.join(path));
        }

        if withheld.is_empty() {
            return Vec::new();
        }
        let texts = distinct(records.iter().flat_map(|file| hiding::texts(file)));
        let mut quotations = quotations::find(&texts, &withheld, &published);
        quotations.retain(|text| !self.own_words.has(text));
        quotations
    }
}
