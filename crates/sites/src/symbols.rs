//! The routines of a program in C, C++ or Rust, from its symbols or else from its unwind tables.

use std::collections::HashMap;
use std::ops::Range;

use crate::elf::{Program, Symbol};
use crate::linked::LinkedRuntime;
use crate::routine::{Origin, Role, Routine};
use crate::{IsWanted, NoSites, c, language, rust, unwind};

pub(crate) fn routines(program: &Program, is_wanted: IsWanted) -> Result<Vec<Routine>, NoSites> {
    let symbols = functions(&mut program.symbols());
    let frames = if symbols.is_empty() { unwind::functions(program) } else { Vec::new() };
    if symbols.is_empty() && frames.is_empty() {
        return Err(NoSites::NoFunctions);
    }
    language::check(program, &symbols, &frames)?;

    let mut routines = if symbols.is_empty() {
        stripped(program, frames, is_wanted)?
    } else {
        named(program, &symbols, is_wanted)?
    };
    if let Some(checked) = self_checked(program) {
        routines.retain(|routine| !checked.contains(&routine.address));
    }
    Ok(routines)
}

/// The defined functions, by address.
fn functions<'a>(symbols: &mut dyn Iterator<Item = Symbol<'a>>) -> Vec<Symbol<'a>> {
    let mut functions = Vec::from_iter(
        symbols.filter(|symbol| symbol.is_function && symbol.address != 0 && symbol.size != 0),
    );
    functions.sort_by_key(|symbol| symbol.address);
    functions
}

fn stripped(
    program: &Program,
    frames: Vec<Range<u64>>,
    is_wanted: IsWanted,
) -> Result<Vec<Routine>, NoSites> {
    let exported = named(program, &functions(&mut program.dynamic_symbols()), is_wanted)?;
    let mut roles: HashMap<_, _> =
        exported.into_iter().map(|routine| (routine.address, routine.role)).collect();

    let routines = frames.into_iter().map(|addresses| {
        let role = roles.remove(&addresses.start).unwrap_or(Role::UNNAMED);
        let size = addresses.end.saturating_sub(addresses.start);
        Routine { address: addresses.start, size, role: Role { has_entry: false, ..role } }
    });
    Ok(routines.collect())
}

/// One routine for each address.
fn named<'a>(
    program: &Program<'a>,
    symbols: &[Symbol<'a>],
    is_wanted: IsWanted,
) -> Result<Vec<Routine>, NoSites> {
    let rust_names = Vec::from_iter(symbols.iter().map(|symbol| rust::demangle(&symbol.text())));
    let crates = rust::Crates::new(program, rust_names.iter().flatten());
    let linked_runtime = LinkedRuntime::among(program, symbols);

    let mut roles_in_c = c::Roles::default();
    let mut routines: Vec<Routine> = Vec::new();
    for (symbol, rust_name) in symbols.iter().zip(rust_names) {
        if !is_wanted() {
            return Err(NoSites::Unwanted);
        }

        let mut role = match rust_name {
            Some(rust_name) => crates.role(rust_name),
            None => foreign_role(symbol, roles_in_c.of(symbol), &linked_runtime, crates.has_main()),
        };

        if symbol.is_cold() {
            role.has_entry = false;
            role.call = None;
        }

        match routines.last_mut() {
            Some(alias) if alias.address == symbol.address => merge(&mut alias.role, role),
            _ => routines.push(Routine { address: symbol.address, size: symbol.size, role }),
        }
    }
    Ok(routines)
}

/// The role of a function in C or C++, which is a dependency in a Rust program.
fn foreign_role(
    symbol: &Symbol,
    mut role: Role,
    linked_runtime: &LinkedRuntime,
    is_rust_program: bool,
) -> Role {
    if linked_runtime.contains(symbol) || (is_rust_program && symbol.name == b"main") {
        role.origin = Origin::Runtime;
    } else if is_rust_program && role.origin == Origin::Own {
        role.origin = Origin::Dependency;
    }
    role
}

/// Most functions of libc have a second name that is reserved for it, such as `__libc_write` for `write`.
fn merge(role: &mut Role, alias: Role) {
    let call = role.call.or(alias.call);
    if alias.origin == Origin::Runtime {
        *role = alias;
    }
    role.call = call;
}

/// The FIPS builds of BoringSSL and AWS-LC compare this code with a digest when they start, and abort at a breakpoint.
fn self_checked(program: &Program) -> Option<Range<u64>> {
    let address =
        |ending: &[u8]| program.symbols().find(|symbol| symbol.name.ends_with(ending)).map(|it| it.address);

    Some(address(b"BORINGSSL_bcm_text_start")?..address(b"BORINGSSL_bcm_text_end")?)
}
