//! The rule that Cargo compiles each package once: whichever crate is selected, its dependencies have the features that they have
//! in the whole workspace. The crate `workspace-hack` achieves that.

use std::collections::BTreeSet;

use crate::{bounded, cargo};

/// Programs that are also built without their tests: by the first command of the README, and by `cargo xtask`.
const PROGRAMS: [&str; 2] = ["shakedown", "xtask"];

/// Cargo resolves the features of macros and build scripts apart from those of programs, and `cargo tree` does not say which is
/// which. So packages are compared twice: all of them, and only those that programs link.
const EDGES: [&str; 2] = ["normal,build", "normal,no-proc-macro"];

/// A package with its version, and its features.
type Package = (String, BTreeSet<String>);

pub(super) fn check(crates: &[&str]) -> anyhow::Result<BTreeSet<String>> {
    let mut complaints = BTreeSet::new();

    for edges in EDGES {
        let with_tests = format!("{edges},dev");
        let workspace = packages("--workspace", &with_tests)?;

        let tests = crates.iter().map(|name| ("test", name, with_tests.as_str()));
        let builds = PROGRAMS.iter().map(|name| ("build", name, edges));
        for (verb, name, edges) in tests.chain(builds) {
            let alone = packages(&format!("--package={name}"), edges)?;
            let differences = differences(&alone, &workspace);
            if !differences.is_empty() {
                complaints.insert(format!(
                    "`cargo {verb} -p {name}` compiles packages again, because it lacks the features {}; \
                     ask for them in crates/workspace-hack/Cargo.toml, or in the manifest of a program",
                    differences.join(", ")
                ));
            }
        }
    }
    Ok(complaints)
}

fn packages(selection: &str, edges: &str) -> anyhow::Result<BTreeSet<Package>> {
    let mut tree = cargo::command();
    tree.args(["tree", "--locked", "--color=never", "--prefix=none", "--format={p}|{f}|"]);
    tree.args([selection, "--edges", edges]);
    Ok(parse(&bounded::printed(&mut tree)?))
}

fn parse(tree: &str) -> BTreeSet<Package> {
    let package = |line: &str| {
        let mut fields = line.rsplitn(3, '|').skip(1);
        let features = fields.next()?.split_terminator(',').map(str::to_owned).collect();
        Some((fields.next()?.to_owned(), features))
    };
    tree.lines().filter_map(package).collect()
}

/// The features that only the workspace has, as `PACKAGE/FEATURE`.
fn differences(alone: &BTreeSet<Package>, workspace: &BTreeSet<Package>) -> Vec<String> {
    let mut missing = BTreeSet::new();
    for (package, features) in alone.difference(workspace) {
        let name = package.split(' ').next().unwrap_or_default();
        for (_, all) in workspace.iter().filter(|(other, _)| other == package) {
            missing.extend(all.difference(features).map(|feature| format!("{name}/{feature}")));
        }
    }
    missing.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feature_that_only_the_workspace_has_is_named() {
        let workspace = parse("hyper v1.0.0|client,server|\nsyn v2.0.0|full| (*)\n\nsyn v3.0.0|visit|\n");
        let missing = |tree: &str| differences(&parse(tree), &workspace);

        assert_eq!(missing("hyper v1.0.0|client|\nsyn v2.0.0|| (*)\n"), ["hyper/server", "syn/full"]);
        assert!(missing("hyper v1.0.0|client,server| (*)\nsyn v3.0.0|visit|\n").is_empty());
    }
}
