//! Finds out what a repeat of a run needs on another machine, besides the directory of the run.

use std::collections::BTreeSet;
use std::env;
use std::path::Path;
use std::sync::LazyLock;

use judge::origin::Needs;
use regex_lite::Regex;

use crate::files;
use crate::plan::about::ON_BASELINE;
use crate::plan::binary::Binaries;
use crate::plan::{Plan, build_digest, containers};
use crate::store::Record;
use crate::store::system_files::SystemFiles;

/// `suite` is the executable of shakedown.
pub(super) fn of(plan: &Plan, binaries: &Binaries, suite: &Path, record: &Record) -> Needs {
    let files = record.files();
    let tested = &*binaries.tested;

    // A published copy has only the files that git tracks.
    let is_published = plan.labels.campaign.is_some();
    let copies = files.iter().flat_map(|files| files.copied(is_published));
    let copies = BTreeSet::from_iter(copies.filter_map(|file| file.canonicalize().ok()));
    let server = tested.canonicalize().unwrap_or_else(|_| tested.to_owned());

    let needed = build_digest::own_files(&*plan.target);
    let is_own = needed.as_ref().is_some_and(|needed| needed.contains(&server));

    // Any other program in `PATH` may be a build of the project, and the reader's one of that name another.
    let is_described = files.is_some() && plan.binary.is_none();
    let has_server = tested == suite
        || is_described && (copies.contains(&server) || !is_own && build_digest::is_interpreter(tested));

    let lacks_files =
        needed.is_none_or(|needed| needed.iter().any(|file| *file != server && !copies.contains(file)));
    let is_baseline = plan.labels.about.iter().any(|(key, value)| (&**key, &**value) == ON_BASELINE);
    let checkout = lacks_files || is_baseline || !record.origin.roles.is_uniform() || uses_other_files(plan);

    Needs {
        checkout,
        is_baseline,
        server: (!has_server && containers::of_target(&*plan.target).is_empty())
            .then(|| files::name(tested).to_owned()),
        variables: variables(plan, files.as_ref()),
        commit: record.origin.about.get("commit").cloned(),
    }
}

/// Whether `rerun` would look for files that no run keeps.
fn uses_other_files(plan: &Plan) -> bool {
    let mut arguments = plan.nemesis.iter().filter_map(|fault| fault.argument());

    plan.commands.is_some()
        || plan.upgrade_to.is_some()
        || plan.options.baseline.is_some()
        || plan.target.key_prefix().is_some()
        || plan.target.configuration().is_shipped()
        || !containers::of_target(&*plan.target).is_empty()
        || arguments.any(|argument| Path::new(argument).is_file())
}

/// The variables of this environment that the description or the options name.
fn variables(plan: &Plan, files: Option<&SystemFiles>) -> Vec<String> {
    static PLACEHOLDER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\{env\.(\w+)\}").expect("invariant: the pattern is valid"));

    let texts = files
        .iter()
        .flat_map(|files| files.copied(false))
        .filter_map(|file| std::fs::read_to_string(file).ok());
    let mut names = BTreeSet::new();
    for text in texts.chain([plan.repro()]) {
        names.extend(PLACEHOLDER.captures_iter(&text).map(|found| found[1].to_owned()));
    }
    names.extend(plan.options.node_env.iter().map(ToString::to_string));

    let is_name = |name: &str| {
        !name.starts_with(|c: char| c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    names.into_iter().filter(|name| is_name(name) && env::var_os(name).is_some()).collect()
}
