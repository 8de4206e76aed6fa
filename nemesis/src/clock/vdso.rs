//! Parses the vDSO of a process, and creates a copy with redirected clocks.
//!
//! A C library or runtime finds the vDSO through an entry of the auxiliary vector, and the clocks in it by name. In the
//! copy, the symbols of clocks lead to the stub after it; all others lead back to the real vDSO, whose code must run at
//! its own address, beside its data. Addresses of symbols wrap around, so any distance can be encoded.
//!
//! Pure functions on bytes. Format: ELF-64, System V ABI; `vdso(7)`.

use super::stub::Stub;

/// Entries of the dynamic section.
const DT_NULL: usize = 0;
const DT_HASH: usize = 4;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
/// A program header that names the dynamic section.
const PT_DYNAMIC: usize = 2;
const PROGRAM_HEADER_BYTES: usize = 56;
const DYNAMIC_ENTRY_BYTES: usize = 16;
const SYMBOL_BYTES: usize = 24;
/// The offsets of the section and the value in a symbol.
const SYMBOL_SECTION: usize = 6;
const SYMBOL_VALUE: usize = 8;
/// Sections of symbols without an address: undefined symbols and constants.
const SHN_UNDEF: usize = 0;
const SHN_ABS: usize = 0xfff1;
/// The system call instruction of x86-64.
const SYSCALL: [u8; 2] = [0x0f, 0x05];

/// The vDSO of a process.
pub(super) struct Vdso {
    /// Its address in the process.
    address: u64,
    /// The image, in whole pages.
    pub(super) bytes: Vec<u8>,
    symbols: Vec<Symbol>,
}

struct Symbol {
    /// The offset of the symbol in the image.
    offset: usize,
    name: String,
    value: u64,
}

impl Vdso {
    /// Parses the image of a vDSO that is mapped at `address`; `None` when it does not follow the ABI.
    pub(super) fn parse(address: u64, bytes: Vec<u8>) -> Option<Self> {
        Some(Self { address, symbols: symbols(&bytes)?, bytes })
    }

    /// The address of a system call instruction in the process.
    pub(super) fn syscall_instruction(&self) -> Option<u64> {
        let at = self.bytes.windows(SYSCALL.len()).position(|window| window == SYSCALL)?;
        Some(self.address + at as u64)
    }

    /// The address of the real `clock_gettime` in the process.
    pub(super) fn clock_gettime(&self) -> Option<u64> {
        let symbol = self.symbols.iter().find(|symbol| symbol.name == "__vdso_clock_gettime")?;
        Some(self.address + symbol.value)
    }

    /// A copy to be mapped at `base`, followed directly by `stub`.
    pub(super) fn redirected(&self, base: u64, stub: &Stub) -> Vec<u8> {
        let behind = self.bytes.len() as u64;
        let mut copy = self.bytes.clone();
        for symbol in &self.symbols {
            let value = match symbol.name.trim_start_matches("__vdso_") {
                "clock_gettime" => behind + stub.clock_gettime,
                "gettimeofday" => behind + stub.gettimeofday,
                "time" => behind + stub.time,
                _ => self.address.wrapping_add(symbol.value).wrapping_sub(base),
            };
            let at = symbol.offset + SYMBOL_VALUE;
            copy[at..at + size_of::<u64>()].copy_from_slice(&value.to_le_bytes());
        }
        copy
    }
}

/// The symbols that have an address.
fn symbols(image: &[u8]) -> Option<Vec<Symbol>> {
    if image.get(..4)? != b"\x7fELF" {
        return None;
    }
    let (names, table) = (dynamic(image, DT_STRTAB)?, dynamic(image, DT_SYMTAB)?);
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

/// An entry of the dynamic section. The vDSO is linked at address 0, so addresses are offsets.
fn dynamic(image: &[u8], tag: usize) -> Option<usize> {
    let mut headers = (number(image, 32, 8)?..).step_by(PROGRAM_HEADER_BYTES).take(number(image, 56, 2)?);
    let header = headers.find(|&header| number(image, header, 4) == Some(PT_DYNAMIC))?;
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
    use std::os::unix::fs::FileExt;

    use super::*;
    use crate::clock::substitute::vdso_range;

    fn own() -> Vdso {
        let range = vdso_range(&std::fs::read_to_string("/proc/self/maps").unwrap()).unwrap();
        let mut bytes = vec![0; (range.end - range.start) as usize];
        std::fs::File::open("/proc/self/mem").unwrap().read_exact_at(&mut bytes, range.start).unwrap();
        Vdso::parse(range.start, bytes).unwrap()
    }

    #[test]
    fn only_clock_symbols_are_redirected_to_the_stub() {
        let vdso = own();
        let stub = Stub::asking(vdso.clock_gettime().unwrap());
        let base = 0x7000_0000;
        let copy = Vdso::parse(base, vdso.redirected(base, &stub)).unwrap();
        assert_eq!(copy.symbols.len(), vdso.symbols.len());
        let mut clocks = 0;
        for (redirected, real) in copy.symbols.iter().zip(&vdso.symbols) {
            let leads_to = base.wrapping_add(redirected.value);
            let is_clock = ["clock_gettime", "gettimeofday", "time"].map(|name| real.name.ends_with(name));
            if is_clock.contains(&true) {
                clocks += 1;
                assert!(leads_to >= base + vdso.bytes.len() as u64, "{}", real.name);
                assert!(leads_to < base + (vdso.bytes.len() + stub.code.len()) as u64, "{}", real.name);
            } else {
                assert_eq!(leads_to, vdso.address + real.value, "{}", real.name);
            }
        }
        assert!(clocks >= 3 && copy.clock_gettime().is_some());
    }

    #[test]
    fn invalid_vdso_is_rejected() {
        assert!(Vdso::parse(0, b"\x7fELF".to_vec()).is_none());
        assert!(Vdso::parse(0, vec![0; 8192]).is_none());
        let whole = own().bytes;
        for length in (0..whole.len()).step_by(7) {
            // Parsing an incomplete image may succeed, but must not panic.
            let _ = Vdso::parse(0, whole[..length].to_vec());
        }
    }
}
