//! Reads and edits the image of a vDSO. Its format is ELF-64, by the System V ABI; see `vdso(7)`.
//!
//! Runtimes find the vDSO in several ways, but all find the clocks in it by name. So the symbols of the clocks are pointed to
//! jumps in its unused end. Its segment grows to cover them, because some runtimes check that. No code is changed.

use super::stub::Stub;
use crate::tracer::x86_64::{SYSCALL_INSTRUCTION, VDSO_PREFIX, jump};

/// Entries of the dynamic section.
const DT_NULL: usize = 0;
const DT_HASH: usize = 4;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
/// Types of program headers: the loaded segment, and the dynamic section.
const PT_LOAD: usize = 1;
const PT_DYNAMIC: usize = 2;
const PROGRAM_HEADER_BYTES: usize = 56;
/// The offsets of the sizes in a program header: in the file, and in memory.
const SEGMENT_SIZES: [usize; 2] = [32, 40];
const DYNAMIC_ENTRY_BYTES: usize = 16;
const SYMBOL_BYTES: usize = 24;
/// The offsets of the section and the value in a symbol.
const SYMBOL_SECTION: usize = 6;
const SYMBOL_VALUE: usize = 8;
/// Sections of symbols without an address: undefined symbols and constants.
const SHN_UNDEF: usize = 0;
const SHN_ABS: usize = 0xfff1;
/// The room for one jump.
const JUMP_BYTES: usize = 16;

pub(super) struct Vdso {
    /// Its address in the process.
    address: u64,
    /// The image, in whole pages.
    bytes: Vec<u8>,
    symbols: Vec<Symbol>,
}

struct Symbol {
    /// The offset of the symbol in the image.
    offset: usize,
    name: String,
    value: u64,
}

impl Symbol {
    fn is(&self, function: &str) -> bool {
        self.name.trim_start_matches(VDSO_PREFIX) == function
    }
}

impl Vdso {
    /// Parses the image of a vDSO that is mapped at `address`; `None` when it does not follow the ABI.
    pub(super) fn parse(address: u64, bytes: Vec<u8>) -> Option<Self> {
        Some(Self { address, symbols: symbols(&bytes)?, bytes })
    }

    /// The address of a system call instruction in the process.
    pub(super) fn syscall_instruction(&self) -> Option<u64> {
        let at =
            self.bytes.windows(SYSCALL_INSTRUCTION.len()).position(|window| window == SYSCALL_INSTRUCTION)?;
        Some(self.address + at as u64)
    }

    /// The address of `clock_gettime` in the process.
    pub(super) fn clock_gettime(&self) -> Option<u64> {
        let symbol = self.symbols.iter().find(|symbol| symbol.is("clock_gettime"))?;
        Some(self.address + symbol.value)
    }

    /// An image whose clocks lead to a stub at `stub_address`; `None` if there is no room for that.
    pub(super) fn redirected(&self, stub: &Stub, stub_address: u64) -> Option<Vec<u8>> {
        let functions =
            [("clock_gettime", stub.clock_gettime), ("gettimeofday", stub.gettimeofday), ("time", stub.time)];
        let length = self.bytes.len();
        let first_jump = length.checked_sub(functions.len() * JUMP_BYTES)?;
        if first_jump < self.used_bytes()? {
            return None;
        }

        let mut image = self.bytes.clone();
        let mut put = |at: usize, bytes: &[u8]| {
            image.get_mut(at..at + bytes.len()).map(|place| place.copy_from_slice(bytes))
        };
        for ((name, offset), at) in functions.into_iter().zip((first_jump..).step_by(JUMP_BYTES)) {
            put(at, &jump(stub_address + offset))?;
            for symbol in self.symbols.iter().filter(|symbol| symbol.is(name)) {
                put(symbol.offset + SYMBOL_VALUE, &at.to_le_bytes())?;
            }
        }

        let loaded = segment(&self.bytes, PT_LOAD)?;
        for size in SEGMENT_SIZES {
            put(loaded + size, &length.to_le_bytes())?;
        }
        Some(image)
    }

    /// The length of the file, which ends with its section headers. Its last page is filled up with zeros.
    fn used_bytes(&self) -> Option<usize> {
        let image = &self.bytes;
        let sections = number(image, 40, 8)?.checked_add(number(image, 58, 2)? * number(image, 60, 2)?)?;
        let loaded = number(image, segment(image, PT_LOAD)? + SEGMENT_SIZES[1], 8)?;
        Some(sections.max(loaded).max(image.iter().rposition(|byte| *byte != 0)? + 1))
    }
}

/// The symbols that have an address.
fn symbols(image: &[u8]) -> Option<Vec<Symbol>> {
    if image.get(..5)? != b"\x7fELF\x02" {
        return None;
    }
    let names = dynamic(image, DT_STRTAB)?;
    let table = dynamic(image, DT_SYMTAB)?;
    // Without the old hash table, which has the number of symbols, the names follow directly after them.
    let count = match dynamic(image, DT_HASH) {
        Some(hash) => number(image, hash + 4, 4)?,
        None => names.checked_sub(table)? / SYMBOL_BYTES,
    };
    let offsets = (0..count).map(|i| table + i * SYMBOL_BYTES);
    let has_address =
        |at: &usize| !matches!(number(image, at + SYMBOL_SECTION, 2), None | Some(SHN_UNDEF | SHN_ABS));
    offsets.filter(has_address).map(|offset| symbol(image, names, offset)).collect()
}

fn symbol(image: &[u8], names: usize, offset: usize) -> Option<Symbol> {
    let name = image.get(names + number(image, offset, 4)?..)?;
    let name = String::from_utf8_lossy(name.split(|&byte| byte == 0).next()?).into_owned();
    Some(Symbol { offset, name, value: number(image, offset + SYMBOL_VALUE, 8)? as u64 })
}

/// The offset of the first program header of a type.
fn segment(image: &[u8], kind: usize) -> Option<usize> {
    let mut headers = (number(image, 32, 8)?..).step_by(PROGRAM_HEADER_BYTES).take(number(image, 56, 2)?);
    headers.find(|&header| number(image, header, 4) == Some(kind))
}

/// An entry of the dynamic section. The vDSO is linked at address 0, so addresses are offsets.
fn dynamic(image: &[u8], tag: usize) -> Option<usize> {
    let header = segment(image, PT_DYNAMIC)?;
    let entries = (number(image, header + 16, 8)?..).step_by(DYNAMIC_ENTRY_BYTES);
    let entries = entries.map_while(|entry| number(image, entry, 8).zip(number(image, entry + 8, 8)));
    entries.take_while(|(found, _)| *found != DT_NULL).find(|(found, _)| *found == tag).map(|entry| entry.1)
}

/// A little-endian number of so many bytes.
fn number(image: &[u8], offset: usize, bytes: usize) -> Option<usize> {
    Some(image.get(offset..)?.get(..bytes)?.iter().rfold(0, |high, low| high << 8 | usize::from(*low)))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::FileExt;

    use super::*;
    use crate::procfs;

    fn own() -> Vdso {
        let range = procfs::vdso(procfs::own_pid()).unwrap();
        let mut bytes = vec![0; (range.end - range.start) as usize];
        File::open("/proc/self/mem").unwrap().read_exact_at(&mut bytes, range.start).unwrap();
        Vdso::parse(range.start, bytes).unwrap()
    }

    #[test]
    fn only_clock_symbols_are_redirected_and_they_stay_inside_the_segment() {
        let vdso = own();
        let stub = Stub::asking(vdso.clock_gettime().unwrap());
        let edited = Vdso::parse(vdso.address, vdso.redirected(&stub, 0x7000_0000).unwrap()).unwrap();
        let loaded =
            number(&edited.bytes, segment(&edited.bytes, PT_LOAD).unwrap() + SEGMENT_SIZES[1], 8).unwrap();

        let mut changed = Vec::new();
        for (new, old) in edited.symbols.iter().zip(&vdso.symbols).filter(|(new, old)| new.value != old.value)
        {
            assert!(new.value as usize + JUMP_BYTES <= loaded, "{}", old.name);
            changed.push(old.name.trim_start_matches(VDSO_PREFIX));
        }
        assert_eq!(internal::lists::distinct(changed), ["clock_gettime", "gettimeofday", "time"]);

        let at = (edited.clock_gettime().unwrap() - vdso.address) as usize;
        assert!(edited.bytes[at..].starts_with(&jump(0x7000_0000 + stub.clock_gettime)));
        assert!(edited.redirected(&stub, 0).is_none(), "there is no room for more jumps");
    }

    #[test]
    fn invalid_vdso_is_rejected() {
        assert!(Vdso::parse(0, b"\x7fELF".to_vec()).is_none());
        assert!(Vdso::parse(0, vec![0; 8192]).is_none());

        let whole = own().bytes;
        let stub = Stub::asking(0);
        for length in (0..whole.len()).step_by(7) {
            let Some(part) = Vdso::parse(0, whole[..length].to_vec()) else { continue };
            assert!(length > own().used_bytes().unwrap() || part.redirected(&stub, 0).is_none(), "{length}");
        }
    }
}
