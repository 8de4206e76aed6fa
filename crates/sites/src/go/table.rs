//! Reads `pclntab`, the table of functions that Go's runtime needs for its stacks, in the formats of Go 1.16 to 1.27.
//!
//! The layouts are `pcHeader`, `moduledata` and `functab` of `runtime/symtab.go`, and `_func` of `runtime/runtime2.go`.

use memchr::{memchr, memmem};

use crate::elf::{Pointer, Program, half_word, tail, word};

/// An external linker merges the table of a position-independent program into another section.
const SECTIONS: [&str; 4] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro", ".rodata"];

/// What follows the first byte of a header: the rest of its magic number, padding, and the sizes of an instruction and a pointer.
const SIGNATURE: &[u8] = b"\xff\xff\xff\0\0\x01\x08";
const GO_1_16: u8 = 0xfa;
const GO_1_18: u8 = 0xf0;
const GO_1_20: u8 = 0xf1;

const WORD_BYTES: u64 = 8;

/// The numbers of some words of `moduledata`, which are the same in all these releases.
const MODULE_NAMES: u64 = 1;
const MODULE_LOWEST: u64 = 20;
const MODULE_HIGHEST: u64 = 21;
const MODULE_TEXT: u64 = 22;

pub(super) struct Function<'a> {
    pub(super) address: u64,
    /// This includes the padding up to the next function.
    pub(super) size: u64,
    pub(super) name: &'a [u8],
}

pub(super) fn functions<'a>(program: &Program<'a>) -> Option<Vec<Function<'a>>> {
    SECTIONS.iter().filter_map(|name| program.section(name)).find_map(|section| {
        memmem::find_iter(section.bytes, SIGNATURE).find_map(|position| {
            let start = position.checked_sub(1)?;
            read(program, section.address.checked_add(start as u64)?, &section.bytes[start..])
        })
    })
}

fn read<'a>(program: &Program<'a>, address: u64, table: &'a [u8]) -> Option<Vec<Function<'a>>> {
    // Go 1.18 added a word to the header, and replaced addresses with offsets of 32 bits.
    let (has_offsets, names_word, list_word) = match table[0] {
        GO_1_16 => (false, 3, 7),
        GO_1_18 | GO_1_20 => (true, 4, 8),
        _ => return None,
    };
    let field_bytes = if has_offsets { WORD_BYTES / 2 } else { WORD_BYTES };

    let count = word(table, WORD_BYTES)?;
    let names_offset = word(table, names_word * WORD_BYTES)?;
    let list_offset = word(table, list_word * WORD_BYTES)?;
    let names = tail(table, names_offset)?;
    let list = tail(table, list_offset)?;
    if count >= list.len() as u64 / (2 * field_bytes) {
        return None;
    }

    // The header of Go 1.27 does not have the start of the text, and with cgo it is not the start of `.text`.
    let module = module(program, address, address.checked_add(names_offset)?)?;
    let text = module_word(program, module, MODULE_TEXT)?;
    let start_of = |index: u64| match has_offsets {
        true => text.checked_add(half_word(list, 2 * index * field_bytes)?),
        false => program.address_at(address.checked_add(list_offset + 2 * index * field_bytes)?),
    };

    // The runtime checks the same when it starts. It shows that the layout is the expected one.
    if start_of(0)? != module_word(program, module, MODULE_LOWEST)?
        || start_of(count)? != module_word(program, module, MODULE_HIGHEST)?
    {
        return None;
    }

    let functions = (0..count).map(|index| {
        let details = tail(list, half_word(list, (2 * index + 1) * field_bytes)?)?;
        let name = tail(names, half_word(details, field_bytes)?)?;

        let address = start_of(index)?;
        let size = start_of(index + 1)?.checked_sub(address)?;
        Some(Function { address, size, name: &name[..memchr(0, name)?] })
    });
    functions.collect()
}

/// The address of `moduledata`, which begins with pointers to the table and to its names.
fn module(program: &Program, table: u64, names: u64) -> Option<u64> {
    let pattern = table.to_le_bytes();
    let written = program.segments.iter().filter(|segment| segment.is_writable).flat_map(|segment| {
        memmem::find_iter(segment.bytes, &pattern).map(|position| segment.address + position as u64)
    });

    let relocated = program.relocations().iter().filter(|(_, pointer)| **pointer == Pointer::Address(table));
    let mut candidates = written.chain(relocated.map(|(address, _)| *address));
    candidates.find(|module| module_word(program, *module, MODULE_NAMES) == Some(names))
}

fn module_word(program: &Program, module: u64, number: u64) -> Option<u64> {
    program.address_at(module.checked_add(number * WORD_BYTES)?)
}
