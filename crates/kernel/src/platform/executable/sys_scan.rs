//! Finds `cpuid`, `rdrand` and `rdseed` in an executable or a library. The processor cannot trap them, so they are patched.
//!
//! Their bytes also occur within other instructions, and in tables among the code. Where unwind information shows the
//! beginning of the function, decoding from there decides. Some code has none, so elsewhere the bytes before them do.
#![expect(
    unsafe_code,
    reason = "megabytes are searched by assembly code, which is fast in an unoptimised build too"
)]

use crate::platform::function::sys_code::UNWIND_INDEX;
use crate::platform::processor::decode::{DecodedInstruction, LONGEST};
use crate::platform::results::lasting_result;
use crate::platform::sys_mappings::SharedPages;
use elf::endian::NativeEndian;
use elf::{ElfBytes, abi};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use std::ops::Range;

/// The first byte of their opcodes, and the invalid one that replaces it.
pub(crate) const ESCAPE: u8 = 0x0f;
pub(crate) const PATCH: u8 = 0x06;
/// Without unwind information, this many bytes before an instruction have to look like code.
pub(super) const CONTEXT: usize = 128;

/// Returns the offset of the [`ESCAPE`] of each such instruction in a file.
pub(crate) fn emulated_instructions(file: &SharedPages) -> Vec<usize> {
    let scan = || file.with_bytes(scan).into_iter().flatten().flat_map(usize::to_ne_bytes).collect();
    let offsets = lasting_result(xxh3_64_with_seed(b"emulated instructions", file.identity()), scan);
    offsets.as_chunks().0.iter().copied().map(usize::from_ne_bytes).collect()
}

/// Skips blocks of 16 bytes in which no `0f a2` and no `0f c7` begins.
fn skip_blocks(code: &[u8], mut at: usize) -> usize {
    static WANTED: [[u8; 16]; 3] = [[ESCAPE; 16], [0xa2; 16], [0xc7; 16]];
    // SAFETY: a block is read only if it and one more byte lie within the slice.
    unsafe {
        std::arch::asm!(
            "movdqu xmm3, [{wanted}]; movdqu xmm4, [{wanted} + 16]; movdqu xmm5, [{wanted} + 32]",
            "2: cmp {at}, {last}; jae 3f",
            "movdqu xmm0, [{code} + {at}]; movdqu xmm1, [{code} + {at} + 1]; movdqa xmm2, xmm1",
            "pcmpeqb xmm0, xmm3; pcmpeqb xmm1, xmm4; pcmpeqb xmm2, xmm5; por xmm1, xmm2; pand xmm0, xmm1",
            "pmovmskb eax, xmm0; test eax, eax; jnz 3f",
            "add {at}, 16; jmp 2b",
            "3:",
            at = inout(reg) at,
            last = in(reg) code.len().saturating_sub(16),
            code = in(reg) code.as_ptr(),
            wanted = in(reg) &WANTED,
            out("eax") _, out("xmm0") _, out("xmm1") _, out("xmm2") _, out("xmm3") _, out("xmm4") _, out("xmm5") _,
            options(nostack, readonly),
        );
    }
    at
}

/// Returns the offset, the length and the address of each part of a file that has code.
pub(super) fn code_parts(elf: &ElfBytes<'_, NativeEndian>) -> Option<Vec<[usize; 3]>> {
    // A segment of code may contain constants too, so sections are preferred.
    let parts: Vec<[u64; 3]> = match elf.section_headers() {
        Some(sections) => {
            let code =
                sections.iter().filter(|section| section.sh_flags & u64::from(abi::SHF_EXECINSTR) != 0);
            code.map(|section| [section.sh_offset, section.sh_size, section.sh_addr]).collect()
        }
        None => {
            let code = elf.segments()?.iter().filter(|segment| segment.p_flags & abi::PF_X != 0);
            code.map(|segment| [segment.p_offset, segment.p_filesz, segment.p_vaddr]).collect()
        }
    };
    Some(parts.iter().map(|part| part.map(|number| number as usize)).collect())
}

fn scan(file: &[u8]) -> Option<Vec<usize>> {
    let elf = ElfBytes::<NativeEndian>::minimal_parse(file).ok()?;
    let mut found = Vec::new();
    for [offset, length, address] in code_parts(&elf)? {
        let code = file.get(offset..)?.get(..length)?;
        let mut at = skip_blocks(code, 0);
        while at < code.len() {
            if matches!(code[at..], [ESCAPE, 0xa2, ..] | [ESCAPE, 0xc7, 0xf0..=0xff, ..]) {
                let start =
                    function_at(&elf, file, address + at).and_then(|own| own.start.checked_sub(address));
                let is_known = start.and_then(|start| leads_to(code, start, at, |_| true));
                found.extend(is_known.unwrap_or_else(|| follows_code(code, at)).then_some(offset + at));
            }
            at = skip_blocks(code, at + 1);
        }
    }
    Some(found)
}

/// Returns the addresses of the function that contains one, by the table in `.eh_frame_hdr`.
fn function_at(elf: &ElfBytes<'_, NativeEndian>, file: &[u8], address: usize) -> Option<Range<usize>> {
    let segment = elf.segments()?.iter().find(|segment| segment.p_type == abi::PT_GNU_EH_FRAME)?;
    let (entries, _) =
        elf.segment_data(&segment).ok()?.strip_prefix(&UNWIND_INDEX)?.get(8..)?.as_chunks::<8>();
    let relative = |base: u64, bytes: &[u8]| {
        Some(base.wrapping_add_signed(i32::from_le_bytes(*bytes.first_chunk()?).into()) as usize)
    };
    let entry = entries[..entries.partition_point(|entry| relative(segment.p_vaddr, entry) <= Some(address))]
        .last()?;
    let (start, frame) = (relative(segment.p_vaddr, entry)?, relative(segment.p_offset, &entry[4..])?);
    // The fourth word of a frame description is the length of its function.
    Some(start..relative(start as u64, file.get(frame..)?.get(12..)?)?).filter(|own| own.contains(&address))
}

/// Whether decoding from `start` finds an opcode at `goal`. Returns `None` if there is something else than code between.
fn leads_to(code: &[u8], mut start: usize, goal: usize, is_code: fn(u16) -> bool) -> Option<bool> {
    loop {
        let instruction = DecodedInstruction::decode(&code[start..]).filter(|own| is_code(own.opcode))?;
        start += instruction.length;
        if start > goal {
            return Some(matches!((instruction.opcode, start - goal), (0x0fa2, 2) | (0x0fc7, 3)));
        }
    }
}

/// Whether programs use an opcode. They do not use those for ports, segments, interrupts and absolute addresses.
pub(super) fn is_usual(opcode: u16) -> bool {
    !matches!(opcode, 0x6c..=0x6f | 0x8c | 0x8e | 0x9e..=0xa3 | 0xc8 | 0xca | 0xcb | 0xcf | 0xd7 | 0xe0 | 0xe1)
        && !matches!(opcode, 0xe4..=0xe7 | 0xec..=0xef | 0xf1 | 0xf5 | 0xfa | 0xfb)
}

/// Decodings that begin at different bytes soon agree. In a table, all of them meet an opcode that programs do not use.
fn follows_code(code: &[u8], at: usize) -> bool {
    let mut starts = (0..LONGEST).map(|more| at.saturating_sub(CONTEXT + more));
    starts.find_map(|start| leads_to(code, start, at, is_usual)) == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::random::Random;

    #[test]
    fn an_instruction_is_distinguished_from_an_operand_and_from_a_table() {
        let moves = [0x48, 0x89, 0xc8].repeat(60);
        assert!(follows_code(&[&moves[..], &[0x0f, 0xa2]].concat(), moves.len()));
        assert!(!follows_code(&[&moves[..], &[0xb8, 0x0f, 0xa2, 0, 0]].concat(), moves.len() + 1));
        let mut random = Random::from_seed(1);
        for _ in 0..1_000 {
            let mut table: Vec<u8> = (0..200).map(|_| random.next() as u8).collect();
            table[180..182].copy_from_slice(&[0x0f, 0xa2]);
            assert!(!follows_code(&table, 180));
        }
    }
}
