//! What the name of a function in C or C++ says about it.

use std::borrow::Cow;
use std::collections::HashMap;

use cpp_demangle::{DemangleOptions, Symbol};

use crate::routine::{Origin, Role, starts_with_any};
use crate::{Kind, elf};

/// The prefixes of jemalloc, mimalloc, tcmalloc and snmalloc.
const ALLOCATORS: &[&str] =
    &["je_", "_rjem_", "mi_", "_mi_", "tc_", "tcmalloc::", "TCMalloc", "MallocExtension", "snmalloc::"];

/// A leading underscore covers `_start`, initializers, sanitizers, and most internals of libc and libstdc++.
const RUNTIME_PREFIXES: &[&str] =
    &["_", "std::", "operator new", "operator delete", "rust_eh_", "transaction clone", "TLS "];

#[rustfmt::skip]
const RUNTIME_NAMES: &[&str] = &[
    "frame_dummy", "register_tm_clones", "deregister_tm_clones", "call_fini", "abort", "atexit", "at_quick_exit", "pthread_atfork",
    "malloc", "calloc", "realloc", "free", "posix_memalign", "aligned_alloc", "memalign", "valloc", "malloc_usable_size",
    "mallocx", "rallocx", "xallocx", "sallocx", "dallocx", "sdallocx", "nallocx", "mallctl",
];

#[rustfmt::skip]
const LOCKS: &[&str] = &[
    "sem_wait", "sem_timedwait", "sem_trywait", "sem_clockwait", "mtx_lock", "mtx_trylock", "mtx_timedlock",
    "lock", "try_lock", "lock_shared", "try_lock_shared", "Lock", "TryLock", "ReadLock", "WriteLock", "ReaderLock", "WriterLock",
];

/// The endings of other names of locks, in lower case and without underscores. They cover pthread, libuv and PostgreSQL.
#[rustfmt::skip]
const LOCK_ENDINGS: &[&str] = &[
    "mutexlock", "spinlock", "trylock", "timedlock", "clocklock", "rdlock", "wrlock", "lockacquire", "acquirelock", "mutexenter",
];

/// The guards of C++, whose constructors take a lock.
const GUARDS: &[&str] = &["lock_guard", "unique_lock", "scoped_lock", "shared_lock", "MutexLock"];

const CHANNELS: &[&str] = &["mq_send", "mq_timedsend", "mq_receive", "mq_timedreceive", "msgsnd", "msgrcv"];

#[rustfmt::skip]
const FILES: &[&str] = &[
    "open", "openat", "creat", "mkstemp", "mkostemp", "write", "writev", "pwrite", "pwritev", "pwritev2", "pwritev64v2",
    "copy_file_range", "fsync", "fdatasync", "sync", "syncfs", "sync_file_range", "msync", "rename", "renameat", "renameat2",
    "link", "linkat", "symlink", "symlinkat", "unlink", "unlinkat", "remove", "mkdir", "mkdirat", "rmdir", "truncate",
    "ftruncate", "fallocate", "posix_fallocate", "fopen", "freopen", "fwrite", "fwrite_unlocked", "fflush", "fclose",
    "aio_write", "aio_fsync", "io_submit", "io_uring_submit",
];

#[rustfmt::skip]
const FILESYSTEM_METHODS: &[&str] = &[
    "rename", "remove", "remove_all", "resize_file", "copy", "copy_file", "create_directory", "create_directories",
    "create_hard_link", "create_symlink",
];

/// How the symbols of the namespace `std` begin.
const STANDARD_SYMBOLS: &[&str] = &["_ZSt", "_ZNSt", "_ZNKSt"];
/// A function of `std` matters only as a lock, as a file call, or if it runs the server's code. Its symbol then has one of these.
const STANDARD_WORDS: [&str; 6] = ["lock", "Lock", "file", "stream", "_M_run", "_M_invoke"];

/// Demangling is most of the search in a C++ program, so a function shares it with its cold part.
#[derive(Default)]
pub(crate) struct Roles<'a> {
    /// A linker puts the cold parts first.
    of_cold_parts: HashMap<Cow<'a, str>, Role>,
}

impl<'a> Roles<'a> {
    pub(crate) fn of(&mut self, symbol: &elf::Symbol<'a>) -> Role {
        let name = symbol.base_name();
        if symbol.is_cold() {
            self.of_cold_parts.entry(name).or_insert_with_key(|name| role(name)).clone()
        } else {
            self.of_cold_parts.remove(&name).unwrap_or_else(|| role(&name))
        }
    }
}

fn role(symbol: &str) -> Role {
    if starts_with_any(symbol, STANDARD_SYMBOLS) && !STANDARD_WORDS.iter().any(|word| symbol.contains(word)) {
        return Role { origin: Origin::Runtime, ..Role::UNNAMED };
    }

    let name = demangle(symbol);
    let call = call(&name);

    let (origin, has_entry) = if runs_user_code(&name) {
        (Origin::Own, false)
    } else if is_runtime(&name) {
        (Origin::Runtime, false)
    } else {
        (Origin::Own, true)
    };
    Role { name: Some(name), origin, has_entry, call }
}

/// The kind of a call to a function of a shared library.
pub(crate) fn imported_call(symbol: &[u8]) -> Option<Kind> {
    call(&demangle(str::from_utf8(symbol).ok()?))
}

pub(crate) fn is_allocator(name: &str) -> bool {
    starts_with_any(name, ALLOCATORS)
}

/// A name without parameters. A symbol of C stays as it is.
fn demangle(symbol: &str) -> String {
    let options = DemangleOptions::new().no_params().no_return_type();
    let parsed = symbol.starts_with("_Z").then(|| Symbol::new(symbol.as_bytes()).ok()).flatten();

    parsed.and_then(|parsed| parsed.demangle_with_options(&options).ok()).unwrap_or_else(|| symbol.to_owned())
}

fn is_runtime(name: &str) -> bool {
    // The reserved names of C begin with an underscore, but servers have such names too: PostgreSQL has `_bt_split`.
    const RESERVED: &[&str] = &["__", "_start", "_init", "_fini", "_dl_", "_nl_", "_nss_", "_int_", "_sub_"];

    let is_own_underscore = name.strip_prefix('_').is_some_and(|rest| {
        rest.starts_with(|letter: char| letter.is_ascii_lowercase()) && !starts_with_any(name, RESERVED)
    });
    is_allocator(name)
        || RUNTIME_NAMES.contains(&name)
        || (starts_with_any(name, RUNTIME_PREFIXES) && !is_own_underscore)
}

/// The compiler inlines the body of a thread or of a `std::function` into these instances of the standard library.
fn runs_user_code(name: &str) -> bool {
    (name.starts_with("std::thread::_State_impl<") && name.ends_with("::_M_run"))
        || (name.starts_with("std::_Function_handler<")
            && name.ends_with("::_M_invoke")
            && name.contains("{lambda"))
}

fn call(name: &str) -> Option<Kind> {
    let method = name.rsplit("::").next().unwrap_or(name);

    if is_lock(method) && !name.contains("weak_ptr<") {
        Some(Kind::Lock)
    } else if CHANNELS.contains(&name) {
        Some(Kind::Channel)
    } else {
        is_file(name, method).then_some(Kind::File)
    }
}

fn is_lock(method: &str) -> bool {
    let plain = method.to_ascii_lowercase().replace('_', "");
    let is_destructor = method.starts_with('~');

    LOCKS.contains(&method)
        || GUARDS.contains(&method)
        || (!is_destructor && LOCK_ENDINGS.iter().any(|ending| plain.ends_with(ending)))
}

fn is_file(name: &str, method: &str) -> bool {
    const STREAMS: &[&str] = &["std::basic_filebuf<", "std::basic_ofstream<", "std::basic_fstream<"];

    // Large files and `_FORTIFY_SOURCE` turn `open` into `open64` or `__open64_2`.
    let plain = name.trim_start_matches("__").trim_end_matches("_2").trim_end_matches("64");

    FILES.contains(&plain)
        || (name.starts_with("std::filesystem::") && FILESYSTEM_METHODS.contains(&method))
        || (starts_with_any(name, STREAMS) && ["open", "close", "basic_ofstream"].contains(&method))
        || (starts_with_any(name, &["std::ostream::", "std::basic_ostream<"])
            && ["flush", "write"].contains(&method))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_are_recognized_but_not_unlocks_or_blocks() {
        for name in ["pthread_mutex_lock", "pthread_rwlock_wrlock", "LWLockAcquire", "std::mutex::lock"] {
            assert_eq!(call(name), Some(Kind::Lock), "{name}");
        }
        for name in ["pthread_mutex_unlock", "LWLockRelease", "read_block", "MutexLock::~MutexLock"] {
            assert_eq!(call(name), None, "{name}");
        }
    }

    #[test]
    fn variants_of_file_calls_are_recognized() {
        for name in ["open64", "__open64_2", "pwrite64", "std::filesystem::rename"] {
            assert_eq!(call(name), Some(Kind::File), "{name}");
        }
        assert_eq!(call("Socket::write"), None);
    }

    #[test]
    fn underscore_alone_does_not_make_a_runtime() {
        for name in ["_start", "__asan_init", "_IO_puts", "_GLOBAL__sub_I_main", "_rjem_malloc", "je_malloc"]
        {
            assert!(is_runtime(name), "{name}");
        }
        assert!(!is_runtime("_bt_split"));
    }
}
