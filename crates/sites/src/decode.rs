//! Decodes a function from its first byte to its last, and refuses it on any sign that some of its bytes are not what they seem.
//!
//! A breakpoint inside an instruction or in a table would corrupt the server, and so cause a false verdict. A refused function only
//! loses its sites.

use iced_x86::{Code, Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};

/// The instructions of a function, without those that nothing can reach.
pub(crate) fn function(address: u64, code: &[u8]) -> Option<Vec<Instruction>> {
    let mut instructions = linear(address, code)?;
    let inside = address..address + code.len() as u64;

    // Code does not run off its end. A call can be last, because some functions do not return.
    let last = instructions.iter().rfind(|instruction| instruction.mnemonic() != Mnemonic::Nop)?;
    if !ends_flow(last) && last.mnemonic() != Mnemonic::Call {
        return None;
    }

    let mut is_target = vec![false; instructions.len()];
    for instruction in &instructions {
        // glibc, for example, jumps over the prefix `lock` while a process has one thread.
        if let Some(target) = branch_target(instruction).filter(|target| inside.contains(target)) {
            is_target[instructions.binary_search_by_key(&target, Instruction::ip).ok()?] = true;
        }

        // A function may take its own address. Any other address inside it can be that of a table.
        if instruction.is_ip_rel_memory_operand() {
            let operand = instruction.ip_rel_memory_address();
            if inside.contains(&operand) && (operand != address || instruction.mnemonic() != Mnemonic::Lea) {
                return None;
            }
        }
    }

    if !instructions.iter().any(has_unknown_targets) {
        keep_reachable(&mut instructions, &is_target);
    }
    Some(instructions)
}

/// Fails at an invalid instruction, and at one that overruns the end.
fn linear(address: u64, code: &[u8]) -> Option<Vec<Instruction>> {
    /// The usual length of an instruction, which only saves allocations.
    const USUAL_BYTES: usize = 4;

    let mut decoder = decoder(address, code);
    let mut instructions = Vec::with_capacity(code.len() / USUAL_BYTES);
    while decoder.can_decode() {
        let instruction = decoder.decode();
        if instruction.is_invalid() {
            return None;
        }
        instructions.push(instruction);
    }
    Some(instructions)
}

/// Drops what follows a return or a jump, up to the next target of a branch. Such bytes can be data that happens to decode.
fn keep_reachable(instructions: &mut Vec<Instruction>, is_target: &[bool]) {
    let mut is_target = is_target.iter();
    let mut follows_code = true;

    instructions.retain(|instruction| {
        let is_reached = is_target.next() == Some(&true) || follows_code;
        follows_code = is_reached && !ends_flow(instruction);
        is_reached
    });
}

/// Jump tables, and the handlers for the exceptions of a call, lead to code that no branch names.
fn has_unknown_targets(instruction: &Instruction) -> bool {
    instruction.mnemonic() == Mnemonic::Call || instruction.code() == Code::Jmp_rm64
}

fn ends_flow(instruction: &Instruction) -> bool {
    use Mnemonic::{Hlt, Int3, Jmp, Ret, Ud1, Ud2};

    matches!(instruction.mnemonic(), Ret | Jmp | Ud1 | Ud2 | Int3 | Hlt)
}

/// The target of a direct call or jump.
pub(crate) fn branch_target(instruction: &Instruction) -> Option<u64> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch64())
}

/// The address of the pointer through which a stub of the procedure linkage table jumps, if the code begins with such a stub.
pub(crate) fn stub_slot(address: u64, code: &[u8]) -> Option<u64> {
    let mut decoder = decoder(address, code);
    let mut jump = decoder.decode();
    if jump.mnemonic() == Mnemonic::Endbr64 {
        jump = decoder.decode();
    }

    // The stubs of mold first load the number of the import.
    if jump.code() == Code::Mov_r32_imm32 {
        jump = decoder.decode();
    }
    (jump.code() == Code::Jmp_rm64 && jump.is_ip_rel_memory_operand()).then(|| jump.ip_rel_memory_address())
}

fn decoder(address: u64, code: &[u8]) -> Decoder<'_> {
    Decoder::with_ip(64, code, address, DecoderOptions::NONE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starts(code: &[u8]) -> Option<Vec<u64>> {
        function(0, code).map(|instructions| instructions.iter().map(Instruction::ip).collect())
    }

    #[test]
    fn jump_over_a_lock_prefix_refuses_the_function() {
        // je; lock cmpxchg %edx,(%rdi); ret
        assert_eq!(starts(b"\x74\x00\xf0\x0f\xb1\x17\xc3"), Some(vec![0, 2, 6]));
        assert_eq!(starts(b"\x74\x01\xf0\x0f\xb1\x17\xc3"), None);
    }

    #[test]
    fn invalid_or_unfinished_code_is_refused() {
        assert_eq!(starts(b"\x06\xc3"), None);
        assert_eq!(starts(b"\xc3\xe8\x00"), None);
        assert_eq!(starts(b"\x87\x07"), None);
        assert_eq!(starts(b""), None);
    }

    #[test]
    fn function_that_refers_to_a_table_inside_itself_is_refused() {
        // lea 1(%rip),%rax; ret; and a table that reads as xchg and ret
        assert_eq!(starts(b"\x48\x8d\x05\x01\0\0\0\xc3\x87\x07\xc3"), None);
    }

    #[test]
    fn bytes_after_a_return_are_code_only_if_a_branch_leads_there() {
        assert_eq!(starts(b"\xc3\x87\x07\xc3"), Some(vec![0]));
        assert_eq!(starts(b"\x74\x01\xc3\x87\x07\xc3"), Some(vec![0, 2, 3, 5]));
    }
}
