//! The house rule inside `nemesis`: each module belongs to a layer, and uses none above it. Tests are exempt.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::source_paths::SourcePaths;

/// Each module is a layer, the lowest first.
const LAYERS: [&str; 7] = ["terms", "faults", "scripts", "setting", "situations", "runner", "queue"];

const SOURCES: &str = "nemesis/src/";
const CRATE_ROOT: &str = "lib.rs";

/// For each name that the crate's root exports, the module or crate that it comes from.
type Exports = BTreeMap<String, String>;

/// Checks those of the workspace's source files that belong to `nemesis`.
pub(super) fn check(root: &Path, files: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let exports = exports(&crate::files::read(&root.join(SOURCES).join(CRATE_ROOT))?)?;

    let mut all = Vec::new();
    for file in files {
        let shown = file.strip_prefix(root)?.to_string_lossy();
        let Some(name) = shown.strip_prefix(SOURCES) else { continue };
        if name == CRATE_ROOT || name.ends_with("/tests.rs") || name.ends_with("_tests.rs") {
            continue;
        }

        for complaint in complaints(name, &crate::files::read(file)?, &exports)? {
            all.push(format!("{shown}: {complaint} (see ARCHITECTURE.md)"));
        }
    }
    Ok(all)
}

fn exports(crate_root: &str) -> anyhow::Result<Exports> {
    let paths = SourcePaths::parse(CRATE_ROOT, crate_root)?.paths;
    let export = |path: &Vec<String>| {
        let origin = path.iter().find(|segment| !["crate", "self"].contains(&segment.as_str()))?;
        Some((path.last()?.clone(), origin.clone()))
    };
    Ok(paths.iter().filter_map(export).collect())
}

/// `file` is relative to `nemesis/src`.
fn complaints(file: &str, text: &str, exports: &Exports) -> anyhow::Result<BTreeSet<String>> {
    let source = SourcePaths::parse(file, text)?;
    let module = source.module;
    let Some(own_layer) = layer_of(module) else {
        return Ok([format!("{module} belongs to no layer")].into());
    };

    let mut complaints = BTreeSet::new();
    for item in source.paths.iter().filter_map(|path| source.root_item(path)) {
        // A path such as `crate::Kind` counts as a use of the module that defines the type.
        let origin = if layer_of(item).is_some() { Some(item) } else { exports.get(item) };
        let Some(origin) = origin else {
            complaints.insert(format!("{module} uses {item}, which belongs to no layer"));
            continue;
        };

        if layer_of(origin).is_some_and(|layer| layer > own_layer) {
            complaints.insert(format!("{module} may not use {origin}"));
        }
    }
    Ok(complaints)
}

fn layer_of(module: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| *layer == module)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "pub use faults::registry::Kind; pub use terms::{aim::Aim, cluster::Cluster};
        pub use crate::scripts::Script; pub use internal::cluster::CustomFault; pub use queue::Step as Next;";

    fn found(file: &str, text: &str) -> Vec<String> {
        complaints(file, text, &exports(ROOT).unwrap()).unwrap().into_iter().collect()
    }

    #[test]
    fn use_of_a_higher_layer_is_seen() {
        for (file, text, complaint) in [
            ("terms/aim.rs", "use crate::faults::fault::Request;", "terms may not use faults"),
            ("terms/aim.rs", "use crate::{Cluster, Kind};", "terms may not use faults"),
            ("faults/mod.rs", "use super::scripts;", "faults may not use scripts"),
            ("faults/disk/a.rs", "fn f(a: crate::Script) {}", "faults may not use scripts"),
            ("scripts/a.rs", "use super::super::setting::Setting;", "scripts may not use setting"),
            ("setting/a.rs", "use crate::situations::ALL;", "setting may not use situations"),
            ("situations/walk.rs", "use crate::queue::Step;", "situations may not use queue"),
            ("faults/a.rs", "use crate::Next;", "faults uses Next, which belongs to no layer"),
            ("helpers.rs", "", "helpers belongs to no layer"),
        ] {
            assert_eq!(found(file, text), [complaint], "{text}");
        }
    }

    #[test]
    fn lower_layers_other_crates_and_tests_pass() {
        for (file, text) in [
            ("queue/mod.rs", "use crate::{Aim, Kind, scripts, situations::Walk};"),
            ("faults/disk/a.rs", "use crate::faults::process::kill; use super::super::scripts;"),
            ("terms/cluster.rs", "use crate::{Aim, CustomFault};"),
            ("terms/aim.rs", "#[cfg(test)] pub(crate) mod tests { use crate::Kind; }"),
        ] {
            assert_eq!(found(file, text), [""; 0], "{text}");
        }
    }
}
