//! The bounds of functions from `.eh_frame`, which `strip` keeps because exceptions and backtraces need it.

use std::ops::Range;

use gimli::{BaseAddresses, CieOrFde, EhFrame, LittleEndian, UnwindSection};

use crate::elf::Program;

/// The sections of the stubs through which a program calls its imports. They have unwind entries too.
const STUBS: [&str; 3] = [".plt", ".plt.got", ".plt.sec"];

/// The addresses of each function, up to the first damaged entry.
pub(crate) fn functions(program: &Program) -> Vec<Range<u64>> {
    let Some(section) = program.section(".eh_frame") else { return Vec::new() };
    let stubs = STUBS.map(|name| program.section(name).map(|stubs| stubs.address));

    let mut frames = EhFrame::new(section.bytes, LittleEndian);
    frames.set_address_size(8);
    let bases = BaseAddresses::default().set_eh_frame(section.address);

    let mut functions = Vec::new();
    let mut entries = frames.entries(&bases);
    while let Ok(Some(entry)) = entries.next() {
        // The entry of a signal trampoline begins one byte before its first instruction.
        if let CieOrFde::Fde(partial) = entry
            && let Ok(frame) = partial.parse(EhFrame::cie_from_offset)
            && !frame.is_signal_trampoline()
            && !stubs.contains(&Some(frame.initial_address()))
        {
            functions.push(frame.initial_address()..frame.end_address());
        }
    }
    functions
}
