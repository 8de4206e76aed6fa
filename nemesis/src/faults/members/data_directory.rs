//! Measures and empties data directories.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use walkdir::{Metadata, WalkDir};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, derive_more::Display)]
#[display("{files} files of {bytes} bytes")]
pub(crate) struct Contents {
    /// The number of files, including everything else that is no directory.
    pub(crate) files: u64,
    /// The sum of their lengths.
    pub(crate) bytes: u64,
}

/// Removes everything in a directory, and returns what it contained. The directory itself is kept.
pub(crate) fn empty(directory: &Path) -> io::Result<Contents> {
    let before = contents(directory)?;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let remove = if entry.file_type()?.is_dir() { fs::remove_dir_all } else { fs::remove_file };
        remove(entry.path())?;
    }
    Ok(before)
}

/// The contents of a directory, with all directories below.
pub(crate) fn contents(directory: &Path) -> io::Result<Contents> {
    let files = files(directory)?;
    let bytes = files.iter().map(|(_, metadata)| metadata.len()).sum();
    Ok(Contents { files: files.len() as u64, bytes })
}

/// All files in a directory and below, including everything else that is no directory.
pub(crate) fn files(directory: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut found = Vec::new();
    for entry in WalkDir::new(directory).min_depth(1) {
        let entry = entry?;
        if !entry.file_type().is_dir() {
            let metadata = entry.metadata()?;
            found.push((entry.into_path(), metadata));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn emptying_a_directory_keeps_it_and_reports_its_contents() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir_all(directory.path().join("a/b")).unwrap();
        fs::write(directory.path().join("a/b/log"), "12345").unwrap();
        std::os::unix::fs::symlink("nowhere", directory.path().join("link")).unwrap();
        let held = empty(directory.path()).unwrap();
        assert_eq!(held, Contents { files: 2, bytes: 5 + "nowhere".len() as u64 });
        assert_eq!(contents(directory.path()).unwrap(), Contents::default());
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
