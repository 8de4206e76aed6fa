//! Lists the *sites* of an executable for x86-64: the places at which a tracer may put a breakpoint of one byte.
//!
//! Guarantees: a site is the decoded beginning of an instruction, and is no `int3`. A function that leaves a doubt about that has no
//! sites. No file causes a panic. This crate knows no process, and reads no shared library.
//!
//! Start reading at [`Sites::find`]. `language` says whether a program gets any, `go` and `symbols` list its routines, `decode`
//! checks their instructions, and `scan` picks the sites.

mod c;
mod cache;
mod decode;
mod elf;
mod go;
mod interpreters;
mod language;
mod linked;
mod registers;
mod routine;
mod rust;
mod scan;
mod select;
mod symbols;
mod unwind;

use std::fs::File;
use std::io;
use std::path::Path;

use internal::digest;
use memmap2::Mmap;
use serde::{Deserialize, Serialize};

use crate::elf::Program;
use crate::scan::Dialect;
pub use crate::select::NoMatch;

/// Says whether the result of a search is still wanted. It is asked for each function.
pub type IsWanted<'a> = &'a dyn Fn() -> bool;

/// What the instruction at a site does. An instruction that also begins its function has the more specific kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The first instruction of a function.
    Entry,
    /// An atomic instruction. A lock that the compiler has inlined is one too.
    Atomic,
    /// A call that takes a lock.
    Lock,
    /// A call that uses a channel.
    Channel,
    /// A call that changes or syncs a file.
    File,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// The position in the file, which is not an address.
    pub offset: u64,
    /// The byte that a breakpoint replaces.
    pub byte: u8,
    /// An index into [`Sites::functions`].
    pub function: u32,
    pub kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Function {
    /// The full name, or the offset of the function as `0x…` if it has no symbol. Several functions can have the same name.
    pub name: String,
    /// Whether it belongs to the server's own packages or crates, and not to a dependency.
    pub is_own: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sites {
    /// Only functions that have a site.
    pub functions: Vec<Function>,
    /// Sorted by offset, with each offset once.
    pub sites: Vec<Site>,
}

/// Why a program has no sites, as a clause for a report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoSites {
    #[error("its program cannot be read: {0}")]
    Unreadable(String),
    #[error("it is a script")]
    Script,
    #[error("it is no program for x86-64")]
    OtherProcessor,
    #[error("its program is damaged")]
    Damaged,
    #[error("`{0}` is an interpreter")]
    Interpreter(String),
    #[error("it is written in {0}")]
    OtherLanguage(&'static str),
    #[error("nothing shows that it is written in Go, Rust, C or C++")]
    UnknownLanguage,
    #[error("it has neither symbols nor unwind tables")]
    NoFunctions,
    #[error("its table of Go functions has an unknown format, as that of Go before 1.16 has")]
    UnknownGoTable,
    #[error("its program has no site outside of runtimes and standard libraries")]
    Empty,
    #[error("the search for them was interrupted")]
    Unwanted,
}

impl Sites {
    /// The sites in the contents of an executable. A list is never empty.
    pub fn find(program: &[u8]) -> Result<Sites, NoSites> {
        Sites::of_program(&native(program)?, &|| true)
    }

    /// The sites of an executable, kept in the folder `cache` under the digest of the program.
    ///
    /// The folder may be missing or read-only, and concurrent runs may share it.
    pub fn of_file(path: &Path, cache: Option<&Path>) -> Result<Sites, NoSites> {
        Sites::of_file_while(path, cache, &|| true)
    }

    /// Like [`Sites::of_file`], but ends as soon as the result is not wanted.
    pub fn of_file_while(path: &Path, cache: Option<&Path>, is_wanted: IsWanted) -> Result<Sites, NoSites> {
        let digest = cache.and_then(|_| digest::of_file(path).ok());
        let entry = cache.zip(digest).map(|(folder, digest)| cache::Entry::new(folder, &digest));
        if let Some(sites) = entry.as_ref().and_then(cache::Entry::read) {
            return Ok(sites);
        }

        let bytes = map(path).map_err(|error| NoSites::Unreadable(error.to_string()))?;

        // Users know an interpreter by the name of its file.
        let file = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let program = native(&bytes).map_err(|reason| match (reason, file.file_name()) {
            (NoSites::Interpreter(_), Some(name)) => NoSites::Interpreter(name.display().to_string()),
            (reason, _) => reason,
        })?;

        let sites = Sites::of_program(&program, is_wanted)?;
        let _only_slower = entry.map(|entry| entry.write(&sites));
        Ok(sites)
    }

    fn of_program(program: &Program, is_wanted: IsWanted) -> Result<Sites, NoSites> {
        let sites = if go::is_go(program) {
            scan::sites(program, go::routines(program)?, Dialect::Go, is_wanted)?
        } else {
            scan::sites(program, symbols::routines(program, is_wanted)?, Dialect::C, is_wanted)?
        };
        if sites.sites.is_empty() { Err(NoSites::Empty) } else { Ok(sites) }
    }
}

/// Only the parts that are read take memory, and debug data can be most of a file.
#[expect(unsafe_code, reason = "a file cannot be mapped without it")]
fn map(path: &Path) -> io::Result<Mmap> {
    let file = File::open(path)?;

    // SAFETY: the file must not change while it is mapped. It is the program of a running process, which Linux lets no one open
    // for writing (`ETXTBSY` in open(2)). A linker or a package manager replaces it by another file.
    unsafe { Mmap::map(&file) }
}

/// Reads a program, unless it is an interpreter.
fn native(bytes: &[u8]) -> Result<Program<'_>, NoSites> {
    let program = Program::parse(bytes)?;
    match interpreters::recognize(&program) {
        Some(name) => Err(NoSites::Interpreter(name.to_owned())),
        None => Ok(program),
    }
}
