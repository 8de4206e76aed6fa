//! What the general registers hold, as far as the instructions before say so.
//!
//! It follows the order of the file and not the branches, so a value can be wrong. That may add or lose a site, but a site still
//! begins an instruction.

use iced_x86::{Instruction, Mnemonic, OpKind, Register};

/// The numbers of the registers that a callee may change: all but `rbx`, `rsp`, `rbp`, and `r12` to `r15`.
const CALLER_SAVED: [usize; 9] = [0, 1, 2, 6, 7, 8, 9, 10, 11];

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Value {
    Constant(i64),
    /// The word at this address, such as an entry of the global offset table.
    Loaded(u64),
}

#[derive(Default)]
pub(crate) struct Registers([Option<Value>; 16]);

impl Registers {
    pub(crate) fn get(&self, register: Register) -> Option<Value> {
        self.0[number(register)?]
    }

    pub(crate) fn operand(&self, instruction: &Instruction, operand: u32) -> Option<Value> {
        match instruction.op_kind(operand) {
            OpKind::Register => self.get(instruction.op_register(operand)),
            OpKind::Memory if instruction.is_ip_rel_memory_operand() => {
                Some(Value::Loaded(instruction.ip_rel_memory_address()))
            }
            // Compilers write -1 for an operation of 32 bits as 0xffffffff.
            OpKind::Immediate32 => Some(Value::Constant(instruction.immediate32().cast_signed().into())),
            _ => instruction.try_immediate(operand).ok().map(|bits| Value::Constant(bits.cast_signed())),
        }
    }

    pub(crate) fn execute(&mut self, instruction: &Instruction) {
        let first = instruction.op0_register();
        let second = instruction.op1_register();

        match instruction.mnemonic() {
            // An epilogue in the middle of a function restores registers that the code after it still uses.
            Mnemonic::Cmp | Mnemonic::Test | Mnemonic::Push | Mnemonic::Pop | Mnemonic::Jmp => {}
            Mnemonic::Call => CALLER_SAVED.iter().for_each(|number| self.0[*number] = None),
            Mnemonic::Mov => self.set(first, self.operand(instruction, 1)),
            Mnemonic::Xor if first == second => self.set(first, Some(Value::Constant(0))),
            Mnemonic::Or if self.operand(instruction, 1) == Some(Value::Constant(-1)) => {
                self.set(first, Some(Value::Constant(-1)));
            }
            Mnemonic::Lea if instruction.is_ip_rel_memory_operand() => {
                self.set(first, Some(Value::Constant(instruction.ip_rel_memory_address().cast_signed())));
            }
            Mnemonic::Xchg | Mnemonic::Xadd => {
                self.set(first, None);
                self.set(second, None);
            }
            Mnemonic::Cmpxchg => self.set(Register::RAX, None),
            _ => self.set(first, None),
        }
    }

    fn set(&mut self, register: Register, value: Option<Value>) {
        if let Some(number) = number(register) {
            self.0[number] = value;
        }
    }
}

/// The number of a general register, which is the same for all its widths.
///
/// iced has this function only together with large tables, which take long to compile.
fn number(register: Register) -> Option<usize> {
    let from = |first: Register| (register as usize).checked_sub(first as usize);

    match register {
        _ if register > Register::R15 => None,
        _ if register >= Register::AX => from(Register::AX).map(|index| index % 16),
        // The list of byte registers has `ah` to `bh` after its first four.
        _ if register >= Register::AH => from(Register::AH),
        _ => from(Register::AL),
    }
}
