//! The routines of a Go program. They come from the runtime's own table, so a stripped program has the same ones.
//!
//! The C code of a program with cgo is left out.

mod modules;
mod table;

use crate::elf::Program;
use crate::go::modules::Modules;
use crate::routine::{Origin, Role, Routine, starts_with_any};
use crate::{Kind, NoSites};

#[rustfmt::skip]
const CHANNELS: &[&str] = &[
    "chansend1", "chanrecv1", "chanrecv2", "selectgo", "selectnbsend", "selectnbrecv", "selectnbrecv2", "closechan",
];

/// The methods of `sync.Map`, which takes its locks inside the standard library.
#[rustfmt::skip]
const MAP_METHODS: &[&str] = &[
    "Load", "Store", "Delete", "Swap", "LoadOrStore", "LoadAndDelete", "CompareAndSwap", "CompareAndDelete", "Range",
];

/// The lower-case ones are what remains of a call after inlining.
#[rustfmt::skip]
const FILES: &[&str] = &[
    "Create", "CreateTemp", "OpenFile", "WriteFile", "Write", "WriteAt", "WriteString", "ReadFrom", "Sync", "Truncate", "Rename",
    "rename", "Remove", "RemoveAll", "removeAll", "Mkdir", "MkdirAll", "MkdirTemp", "Link", "Symlink", "TempFile", "TempDir",
];

#[rustfmt::skip]
const SYSTEM_CALLS: &[&str] = &[
    "Fsync", "Fdatasync", "Msync", "SyncFileRange", "Pwrite", "pwrite", "Pwritev", "Ftruncate", "Fallocate", "Renameat",
    "Renameat2", "Unlinkat", "unlinkat",
];

pub(crate) fn is_go(program: &Program) -> bool {
    [".go.buildinfo", ".gopclntab", ".note.go.buildid"].iter().any(|name| program.section(name).is_some())
}

pub(crate) fn routines(program: &Program) -> Result<Vec<Routine>, NoSites> {
    let functions = table::functions(program).ok_or(NoSites::UnknownGoTable)?;
    let modules = Modules::of(program);

    let routines = functions.into_iter().map(|function| {
        let role = role(&String::from_utf8_lossy(function.name), &modules);
        Routine { address: function.address, size: function.size, role }
    });
    Ok(routines.collect())
}

fn role(name: &str, modules: &Modules) -> Role {
    let name = without_type_arguments(name);
    let (package, rest) = split(&name);

    // The compiler generates the first ones for types, and cgo the last ones.
    let is_generated = starts_with_any(&name, &["type:", "type.", "go:"]) || rest.starts_with("_cgo");
    let origin = if is_generated { Origin::Runtime } else { modules.origin(package) };

    // Each start runs the initializers of all packages, before the server has touched its data.
    let is_initializer = rest == "init" || starts_with_any(rest, &["init.", "map.init.", "glob.."]);

    let call = call(package, rest);
    Role { name: Some(name), origin, has_entry: !is_initializer, call }
}

/// The type arguments can be longer than a page, so Go's own backtraces write `[...]` too.
fn without_type_arguments(name: &str) -> String {
    match (name.split_once('['), name.rsplit_once(']')) {
        (Some((before, _)), Some((_, after))) => format!("{before}[...]{after}"),
        _ => name.to_owned(),
    }
}

/// The path of the package, and the name within it. The linker escapes dots in the last element of a path.
fn split(name: &str) -> (&str, &str) {
    let path_end = name.find(['(', '[', '{', ' ']).unwrap_or(name.len());
    let last_element = name[..path_end].rfind('/').unwrap_or(0);

    match name[last_element..].find('.') {
        Some(dot) => (&name[..last_element + dot], &name[last_element + dot + 1..]),
        None => ("", name),
    }
}

fn call(package: &str, rest: &str) -> Option<Kind> {
    let (receiver, method) = rest.rsplit_once('.').unwrap_or(("", rest));
    let is_map = starts_with_any(receiver, &["(*Map)", "(*HashTrieMap"]);

    match package {
        "runtime" => CHANNELS.contains(&rest).then_some(Kind::Channel),
        // `os.TempDir` only reads the environment.
        "os" | "io/ioutil" => {
            (FILES.contains(&method) && (package, method) != ("os", "TempDir")).then_some(Kind::File)
        }
        "syscall" | "golang.org/x/sys/unix" => SYSTEM_CALLS.contains(&rest).then_some(Kind::File),
        // An atomic write of a pointer is a call, because the garbage collector has to see it.
        "sync/atomic" => {
            starts_with_any(method, &["Store", "Swap", "CompareAndSwap"]).then_some(Kind::Atomic)
        }
        "sync" | "internal/sync" if is_map => MAP_METHODS.contains(&method).then_some(Kind::Lock),
        _ => ["Lock", "RLock", "TryLock", "TryRLock"].contains(&method).then_some(Kind::Lock),
    }
}
