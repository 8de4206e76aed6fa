//! Whether this process is about to reach its own limits of memory. The kernel enforces those of the machine and of control groups
//! by killing a process instead.

use procfs_core::process::StatM;
use rustix::param::page_size;
use rustix::process::{Resource, getrlimit};

use crate::procfs;

/// The stacks of a few threads, which is what a run needs to end in order.
const RESERVE_BYTES: u64 = 8 << 20;

pub(super) fn is_scarce() -> bool {
    let is_near = |resource: Resource, pages: fn(StatM) -> u64| {
        let used = || Some(pages(procfs::parsed(procfs::own_pid(), "statm")?) * page_size() as u64);
        let limit = getrlimit(resource).current;
        limit.is_some_and(|limit| used().is_some_and(|used| used + RESERVE_BYTES > limit))
    };
    is_near(Resource::As, |memory| memory.size) || is_near(Resource::Data, |memory| memory.data)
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
