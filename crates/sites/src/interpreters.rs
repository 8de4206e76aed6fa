//! Recognizes interpreters and virtual machines, whose machine code says nothing about the server that they run.
//!
//! The evidence is the code that *starts* an interpreter. A server that only embeds one, as Redis embeds Lua, has none of it.

use memchr::memmem;

use crate::elf::Program;

/// Symbols that an interpreter defines or imports.
const SYMBOLS: [(&str, &str); 19] = [
    ("JLI_Launch", "java"),
    ("Py_BytesMain", "python"),
    ("Py_Main", "python"),
    ("pypy_main_startup", "python"),
    ("_ZN4node5StartEiPPc", "node"),
    // Deno and Bun export the interface of Node's add-ons.
    ("napi_create_function", "node"),
    ("ruby_run_node", "ruby"),
    ("perl_run", "perl"),
    ("php_module_startup", "php"),
    ("erl_start", "beam"),
    ("enif_alloc_env", "beam"),
    ("DotNetRuntimeInfo", "dotnet"),
    ("mono_main", "mono"),
    ("jl_load_repl", "julia"),
    ("Tcl_MainEx", "tclsh"),
    ("shell_execve", "bash"),
    ("zsh_main", "zsh"),
    ("lbb_main", "busybox"),
    ("toy_exec", "toybox"),
];

/// Strings of the interpreters that export nothing.
const STRINGS: [(&str, &str); 6] = [
    ("hostfxr_main_startupinfo\0", "dotnet"),
    ("LUA_INIT\0", "lua"),
    ("BusyBox is a multi-call binary", "busybox"),
    ("OPTIND=1\0", "sh"),
    ("KSH_VERSION", "ksh"),
    ("ERL_ZFLAGS\0", "erl"),
];

/// The interpreters of [`STRINGS`] are small. A larger program may only mention them, as shakedown itself does in this file.
const STRINGS_LIMIT_BYTES: usize = 3 << 20;

pub(crate) fn recognize(program: &Program) -> Option<&'static str> {
    by_symbol(program).or_else(|| by_string(program))
}

fn by_symbol(program: &Program) -> Option<&'static str> {
    program.dynamic_symbols().chain(program.symbols()).find_map(|symbol| {
        SYMBOLS.iter().find(|(name, _)| name.as_bytes() == symbol.name).map(|(_, interpreter)| *interpreter)
    })
}

fn by_string(program: &Program) -> Option<&'static str> {
    if program.bytes.len() > STRINGS_LIMIT_BYTES {
        return None;
    }

    let found = STRINGS.iter().find(|(string, _)| memmem::find(program.bytes, string.as_bytes()).is_some());
    found.map(|(_, interpreter)| *interpreter)
}
