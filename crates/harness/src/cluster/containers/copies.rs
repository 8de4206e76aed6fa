//! The copies that stand in for bind mounts, so that no node can write to their sources.

use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};
use internal::executables;
use walkdir::WalkDir;

use crate::exit::usage;
use crate::files;

/// The limits of one mount.
const LIMIT_MIB: u64 = 512;
const ENTRIES_LIMIT: usize = 200_000;

/// A mirror of the parts of this machine that are mounted. So mounts of one folder, or of folders inside each other, stay that.
pub(super) struct Copies {
    root: PathBuf,
    /// The folders that no copy of an outer folder includes.
    skipped: Vec<PathBuf>,
    copied: Vec<PathBuf>,
}

impl Copies {
    pub(super) fn new(root: PathBuf, skipped: &[&Path]) -> Self {
        Self { root, skipped: skipped.iter().copied().map(images::real_path).collect(), copied: Vec::new() }
    }

    /// The copy of a source, which is made at the first call.
    pub(super) fn of(&mut self, source: &Path) -> anyhow::Result<PathBuf> {
        let source = images::real_path(source);
        let names = source.components().filter(|part| matches!(part, Component::Normal(_)));
        let target: PathBuf = self.root.components().chain(names).collect();

        if !target.exists() || !self.copied.iter().any(|outer| source.starts_with(outer)) {
            files::create_folder(target.parent().unwrap_or(&self.root))?;
            copy(&source, &target, &[&self.skipped[..], &self.copied].concat())?;
            self.copied.push(source);
        }
        Ok(target)
    }
}

/// Copies a file or a folder, without sockets, devices and the entries in `skipped`. Links stay links.
fn copy(source: &Path, target: &Path, skipped: &[PathBuf]) -> anyhow::Result<()> {
    // Docker creates a missing source as a folder.
    if !source.exists() {
        return files::create_folder(target);
    }

    for (path, metadata) in entries(source, skipped)? {
        let rest = path.strip_prefix(source).expect("invariant: it is below it");
        let copy: PathBuf = target.components().chain(rest.components()).collect();
        copy_entry(&path, &copy, &metadata).with_context(|| format!("cannot copy {}", path.display()))?;
    }
    Ok(())
}

/// A folder comes before its entries.
fn entries(source: &Path, skipped: &[PathBuf]) -> anyhow::Result<Vec<(PathBuf, Metadata)>> {
    let mut all = Vec::new();
    let mut bytes = 0;
    let walk = WalkDir::new(source).follow_root_links(false).into_iter();

    for entry in
        walk.filter_entry(|entry| entry.depth() == 0 || !skipped.iter().any(|one| one == entry.path()))
    {
        let failed = || format!("cannot read {}", source.display());
        let entry = entry.with_context(failed)?;
        let metadata = entry.path().symlink_metadata().with_context(failed)?;

        bytes += if metadata.is_file() { metadata.len() } else { 0 };
        all.push((entry.into_path(), metadata));
        ensure!(
            bytes <= LIMIT_MIB << 20 && all.len() <= ENTRIES_LIMIT,
            usage(format!(
                "the bind mount {} has more than {LIMIT_MIB} MiB or {ENTRIES_LIMIT} files, and each run makes a copy; \
                 mount less, or put the files into the image",
                source.display()
            ))
        );
    }
    Ok(all)
}

fn copy_entry(source: &Path, target: &Path, metadata: &Metadata) -> io::Result<()> {
    if metadata.is_dir() {
        fs::create_dir_all(target)?;
        fs::set_permissions(target, Permissions::from_mode(metadata.permissions().mode() | 0o700))
    } else if metadata.is_symlink() {
        symlink(fs::read_link(source)?, target)
    } else if metadata.is_file() {
        fs::copy(source, target)?;
        fs::File::open(target)?.set_modified(metadata.modified()?)
    } else {
        Ok(())
    }
}

/// Writes a file of the key `files`. It is executable if it is a script.
pub(super) fn write_script_or_text(file: &Path, text: &str) -> anyhow::Result<()> {
    if text.starts_with("#!") {
        return executables::write(file, text).with_context(|| format!("cannot write {}", file.display()));
    }

    files::write(file, text)?;
    Ok(fs::set_permissions(file, Permissions::from_mode(0o644))?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn copy_has_files_and_links_but_no_sockets_and_no_runs() {
        let dir = tempfile::tempdir().unwrap();
        let [source, target] = ["source", "target"].map(|name| dir.path().join(name));
        for file in ["a/b.conf", "store/run/history"] {
            files::write(&source.join(file), "text").unwrap();
        }
        symlink("/etc", source.join("link")).unwrap();
        let _socket = UnixListener::bind(source.join("socket")).unwrap();

        copy(&source, &target, &[source.join("store")]).unwrap();

        let copied = machine::disk::tree::entries(&target).unwrap().into_keys();
        assert_eq!(Vec::from_iter(copied), ["a", "a/b.conf", "link"].map(PathBuf::from));
    }

    #[test]
    fn mounts_inside_each_other_are_one_copy_and_no_link_leads_back_to_a_source() {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("source");
        files::write(&source.join("a/file"), "old").unwrap();
        symlink(source.join("a"), source.join("link")).unwrap();
        let mut copies = Copies::new(dir.path().join("copies"), &[]);

        fs::write(copies.of(&source.join("a/file")).unwrap(), "new").unwrap();
        let outer = copies.of(&source).unwrap();

        assert_eq!(fs::read_to_string(outer.join("a/file")).unwrap(), "new");
        assert_eq!(copies.of(&source.join("link/absent")).unwrap(), outer.join("a/absent"));
        assert!(!source.join("a/absent").exists());
    }

    #[test]
    fn source_past_the_limit_is_refused_before_anything_is_copied() {
        let dir = tempfile::tempdir().unwrap();
        let [source, target] = ["source", "target"].map(|name| dir.path().join(name));
        fs::File::create(&source).unwrap().set_len((LIMIT_MIB << 20) + 1).unwrap();

        let error = copy(&source, &target, &[]).unwrap_err().to_string();

        assert!(error.contains("more than 512 MiB") && !target.exists(), "{error}");
    }
}
