//! Decides whether a program that is not in Go comes from C, C++ or Rust.
//!
//! Other compilers may put tables between instructions, as GHC does, and a breakpoint in one would corrupt the server. Nearly all of
//! them link the C library and a runtime in C, so finding some C proves nothing: the evidence has to cover the program. Without it
//! a program gets no sites.

use std::ops::Range;

use memchr::memmem;

use crate::NoSites;
use crate::elf::{Program, Symbol};

/// What these compilers write into `.comment`.
const COMPILERS: [&str; 3] = ["GCC: ", "clang version", "rustc version"];

/// The endings of their source files, of those of assemblers, and of the objects that a linker names in their place.
#[rustfmt::skip]
const SOURCE_ENDINGS: &[&str] = &[
    "c", "cc", "cp", "cpp", "cxx", "c++", "cppm", "ixx", "h", "hh", "hpp", "i", "ii", "inc", "rs", "s", "asm", "o", "obj", "lo", "os",
];
/// The names of Rust's units of code have longer hashes after a dot.
const ENDING_LIMIT_BYTES: usize = 5;

/// What follows the name of a function in that of a compiler's copy, unless it is a number.
const COPIES: [&str; 8] = ["cold", "part", "isra", "constprop", "lto_priv", "localalias", "llvm", "__uniq"];

/// The share of the code that the evidence has to cover. The rest is padding, and assembly.
const COVERED_PERCENT: u64 = 75;
/// The code that starts a program is not covered, and is most of a very small one.
const START_BYTES: u64 = 4096;

/// Symbols and sections with which other languages start a program. Their functions can look like those of C.
const OTHER_SYMBOLS: [(&str, &str); 11] = [
    ("hs_main", "Haskell"),
    ("caml_program", "OCaml"),
    ("_d_run_main", "D"),
    ("_gfortran_set_args", "Fortran"),
    ("__gnat_initialize", "Ada"),
    ("NimMain", "Nim"),
    ("__crystal_main", "Crystal"),
    ("Konan_start", "Kotlin"),
    ("pony_start", "Pony"),
    ("FPC_INITIALIZEUNITS", "Pascal"),
    ("__go_init_main", "Go, but not for Go's own compiler"),
];
const OTHER_SECTIONS: [(&str, &str); 5] = [
    ("swift5_entry", "Swift"),
    (".svm_heap", "Java"),
    ("__managedcode", "C#"),
    ("minfo", "D"),
    ("__minfo", "D"),
];

/// Takes the functions of the symbol table, or else those of the unwind tables.
///
/// The ABI makes these compilers describe each function in the unwind tables, which is all that `strip` leaves of them.
pub(crate) fn check(program: &Program, symbols: &[Symbol], frames: &[Range<u64>]) -> Result<(), NoSites> {
    if let Some(language) = other_language(program) {
        return Err(NoSites::OtherLanguage(language));
    }

    let named = symbols.iter().filter(|symbol| is_usual_name(symbol.name));
    let named = named.map(|symbol| symbol.address..symbol.address.saturating_add(symbol.size));
    let covered = Vec::from_iter(named.chain(frames.iter().cloned()));

    let is_known = has_toolchain(program)
        && program.symbols().filter(|symbol| symbol.is_file).all(|file| is_usual_source(&file.text()))
        && covers_code(program, covered);
    is_known.then_some(()).ok_or(NoSites::UnknownLanguage)
}

fn other_language(program: &Program) -> Option<&'static str> {
    let by_section = OTHER_SECTIONS.iter().find(|(name, _)| program.section(name).is_some());
    let by_symbol = || {
        let mut symbols = program.dynamic_symbols().chain(program.symbols());
        symbols.find_map(|symbol| OTHER_SYMBOLS.iter().find(|(name, _)| name.as_bytes() == symbol.name))
    };
    by_section.or_else(by_symbol).map(|(_, language)| *language)
}

/// Whether a compiler has signed the program, or the C library starts it. Distributions remove the signatures.
fn has_toolchain(program: &Program) -> bool {
    let comment = program.section(".comment").map(|section| section.bytes).unwrap_or_default();
    let is_start = |symbol: Symbol| symbol.name == b"__libc_start_main";

    COMPILERS.iter().any(|compiler| memmem::find(comment, compiler.as_bytes()).is_some())
        || program.dynamic_symbols().chain(program.symbols()).any(is_start)
        // The start files of glibc and musl have these, also in a static program without symbols.
        || [".init", ".fini"].iter().all(|name| program.section(name).is_some())
}

fn is_usual_source(file: &str) -> bool {
    let ending = file.rsplit_once('.').map_or("", |(_, ending)| ending).to_ascii_lowercase();
    let is_ending = ending.len() <= ENDING_LIMIT_BYTES
        && ending.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && !ending.contains(['/', '-']);

    !is_ending || SOURCE_ENDINGS.contains(&ending.as_str())
}

/// Whether it is mangled as in C++ or Rust, or is an identifier of C.
fn is_usual_name(name: &[u8]) -> bool {
    if name.starts_with(b"_Z") || name.starts_with(b"_R") {
        return true;
    }

    let mut parts = name.split(|byte| *byte == b'.');
    let is_identifier = |part: &[u8]| part.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
    let is_copy = |part: &[u8]| {
        part.iter().all(u8::is_ascii_digit) || COPIES.iter().any(|copy| copy.as_bytes() == part)
    };
    parts.next().is_some_and(is_identifier) && parts.next().is_none_or(is_copy)
}

fn covers_code(program: &Program, mut functions: Vec<Range<u64>>) -> bool {
    let Some(text) = program.section(".text") else { return false };
    let all_bytes = text.bytes.len() as u64;
    let text_end = text.address.saturating_add(all_bytes);

    // A function with several names counts once.
    functions.sort_by_key(|function| function.start);
    let mut covered_bytes = 0;
    let mut reached = text.address;
    for function in functions {
        let end = function.end.min(text_end);
        covered_bytes += end.saturating_sub(function.start.max(reached));
        reached = reached.max(end);
    }
    (covered_bytes + START_BYTES) * 100 >= all_bytes * COVERED_PERCENT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_other_languages_are_no_evidence() {
        for name in ["put", "put.cold", "put.isra.0", "put.1", "_ZN5store3putEv", "_ZN3a..b17h0E"] {
            assert!(is_usual_name(name.as_bytes()), "{name}");
        }
        for name in ["fs.File.write", "camlStore.put_12", "*Store#put:Nil", "$s5Store3putyyF"] {
            assert!(!is_usual_name(name.as_bytes()), "{name}");
        }
    }

    #[test]
    fn source_file_is_usual_unless_its_ending_is_that_of_another_language() {
        for file in ["db.c", "db.pb.cc", "crc.S", "crt1.o", "", "<artificial>", "db.5f1e2a7c9b3d-cgu.0"] {
            assert!(is_usual_source(file), "{file}");
        }
        for file in ["Main.hs", "db.f90", "db.d", "db.adb", "db.swift"] {
            assert!(!is_usual_source(file), "{file}");
        }
    }
}
