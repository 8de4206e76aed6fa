//! Picks the sites among the instructions of a program.
//!
//! It leaves out unlocks, because a thread that waits there only holds its lock for longer. It also leaves out reference counts,
//! which would outnumber all other sites.

use std::collections::HashMap;

use iced_x86::{Instruction, Mnemonic, OpKind, Register};

use crate::elf::{Pointer, Program};
use crate::registers::{Registers, Value};
use crate::routine::{Origin, Routine};
use crate::{Function, IsWanted, Kind, NoSites, Site, Sites, c, decode};

const INT3: u8 = 0xcc;
/// The longest stub of a procedure linkage table.
const STUB_BYTES: u64 = 16;
/// The state of Rust's mutex while threads wait. An unlock compares the former state with it.
const CONTENDED: i64 = 2;
/// How many instructions after an unlock that comparison can come.
const COMPARISON_DISTANCE: usize = 4;

/// The conventions of a program's machine code.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Dialect {
    Go,
    /// Also C++ and Rust, which one program can mix.
    C,
}

struct Scanner<'a, 'file> {
    program: &'a Program<'file>,
    dialect: Dialect,
    /// The kind of a call to each routine, by its address.
    calls: HashMap<u64, Option<Kind>>,
}

pub(crate) fn sites(
    program: &Program,
    mut routines: Vec<Routine>,
    dialect: Dialect,
    is_wanted: IsWanted,
) -> Result<Sites, NoSites> {
    routines.sort_by_key(|routine| routine.address);
    let calls = routines.iter().map(|routine| (routine.address, routine.role.call)).collect();
    let mut scanner = Scanner { program, dialect, calls };

    let mut found = Sites::default();
    let mut scanned_end = 0;
    for routine in without_overlaps(&routines).filter(|routine| routine.role.origin != Origin::Runtime) {
        if !is_wanted() {
            return Err(NoSites::Unwanted);
        }

        // The order of the sites also has to hold if segments map the file out of order, or twice.
        let Some((start, code)) = program.code(routine.address, routine.size) else { continue };
        let Ok(function) = u32::try_from(found.functions.len()) else { break };
        if start < scanned_end {
            continue;
        }
        scanned_end = start + routine.size;

        let before = found.sites.len();
        for (position, kind) in scanner.scan(routine, code) {
            let byte = code[position];
            if byte != INT3 {
                found.sites.push(Site { offset: start + position as u64, byte, function, kind });
            }
        }

        if found.sites.len() > before {
            let name = routine.role.name.clone().unwrap_or_else(|| format!("{start:#x}"));
            found.functions.push(Function { name, is_own: routine.role.origin == Origin::Own });
        }
    }
    Ok(found)
}

/// Routines that share bytes could disagree about where instructions begin.
fn without_overlaps(sorted: &[Routine]) -> impl Iterator<Item = &Routine> {
    let mut furthest_end = 0;

    sorted.iter().enumerate().filter_map(move |(index, routine)| {
        let end = routine.address.saturating_add(routine.size);
        let overlaps_next = sorted.get(index + 1).is_some_and(|next| next.address < end);
        let overlaps_earlier = routine.address < furthest_end;

        furthest_end = furthest_end.max(end);
        (!overlaps_next && !overlaps_earlier).then_some(routine)
    })
}

impl Scanner<'_, '_> {
    /// The sites of a routine, by their positions in its code.
    fn scan(&mut self, routine: &Routine, code: &[u8]) -> Vec<(usize, Kind)> {
        let instructions = decode::function(routine.address, code).unwrap_or_default();
        let inside = routine.address..routine.address + routine.size;
        let is_unlock = routine.role.is_unlock();

        let mut sites = Vec::new();
        let mut registers = Registers::default();
        for (index, instruction) in instructions.iter().enumerate() {
            let kind = if is_atomic(instruction) {
                let is_left_out = is_unlock
                    || is_reference_count(instruction, &registers)
                    || self.is_inlined_unlock(instruction, &registers, &instructions[index + 1..]);
                (!is_left_out).then_some(Kind::Atomic)
            } else if matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Jmp) {
                match decode::branch_target(instruction) {
                    Some(target) if inside.contains(&target) => None,
                    Some(target) => self.call_to(target),
                    None => self.indirect_call(registers.operand(instruction, 0)),
                }
            } else {
                None
            };

            // What a file call has changed may be completed by one that is not recognized, so its site is where it returns.
            let is_file_call = kind == Some(Kind::File) && instruction.mnemonic() == Mnemonic::Call;
            let returns_to = instructions.get(index + 1).filter(|_| is_file_call);
            let position = |instruction: &Instruction| (instruction.ip() - routine.address) as usize;

            let entry = (index == 0 && routine.role.has_entry).then_some(Kind::Entry);
            let own = kind.filter(|_| returns_to.is_none()).or(entry);
            sites.extend(own.map(|kind| (position(instruction), kind)));
            sites.extend(returns_to.map(|next| (position(next), Kind::File)));
            registers.execute(instruction);
        }
        sites.dedup_by_key(|(position, _)| *position);
        sites
    }

    fn is_inlined_unlock(&self, atomic: &Instruction, registers: &Registers, rest: &[Instruction]) -> bool {
        let Some(Value::Constant(operand)) = registers.operand(atomic, 1) else { return false };
        let is_check = |next: &Instruction| {
            next.mnemonic() == Mnemonic::Cmp && registers.operand(next, 1) == Some(Value::Constant(CONTENDED))
        };

        match (self.dialect, atomic.mnemonic()) {
            (Dialect::Go, Mnemonic::Xadd) => operand == -1,
            // Read-write locks subtract their share. `shared_ptr` counts down in the same way.
            (Dialect::C, Mnemonic::Xadd) => operand < 0,
            // Without the comparison it is an ordinary store of zero.
            (Dialect::C, Mnemonic::Xchg) => {
                operand == 0 && rest.iter().take(COMPARISON_DISTANCE).any(is_check)
            }
            // The locks of parking_lot go from a fixed state to zero.
            (Dialect::C, Mnemonic::Cmpxchg) => {
                operand == 0 && matches!(registers.get(Register::RAX), Some(Value::Constant(1..)))
            }
            _ => false,
        }
    }

    fn call_to(&mut self, target: u64) -> Option<Kind> {
        let program = self.program;

        *self.calls.entry(target).or_insert_with(|| {
            let (_, code) =
                program.code(target, STUB_BYTES).or_else(|| program.code(target, STUB_BYTES / 2))?;
            match program.pointer_at(decode::stub_slot(target, code)?)? {
                Pointer::Import(name) => c::imported_call(name),
                Pointer::Address(_) => None,
            }
        })
    }

    fn indirect_call(&mut self, target: Option<Value>) -> Option<Kind> {
        let pointer = match target? {
            Value::Constant(address) => Pointer::Address(address.cast_unsigned()),
            Value::Loaded(slot) => self.program.pointer_at(slot)?,
        };

        match pointer {
            Pointer::Address(address) => self.call_to(address),
            Pointer::Import(name) => c::imported_call(name),
        }
    }
}

fn is_atomic(instruction: &Instruction) -> bool {
    // An exchange with memory is atomic without a prefix.
    instruction.has_lock_prefix()
        || (instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory)
}

/// A counter of statistics looks the same, and is no better as a site.
fn is_reference_count(atomic: &Instruction, registers: &Registers) -> bool {
    match atomic.mnemonic() {
        Mnemonic::Inc | Mnemonic::Dec => true,
        Mnemonic::Add | Mnemonic::Sub => {
            matches!(registers.operand(atomic, 1), Some(Value::Constant(1 | -1)))
        }
        _ => false,
    }
}
