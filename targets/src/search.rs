//! Where programs and the folders of the user are.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// A program in the search path.
pub fn find_in_path(name: &str) -> Option<PathBuf> {
    which::which(name).ok()
}

/// Whether a file can be executed.
pub fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|m| m.is_file() && m.permissions().mode() & 0o111 != 0)
}

/// A base directory of the user: that in an environment variable, or else a folder in the home directory.
pub(crate) fn xdg_home(variable: &str, folder: &str) -> Option<PathBuf> {
    let named = std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    named.or_else(|| Some(std::env::home_dir()?.join(folder)))
}

/// A program in the search path, or else in the newest version of a directory with one folder per version.
pub(crate) fn find_installed(name: &str, versions: Option<&str>) -> Option<PathBuf> {
    find_in_path(name).or_else(|| {
        let number = |folder: &Path| folder.file_name()?.to_str()?.parse::<u32>().ok();
        let folders = std::fs::read_dir(versions?).ok()?.flatten().map(|entry| entry.path());
        let holds = |folder: &PathBuf| is_executable(&folder.join("bin").join(name));
        let newest = folders.filter(holds).max_by_key(|folder| number(folder))?;
        Some(newest.join("bin").join(name))
    })
}

/// A program that a command names: a path, or a name in the search path.
pub fn located(program: &str) -> Option<PathBuf> {
    match program.contains('/') {
        true => Some(PathBuf::from(program)).filter(|path| is_executable(path)),
        false => find_in_path(program),
    }
}

/// The absolute path of an existing file or folder. A link to a file of another name is not followed, because
/// programs act on their name: Debian's `redis-server` is a link to `redis-check-rdb`.
///
/// # Errors
/// When it does not exist.
pub fn absolute_with_name(path: &Path) -> std::io::Result<PathBuf> {
    let resolved = path.canonicalize()?;
    if resolved.is_dir() || resolved.file_name() == path.file_name() {
        return Ok(resolved);
    }
    std::path::absolute(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_keeps_the_name_of_its_link() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("server");
        std::os::unix::fs::symlink("check", &link).unwrap();
        assert!(absolute_with_name(&link).is_err());

        std::fs::write(dir.path().join("check"), "").unwrap();
        assert_eq!(absolute_with_name(&link).unwrap(), link);
    }
}
