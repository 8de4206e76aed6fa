//! The parts of an ELF file for x86-64 that the other modules need. All addresses are those of the linker, before any relocation.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::HashMap;

use memchr::memmem;
use object::LittleEndian as Little;
use object::elf::{self, FileHeader64};
use object::read::elf::{FileHeader, ProgramHeader, Rela, SectionHeader, SectionTable, Sym, SymbolTable};

use crate::NoSites;

type Header = FileHeader64<Little>;

pub(crate) struct Program<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) segments: Vec<Segment<'a>>,
    sections: SectionTable<'a, Header>,
    full_table: SymbolTable<'a, Header>,
    dynamic_table: SymbolTable<'a, Header>,
    /// A list from the cache does not need these, and a large program has a million.
    relocations: OnceCell<HashMap<u64, Pointer<'a>>>,
}

/// A part of the file that is mapped into memory.
pub(crate) struct Segment<'a> {
    pub(crate) address: u64,
    offset: u64,
    pub(crate) bytes: &'a [u8],
    is_executable: bool,
    pub(crate) is_writable: bool,
}

pub(crate) struct Section<'a> {
    pub(crate) address: u64,
    pub(crate) bytes: &'a [u8],
}

#[derive(Clone, Copy)]
pub(crate) struct Symbol<'a> {
    pub(crate) name: &'a [u8],
    /// Zero for an import.
    pub(crate) address: u64,
    pub(crate) size: u64,
    pub(crate) is_function: bool,
    /// The local symbols after such a symbol come from the source file or object that it names.
    pub(crate) is_file: bool,
    pub(crate) is_local: bool,
}

impl<'a> Symbol<'a> {
    pub(crate) fn text(&self) -> Cow<'a, str> {
        String::from_utf8_lossy(self.name)
    }

    /// The name without the suffix of a compiler's copy, such as `.isra.0`, which changes from build to build.
    pub(crate) fn base_name(&self) -> Cow<'a, str> {
        let end = memchr::memchr2(b'.', b'@', self.name).unwrap_or(self.name.len());
        String::from_utf8_lossy(&self.name[..end])
    }

    /// Whether these are the unlikely branches of a function, which the compiler has moved away from it.
    pub(crate) fn is_cold(&self) -> bool {
        memmem::find(self.name, b".cold").is_some()
    }
}

/// What a word of memory points to after the program is loaded.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Pointer<'a> {
    Address(u64),
    Import(&'a [u8]),
}

impl<'a> Program<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, NoSites> {
        if bytes.starts_with(b"#!") {
            return Err(NoSites::Script);
        }

        let header = Header::parse(bytes).map_err(|_| NoSites::OtherProcessor)?;
        if !header.is_little_endian() || header.e_machine(Little) != elf::EM_X86_64 {
            return Err(NoSites::OtherProcessor);
        }
        Self::with_header(header, bytes).ok_or(NoSites::Damaged)
    }

    fn with_header(header: &Header, bytes: &'a [u8]) -> Option<Self> {
        let mut segments = Vec::new();
        for segment in header.program_headers(Little, bytes).ok()? {
            if segment.p_type(Little) == elf::PT_LOAD {
                let address = segment.p_vaddr(Little);
                let flags = segment.p_flags(Little);

                // The other modules add positions to addresses without a check.
                address.checked_add(segment.p_filesz(Little))?;
                segments.push(Segment {
                    address,
                    offset: segment.p_offset(Little),
                    bytes: segment.data(Little, bytes).ok()?,
                    is_executable: flags.contains(elf::PF_X),
                    is_writable: flags.contains(elf::PF_W),
                });
            }
        }

        let sections = header.sections(Little, bytes).ok()?;
        let full_table = sections.symbols(Little, bytes, elf::SHT_SYMTAB).ok()?;
        let dynamic_table = sections.symbols(Little, bytes, elf::SHT_DYNSYM).ok()?;
        Some(Program { bytes, segments, sections, full_table, dynamic_table, relocations: OnceCell::new() })
    }

    pub(crate) fn section(&self, name: &str) -> Option<Section<'a>> {
        let (_, section) = self.sections.section_by_name(Little, name.as_bytes())?;
        Some(Section { address: section.sh_addr(Little), bytes: section.data(Little, self.bytes).ok()? })
    }

    /// The symbols that `strip` removes.
    pub(crate) fn symbols(&self) -> impl Iterator<Item = Symbol<'a>> {
        symbols(&self.full_table)
    }

    /// The imports and exports.
    pub(crate) fn dynamic_symbols(&self) -> impl Iterator<Item = Symbol<'a>> {
        symbols(&self.dynamic_table)
    }

    /// The bytes from an address to the end of its segment.
    pub(crate) fn bytes_at(&self, address: u64) -> Option<&'a [u8]> {
        self.segment_at(address).map(|(segment, start)| &segment.bytes[start..])
    }

    /// The offset in the file and the bytes of a piece of code.
    pub(crate) fn code(&self, address: u64, size: u64) -> Option<(u64, &'a [u8])> {
        let (segment, start) = self.segment_at(address).filter(|(segment, _)| segment.is_executable)?;
        let bytes = segment.bytes[start..].get(..usize::try_from(size).ok()?)?;
        Some((segment.offset + start as u64, bytes))
    }

    fn segment_at(&self, address: u64) -> Option<(&Segment<'a>, usize)> {
        self.segments.iter().find_map(|segment| {
            let start = usize::try_from(address.checked_sub(segment.address)?).ok()?;
            (start < segment.bytes.len()).then_some((segment, start))
        })
    }

    pub(crate) fn pointer_at(&self, address: u64) -> Option<Pointer<'a>> {
        match self.relocations().get(&address) {
            Some(pointer) => Some(*pointer),
            None => word(self.bytes_at(address)?, 0).map(Pointer::Address),
        }
    }

    /// Like [`Self::pointer_at`], for a pointer into the program itself.
    pub(crate) fn address_at(&self, address: u64) -> Option<u64> {
        match self.pointer_at(address)? {
            Pointer::Address(address) => Some(address),
            Pointer::Import(_) => None,
        }
    }

    /// The words that the loader fills in, by their addresses. Some linkers leave them zero in the file.
    pub(crate) fn relocations(&self) -> &HashMap<u64, Pointer<'a>> {
        self.relocations.get_or_init(|| {
            let tables = self.sections.iter().filter_map(|section| section.rela(Little, self.bytes).ok()?);
            let loaded =
                tables.filter(|(_, symbols)| *symbols != self.full_table.section() || symbols.0 == 0);

            loaded
                .flat_map(|(entries, _)| entries)
                .filter_map(|entry| Some((entry.r_offset(Little), self.relocated(entry)?)))
                .collect()
        })
    }

    fn relocated(&self, entry: &elf::Rela64<Little>) -> Option<Pointer<'a>> {
        match entry.r_type(Little, false) {
            elf::R_X86_64_RELATIVE => Some(Pointer::Address(entry.r_addend(Little).cast_unsigned())),
            elf::R_X86_64_JUMP_SLOT | elf::R_X86_64_GLOB_DAT => {
                let symbol = self.dynamic_table.symbol(entry.symbol(Little, false)?).ok()?;
                self.dynamic_table.symbol_name(Little, symbol).ok().map(Pointer::Import)
            }
            _ => None,
        }
    }
}

fn symbols<'a>(table: &SymbolTable<'a, Header>) -> impl Iterator<Item = Symbol<'a>> {
    table.iter().filter_map(|symbol| {
        Some(Symbol {
            name: table.symbol_name(Little, symbol).ok()?,
            address: if symbol.is_undefined(Little) { 0 } else { symbol.st_value(Little) },
            size: symbol.st_size(Little),
            is_function: symbol.st_type() == elf::STT_FUNC,
            is_file: symbol.st_type() == elf::STT_FILE,
            is_local: symbol.is_local(),
        })
    })
}

/// The 64 bits at a position.
pub(crate) fn word(bytes: &[u8], position: u64) -> Option<u64> {
    tail(bytes, position)?.first_chunk().copied().map(u64::from_le_bytes)
}

/// The 32 bits at a position.
pub(crate) fn half_word(bytes: &[u8], position: u64) -> Option<u64> {
    tail(bytes, position)?.first_chunk().copied().map(u32::from_le_bytes).map(u64::from)
}

pub(crate) fn tail(bytes: &[u8], position: u64) -> Option<&[u8]> {
    bytes.get(usize::try_from(position).ok()?..)
}
