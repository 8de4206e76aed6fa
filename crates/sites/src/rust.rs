//! What the name of a Rust function says about it, in the legacy mangling and in v0.
//!
//! An optimized closure often has no function of its own: it is inlined into an instance of the generic function that calls it.
//! Such an instance is a *host*. It keeps its sites, although it belongs to a runtime.

use std::collections::HashSet;

use memchr::memmem;

use crate::Kind;
use crate::elf::Program;
use crate::routine::{Origin, Role, starts_with_any};

/// The standard library with its dependencies, executors, allocators, and the crates that implement locks and channels.
#[rustfmt::skip]
const RUNTIMES: &[&str] = &[
    "core", "alloc", "std", "std_detect", "__rustc", "compiler_builtins", "panic_unwind", "panic_abort", "unwind", "hashbrown",
    "addr2line", "gimli", "object", "miniz_oxide", "adler", "adler2", "rustc_demangle", "memchr", "libc", "backtrace",
    "tokio", "mio", "async_std", "async_executor", "async_task", "async_io", "futures_core", "futures_task", "futures_util",
    "futures_executor", "rayon_core", "tikv_jemallocator", "jemallocator", "mimalloc", "tcmalloc",
    "parking_lot", "parking_lot_core", "lock_api", "crossbeam_channel", "crossbeam_utils", "crossbeam_epoch", "futures_channel",
];

/// The functions of an executor that run a task. Its other functions name the task too, but only manage it.
const TASK_HOSTS: &[&str] = &["poll", "block_on"];

/// The usual hosts. The legacy mangling does not say which closure an instance is for.
const LEGACY_HOSTS: &[&str] = &[
    "std::sys::backtrace::__rust_begin_short_backtrace",
    "std::sys_common::backtrace::__rust_begin_short_backtrace",
    "core::ops::function::FnOnce::call_once{{vtable.shim}}",
    "std::thread::local::LocalKey<T>::with",
    "std::thread::scoped::scope",
    "tokio::runtime::task::core::Core<T,S>::poll",
];

#[rustfmt::skip]
const LOCK_TYPES: &[&str] = &[
    "std::sync::", "std::sys::sync::", "parking_lot::", "lock_api::", "tokio::sync::", "async_lock::", "futures_util::lock::",
    "spin::",
];
#[rustfmt::skip]
const LOCK_METHODS: &[&str] = &[
    "lock", "try_lock", "lock_owned", "try_lock_owned", "blocking_lock", "lock_shared", "lock_exclusive", "acquire",
    "acquire_owned", "try_acquire", "try_acquire_owned",
];
const RWLOCK_METHODS: &[&str] = &[
    "read",
    "write",
    "try_read",
    "try_write",
    "read_owned",
    "write_owned",
    "blocking_read",
    "blocking_write",
];

#[rustfmt::skip]
const CHANNEL_TYPES: &[&str] = &[
    "std::sync::mpsc::", "std::sync::mpmc::", "tokio::sync::mpsc::", "tokio::sync::oneshot::", "tokio::sync::broadcast::",
    "tokio::sync::watch::", "crossbeam_channel::", "futures_channel::", "async_channel::", "flume::",
];
#[rustfmt::skip]
const CHANNEL_METHODS: &[&str] = &[
    "send", "try_send", "send_timeout", "blocking_send", "send_replace", "unbounded_send", "push", "recv", "try_recv",
    "recv_timeout", "recv_deadline", "blocking_recv", "poll_recv", "poll", "poll_next",
];

const FILE_TYPES: &[&str] = &["std::fs::", "std::sys::fs::", "std::sys::pal::unix::fs::", "tokio::fs::"];
#[rustfmt::skip]
const FILE_METHODS: &[&str] = &[
    "open", "_open", "open_c", "create", "_create", "create_new", "write", "write_all", "write_vectored", "write_fmt", "write_at",
    "write_all_at", "poll_write", "sync_all", "sync_data", "fsync", "datasync", "set_len", "truncate", "rename", "copy", "link",
    "hard_link", "symlink", "unlink", "remove_file", "remove_dir", "remove_dir_all", "rmdir", "mkdir", "create_dir",
    "create_dir_all",
];
/// The methods of a `BufWriter` that reach its file.
const BUFFER_METHODS: &[&str] = &["flush", "flush_buf", "write_cold", "write_all_cold"];

/// Parts of the path of a source file that is not in the server's workspace.
const FOREIGN_FOLDERS: &[&str] =
    &["registry/src/", "git/checkouts/", "vendor/", "/rustc/", "/rust/deps/", "library/"];
const PATH_LIMIT_BYTES: usize = 300;

/// A name without its hash, or `None` for a symbol of another language.
pub(crate) fn demangle(symbol: &str) -> Option<String> {
    // A name of the legacy mangling is also one of C++, apart from its hash.
    let is_rust = symbol.starts_with("_R") || (symbol.starts_with("_ZN") && symbol.contains("17h"));
    let demangled = is_rust.then(|| rustc_demangle::try_demangle(symbol).ok())??;

    Some(format!("{demangled:#}"))
}

/// The server's own crates.
pub(crate) struct Crates {
    with_main: Vec<String>,
    /// The folders of the workspace's packages, spelled as the names of crates.
    folders: HashSet<String>,
}

impl Crates {
    pub(crate) fn new<'a>(program: &Program, names: impl Iterator<Item = &'a String>) -> Crates {
        let with_main =
            names.filter_map(|name| name.strip_suffix("::main")).filter(|root| !root.contains(':'));
        let with_main = Vec::from_iter(with_main.map(str::to_owned));

        let strings = program.section(".rodata").filter(|_| !with_main.is_empty());
        Crates { with_main, folders: strings.map(|strings| folders(strings.bytes)).unwrap_or_default() }
    }

    pub(crate) fn has_main(&self) -> bool {
        !self.with_main.is_empty()
    }

    pub(crate) fn role(&self, name: String) -> Role {
        let call = call(&name);
        let origin = self.origin(&name);
        if origin != Origin::Runtime {
            return Role { name: Some(name), origin, has_entry: true, call };
        }

        let (name, origin) = match self.hosted_closure(&name) {
            Some(closure) => (Some(closure.to_owned()), self.origin(closure)),
            None if LEGACY_HOSTS.contains(&name.as_str()) => (Some(name), Origin::Own),
            None => (None, Origin::Runtime),
        };
        Role { name, origin, has_entry: false, call }
    }

    /// A method of a standard type can still come from another crate, through a trait.
    fn origin(&self, name: &str) -> Origin {
        match (self.origin_of_path(owner(name)), implemented_trait(name)) {
            (Origin::Runtime, Some(path)) => self.origin_of_path(path),
            (origin, _) => origin,
        }
    }

    fn origin_of_path(&self, path: &str) -> Origin {
        // A primitive type has no crate.
        let Some((name, _)) = path.split_once("::") else { return Origin::Runtime };

        // The crates `store` and `store_core` belong together.
        let is_like_main = |main: &String| main.split('_').next() == name.split('_').next();

        if self.with_main.iter().any(|main| main == name) {
            Origin::Own
        } else if RUNTIMES.contains(&name) {
            Origin::Runtime
        } else if self.folders.contains(name) || self.with_main.iter().any(is_like_main) {
            Origin::Own
        } else {
            Origin::Dependency
        }
    }

    /// The closure or `async` block from outside the runtimes for which a function was instantiated.
    fn hosted_closure<'a>(&self, name: &'a str) -> Option<&'a str> {
        let owner = owner(name);
        let is_standard = starts_with_any(owner, &["core::", "alloc::", "std::"]);
        let is_drop = || owner.starts_with("core::ptr::drop") || method(name).starts_with("drop");

        let closure = name.match_indices("::{closure#").find_map(|(start, _)| {
            let end = start + name[start..].find('}')? + 1;
            let closure = &name[path_start(&name[..start])..end];
            (self.origin(closure) != Origin::Runtime).then_some(closure)
        })?;

        let is_host = if is_standard { !is_drop() } else { TASK_HOSTS.contains(&method(name)) };
        is_host.then_some(closure)
    }
}

/// Panics name their source files. Cargo passes those of a workspace as `store/src/lib.rs`, and others with a long prefix.
fn folders(strings: &[u8]) -> HashSet<String> {
    let is_in_path = |byte: &&u8| byte.is_ascii_alphanumeric() || b"/._-+".contains(byte);

    let folders = memmem::find_iter(strings, "/src/").filter_map(|end| {
        let length = strings[..end].iter().rev().take(PATH_LIMIT_BYTES).take_while(is_in_path).count();
        let text = str::from_utf8(&strings[end - length..end]).ok()?;

        // Nothing needs to separate one path from the next.
        let path = text.rsplit(".rs").next()?;
        let is_foreign = FOREIGN_FOLDERS.iter().any(|folder| path.contains(folder));
        path.rsplit('/').next().filter(|_| !is_foreign).map(|folder| folder.replace('-', "_"))
    });
    folders.collect()
}

fn call(name: &str) -> Option<Kind> {
    let owner = owner(name);
    let is_method = |methods: &[&str]| methods.contains(&method(name));

    if starts_with_any(owner, CHANNEL_TYPES) {
        is_method(CHANNEL_METHODS).then_some(Kind::Channel)
    } else if starts_with_any(owner, LOCK_TYPES) {
        let is_lock = is_method(LOCK_METHODS)
            || (owner.contains("RwLock") && is_method(RWLOCK_METHODS))
            || (owner.ends_with("::Acquire") && is_method(&["poll"]));
        is_lock.then_some(Kind::Lock)
    } else if starts_with_any(owner, FILE_TYPES) {
        // The other methods of `OpenOptions` only set a flag.
        let is_flag = owner.contains("OpenOptions") && !is_method(&["open", "_open"]);
        (is_method(FILE_METHODS) && !is_flag).then_some(Kind::File)
    } else {
        let is_buffered_file = owner.ends_with("::BufWriter") && name.contains("std::fs::File");
        (is_buffered_file && is_method(BUFFER_METHODS)).then_some(Kind::File)
    }
}

/// The first path of a name, up to its generic arguments: `std::fs::File` for `<&std::fs::File as Write>::write`.
fn owner(name: &str) -> &str {
    let mut rest = name;
    while let Some(shorter) = ["<", "&", "*", "[", "(", "mut ", "const ", "dyn "]
        .iter()
        .find_map(|prefix| rest.strip_prefix(prefix))
    {
        rest = shorter;
    }

    let end = rest.find(|letter: char| !is_in_path(letter)).unwrap_or(rest.len());
    &rest[..end]
}

/// The trait of `<Type as Trait>::method`.
fn implemented_trait(name: &str) -> Option<&str> {
    let inner = name.strip_prefix('<')?;

    let mut depth = 0;
    for (position, byte) in inner.bytes().enumerate() {
        depth += nesting(inner, position);
        if depth < 0 {
            break;
        }
        if depth == 0 && byte == b' ' && inner[position..].starts_with(" as ") {
            return Some(owner(&inner[position + " as ".len()..]));
        }
    }
    None
}

/// The last segment of a name, apart from generic arguments, closures, and the `inner` that does the work of a generic function.
fn method(name: &str) -> &str {
    let is_method = |segment: &str| segment.starts_with(is_in_path) && segment != "inner";

    let mut depth = 0;
    let mut end = name.len();
    for position in (0..name.len()).rev() {
        depth -= nesting(name, position);
        if depth == 0 && position + 2 <= end && name.as_bytes()[position..].starts_with(b"::") {
            let segment = &name[position + 2..end];
            if is_method(segment) {
                return segment;
            }
            end = position;
        }
    }
    name
}

/// Where the path begins that ends a text.
fn path_start(text: &str) -> usize {
    let mut depth = 0;
    for (position, byte) in text.bytes().enumerate().rev() {
        depth -= nesting(text, position);
        if depth < 0 || (depth == 0 && b" ,(&[".contains(&byte)) {
            return position + 1;
        }
    }
    0
}

/// How the byte at a position changes the depth of angle brackets. The arrow of a function type does not.
fn nesting(text: &str, position: usize) -> i32 {
    match text.as_bytes()[..=position] {
        [.., b'<'] => 1,
        [.., b'-', b'>'] => 0,
        [.., b'>'] => -1,
        _ => 0,
    }
}

fn is_in_path(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_' || letter == ':'
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(name: &str) -> Role {
        let strings = b"\0wal/src/lib.rs\0/cargo/git/checkouts/raft-1f/9a/raft/src/lib.rs\0";
        Crates { with_main: vec!["store".to_owned()], folders: folders(strings) }.role(name.to_owned())
    }

    #[test]
    fn crate_of_the_type_or_else_of_the_trait_decides_the_origin() {
        for (name, origin) in [
            ("<store::Row as core::fmt::Debug>::fmt", Origin::Own),
            ("<alloc::vec::Vec<u8> as store_core::Encode>::encode", Origin::Own),
            ("wal::append", Origin::Own),
            ("<raft::Node<store::Log>>::step", Origin::Dependency),
            ("<alloc::vec::Vec<store::Row>>::push", Origin::Runtime),
            ("<u8 as core::fmt::Debug>::fmt", Origin::Runtime),
        ] {
            assert_eq!(role(name).origin, origin, "{name}");
        }
    }

    #[test]
    fn instance_that_runs_a_closure_is_named_after_it() {
        let closure = "<store::Table<u8, fn() -> u8>>::serve::{closure#0}";

        let host = role(&format!("<tokio::runtime::task::core::Core<{closure}, ()>>::poll"));
        assert_eq!((host.name.as_deref(), host.origin), (Some(closure), Origin::Own));

        for other in ["core::ptr::drop_glue", "tokio::runtime::task::raw::shutdown"] {
            assert_eq!(role(&format!("{other}::<{closure}>")).origin, Origin::Runtime);
        }
    }

    #[test]
    fn calls_are_recognized_in_both_manglings() {
        for (name, kind) in [
            ("std::sync::mpmc::Sender<T>::send", Some(Kind::Channel)),
            ("<std::sync::mpmc::Sender<store::Row>>::send", Some(Kind::Channel)),
            ("<tokio::sync::mutex::Mutex<u8>>::lock::{closure#0}", Some(Kind::Lock)),
            ("<&std::fs::File as std::io::Write>::write_all", Some(Kind::File)),
            ("std::fs::write::inner", Some(Kind::File)),
            ("std::fs::rename::<&str, std::path::PathBuf>", Some(Kind::File)),
            ("<std::fs::OpenOptions>::write", None),
            ("<std::sys::sync::mutex::futex::Mutex>::wake", None),
        ] {
            assert_eq!(call(name), kind, "{name}");
        }
    }
}
