//! Keeps private keys out of a run directory. Tools that upload one follow links, so a link must not lead to a key
//! either, however deep in a folder it is.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use internal::pem::private_keys;

use crate::files;

/// The endings of files that have private keys in another format than PEM.
const KEY_STORES: [&str; 6] = ["key", "p12", "pfx", "pk8", "jks", "keystore"];
/// A file with a zero byte in this beginning is not PEM. Programs may contain the keys of their tests.
const HEAD_BYTES: u64 = 1 << 10;
const SEARCHED_BYTES: u64 = 64 << 20;

/// Whether a file has a private key, or a folder has such a file. Links are followed.
pub(crate) fn is_reachable(path: &Path) -> bool {
    let mut unread = vec![path.to_owned()];
    let mut known = BTreeSet::new();
    while let Some(path) = unread.pop() {
        if path.is_file() && is_key_file(&path) {
            return true;
        }

        // Links may form a cycle.
        if path.is_dir() && path.canonicalize().is_ok_and(|folder| known.insert(folder)) {
            unread.extend(files::entries(&path));
        }
    }
    false
}

/// A file that cannot be read cannot be uploaded either.
fn is_key_file(file: &Path) -> bool {
    let has_pem = || -> io::Result<bool> {
        let mut input = File::open(file)?;
        let mut text = Vec::new();
        (&mut input).take(HEAD_BYTES).read_to_end(&mut text)?;
        if text.contains(&0) {
            return Ok(false);
        }
        input.take(SEARCHED_BYTES).read_to_end(&mut text)?;
        Ok(private_keys(&String::from_utf8_lossy(&text)).next().is_some())
    };
    file.extension().is_some_and(|end| KEY_STORES.iter().any(|known| end == *known))
        || has_pem().unwrap_or(false)
}

/// Removes the links by which a run directory leads to a key elsewhere. Nodes make such links, and a command of the
/// user may have put a key into a linked folder during the run.
pub(crate) fn unlink(run: &Path) -> io::Result<()> {
    let run = run.canonicalize()?;
    let mut unread: Vec<PathBuf> = files::entries(&run);
    while let Some(path) = unread.pop() {
        let kind = path.symlink_metadata()?.file_type();
        let leads_outside = || path.canonicalize().is_ok_and(|target| !target.starts_with(&run));
        if kind.is_dir() {
            unread.extend(files::entries(&path));
        } else if kind.is_symlink() && leads_outside() && is_reachable(&path) {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_links_to_keys_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        files::write(
            &at("certs/deep/a.pem"),
            "-----BEGIN PRIVATE KEY-----\nabcd\n-----END PRIVATE KEY-----\n",
        )
        .unwrap();
        files::write(&at("lib/a.py"), "pass\n").unwrap();
        files::write(&at("run/nodes/n1/stderr.log"), "").unwrap();
        for (target, link) in [("lib", "lib/cycle"), ("lib", "run/lib"), ("certs", "run/nodes/n1/certs")] {
            symlink(at(target), at(link)).unwrap();
        }

        assert!(is_reachable(&at("run")));
        unlink(&at("run")).unwrap();
        assert!(!is_reachable(&at("run")));
        assert!(at("run/lib/a.py").exists() && at("certs/deep/a.pem").exists());
    }
}
