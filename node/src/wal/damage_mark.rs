//! Damaged logs: the files are set aside, and the node starts with a new log.
//!
//! The directory is marked as damaged before any file is renamed. A node that opens a marked directory may
//! lack data that it acknowledged, and is reported as damaged until it has recovered (`raft::data_loss`),
//! whichever of the old files a crash leaves in place. The damaged files are kept as long as the mark, in
//! case a majority is damaged and an operator has to restore data from them.

use super::folder::{Folder, WalError, name_of, with_suffix};
use super::{segment, snapshot_file};

/// The file that marks a damaged directory. It contains the reason, for the operator.
const MARK: &str = "DAMAGED";
const DAMAGED_SUFFIX: &str = ".damaged";

/// Marks the directory and renames the damaged snapshot, or the whole log if that is damaged. Returns all
/// errors other than [`WalError::Corrupt`].
pub(super) fn set_aside(folder: &Folder, error: WalError) -> Result<(), WalError> {
    let WalError::Corrupt { path, .. } = &error else {
        return Err(error);
    };
    let damaged = match name_of(path).ends_with(snapshot_file::SUFFIX) {
        true => vec![path.clone()],
        false => folder.ending_with(segment::SUFFIX)?,
    };
    if reason(folder)?.is_none() {
        folder.create(folder.path(MARK))?.write_durably(error.to_string().as_bytes(), 0)?;
        folder.sync()?;
    }
    damaged.iter().try_for_each(|path| folder.rename(path, &with_suffix(path, DAMAGED_SUFFIX)))?;
    folder.sync()
}

/// The reason in the mark, if the directory is marked.
pub(super) fn reason(folder: &Folder) -> Result<Option<String>, WalError> {
    match folder.ending_with(MARK)?.first() {
        Some(path) => folder.read(path).map(|reason| Some(String::from_utf8_lossy(&reason).into_owned())),
        None => Ok(None),
    }
}

/// Removes the mark and the damaged files after the node has recovered.
pub(super) fn clear(folder: &Folder) -> Result<(), WalError> {
    folder.remove([folder.ending_with(DAMAGED_SUFFIX)?, folder.ending_with(MARK)?].concat())?;
    folder.sync()
}
