//! Paths inside an image. All results are relative to its root and have no `..`, so they cannot name anything outside.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use rustix::io::Errno;

use crate::limits;

/// Removes `/`, `.` and `..` without regard to links, as engines do with the names in a layer.
pub(crate) fn clean(path: &[u8]) -> PathBuf {
    let mut clean = PathBuf::new();
    for component in Path::new(OsStr::from_bytes(path)).components() {
        match component {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => drop(clean.pop()),
            _ => {}
        }
    }
    clean
}

/// Follows the symbolic links of a path as a process inside the image would. Parts that do not exist stay as they are.
///
/// `read_link` gives the target of a path if that is a link. It only gets paths whose parents have no links.
pub(crate) fn follow_links(
    path: &Path,
    read_link: impl Fn(&Path) -> io::Result<Option<PathBuf>>,
) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    let mut pending = path.to_owned();

    'links: for _ in 0..=limits::LINKS {
        let mut components = pending.components();
        while let Some(component) = components.next() {
            match component {
                Component::RootDir => resolved.clear(),
                Component::ParentDir => drop(resolved.pop()),
                Component::Normal(name) => {
                    resolved.push(name);
                    if let Some(target) = read_link(&resolved)? {
                        resolved.pop();
                        pending = target.join(components.as_path());
                        continue 'links;
                    }
                }
                _ => {}
            }
        }
        return Ok(resolved);
    }
    Err(Errno::LOOP.into())
}
