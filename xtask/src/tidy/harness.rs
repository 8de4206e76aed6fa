//! House rules inside `harness`: its modules depend on each other in one direction, and only one file knows
//! the kinds of targets. Tests are exempt.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::source_paths::SourcePaths;

/// The upper modules, and which of them each may use. All other modules, such as `store`, are below them and
/// may use none, so that no rule can be bypassed through a third module.
const UPPER_MODULES: [(&str, &[&str]); 13] = [
    ("interrupts", &[]),
    ("plan", &[]),
    ("judge", &[]),
    ("recorder", &[]),
    ("cluster", &["plan", "recorder"]),
    ("load", &["plan", "recorder", "cluster"]),
    ("run", &["plan", "judge", "recorder", "cluster", "load"]),
    ("crash_test", &["plan", "judge", "recorder", "cluster", "load"]),
    ("try_client", &["plan", "recorder", "cluster", "load"]),
    ("check", &["judge", "perform"]),
    ("perform", &["interrupts", "plan", "judge", "cluster", "load", "run", "crash_test"]),
    ("shrink", &["plan"]),
    ("campaign", &["interrupts", "plan", "judge", "recorder", "cluster", "perform"]),
];
/// The crate of the command line, which may use all of them. The other rules treat it as one more module.
const CLI: &str = "cli";

/// The crates that start and control nodes, and the modules that may use them.
const NODE_CRATES: [&str; 3] = ["machine", "nemesis", "targets"];
const NODE_MODULES: [&str; 13] = [
    "own_files",
    "interrupts",
    "plan",
    "recorder",
    "cluster",
    "load",
    "run",
    "crash_test",
    "try_client",
    "perform",
    "shrink",
    "campaign",
    CLI,
];

/// The crate that renders, and the module that may not use it: no verdict depends on how it is shown.
const REPORTS_CRATE: &str = "reports";
const JUDGE: &str = "judge";

/// The file that builds targets.
const TARGET_BUILDER: &str = "plan/named.rs";

/// Checks those of the workspace's source files that belong to `harness` or `cli`.
pub(super) fn check(root: &Path, files: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let mut target_types = Vec::new();
    for file in files.iter().filter(|file| file.starts_with(root.join("targets/src"))) {
        target_types.extend(implementors(&crate::files::read(file)?));
    }

    let mut all = Vec::new();
    let is_test =
        |file: &Path| file.ends_with("tests.rs") || file.parent().is_some_and(|dir| dir.ends_with("tests"));
    for file in files.iter().filter(|file| !is_test(file)) {
        let shown = super::from_crate(root, file).to_string_lossy();
        let in_cli = shown.strip_prefix("cli/src/").map(|name| format!("{CLI}/{name}"));
        let Some(name) = shown.strip_prefix("harness/src/").or(in_cli.as_deref()) else { continue };

        for complaint in complaints(name, &crate::files::read(file)?, &target_types)? {
            all.push(format!("{shown}: {complaint} (see ARCHITECTURE.md)"));
        }
    }
    Ok(all)
}

/// The types for which a source file implements `Target`.
fn implementors(text: &str) -> impl Iterator<Item = String> {
    let headers = text.lines().filter_map(|line| line.strip_prefix("impl Target for "));
    headers.filter_map(|header| header.split([' ', '<']).next()).map(str::to_owned)
}

/// `file` is relative to `harness/src`.
fn complaints(file: &str, text: &str, target_types: &[String]) -> anyhow::Result<BTreeSet<String>> {
    let source = SourcePaths::parse(file, text)?;
    let module = source.module;

    let mut complaints = BTreeSet::new();
    for path in &source.paths {
        if let Some(used) = source.root_item(path).filter(|used| !may_use(module, used)) {
            complaints.insert(format!("{module} may not use {used}"));
        }

        let reaches_nodes = NODE_CRATES.contains(&path[0].as_str()) && !NODE_MODULES.contains(&module);
        let reaches_reports = path[0] == REPORTS_CRATE && module == JUDGE;
        if reaches_nodes || reaches_reports {
            complaints.insert(format!("{module} may not use the crate {}", path[0]));
        }

        // Later segments are variants or functions, as in `Command::Maelstrom`.
        let named_type = path.iter().find(|segment| segment.starts_with(char::is_uppercase));
        if let Some(name) = named_type.filter(|name| target_types.contains(name) && file != TARGET_BUILDER) {
            complaints.insert(format!("only {TARGET_BUILDER} may name the target type {name}"));
        }
    }
    Ok(complaints)
}

fn may_use(module: &str, used: &str) -> bool {
    let is_upper = UPPER_MODULES.iter().any(|(name, _)| *name == used);
    let is_allowed = UPPER_MODULES.iter().any(|(name, allowed)| *name == module && allowed.contains(&used));
    !is_upper || is_allowed || module == used || module == CLI
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(file: &str, text: &str) -> Vec<String> {
        let types: Vec<String> = implementors("impl Target for Raft {").collect();
        complaints(file, text, &types).unwrap().into_iter().collect()
    }

    #[test]
    fn use_against_the_direction_is_seen() {
        for (file, text, complaint) in [
            ("judge.rs", "use crate::plan::Plan;", "judge may not use plan"),
            ("judge/a.rs", "use crate::{exit, run::{self, logs}};", "judge may not use run"),
            ("cluster/a.rs", "use crate::run::execute;", "cluster may not use run"),
            ("crash_test.rs", "use super::run::execute;", "crash_test may not use run"),
            ("judge/a.rs", "use crate::check::Reading;", "judge may not use check"),
            ("plan/a.rs", "fn f() { print!(\"{}\", super::super::judge::A) }", "plan may not use judge"),
            ("store/mod.rs", "#[cfg(test)] mod tests; use super::plan;", "store may not use plan"),
            ("judge.rs", "use machine::procfs;", "judge may not use the crate machine"),
            ("judge.rs", "use nemesis::Kind;", "judge may not use the crate nemesis"),
            ("judge/a.rs", "fn f() { reports::summary() }", "judge may not use the crate reports"),
            ("logs.rs", "fn f(a: targets::Node) {}", "logs may not use the crate targets"),
            ("run/a.rs", "use targets::raft::Raft as R;", "only plan/named.rs may name the target type Raft"),
        ] {
            assert_eq!(found(file, text), [complaint], "{text}");
        }
    }

    #[test]
    fn allowed_uses_tests_and_prose_pass() {
        for (file, text) in [
            ("run/mod.rs", "use crate::{judge, plan, store}; use nemesis::Kind;"),
            ("judge/a.rs", "use super::run; fn f(nemesis: A) {}"),
            ("judge.rs", "/// [`crate::plan`]\nconst A: &str = \"crate::run\";"),
            ("store.rs", "#[cfg(test)] mod tests { use crate::plan; use targets::raft::Raft; }"),
            ("plan/named.rs", "use targets::raft::Raft;"),
            ("cli/mod.rs", "const A: Command = Command::Raft;"),
        ] {
            assert_eq!(found(file, text), [""; 0], "{text}");
        }
    }
}
