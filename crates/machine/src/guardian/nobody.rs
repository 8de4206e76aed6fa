//! The account for programs that refuse root, where root cannot be hidden from them in a user namespace.
//!
//! Such a node runs as `nobody`. Of root's capabilities it keeps only the access to files, because the run
//! directory, its scripts and its interpreter are often below `/root`. The default capabilities of a Docker
//! container are enough for this; see capabilities(7).

use std::io;
use std::os::unix::fs::chown;
use std::path::Path;
use std::thread;

use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{
    CapabilitiesSecureBits, CapabilitySet, CapabilitySets, configure_capability_in_ambient_set,
    set_capabilities, set_capabilities_secure_bits, set_thread_groups, set_thread_res_gid,
    set_thread_res_uid,
};

/// Its user and group.
pub(crate) const ID: u32 = 65_534;

/// Changes to the account, and gives it the data of the node that works in this directory.
pub(super) fn enter(directory: &Path) -> io::Result<()> {
    // PostgreSQL demands to own its data directory. A command without a directory of its own runs in `/`.
    let data = if directory.ends_with("data") { directory.to_owned() } else { directory.join("data") };
    if directory.parent().is_some() && data.is_dir() {
        chown(data, Some(ID), Some(ID))?;
    }
    change_thread()
}

/// Changes the account of the calling thread, for good.
fn change_thread() -> io::Result<()> {
    // Without this bit the change clears all capabilities, and access(2) ignores them.
    set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)?;

    let group = Gid::from_raw(ID);
    let user = Uid::from_raw(ID);
    set_thread_groups(&[])?;
    set_thread_res_gid(group, group, group)?;
    set_thread_res_uid(user, user, user)?;

    // Only an ambient capability survives the execution of a program.
    let kept = CapabilitySet::DAC_OVERRIDE;
    set_capabilities(None, CapabilitySets { effective: kept, permitted: kept, inheritable: kept })?;
    Ok(configure_capability_in_ambient_set(kept, true)?)
}

/// Does some work in a thread with this account; `None` if this process cannot change to it.
pub(crate) fn run<T: Send>(work: impl FnOnce() -> T + Send) -> Option<T> {
    if !geteuid().is_root() {
        return None;
    }
    thread::scope(|scope| {
        let changed = thread::Builder::new().spawn_scoped(scope, || change_thread().ok().map(|()| work()));
        changed.ok()?.join().ok()?
    })
}

/// Whether this process can start a node with the account.
pub fn is_available() -> bool {
    run(|| ()).is_some()
}
