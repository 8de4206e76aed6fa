//! House rules that a compiler does not check: layers, the doors for stored data, equal features, module documentation, long files,
//! unfinished marks, launch scripts, broken links, terms of the manual.

mod doors;
mod features;
mod harness;
mod launch_scripts;
mod nemesis;
mod source_paths;
mod terms;

use std::path::{Path, PathBuf};

use anyhow::ensure;

/// Files longer than this state the reason in their module documentation ("Long because …").
const LONG_FILE_LINES: usize = 600;

/// The crates that have a folder in the root, and the folder of all others.
const AT_ROOT: [&str; 8] =
    ["node", "nemesis", "workloads", "checker", "reports", "history", "targets", "xtask"];
const CRATES: &str = "crates";

/// Which crates of the workspace a crate may depend on. The arrows of ARCHITECTURE.md.
const LAYERS: [(&str, &[&str]); 17] = [
    ("internal", &[]),
    ("history", &["internal"]),
    ("images", &["internal"]),
    ("checker", &["internal", "history"]),
    ("workloads", &["internal", "history", "checker"]),
    ("targets", &["internal", "history", "images", "checker", "judge", "workloads"]),
    ("sites", &["internal"]),
    ("machine", &["internal", "history", "sites"]),
    ("nemesis", &["internal", "history", "machine", "sites"]),
    ("judge", &["internal", "history", "checker"]),
    ("campaign", &["internal", "history", "checker", "judge"]),
    ("reports", &["internal", "history", "checker", "judge", "campaign"]),
    ("node", &[]),
    ("liar", &[]),
    (
        "harness",
        &[
            "internal",
            "history",
            "images",
            "checker",
            "judge",
            "workloads",
            "targets",
            "machine",
            "nemesis",
            "campaign",
            "reports",
        ],
    ),
    (
        "cli",
        &[
            "internal",
            "history",
            "images",
            "checker",
            "judge",
            "workloads",
            "targets",
            "machine",
            "nemesis",
            "campaign",
            "reports",
            "harness",
            "liar",
        ],
    ),
    ("xtask", &["internal", "checker"]),
];

/// Crates that may not know a runtime or a network.
const PURE: [(&str, &[&str]); 7] = [
    ("internal", &["tokio", "reqwest", "rand"]),
    ("history", &["tokio", "reqwest", "rand"]),
    ("checker", &["tokio", "reqwest"]),
    ("judge", &["tokio", "reqwest", "rand"]),
    ("workloads", &["tokio", "reqwest"]),
    ("campaign", &["tokio", "reqwest"]),
    ("reports", &["tokio", "reqwest"]),
];

/// Checks every rule and lists everything that breaks one.
pub(crate) fn check(root: &Path) -> anyhow::Result<()> {
    let mut complaints = Vec::new();
    for (name, allowed) in LAYERS {
        complaints.extend(layer(root, name, allowed)?);
    }
    let mut files = Vec::new();
    for name in AT_ROOT.into_iter().chain([CRATES, "src", "tests", "bench"]) {
        collect(&root.join(name), "rs", &mut files)?;
    }
    for file in &files {
        let text = crate::files::read(file)?;
        complaints.extend(source(from_crate(root, file), &text));
    }

    complaints.extend(doors::check(root, &files)?);
    complaints.extend(harness::check(root, &files)?);
    complaints.extend(nemesis::check(root, &files)?);
    complaints.extend(launch_scripts::check(root)?);
    complaints.extend(features::check(&LAYERS.map(|(name, _)| name))?);

    let pages = pages(root)?;
    complaints.extend(crate::links::broken(root, &pages)?);
    for page in &pages {
        complaints.extend(terms::check(page.strip_prefix(root).unwrap_or(page), &crate::files::read(page)?));
    }

    for complaint in &complaints {
        println!("tidy: {complaint}");
    }
    ensure!(complaints.is_empty(), "{} house rules are broken", complaints.len());
    println!("tidy: {} files are in order", files.len() + pages.len());
    Ok(())
}

/// The path of a file as the rules name it: from the folder of its crate on.
fn from_crate<'a>(root: &Path, file: &'a Path) -> &'a Path {
    let inner = file.strip_prefix(root).unwrap_or(file);
    inner.strip_prefix(CRATES).unwrap_or(inner)
}

/// The workspace crates and the forbidden crates in a manifest's `[dependencies]`.
fn layer(root: &Path, name: &str, allowed: &[&str]) -> anyhow::Result<Vec<String>> {
    let parent = if AT_ROOT.contains(&name) { root.to_owned() } else { root.join(CRATES) };
    let used = dependencies(&crate::files::read(&parent.join(name).join("Cargo.toml"))?)?;
    let pure = PURE.iter().find(|(crate_name, _)| *crate_name == name).map_or(&[][..], |(_, banned)| banned);
    let mut complaints = Vec::new();
    for used in &used {
        if LAYERS.iter().any(|(known, _)| known == used) && !allowed.contains(&used.as_str()) {
            complaints.push(format!("{name} may not depend on {used} (see the layers in ARCHITECTURE.md)"));
        }
        if pure.contains(&used.as_str()) {
            complaints.push(format!("{name} may not use {used}"));
        }
    }
    Ok(complaints)
}

fn dependencies(manifest: &str) -> anyhow::Result<Vec<String>> {
    let manifest: toml::Table = toml::from_str(manifest)?;
    let table = manifest.get("dependencies").and_then(toml::Value::as_table);
    Ok(table.into_iter().flat_map(toml::Table::keys).cloned().collect())
}

/// The Markdown pages. The folders are listed because a checkout also holds builds, runs and campaigns.
fn pages(root: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut pages = crate::files::entries(root)?;
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));

    for name in AT_ROOT.into_iter().chain([CRATES, "bench", "deploy", "docs", "examples"]) {
        collect(&root.join(name), "md", &mut pages)?;
    }

    Ok(pages)
}

fn collect(dir: &Path, wanted: &str, files: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for path in crate::files::entries(dir)? {
        if path.is_dir() {
            collect(&path, wanted, files)?;
        } else if path.extension().is_some_and(|extension| extension == wanted) {
            files.push(path);
        }
    }
    Ok(())
}

fn source(shown: &Path, text: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut complain = |what: String| complaints.push(format!("{}: {what}", shown.display()));
    if !text.starts_with("//!") {
        complain("a file begins with its module documentation (`//!`)".into());
    }
    let lines = text.lines().count();
    if lines > LONG_FILE_LINES && !text.contains("Long because") {
        complain(format!(
            "{lines} lines; split it, or say in its documentation why it is long (\"Long because …\")"
        ));
    }
    for mark in [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X"), concat!("unimpl", "emented!")]
    {
        if text.split(|c: char| !(c.is_alphanumeric() || c == '_' || c == '!')).any(|word| word == mark) {
            complain(format!("holds the unfinished mark {mark}"));
        }
    }
    let leaves_crate = format!("!(\"{}", "../".repeat(shown.iter().count() - 1));
    if shown.iter().nth(1).is_some_and(|folder| folder == "src") && text.contains(&leaves_crate) {
        complain("includes a file that `cargo package` leaves out; link to it inside the crate".into());
    }
    if shown.starts_with("cli") && shown != Path::new("cli/src/liar.rs") && text.contains("liar::Injection") {
        complain("only cli/src/liar.rs may name the crate liar".into());
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn house_rules_hold() {
        check(crate::files::root()).unwrap();
    }

    #[test]
    fn broken_rules_are_seen() {
        assert_eq!(source(Path::new("x.rs"), "fn main() {}\n").len(), 1);
        assert_eq!(source(Path::new("x.rs"), concat!("//! Doc.\n// TO", "DO: later\n")).len(), 1);
        assert_eq!(source(Path::new("x.rs"), &format!("//! Doc.\n{}", "\n".repeat(700))).len(), 1);
        assert_eq!(source(Path::new("a/src/x.rs"), "//! Doc.\ninclude_str!(\"../../y\");").len(), 1);
        assert!(source(Path::new("x.rs"), "//! Doc.\n").is_empty());
        let manifest =
            "[package]\nname = 1\n[dependencies]\nserde = \"1\"\ntokio.workspace = true\n\n[lints]\nx = 1\n";
        assert_eq!(dependencies(manifest).unwrap(), ["serde", "tokio"]);
    }

    #[test]
    fn rules_reach_the_crates_that_are_not_in_the_root() {
        let root = tempfile::tempdir().unwrap();
        let files = [root.path().join("crates/harness/src/judge/a.rs")];
        std::fs::create_dir_all(files[0].parent().unwrap()).unwrap();
        std::fs::write(&files[0], "use crate::run::Run; fn f(a: A) { a.schema }").unwrap();

        assert_eq!(harness::check(root.path(), &files).unwrap().len(), 1);
        assert_eq!(doors::check(root.path(), &files).unwrap().len(), 1);
    }

    #[test]
    fn only_one_command_may_name_the_liar() {
        let complaints = |file: &str| source(Path::new(file), "//! Doc.\nuse liar::Injection;\n");
        assert_eq!(
            complaints("cli/src/run.rs"),
            ["cli/src/run.rs: only cli/src/liar.rs may name the crate liar"]
        );
        assert!(complaints("cli/src/liar.rs").is_empty());
    }

    #[test]
    fn dependency_on_a_higher_layer_or_on_a_runtime_is_seen() {
        let root = tempfile::tempdir().unwrap();
        let manifest = "[dependencies]\nharness = '1'\nhistory = '1'\nserde = '1'\ntokio = '1'\n";
        std::fs::create_dir(root.path().join("checker")).unwrap();
        std::fs::write(root.path().join("checker/Cargo.toml"), manifest).unwrap();
        let higher = "checker may not depend on harness (see the layers in ARCHITECTURE.md)";
        let complaints = layer(root.path(), "checker", &["internal", "history"]).unwrap();
        assert_eq!(complaints, [higher, "checker may not use tokio"]);
    }
}
