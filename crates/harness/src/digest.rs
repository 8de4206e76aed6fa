//! SHA-256 of files, folders and texts, so that a verdict identifies the tested build.

use std::fs;
use std::path::Path;

use anyhow::Context;
use internal::digest;

/// The SHA-256 of a file, in hexadecimal digits; of a folder that of the names and digests of its files.
pub(crate) fn of_file(path: &Path) -> anyhow::Result<String> {
    let cannot = || format!("cannot read {}", path.display());
    if !path.is_dir() {
        return digest::of_file(path).with_context(cannot);
    }

    let mut paths =
        Vec::from_iter(fs::read_dir(path).with_context(cannot)?.flatten().map(|entry| entry.path()));
    paths.sort();

    let mut list = Vec::new();
    for path in paths {
        list.extend(path.file_name().unwrap_or_default().as_encoded_bytes());
        list.extend(of_file(&path)?.as_bytes());
    }
    Ok(digest::of_bytes([&*list]))
}

/// The SHA-256 of several texts, in hexadecimal digits.
pub(crate) fn of_texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    digest::of_bytes(texts.into_iter().flat_map(|text| [text.as_bytes(), &[0]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_of_a_file_is_that_of_sha256sum() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "a".repeat(1_000_000)).unwrap();

        // FIPS 180-2, appendix B.3.
        let expected = "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0";
        assert_eq!(of_file(file.path()).unwrap(), expected);
    }
}
