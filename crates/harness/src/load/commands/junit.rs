//! Finds the JUnit files that one execution has written. Whatever keeps them from being read is named.

mod xml;

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use checker::commands::cases::Cases;
use glob::{MatchOptions, Pattern};
use walkdir::WalkDir;

use crate::files;

const FILE_LIMIT_MIB: u64 = 64;
/// The entries that are searched below a folder.
const MOST_ENTRIES: usize = 100_000;

/// The inode, the length and the time of the last change, which `cp -p` cannot preserve.
type Version = (u64, u64, i64, i64);

/// A file, a folder or a pattern, and its files before an execution.
pub(super) struct Files {
    path: PathBuf,
    before: Result<BTreeMap<PathBuf, Version>, String>,
}

/// What an execution has written there.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// `None` if no file has results.
    pub(super) cases: Option<Cases>,
    pub(super) problem: Option<String>,
}

impl Files {
    pub(super) fn before_execution(path: PathBuf) -> Self {
        Self { before: versions(&path), path }
    }

    /// Only files that were written since count: a runner that dies early leaves those of an earlier execution.
    pub(super) fn read(&self) -> Written {
        let now = versions(&self.path);
        let (before, now) = match (&self.before, &now) {
            (Ok(before), Ok(now)) => (before, now),
            (Err(problem), _) | (_, Err(problem)) => {
                return Written { cases: None, problem: Some(problem.clone()) };
            }
        };

        let mut written = Written::default();
        for (path, _) in now.iter().filter(|(path, version)| before.get(*path) != Some(version)) {
            let mut cases = written.cases.take();
            let read = match internal::files::read(path, FILE_LIMIT_MIB) {
                Ok(bytes) => xml::read(&bytes, &mut cases),
                Err(error) => Err(xml::Error::Damaged(error.to_string())),
            };
            written.cases = cases;

            // Runners keep other reports beside these.
            let is_named = *path == self.path;
            match read {
                Err(error) if is_named => written.problem = Some(error.to_string()),
                Err(xml::Error::Damaged(why)) => {
                    written.problem = Some(format!("{}: {why}", files::name(path)))
                }
                Ok(()) | Err(xml::Error::OtherFormat) => {}
            }
        }
        written
    }
}

/// The files that a path or a pattern with `*` names, and the XML files anywhere below such a folder.
fn versions(path: &Path) -> Result<BTreeMap<PathBuf, Version>, String> {
    let base =
        path.ancestors().find(|base| base.exists() || !base.to_string_lossy().contains('*')).unwrap_or(path);
    let rest = path.strip_prefix(base).unwrap_or(path).to_string_lossy();

    // For `glob`, `**` is a whole part of a path.
    let pattern = Pattern::new(&rest.replace("**.", "**/*.")).map_err(|error| error.msg.to_owned())?;
    let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
    let is_named = |relative: &Path| pattern.matches_path_with(relative, options);

    let mut found = BTreeMap::new();
    for (number, entry) in WalkDir::new(base).into_iter().flatten().enumerate() {
        if number == MOST_ENTRIES {
            return Err(format!("it has more than {MOST_ENTRIES} entries"));
        }

        let relative = entry.relative_path();
        let is_xml = relative.extension().is_some_and(|extension| extension == "xml");
        let is_wanted = is_named(relative) || is_xml && relative.ancestors().any(is_named);

        // A link to a file counts as that file.
        if is_wanted
            && let Ok(file) = entry.path().metadata()
            && file.is_file()
        {
            found.insert(entry.into_path(), (file.ino(), file.len(), file.ctime(), file.ctime_nsec()));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path, test: &str) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, format!("<testsuite><testcase name='{test}'><failure/></testcase></testsuite>"))
            .unwrap();
    }

    #[test]
    fn only_new_files_count_in_a_file_a_folder_or_a_pattern() {
        for named in
            ["a/b/new.xml", "a", ".", "a/*/*.xml", "**/n*.xml", "*/b", "a/**", "**.xml", "*/[a-c]/ne?.xml"]
        {
            let dir = tempfile::tempdir().unwrap();
            write(&dir.path().join("a/b/not-new.xml"), "old");
            let files = Files::before_execution(dir.path().join(named));
            assert!(files.read().cases.is_none(), "{named}");

            write(&dir.path().join("a/b/new.xml"), "new");
            std::fs::write(dir.path().join("a/b/nothing.xml"), "<coverage/>").unwrap();
            let written = files.read();
            assert_eq!(written.problem, None, "{named}");
            assert_eq!(
                Vec::from_iter(written.cases.unwrap().failed.into_iter().map(|case| case.name)),
                ["new"]
            );
        }
    }

    #[test]
    fn file_beyond_the_limit_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files::before_execution(dir.path().to_owned());
        std::fs::File::create(dir.path().join("a.xml")).unwrap().set_len((FILE_LIMIT_MIB << 20) + 1).unwrap();
        assert_eq!(files.read().problem.unwrap(), "a.xml: larger than 64 MiB");
    }
}
