//! The files of a system that is described by a file: a run keeps them, so that it can be repeated when they have changed.
//!
//! Small files are copied to `target/` in the run directory. Larger ones and folders, such as a server or `node_modules`, become
//! links to the originals. A file with a [private key](super::private_keys) is left out, and a folder with one is kept entry by
//! entry.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use internal::files::{TEXT_LIMIT_MIB, read_text};
use internal::lists::Order;

use super::private_keys;
use crate::{digest, files};

/// The folder in the run directory.
pub(crate) const FOLDER: &str = "target";
/// The most bytes of a file that is copied.
const COPIED_BYTES: u64 = 4 << 20;

/// The files of a system, as `run.json` names them.
#[derive(Debug, Clone, PartialEq)]
pub struct SystemFiles {
    /// The path of the description.
    pub(super) target_file: PathBuf,
    /// The SHA-256 digests of all files, by their path beside the description. Folders have none.
    pub(super) target_files: BTreeMap<PathBuf, String>,
}

impl SystemFiles {
    /// The files of a folder as they are at present. The first name is that of the description.
    pub(crate) fn read(folder: &Path, names: Vec<PathBuf>) -> anyhow::Result<Self> {
        let target_file = folder.join(&names[0]);
        let target_files = digests(folder, names.into_iter())?;
        Ok(Self { target_file, target_files })
    }

    pub(crate) fn digest(&self) -> String {
        self.target_files.values().map(String::as_str).collect()
    }

    /// Copies them to a run directory, and writes nothing outside of it.
    pub(crate) fn keep(&self, run: &Path) -> anyhow::Result<()> {
        let (here, copies) = (self.here(), self.copies(run));
        // A folder comes before its contents, which its link then includes.
        let mut names: Vec<&PathBuf> = self.target_files.keys().collect();
        names.order_by_key(|name| here.join(name).canonicalize().ok());
        for name in names {
            let (from, to) = (here.join(name), copies.join(name));
            keep(&from, &to, &mut Vec::new())
                .with_context(|| format!("cannot keep {} in the run directory", from.display()))?;
        }
        Ok(())
    }

    /// The copies that a run has.
    pub(crate) fn kept(&self, run: &Path) -> Vec<PathBuf> {
        self.target_files.keys().map(|name| self.copies(run).join(name)).collect()
    }

    /// The folder of the description.
    pub(crate) fn here(&self) -> &Path {
        self.target_file.parent().unwrap_or(Path::new("/"))
    }

    /// The folder for the copy of the description. If paths have `..`, it is as far below [`FOLDER`] as they lead up.
    pub(crate) fn copies(&self, run: &Path) -> PathBuf {
        let up = |name: &PathBuf| name.components().filter(|part| *part == Component::ParentDir).count();
        let depth = self.target_files.keys().map(up).max().unwrap_or(0);
        // The folders keep their names, because a path may lead down again. The root is its own parent.
        let name = |up| self.here().ancestors().nth(up).and_then(Path::file_name).unwrap_or("root".as_ref());
        (0..depth).rev().fold(run.join(FOLDER), |folder, up| folder.join(name(up)))
    }

    /// The file of which a run has the copy at `path`, which begins with [`FOLDER`].
    fn original(&self, path: &Path) -> Option<PathBuf> {
        let depth = self.copies("".as_ref()).iter().count() - 1;
        Some(self.here().ancestors().nth(depth)?.join(path.strip_prefix(FOLDER).ok()?))
    }

    /// Whether the copy at this path of a run may be published. A file that git does not track may be one of secrets, such as `.env`.
    pub(crate) fn is_public(&self, path: &Path) -> bool {
        self.original(path).is_some_and(|original| self.may_be_published(&original))
    }

    fn may_be_published(&self, original: &Path) -> bool {
        original == self.target_file || original.canonicalize().is_ok_and(|file| is_tracked(&file))
    }

    /// The originals of which a run directory has a copy, and no link. If it `is_published`, git has to track them.
    pub(crate) fn copied(&self, is_published: bool) -> Vec<PathBuf> {
        let mut originals = self.originals();
        originals.retain(|file| {
            file.metadata().is_ok_and(|found| is_small(&found)) && !private_keys::is_reachable(file)
        });
        originals.retain(|file| !is_published || self.may_be_published(file));
        originals
    }

    /// The small text files that git tracks, each with the content that git has.
    pub(crate) fn in_git(&self) -> Vec<(PathBuf, String)> {
        let mut originals = self.originals();
        originals.retain(|file| file.metadata().is_ok_and(|found| is_small(&found)));
        originals.into_iter().filter_map(|file| staged(&file).map(|text| (file, text))).collect()
    }

    /// The files in their own folder.
    pub(crate) fn originals(&self) -> Vec<PathBuf> {
        self.target_files.keys().map(|name| self.here().join(name)).collect()
    }

    pub(crate) fn description(&self) -> &Path {
        &self.target_file
    }

    /// The names of the files that nodes get from a template which may not be published. `contents` are the originals, or their copies.
    pub(crate) fn rendered_from_private(&self, contents: &[PathBuf]) -> Vec<String> {
        let mut private = self.originals();
        private.retain(|file| !file.canonicalize().is_ok_and(|file| is_tracked(&file)));
        let private = Vec::from_iter(private.iter().filter_map(|file| file.file_name()));

        let descriptions = contents.iter().filter(|file| file.extension() == Some("toml".as_ref()));
        let tables = descriptions.filter_map(|file| read_text(file, TEXT_LIMIT_MIB).ok()?.parse().ok());

        let rendered = tables.flat_map(|table| templates(&table));
        let secret =
            rendered.filter(|(_, template)| template.file_name().is_some_and(|name| private.contains(&name)));
        secret.map(|(file, _)| files::name(&file).to_owned()).collect()
    }

    /// The description for repeating a run: the original if nothing has changed, else the copy.
    pub(crate) fn again(&self, run: &Path) -> PathBuf {
        let now = digests(self.here(), self.target_files.keys().cloned());
        if now.is_ok_and(|now| now == self.target_files) {
            return self.target_file.clone();
        }
        let folder = judge::run::stored::open_copies(self.copies(run), run.join(FOLDER));

        // The copy is of no use without its private key.
        let is_withheld = |name: &PathBuf| {
            let original = self.here().join(name);
            (original.is_dir() || !folder.join(name).exists()) && private_keys::is_reachable(&original)
        };
        if self.target_file.is_file() && self.target_files.keys().any(is_withheld) {
            return self.target_file.clone();
        }
        folder.join(self.target_file.file_name().unwrap_or_default())
    }

    /// Where the files belong that a run needs from its copies, and lacks.
    pub fn absent(&self, run: &Path) -> Vec<PathBuf> {
        let description = self.again(run);
        let folder = description.parent().unwrap_or(run);
        self.target_files.keys().map(|name| folder.join(name)).filter(|path| !path.exists()).collect()
    }

    /// Makes the copies of programs executable again. Artifacts of CI systems lose the modes of files.
    pub fn restore_modes(&self, run: &Path) {
        let copies = self.copies(run);
        let Ok(inside) = run.join(FOLDER).canonicalize() else { return };

        for path in self.target_files.keys().map(|name| copies.join(name)) {
            // A link leads to an original.
            let is_copy = path.canonicalize().is_ok_and(|path| path.starts_with(&inside) && path.is_file());
            let mut beginning = [0; 4];
            let is_read =
                is_copy && fs::File::open(&path).and_then(|mut file| file.read_exact(&mut beginning)).is_ok();

            if is_read && (beginning.starts_with(b"#!") || beginning == *b"\x7fELF") {
                // The start of the program then says what is wrong.
                let _read_only = fs::metadata(&path).and_then(|old| {
                    fs::set_permissions(&path, fs::Permissions::from_mode(old.permissions().mode() | 0o100))
                });
            }
        }
    }

    /// The description for repeating a run on a cluster that runs already: the original, because the cluster is not that of then either.
    pub(crate) fn at_present(&self, run: &Path) -> PathBuf {
        if self.target_file.is_file() { self.target_file.clone() } else { self.again(run) }
    }
}

/// The entries of `files`, at the top level, in roles and in settings: each file with its template.
fn templates(table: &toml::Table) -> Vec<(PathBuf, PathBuf)> {
    let mut all = Vec::new();
    for (key, inner) in table.iter().filter_map(|(key, value)| Some((key, value.as_table()?))) {
        let entries =
            inner.iter().filter_map(|(file, template)| Some((file.into(), template.as_str()?.into())));
        all.extend(entries.filter(|_| key == "files"));
        all.extend(templates(inner));
    }
    all
}

fn is_tracked(file: &Path) -> bool {
    let mut git = Command::new("git");
    git.arg("-C").arg(file.parent().unwrap_or(file));
    git.args(["--literal-pathspecs", "ls-files", "--error-unmatch", "--"]).arg(file);
    git.output().is_ok_and(|output| output.status.success())
}

fn staged(file: &Path) -> Option<String> {
    let file = file.canonicalize().ok()?;
    let mut git = Command::new("git");
    git.arg("-C").arg(file.parent()?).args(["cat-file", "blob", &format!(":0:./{}", files::name(&file))]);
    String::from_utf8(git.output().ok().filter(|output| output.status.success())?.stdout).ok()
}

fn is_small(metadata: &fs::Metadata) -> bool {
    metadata.is_file() && metadata.len() <= COPIED_BYTES
}

/// `outer` are the folders that are being kept entry by entry, to which a link may lead back.
fn keep(from: &Path, to: &Path, outer: &mut Vec<PathBuf>) -> std::io::Result<()> {
    let metadata = fs::metadata(from)?;
    to.parent().map_or(Ok(()), fs::create_dir_all)?;

    // Behind a link it is the original, which a copy onto itself would empty.
    if to.exists() {
        return Ok(());
    }
    if !private_keys::is_reachable(from) {
        return if is_small(&metadata) { fs::copy(from, to).map(drop) } else { symlink(from, to) };
    }

    let folder = from.canonicalize()?;
    if metadata.is_dir() && !outer.contains(&folder) {
        outer.push(folder);
        for entry in files::entries(from).into_iter().filter(|entry| entry.exists()) {
            keep(&entry, &to.join(entry.file_name().unwrap_or_default()), outer)?;
        }
        outer.pop();
    }
    Ok(())
}

fn digests(here: &Path, names: impl Iterator<Item = PathBuf>) -> anyhow::Result<BTreeMap<PathBuf, String>> {
    let digest = |name: PathBuf| {
        let path = here.join(&name);
        let digest = if path.is_dir() { String::new() } else { digest::of_file(&path)? };
        Ok((name, digest))
    };
    names.map(digest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files;

    #[test]
    fn changed_files_are_taken_from_the_run_directory() {
        let (original, run) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let script = original.path().join("lib/start.sh");
        files::write(&script, "first").unwrap();
        let target_file = original.path().join("kv.toml");
        fs::write(&target_file, "").unwrap();
        let names = ["kv.toml", "lib/start.sh"].map(PathBuf::from);
        let target_files = digests(original.path(), names.into_iter()).unwrap();
        let files = SystemFiles { target_file: target_file.clone(), target_files };
        files.keep(run.path()).unwrap();
        assert_eq!(files.again(run.path()), target_file);
        fs::write(&script, "second").unwrap();
        assert_eq!(files.again(run.path()), run.path().join("target/kv.toml"));
        assert_eq!(files.at_present(run.path()), target_file);
        assert_eq!(fs::read_to_string(run.path().join("target/lib/start.sh")).unwrap(), "first");
    }

    #[test]
    fn nothing_outside_of_the_run_directory_is_written() {
        let lists: [&[&str]; 5] = [
            &["lib", "lib/deep/x"],
            &["./lib/deep", "lib/deep/x", "lib", "./lib"],
            &["../../../x", "../c/lib/deep/x"],
            &["../../x", "../x", "../c/lib/deep/x", "lib"],
            &["..", "lib/deep/x"],
        ];
        for names in lists {
            let top = tempfile::tempdir().unwrap();
            let (here, run) = (top.path().join("a/b/c"), top.path().join("store/run"));
            let originals = ["kv.toml", "lib/y", "lib/deep/x", "../x", "../../x", "../../../x"];
            originals.iter().for_each(|name| files::write(&here.join(name), name).unwrap());
            let target_files = digests(&here, ["kv.toml"].iter().chain(names).map(PathBuf::from)).unwrap();
            let kept = SystemFiles { target_file: here.join("kv.toml"), target_files };
            kept.keep(&run).unwrap();
            let text = |path: PathBuf| fs::read_to_string(path).unwrap();
            assert_eq!(originals.map(|name| text(here.join(name))), originals, "{names:?}");
            assert_eq!(files::entries(&top.path().join("store")), [&*run], "{names:?}");
            assert_eq!(files::entries(&run), [run.join(FOLDER)], "{names:?}");

            fs::write(&kept.target_file, "changed").unwrap();
            let copy = kept.again(&run);
            assert_eq!(text(copy.clone()), "kv.toml");
            let in_folder = names.contains(&"lib").then_some(&"lib/y");
            for name in names.iter().filter(|name| name.ends_with('x')).chain(in_folder) {
                assert_eq!(text(copy.with_file_name(name)), text(here.join(name)), "{name} of {names:?}");
            }
        }
    }
}
