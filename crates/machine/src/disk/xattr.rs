//! Extended attributes of the namespace `user`. They are those of the backing files, and are saved at once.
//!
//! The other namespaces hold permissions, which would apply to this process instead of the node.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use fuser::ReplyXattr;
use rustix::fs::XattrFlags;
use rustix::io::Errno;

use super::inodes::Inode;

const NAMESPACE: &[u8] = b"user.";
/// The size limit of Linux for a value, and for the list of names; see `xattr(7)`.
const LIMIT_BYTES: usize = 64 << 10;

pub(super) fn get(inode: &Inode, name: &OsStr) -> io::Result<Vec<u8>> {
    let name = supported(name)?;
    let mut value = vec![0; LIMIT_BYTES];
    let length = rustix::fs::getxattr(inode.path(), name, &mut value[..])?;
    value.truncate(length);
    Ok(value)
}

pub(super) fn set(inode: &Inode, name: &OsStr, value: &[u8], flags: i32) -> io::Result<()> {
    let flags = XattrFlags::from_bits_retain(flags.cast_unsigned());
    Ok(rustix::fs::setxattr(inode.path(), supported(name)?, value, flags)?)
}

pub(super) fn remove(inode: &Inode, name: &OsStr) -> io::Result<()> {
    Ok(rustix::fs::removexattr(inode.path(), supported(name)?)?)
}

/// The names, each followed by a zero byte.
pub(super) fn list(inode: &Inode) -> io::Result<Vec<u8>> {
    let mut all = vec![0_u8; LIMIT_BYTES];
    let length = rustix::fs::listxattr(inode.path(), &mut all[..])?;
    let names = all[..length].split_inclusive(|byte| *byte == 0);
    Ok(names.filter(|name| name.starts_with(NAMESPACE)).flatten().copied().collect())
}

/// Copies them between files of one file system, if that has any.
pub(super) fn copy(from: &Path, to: &Path) {
    let mut names = vec![0_u8; LIMIT_BYTES];
    let length = rustix::fs::listxattr(from, &mut names[..]).unwrap_or(0);

    for name in names[..length].split(|byte| *byte == 0).filter(|name| name.starts_with(NAMESPACE)) {
        let mut value = vec![0; LIMIT_BYTES];
        if let Ok(length) = rustix::fs::getxattr(from, name, &mut value[..]) {
            // A read-only file with a second name has them already.
            let _ = rustix::fs::setxattr(to, name, &value[..length], XattrFlags::empty());
        }
    }
}

/// Answers a caller whose buffer has `room` bytes. Without a buffer it asks for the length.
pub(super) fn send(reply: ReplyXattr, room: u32, bytes: &[u8]) {
    let length = u32::try_from(bytes.len()).expect("invariant: at most LIMIT_BYTES");
    match room {
        0 => reply.size(length),
        _ if room < length => reply.error(fuser::Errno::ERANGE),
        _ => reply.data(bytes),
    }
}

fn supported(name: &OsStr) -> Result<&OsStr, Errno> {
    if name.as_bytes().starts_with(NAMESPACE) { Ok(name) } else { Err(Errno::OPNOTSUPP) }
}
