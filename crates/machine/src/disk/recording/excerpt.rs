//! The file operations around a cut, and what the crash has made of each. That is read from the model and from
//! the files before and after the crash, so it cannot disagree with the state.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::Path;

use history::NodeId;
use internal::crash::{FileOperation, Survival};

use super::replay::Replay;
use super::{Change, CrashState, Entry, Recording};
use crate::disk::image::{SECTOR_BYTES, read_up_to};
use crate::disk::tree;

/// How many operations after the cut are included.
const AFTER: usize = 5;

/// An operation before the cut.
struct Done<'a> {
    position: usize,
    entry: &'a Entry,
    /// The layer of the file's image that it has changed.
    layer: Option<u64>,
    /// Its number among the calls of the journal.
    journaled: Option<u64>,
}

impl Recording {
    /// The operations of a node until shortly after the cut; none if it has no disk. Builds the state in the directory
    /// `scratch`, and removes that again.
    pub fn excerpt(
        &self,
        state: CrashState,
        node: &NodeId,
        scratch: &Path,
    ) -> io::Result<Vec<FileOperation>> {
        let Some(disk) = self.disks.iter().position(|(of, _)| of == node) else { return Ok(Vec::new()) };

        let is_strict = state.crash.is_strict();
        let mut whole = Replay::new(self, disk, &scratch.join("whole"), is_strict)?;
        let mut crashed = Replay::new(self, disk, &scratch.join("crashed"), is_strict)?;
        crashed.advance_to(state.point)?;
        let undone = crashed.crash(state)?.undone;

        let is_own_call = |(_, entry): &(usize, &Entry)| entry.disk == disk && entry.change.call().is_some();
        let mut calls = self.entries.iter().enumerate().filter(is_own_call).peekable();
        let mut done = Vec::new();
        while let Some((position, entry)) = calls.next_if(|(position, _)| *position < state.point) {
            done.push(Done::by(&mut whole, position, entry)?);
        }
        whole.advance_to(state.point)?;
        let unsaved = whole.journal().unsaved();

        let mut operations = Vec::new();
        for (number, one) in (1..).zip(&done) {
            let (survival, lost) = one.survival(&whole, &crashed, &unsaved, &undone)?;
            operations.push(FileOperation { lost, ..one.entry.operation(number, survival) });
        }

        let later = (done.len() + 1..).zip(calls.take(AFTER));
        operations.extend(later.map(|(number, (_, entry))| entry.operation(number, Survival::NotReached)));
        tree::remove(scratch)?;
        Ok(operations)
    }
}

impl<'a> Done<'a> {
    fn by(replay: &mut Replay<'_>, position: usize, entry: &'a Entry) -> io::Result<Self> {
        let before = replay.journal().now().calls;
        replay.advance_to(position + 1)?;
        let journaled = Some(replay.journal().now().calls).filter(|calls| *calls != before);

        let changes_image = match entry.change {
            Change::Write { .. } => true,
            Change::Allocate { mode, .. } => mode & !libc::FALLOC_FL_KEEP_SIZE != 0,
            _ => false,
        };
        let inode = replay.inode(entry.file)?.filter(|_| changes_image);
        let layer = inode.and_then(|inode| inode.image().unsaved().next_back());
        Ok(Self { position, entry, layer, journaled })
    }

    /// Also returns the lost parts of a torn write.
    fn survival(
        &self,
        whole: &Replay<'_>,
        crashed: &Replay<'_>,
        unsaved: &BTreeSet<u64>,
        undone: &BTreeSet<u64>,
    ) -> io::Result<(Survival, Vec<Range<u64>>)> {
        let plain = |survival| Ok((survival, Vec::new()));
        if whole.syncs.contains_key(&self.position) {
            return plain(Survival::Unfinished);
        }
        match self.journaled {
            Some(call) if undone.contains(&call) => return plain(Survival::Lost),
            Some(call) if unsaved.contains(&call) => return plain(Survival::Kept),
            Some(_) => return plain(Survival::Synced),
            None => {}
        }

        let before = whole.inode(self.entry.file)?.zip(self.layer);
        let Some((before, _)) = before.filter(|(inode, layer)| inode.image().unsaved().contains(layer))
        else {
            return plain(Survival::Synced);
        };
        let (Some(after), Change::Write { offset, data, .. }) =
            (crashed.inode(self.entry.file)?, &self.entry.change)
        else {
            return plain(Survival::Lost);
        };

        // Sectors that the write has left as they were say nothing.
        let written = *offset..offset + data.len() as u64;
        let mut lost: Vec<Range<u64>> = Vec::new();
        let mut last_kept = None;
        for sector in before.image().changed_sectors(before.file()?, written.clone())? {
            let part = sector.max(written.start)..written.end.min(sector + SECTOR_BYTES as u64);
            if part.is_empty() {
                continue;
            }

            if read(before.file()?, &part)? == read(after.file()?, &part)? {
                last_kept = Some(part.start);
            } else if let Some(last) = lost.last_mut().filter(|last| last_kept < Some(last.start)) {
                last.end = part.end;
            } else {
                lost.push(part);
            }
        }

        let is_cut_off = after.file()?.metadata()?.len() < written.end.min(before.file()?.metadata()?.len());
        match (last_kept.is_some(), lost.is_empty()) {
            (true, false) => Ok((Survival::Torn, lost)),
            (false, false) => plain(Survival::Lost),
            (false, true) if is_cut_off => plain(Survival::Lost),
            (_, true) => plain(Survival::Kept),
        }
    }
}

fn read(file: &std::fs::File, part: &Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; (part.end - part.start) as usize];
    let count = read_up_to(file, &mut bytes, part.start)?;
    bytes.truncate(count);
    Ok(bytes)
}

impl Entry {
    fn operation(&self, number: usize, survival: Survival) -> FileOperation {
        let (offset, bytes) = match &self.change {
            Change::Write { offset, data, .. } => (Some(*offset), Some(data.len() as u64)),
            Change::Allocate { offset, length, .. } => (Some(*offset), Some(*length)),
            Change::Resize(length) => (None, Some(*length)),
            _ => (None, None),
        };

        FileOperation {
            number,
            time_ns: self.time.0,
            call: self.change.call().expect("invariant: only calls are shown"),
            path: self.path.to_string(),
            to: matches!(self.change, Change::Rename { .. }).then(|| self.path_afterwards().to_owned()),
            offset,
            bytes,
            survival,
            lost: Vec::new(),
        }
    }
}
