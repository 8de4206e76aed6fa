//! Finds the functions of a statically linked runtime that have ordinary names, by their position or their source file.
//!
//! A linker keeps the functions of one library together, and the libraries in the order of its command line.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::c;
use crate::elf::{Program, Symbol};
use crate::routine::starts_with_any;

/// The first functions of libc and libstdc++, which come after all other libraries.
const FIRST_OF_RUNTIME: [&str; 3] = ["__libc_start_call_main", "__libc_start_main", "__gxx_personality_v0"];

/// Parts of the symbols of sanitizers, which come before the server.
const SANITIZERS: [&str; 8] =
    ["__sanitizer", "__interceptor_", "__interception", "__asan", "__lsan", "__msan", "__tsan", "__ubsan"];

/// The files whose local functions lie before the first known function of their library, or in sections of their own.
#[rustfmt::skip]
const RUNTIME_FILES: &[&str] = &[
    "libc-start.", "eh_personality.", "unwind-dw2", "cp-demangle.", "sanitizer_", "asan_", "lsan_", "msan_", "tsan_", "ubsan_",
];

/// The most local functions between two functions of an allocator or a sanitizer that are taken for a part of it.
const GAP_FUNCTIONS: usize = 128;

pub(crate) struct LinkedRuntime<'a> {
    addresses: HashSet<u64>,
    /// The cold parts of all libraries lie together, so only a name leads from them to their function.
    names: HashSet<Cow<'a, str>>,
}

impl<'a> LinkedRuntime<'a> {
    /// Takes the functions of a program in the order of their addresses.
    pub(crate) fn among(program: &Program<'a>, symbols: &[Symbol<'a>]) -> Self {
        let (others, last_libraries) = symbols.split_at(start_of_last_libraries(symbols));

        let gaps = Vec::from_iter(others.split(is_allocator_or_sanitizer));
        let inner_gaps = gaps.get(1..gaps.len() - 1).unwrap_or_default();
        let local_functions = inner_gaps
            .iter()
            .filter(|gap| gap.len() <= GAP_FUNCTIONS && gap.iter().all(|symbol| symbol.is_local))
            .flat_map(|gap| gap.iter());

        let in_files = in_runtime_files(program);
        let runtime =
            last_libraries.iter().chain(local_functions).chain(&in_files).filter(|symbol| !symbol.is_cold());
        let (addresses, names) = runtime.map(|symbol| (symbol.address, symbol.base_name())).unzip();
        LinkedRuntime { addresses, names }
    }

    pub(crate) fn contains(&self, symbol: &Symbol) -> bool {
        self.addresses.contains(&symbol.address)
            || (symbol.is_cold() && self.names.contains(&*symbol.base_name()))
    }
}

fn in_runtime_files<'a>(program: &Program<'a>) -> Vec<Symbol<'a>> {
    let mut is_runtime_file = false;

    let functions = program.symbols().filter(|symbol| {
        if symbol.is_file {
            is_runtime_file = starts_with_any(&symbol.text(), RUNTIME_FILES);
        }
        is_runtime_file && symbol.is_local && symbol.is_function
    });
    functions.collect()
}

fn start_of_last_libraries(symbols: &[Symbol]) -> usize {
    let is_first = |symbol: &Symbol| FIRST_OF_RUNTIME.iter().any(|name| name.as_bytes() == symbol.name);
    let start = symbols.iter().position(is_first).unwrap_or(symbols.len());

    // Link-time optimization can put the server last.
    if symbols[start..].iter().any(|symbol| symbol.name == b"main") { symbols.len() } else { start }
}

fn is_allocator_or_sanitizer(symbol: &Symbol) -> bool {
    let name = symbol.text();
    c::is_allocator(&name) || (name.contains("__") && SANITIZERS.iter().any(|part| name.contains(part)))
}
