//! Lets `setgroups` succeed without an effect, so that `gosu` and `setpriv` can change to the account that a node has.
//!
//! The kernel denies that call in a user namespace that an ordinary user has mapped (`user_namespaces(7)`). Groups decide
//! nothing there, because one account owns all files. A change to another account still fails.

#![allow(unsafe_code, reason = "seccomp has no safe wrapper that lets 32-bit programs live")]

use std::io;
use std::mem::offset_of;

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, seccomp_data, sock_filter, sock_fprog};

/// `AUDIT_ARCH_AARCH64` or `AUDIT_ARCH_X86_64`. Other architectures have other numbers for their calls, and are left alone.
const ARCHITECTURE: u32 = if cfg!(target_arch = "aarch64") { 0xc000_00b7 } else { 0xc000_003e };

/// It applies to the calling process and all its descendants.
pub(super) fn ignore_changes() -> io::Result<()> {
    let instruction = |code: u32, k, jf| sock_filter { code: code as u16, jt: 0, jf, k };
    let load = |offset: usize| instruction(BPF_LD | BPF_W | BPF_ABS, offset as u32, 0);
    let skip_unless = |value, skipped| instruction(BPF_JMP | BPF_JEQ, value, skipped);

    let mut filter = [
        load(offset_of!(seccomp_data, arch)),
        skip_unless(ARCHITECTURE, 3),
        load(offset_of!(seccomp_data, nr)),
        skip_unless(libc::SYS_setgroups as u32, 1),
        // The error number 0 is a success.
        instruction(BPF_RET, libc::SECCOMP_RET_ERRNO, 0),
        instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };

    // SAFETY: the program and its instructions outlive the call.
    let result = unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW,
            &raw const program,
        )
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
