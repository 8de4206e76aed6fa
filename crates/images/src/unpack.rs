//! Flattens layers into one folder, by `layer.md` of the OCI image specification.
//!
//! No entry creates, changes or removes anything outside that folder: only [`Tree`] touches files. Devices, named pipes and
//! extended attributes are left out, and so are the setuid and setgid bits. All files belong to the calling user, who can read
//! each file and write to each folder.

mod stream;
mod tree;

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use tar::EntryType;

use self::tree::{Attributes, Tree};
use crate::account::{Owner, Owners};
use crate::archive::Archive;
use crate::error::{Result, printable};
use crate::limits::{self, HeaderBudget, Totals};
use crate::manifest::Layer;
use crate::{ImageError, paths};

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE_WHITEOUT: &[u8] = b".wh..wh..opq";
const COPY_BYTES: usize = 128 << 10;
/// The most padding that a tar file can lack, and its end marker.
const TAR_END_BYTES: u64 = 3 * 512;

pub(crate) struct Unpacked {
    pub(crate) size_bytes: u64,
    pub(crate) owners: Owners,
}

/// `root` is an empty folder that nothing else changes. After a failure it must not be used.
pub(crate) fn unpack(archive: &Archive, layers: &[Layer], root: &Path, limits: Totals) -> Result<Unpacked> {
    let tree = Tree::new(root, limits)?;
    let mut unpacker = Unpacker { tree, limits, entries: 0, size_bytes: 0, buffer: vec![0; COPY_BYTES] };

    stream::read_layers(archive, layers, limits.size_mib, |layer| unpacker.apply_layer(layer))?;
    Ok(Unpacked { size_bytes: unpacker.size_bytes, owners: unpacker.tree.finish()? })
}

struct Unpacker {
    tree: Tree,
    limits: Totals,
    entries: u64,
    size_bytes: u64,
    buffer: Vec<u8>,
}

impl Unpacker {
    fn apply_layer(&mut self, layer: &mut dyn Read) -> Result<()> {
        // Some builders end a layer with the last byte of its last file. The digest shows real truncation.
        let padded = layer.chain(io::repeat(0).take(TAR_END_BYTES));
        let budget = HeaderBudget::default();
        let mut tar = tar::Archive::new(budget.watch(padded));
        let mut entries = tar.entries()?;

        self.tree.start_layer();
        while let Some(mut entry) = budget.next(&mut entries).transpose()? {
            self.count(entry.size())?;
            let path = paths::clean(&entry.path_bytes());
            let place = || printable(&format!("/{}", path.display()));
            self.apply(&path, &mut entry).map_err(|error| error.at(place()))?;

            // Unread content would count as part of the next header.
            while entry.read(&mut self.buffer)? > 0 {}
        }
        Ok(())
    }

    fn count(&mut self, size_bytes: u64) -> Result<()> {
        self.entries += 1;
        if self.entries > self.limits.entries {
            return Err(ImageError::too_large(format!(
                "the layers have more than {} entries",
                self.limits.entries
            )));
        }

        self.size_bytes = self.size_bytes.saturating_add(size_bytes);
        if self.size_bytes > self.limits.size_mib << 20 {
            return Err(ImageError::too_large(format!(
                "the files have more than {} MiB",
                self.limits.size_mib
            )));
        }
        Ok(())
    }

    fn apply(&mut self, path: &Path, entry: &mut tar::Entry<'_, impl Read>) -> Result<()> {
        let kind = entry.header().entry_type();
        let parent = path.parent().unwrap_or(path);
        let name = path.file_name().unwrap_or_default().as_bytes();
        if path.as_os_str().len() > limits::PATH_BYTES {
            return Err(ImageError::damaged(format!("the path has more than {} bytes", limits::PATH_BYTES)));
        }

        // Only PAX records can hold this byte, and no system call accepts it.
        let target = entry.link_name_bytes().unwrap_or_default().into_owned();
        if path.as_os_str().as_bytes().contains(&0) || target.contains(&0) {
            return Err(ImageError::damaged("a path has a zero byte"));
        }

        // AUFS keeps its own data in folders such as `.wh..wh.plnk`.
        if kind.is_pax_global_extensions()
            || parent.iter().any(|folder| folder.as_bytes().starts_with(WHITEOUT))
        {
            return Ok(());
        }
        if name == OPAQUE_WHITEOUT {
            return self.tree.hide_content(parent);
        }
        if let Some(hidden) = name.strip_prefix(WHITEOUT) {
            return match hidden {
                b"" | b"." | b".." => Err(ImageError::damaged("the whiteout names no file")),
                _ => self.tree.hide(&parent.join(OsStr::from_bytes(hidden))),
            };
        }

        let attributes = attributes(entry.header());
        match kind {
            EntryType::Directory => self.tree.add_folder(path, attributes),
            // Tar files from before POSIX mark a folder only by its name.
            EntryType::Regular if entry.path_bytes().ends_with(b"/") => {
                self.tree.add_folder(path, attributes)
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                refuse_pax_sparse(entry)?;
                self.tree.add_file(path, attributes, |file| copy(entry, file, &mut self.buffer))
            }
            EntryType::Symlink => self.tree.add_symlink(path, OsStr::from_bytes(&target), attributes),
            EntryType::Link => self.tree.add_hard_link(path, &paths::clean(&target)),
            EntryType::Char | EntryType::Block | EntryType::Fifo => self.tree.omit(path),
            _ => Err(ImageError::damaged(format!("the entry has the unknown type {}", kind.as_byte()))),
        }
    }
}

/// Some builders leave numbers empty, which Go reads as 0.
fn attributes(header: &tar::Header) -> Attributes {
    let id = |id: io::Result<u64>| id.ok().and_then(|id| u32::try_from(id).ok()).filter(|id| *id != u32::MAX);
    Attributes {
        mode: header.mode().unwrap_or(0),
        modified_s: header.mtime().ok().and_then(|time| time.try_into().ok()).unwrap_or(0),
        owner: Owner { uid: id(header.uid()).unwrap_or(0), gid: id(header.gid()).unwrap_or(0) },
    }
}

/// The crate `tar` would give the map of such a file as its content.
fn refuse_pax_sparse(entry: &mut tar::Entry<'_, impl Read>) -> Result<()> {
    let mut records = entry.pax_extensions()?.into_iter().flatten().flatten();
    if records.any(|record| record.key_bytes().starts_with(b"GNU.sparse.")) {
        let message =
            "sparse files in the PAX format are not supported; write the layer without `tar --sparse`";
        return Err(ImageError::Refused(message.into()));
    }
    Ok(())
}

fn copy(entry: &mut tar::Entry<'_, impl Read>, mut file: &File, buffer: &mut [u8]) -> Result<()> {
    let is_sparse = entry.header().entry_type().is_gnu_sparse();
    loop {
        let length = entry.read(buffer)?;
        match &buffer[..length] {
            [] => break,
            data if is_sparse && data.iter().all(|byte| *byte == 0) => {
                file.seek(SeekFrom::Current(length as i64))?;
            }
            data => file.write_all(data)?,
        }
    }

    // Seeking alone does not make a hole at the end.
    if is_sparse {
        file.set_len(entry.size())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::Digest;

    /// The message for a layer of empty files, followed by zeros.
    fn refusal(paths: &[&str], padding_bytes: usize, limits: Totals) -> String {
        let mut tar = tar::Builder::new(Vec::new());
        for path in paths {
            let mut header = tar::Header::new_gnu();
            header.set_size(0);
            tar.append_data(&mut header, path, io::empty()).unwrap();
        }
        let bytes = [tar.into_inner().unwrap(), vec![0; padding_bytes]].concat();

        let folder = tempfile::tempdir().unwrap();
        let root = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("layer"), &bytes).unwrap();
        let layers = [Layer { file: "layer".into(), diff_id: Digest::of(bytes) }];
        unpack(&Archive::Folder(folder.path().into()), &layers, root.path(), limits)
            .err()
            .unwrap()
            .to_string()
    }

    #[test]
    fn totals_are_limited() {
        let limits = Totals { size_mib: 1, entries: 2, folder_paths_mib: 1 };
        let refusals = [
            refusal(&["a", "b", "c"], 0, limits),
            refusal(&["a/b/c/d"], 0, limits),
            refusal(&["a"], 1 << 20, limits),
            refusal(&["a/b"], 0, Totals { folder_paths_mib: 0, ..limits }),
        ];
        expect_test::expect![[r#"
            layer 1 of 1: the layers have more than 2 entries, which is the limit; use a smaller image
            layer 1 of 1: /a/b/c/d: the layers have more than 2 folders, which is the limit; use a smaller image
            layer 1 of 1: the layers have more than 1 MiB, which is the limit; use a smaller image
            layer 1 of 1: /a/b: the paths of all folders have more than 0 MiB, which is the limit; use a smaller image"#]].assert_eq(&refusals.join("\n"));
    }
}
