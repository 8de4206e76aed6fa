//! Whether this process is about to reach its own limits of memory. The kernel enforces those of the machine and of control groups
//! by killing a process instead.

use std::fs;

use rustix::param::page_size;
use rustix::process::{Resource, getrlimit};

/// The stacks of a few threads, which is what a run needs to end in order.
const RESERVE_BYTES: u64 = 8 << 20;
/// Each limit, and the field of `proc_pid_statm(5)` that counts towards it.
const LIMITS: [(Resource, usize); 2] = [(Resource::As, 0), (Resource::Data, 5)];

pub(super) fn is_scarce() -> bool {
    LIMITS.into_iter().any(|(resource, field)| {
        let used = || {
            let text = fs::read_to_string("/proc/self/statm").ok()?;
            let pages: u64 = text.split_whitespace().nth(field)?.parse().ok()?;
            Some(pages * page_size() as u64)
        };
        getrlimit(resource)
            .current
            .is_some_and(|limit| used().is_some_and(|used| used + RESERVE_BYTES > limit))
    })
}

/// glibc reserves 64 MiB of addresses for the arena of each thread; see `M_ARENA_MAX` in `mallopt(3)`. Under a limit, a few threads
/// that hold almost nothing would use it up.
#[allow(unsafe_code, reason = "mallopt has no safe wrapper")]
pub(super) fn fit_arenas_to_limit() {
    #[cfg(target_env = "gnu")]
    if let Some(limit) = getrlimit(Resource::As).current {
        const BYTES_PER_ARENA: u64 = 512 << 20;
        const MOST_ARENAS: u64 = 64;

        let arenas = (limit / BYTES_PER_ARENA).clamp(1, MOST_ARENAS);
        // SAFETY: the call takes the lock of the allocator, and only changes where later blocks come from.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, arenas as i32) };
    }
}
