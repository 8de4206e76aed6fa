//! Lets `setgroups` succeed without an effect, so that `gosu` and `setpriv` can change to the account that a node has.
//!
//! The kernel denies that call in a user namespace that an ordinary user has mapped (`user_namespaces(7)`). Groups decide
//! nothing there, because one account owns all files. A change to another account still fails.

use std::io;

use crate::seccomp;

/// It applies to the calling process and all its descendants.
pub(super) fn ignore_changes() -> io::Result<()> {
    // The error number 0 is a success.
    seccomp::install(&[libc::SYS_setgroups], libc::SECCOMP_RET_ERRNO, 0).map(drop)
}
