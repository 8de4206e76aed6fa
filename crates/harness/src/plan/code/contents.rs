//! The files of a build by their contents, without what building or running it leaves behind.

use std::fs;
use std::path::{Path, PathBuf};

use targets::search::is_executable;
use walkdir::WalkDir;

use super::Roots;
use crate::{digest, files};

/// Larger files are no scripts, and name no paths.
const TEXT_BYTES: u64 = 1 << 20;
/// How deep in a checkout the source of an installed package is looked for.
const SOURCE_DEPTH: usize = 4;

const SHELL_ENDINGS: [&str; 2] = ["bash", "sh"];
const SCRIPT_ENDINGS: [&str; 12] =
    ["bash", "cjs", "exs", "js", "lua", "mjs", "php", "pl", "py", "rb", "sh", "ts"];
const COMPILED_ENDINGS: [&str; 11] =
    ["beam", "class", "dll", "ex", "go", "jar", "java", "node", "rs", "so", "wasm"];
/// A folder can also hold logs and databases, so only these other files of it count.
const DATA_ENDINGS: [&str; 11] =
    ["cfg", "conf", "cql", "html", "ini", "json", "mod", "properties", "sql", "yaml", "yml"];
/// The files by which the folders of runs and campaigns are known.
const RESULT_FILES: [&str; 2] = ["run.json", "plan.jsonl"];
const PRODUCED_FOLDERS: [&str; 2] = ["__pycache__", "shakedown-out"];

pub(super) fn has_ending(path: &Path, endings: &[&str]) -> bool {
    path.extension().is_some_and(|ending| endings.iter().any(|known| ending == *known))
}

pub(in crate::plan) fn is_code(file: &Path) -> bool {
    let is_library = files::name(file).contains(".so.");
    has_ending(file, &SCRIPT_ENDINGS)
        || has_ending(file, &COMPILED_ENDINGS)
        || is_library
        || is_executable(file)
}

/// Whether a path is a program, a library or a folder of installed packages, and neither a script nor data.
pub(in crate::plan) fn is_compiled(path: &Path) -> bool {
    path.is_dir() || is_code(path) && script(path).is_none()
}

/// The text of a file, if it is a script.
pub(super) fn script(file: &Path) -> Option<String> {
    file.metadata().ok().filter(|about| about.len() <= TEXT_BYTES)?;
    let text = fs::read_to_string(file).ok()?;
    (has_ending(file, &SCRIPT_ENDINGS) || text.starts_with("#!")).then_some(text)
}

pub(in crate::plan) fn is_shell_script(file: &Path, text: &str) -> bool {
    let first = text.lines().next().filter(|line| line.starts_with("#!")).unwrap_or_default();
    has_ending(file, &SHELL_ENDINGS) || first.split_whitespace().any(|word| word.ends_with("sh"))
}

/// The folder of installed packages that a folder is or has: `node_modules`, or that of a virtual environment.
pub(super) fn library(folder: &Path) -> Option<PathBuf> {
    if folder.ends_with("node_modules") {
        return Some(folder.to_owned());
    }

    let versions = files::folders(&folder.join("lib")).filter(|_| folder.join("pyvenv.cfg").is_file());
    versions.map(|version| version.join("site-packages")).find(|packages| packages.is_dir())
}

/// Whether a folder is that of a run or a campaign.
fn is_result(folder: &Path) -> bool {
    RESULT_FILES.iter().any(|file| folder.join(file).exists())
}

/// Whether an entry of a folder belongs to a build. Links to folders are left out, because they can form cycles.
fn belongs(path: &Path, other_build: &Path) -> bool {
    let name = files::name(path);
    if !path.is_dir() {
        let counts = is_code(path) || has_ending(path, &DATA_ENDINGS);
        return counts && path.is_file() && !name.starts_with('.');
    }

    // pnpm keeps the packages in a hidden folder.
    let is_hidden = name.starts_with('.') && name != ".pnpm" && library(path).is_none();
    !(is_hidden
        || is_result(path)
        || path.is_symlink()
        || PRODUCED_FOLDERS.contains(&name)
        || path == other_build)
}

/// The files and folders of a build below a folder, by name. With `is_whole` false, the contents of a [`library`] are left out.
fn walk(folder: &Path, other_build: &Path, is_whole: bool, depth: usize) -> Vec<PathBuf> {
    let tree = WalkDir::new(folder).min_depth(1).max_depth(depth).sort_by_file_name();
    let mut entries = tree.into_iter().filter_entry(|entry| belongs(entry.path(), other_build));

    let mut all = Vec::new();
    while let Some(entry) = entries.next() {
        let Ok(entry) = entry else { continue };
        if !is_whole && entry.file_type().is_dir() && library(entry.path()).is_some() {
            entries.skip_current_dir();
        }
        all.push(entry.into_path());
    }
    all
}

/// The files below a folder. With `is_whole` false, a [`library`] stands for its files.
pub(super) fn below(folder: &Path, other_build: &Path, is_whole: bool) -> Vec<PathBuf> {
    let of_entry =
        |path: PathBuf| if path.is_dir() { library(&path).filter(|_| !is_whole) } else { Some(path) };
    walk(folder, other_build, is_whole, usize::MAX).into_iter().filter_map(of_entry).collect()
}

/// The files near the top of a checkout, of any kind, by their paths in it.
pub(super) fn upper_files(roots: &Roots) -> Vec<PathBuf> {
    let is_source = |path: &Path| path.is_file() || belongs(path, &roots.other) && library(path).is_none();
    let tree = WalkDir::new(&roots.own).min_depth(1).max_depth(SOURCE_DEPTH).into_iter();

    let entries = tree.filter_entry(|entry| is_source(entry.path())).flatten();
    let files = entries.filter(|entry| entry.path().is_file() && entry.file_name() != ".git");
    files.filter_map(|file| Some(file.path().strip_prefix(&roots.own).ok()?.to_owned())).collect()
}

/// The files and folders of a checkout that an installation may have copied.
pub(super) fn sources(roots: &Roots) -> Vec<PathBuf> {
    if library(&roots.own).is_some() {
        return Vec::new();
    }
    walk(&roots.own, &roots.other, false, SOURCE_DEPTH)
}

/// Whether a file equals another, or a folder has a file in common with another.
pub(super) fn is_copy(copy: &Path, source: &Path) -> bool {
    if source.is_dir() {
        let mut files = below(source, Path::new(""), true).into_iter();
        return files
            .any(|file| file.strip_prefix(source).is_ok_and(|inner| is_copy(&copy.join(inner), &file)));
    }

    let size = |file: &Path| file.metadata().ok().map(|about| about.len()).filter(|size| *size > 0);
    size(copy).is_some()
        && size(copy) == size(source)
        && digest::of_file(copy).ok() == digest::of_file(source).ok()
}

/// The digest of a file or folder; `None` if it cannot be read. Installers write the path of the `root` into scripts, so that
/// is left out.
pub(super) fn digest(path: &Path, root: &Path) -> Option<String> {
    if path.is_dir() {
        let of_file = |file: PathBuf| {
            let inner = file.strip_prefix(path).ok()?.display().to_string();
            Some(format!("{inner} {}", digest(&file, root)?))
        };
        let all = Vec::from_iter(below(path, Path::new(""), true).into_iter().filter_map(of_file));
        return Some(digest::of_texts(all.iter().map(String::as_str)));
    }

    let is_small = path.metadata().ok()?.len() <= TEXT_BYTES;
    match is_small.then(|| fs::read_to_string(path)) {
        Some(Ok(text)) => Some(digest::of_texts(text.split(&*root.to_string_lossy()))),
        _ => digest::of_file(path).ok(),
    }
}
