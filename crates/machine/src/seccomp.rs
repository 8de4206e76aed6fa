//! Installs a seccomp filter that treats some system calls in one way, and allows all others.

#![allow(unsafe_code, reason = "seccomp has no safe wrapper that lets 32-bit programs live")]

use std::io;
use std::mem::offset_of;

use libc::{
    BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, c_long, c_ulong, seccomp_data, sock_filter, sock_fprog,
};

/// `AUDIT_ARCH_AARCH64` or `AUDIT_ARCH_X86_64`. Other architectures have other numbers for their calls, and are left alone.
const ARCHITECTURE: u32 = if cfg!(target_arch = "aarch64") { 0xc000_00b7 } else { 0xc000_003e };

/// The filter applies to the calling thread and all its descendants. Returns the result of `seccomp(2)`.
pub(crate) fn install(calls: &[c_long], action: u32, flags: c_ulong) -> io::Result<c_long> {
    let instruction = |code: u32, k, jf| sock_filter { code: code as u16, jt: 0, jf, k };
    let load = |offset: usize| instruction(BPF_LD | BPF_W | BPF_ABS, offset as u32, 0);
    let skip_unless = |value, skipped| instruction(BPF_JMP | BPF_JEQ, value, skipped);

    let mut filter = vec![
        load(offset_of!(seccomp_data, arch)),
        skip_unless(ARCHITECTURE, 1 + 2 * calls.len() as u8),
        load(offset_of!(seccomp_data, nr)),
    ];
    for call in calls {
        filter.extend([skip_unless(*call as u32, 1), instruction(BPF_RET, action, 0)]);
    }
    filter.push(instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0));

    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };

    // Without this flag, kernels before 5.16 slow the process down against speculation attacks.
    let flags = flags | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;

    // SAFETY: the program and its instructions outlive the call.
    match unsafe {
        libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program)
    } {
        -1 => Err(io::Error::last_os_error()),
        result => Ok(result),
    }
}
