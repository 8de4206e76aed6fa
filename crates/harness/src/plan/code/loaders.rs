//! What Python, Node.js and the dynamic linker load for a file, and where they look for it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use regex_lite::Regex;

use crate::files;

/// Prints where an interpreter looks for modules. An editable installation by setuptools has a finder in place of an entry of
/// `sys.path`: <https://setuptools.pypa.io/en/latest/userguide/development_mode.html>
const PRINT_PYTHON_PATH: &str = "
import os, sys
finders = [module for name, module in sys.modules.items() if name.startswith('__editable__')]
mapped = [os.path.dirname(path) for finder in finders for path in getattr(finder, 'MAPPING', {}).values()]
for folder in sys.path + mapped: print(folder)";

/// What Node.js and the runners of TypeScript add to a relative name.
const NODE_ENDINGS: [&str; 7] = ["", ".js", ".cjs", ".mjs", ".ts", ".json", ".node"];

/// The top-level modules that a Python file imports.
pub(super) fn python_imports(text: &str) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for statement in text.split(['\n', ';']).map(str::trim_start) {
        let listed = match statement.split_once(' ') {
            Some(("import", list)) => list.split('#').next().unwrap_or_default(),
            Some(("from", rest)) => rest.split_once(" import").map_or("", |(module, _)| module),
            _ => continue,
        };
        names.extend(listed.split(',').filter_map(|entry| top_module(entry.split_whitespace().next()?)));
    }
    names
}

/// `shop` of `shop.api`, if the text is the name of a module.
pub(super) fn top_module(name: &str) -> Option<&str> {
    let is_name = name.chars().all(|c| c.is_alphanumeric() || "_.".contains(c));
    name.split('.').next().filter(|top| is_name && !top.is_empty())
}

/// The top-level modules of the words such as `shop.web:app` in a shell script.
pub(super) fn applications(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = lines.flat_map(str::split_whitespace).map(|word| word.trim_matches(['"', '\'']));
    let pairs = words.filter_map(|word| word.split_once(':'));
    pairs
        .filter(|(_, object)| object.starts_with(char::is_alphabetic))
        .filter_map(|(name, _)| top_module(name))
}

/// The first module with a name in some folders. A folder without `__init__.py` counts only if nothing else does.
pub(super) fn python_module(name: &str, folders: &[PathBuf]) -> Option<PathBuf> {
    let regular = |folder: &PathBuf| {
        let package = Some(folder.join(name)).filter(|package| package.join("__init__.py").is_file());
        package.or_else(|| Some(folder.join(format!("{name}.py"))).filter(|file| file.is_file()))
    };
    let other = |folder: &PathBuf| {
        let is_extension = |file: &PathBuf| {
            files::name(file).split('.').next() == Some(name) && file.extension() == Some("so".as_ref())
        };
        let namespace = Some(folder.join(name)).filter(|package| package.is_dir());
        namespace.or_else(|| files::entries(folder).into_iter().find(is_extension))
    };
    folders.iter().find_map(regular).or_else(|| folders.iter().find_map(other))
}

/// The folders in which an interpreter looks for modules, without those that `PYTHONPATH` adds.
pub(super) fn python_path(interpreter: &Path) -> Vec<PathBuf> {
    // Nodes have a home of their own, and so lack the packages of the user.
    let mut command = Command::new(interpreter);
    command.args(["-B", "-s", "-c", PRINT_PYTHON_PATH]).env_remove("PYTHONPATH");

    let printed = output(&mut command);
    let folders = printed.lines().map(Path::new).filter(|folder| folder.is_absolute());
    folders.filter_map(|folder| folder.canonicalize().ok()).collect()
}

pub(super) fn is_of_python_itself(module: &Path) -> bool {
    module.parent().is_some_and(|folder| folder.join("os.py").is_file() || folder.ends_with("lib-dynload"))
}

/// The names that a JavaScript or TypeScript file imports.
pub(super) fn node_imports(text: &str) -> BTreeSet<&str> {
    static IMPORT: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"\b(?:require\s*\(|import\s*\(?|from)\s*["']([^"'\s]+)["']"#)
            .expect("invariant: it is valid")
    });
    IMPORT.captures_iter(text).filter_map(|found| Some(found.get(1)?.as_str())).collect()
}

/// The file or folder that a relative import names.
pub(super) fn node_file(name: &str, folder: &Path) -> Option<PathBuf> {
    let names = NODE_ENDINGS.iter().map(|ending| format!("{name}{ending}"));
    let of_typescript = name.strip_suffix(".js").map(|stem| format!("{stem}.ts"));
    let paths = Vec::from_iter(names.chain(of_typescript).map(|name| folder.join(name)));

    let file = paths.iter().find(|path| path.is_file());
    file.or(paths.first().filter(|path| path.is_dir())).cloned()
}

/// The name of the package of another import, and the folder of packages that has it.
pub(super) fn node_package(name: &str, folder: &Path, further: &[PathBuf]) -> Option<(String, PathBuf)> {
    let parts = if name.starts_with('@') { 2 } else { 1 };
    let package = Vec::from_iter(name.split('/').take(parts)).join("/");

    let mut libraries =
        folder.ancestors().map(|above| above.join("node_modules")).chain(further.iter().cloned());
    let library = libraries.find(|library| !package.is_empty() && library.join(&package).is_dir())?;
    Some((package, library))
}

/// The shared libraries of a program, with this `LD_LIBRARY_PATH`.
pub(in crate::plan) fn linked(program: &Path, search_path: &OsStr) -> Vec<PathBuf> {
    let mut magic = [0; 4];
    let is_read = std::fs::File::open(program).and_then(|mut file| file.read_exact(&mut magic)).is_ok();
    if !is_read || magic != *b"\x7fELF" {
        return Vec::new();
    }

    let printed = output(Command::new("ldd").arg(program).env("LD_LIBRARY_PATH", search_path));
    let paths = printed.lines().filter_map(|line| line.split_once("=> ")?.1.rsplit_once(" ("));
    paths.map(|(path, _)| path.into()).collect()
}

/// The contents of the quotes in a text that could be paths or modules.
pub(super) fn quoted_names(text: &str) -> BTreeSet<&str> {
    let parts =
        text.split(['"', '\'', '`']).filter(|part| !part.is_empty() && !part.contains(char::is_whitespace));
    parts.collect()
}

/// The words of a shell script, without its comments.
pub(super) fn shell_words(text: &str) -> Vec<&str> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = lines.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && !"_-./".contains(c)));
    words.filter(|word| !word.is_empty()).collect()
}

/// A program that cannot be asked fails at the start of its node too, which says why.
fn output(command: &mut Command) -> String {
    let printed = command.stdin(Stdio::null()).output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&printed).into_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), cases: 64, ..Config::default() })]

        #[test]
        fn each_form_of_an_import_is_found_among_other_lines(name in "[a-z_]{1,8}", other in "[ =a-e(é#]{0,20}") {
            let python = ["import N", "  import N.sub as x # y, z", "import os, N", "from N.sub import (a,", "x = 1; import N"];
            for form in python {
                let text = format!("{other}\n{}\n{other}", form.replace('N', &name));
                let mut found = python_imports(&text);
                found.retain(|one| *one != "os" || name == "os");
                prop_assert_eq!(Vec::from_iter(found), [name.as_str()]);
            }

            for form in ["x = require('N')", "import {a} from \"N\"", "import 'N'", "await import('N')"] {
                let text = format!("{other}\n{}\n{other}", form.replace('N', &name));
                prop_assert_eq!(Vec::from_iter(node_imports(&text)), [name.as_str()]);
            }
        }
    }
}
