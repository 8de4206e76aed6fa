//! New entries of directories and changes of attributes, as values that a recording can keep.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::{fs, io};

use fuser::TimeOrNow;
use rustix::fs::{
    AtFlags, CWD, FileType, Gid, Mode, OFlags, Timestamps, Uid, chownat, linkat, mkdirat, mknodat, openat,
    symlinkat, utimensat,
};

use crate::disk::inodes::{Inode, Inodes, timestamp};

pub(in crate::disk) type Owner = (Uid, Gid);

/// `F` identifies a file.
#[derive(Debug)]
pub(in crate::disk) enum NewEntry<F> {
    File { mode: u32, is_exclusive: bool },
    Directory { mode: u32 },
    Special { mode: u32, device: u32 },
    Symlink(PathBuf),
    Link(F),
}

impl<F: Copy> NewEntry<F> {
    pub(in crate::disk) fn renumbered<G>(&self, number: impl FnOnce(F) -> G) -> NewEntry<G> {
        match *self {
            Self::File { mode, is_exclusive } => NewEntry::File { mode, is_exclusive },
            Self::Directory { mode } => NewEntry::Directory { mode },
            Self::Special { mode, device } => NewEntry::Special { mode, device },
            Self::Symlink(ref target) => NewEntry::Symlink(target.clone()),
            Self::Link(file) => NewEntry::Link(number(file)),
        }
    }
}

impl NewEntry<u64> {
    /// Returns the descriptor that has created a regular file.
    pub(super) fn create(
        &self,
        inodes: &Inodes,
        directory: &Inode,
        name: &OsStr,
    ) -> io::Result<Option<OwnedFd>> {
        match *self {
            Self::File { mode, is_exclusive } => {
                let mut flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                flags.set(OFlags::EXCL, is_exclusive);
                return Ok(Some(openat(directory, name, flags, Mode::from_raw_mode(mode))?));
            }
            Self::Directory { mode } => mkdirat(directory, name, Mode::from_raw_mode(mode))?,
            Self::Special { mode, device } => {
                mknodat(
                    directory,
                    name,
                    FileType::from_raw_mode(mode),
                    Mode::from_raw_mode(mode),
                    device.into(),
                )?;
            }
            Self::Symlink(ref target) => symlinkat(target, directory, name)?,
            Self::Link(number) => {
                linkat(CWD, inodes.get(number)?.path(), directory, name, AtFlags::SYMLINK_FOLLOW)?;
            }
        }
        Ok(None)
    }
}

/// Those that are `None` stay as they are. The others are saved at once.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(in crate::disk) struct Attributes {
    pub(in crate::disk) mode: Option<u32>,
    pub(in crate::disk) uid: Option<u32>,
    pub(in crate::disk) gid: Option<u32>,
    pub(in crate::disk) atime: Option<TimeOrNow>,
    pub(in crate::disk) mtime: Option<TimeOrNow>,
}

impl Attributes {
    pub(in crate::disk) fn set(self, inode: &Inode) -> io::Result<()> {
        let Self { mode, uid, gid, atime, mtime } = self;
        if uid.is_some() || gid.is_some() {
            chownat(inode, "", uid.map(Uid::from_raw), gid.map(Gid::from_raw), AtFlags::EMPTY_PATH)?;
        }
        if let Some(mode) = mode {
            fs::set_permissions(inode.path(), fs::Permissions::from_mode(mode))?;
        }
        if atime.is_some() || mtime.is_some() {
            let times = Timestamps { last_access: timestamp(atime), last_modification: timestamp(mtime) };
            utimensat(CWD, inode.path(), &times, AtFlags::empty())?;
        }
        Ok(())
    }
}
