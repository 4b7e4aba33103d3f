//! Finds the instructions of an executable at which its threads can be preempted.
//!
//! A breakpoint in an operand or in a table would change the program. So a function counts only if all of it decodes,
//! and elsewhere only a long pattern that follows other instructions.

use super::sys_scan::{CONTEXT, code_parts, is_usual};
use crate::platform::SharedPages;
use crate::platform::processor::decode::{DecodedInstruction, LONGEST};
use crate::platform::results::lasting_result;
use elf::endian::NativeEndian;
use elf::{ElfBytes, abi};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_languages::runtimes::{function_table, quiet_functions, switching_functions};
use seedfast_sim::sorting::SharedSort;
use std::io::BufRead;
use std::ops::Range;
use std::rc::Rc;

/// The first bytes of sites, other than those of `xchg`.
pub(super) const LOCK: u8 = 0xf0;
pub(super) const PAUSE: u8 = 0xf3;
pub(super) const PUSH_RBP: u8 = 0x55;

/// The beginnings of the names of the C library's locks.
const LOCKS: [&str; 5] = ["pthread_mutex_", "pthread_rwlock_", "pthread_spin_", "pthread_cond_", "sem_"];
/// The bytes before an instruction that have to look like code, if a test of its result follows it.
const SHORT_CONTEXT: usize = 24;

/// Which sites of a file are wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SiteSelection {
    Program,
    Locks,
}

/// The sites of a file in order. Each is an offset with its most significant byte first, and the byte there.
#[derive(Clone)]
pub(super) struct FileSites(Rc<[u8]>);

impl FileSites {
    pub(super) fn of(file: &SharedPages, selection: SiteSelection) -> Self {
        let scan = || file.with_bytes(|bytes| scan(bytes, selection)).unwrap_or_default().into_flattened();
        FileSites(lasting_result(file.identity() ^ selection as u64, scan).into())
    }

    /// Returns the offset and the first byte of each site in a range of the file.
    pub(super) fn within(&self, range: Range<usize>) -> impl Iterator<Item = (usize, u8)> {
        let decode = |&[a, b, c, d, first]: &[u8; 5]| (u32::from_be_bytes([a, b, c, d]) as usize, first);
        let (sites, _) = self.0.as_chunks();
        let later = &sites[sites.partition_point(|site| decode(site).0 < range.start)..];
        later.iter().map(decode).take_while(move |(offset, _)| *offset < range.end)
    }
}

/// Returns the addresses of the functions that have unwind information, in the encoding that all compilers use.
fn unwound_functions(elf: &ElfBytes<'_, NativeEndian>) -> Option<Vec<Range<usize>>> {
    let section = elf.section_header_by_name(".eh_frame").ok()??;
    let (words, _) = elf.section_data(&section).ok()?.0.as_chunks();
    let mut functions = Vec::new();
    let mut index = 0;
    while let Some(record) = words.get(index..).and_then(<[_]>::first_chunk) {
        let [length, parent, distance, size] = record.map(u32::from_le_bytes);
        if parent != 0 && length != 0 {
            let start = (section.sh_addr as usize)
                .wrapping_add_signed(4 * (index as isize + 2) + distance as i32 as isize);
            functions.push(start..start.saturating_add(size as usize));
        }
        index += 1 + length as usize / 4;
    }
    Some(functions)
}

/// Returns the functions in order, with their names where the file has them.
pub(crate) fn functions<'a>(elf: &ElfBytes<'a, NativeEndian>) -> Vec<(Range<usize>, &'a str)> {
    let mut functions = Vec::new();
    if let Some(table) = function_table(elf) {
        functions.extend((0..).map_while(|index| table.function(index)));
    }
    for (symbols, names) in [elf.dynamic_symbol_table(), elf.symbol_table()].into_iter().flatten().flatten() {
        for symbol in symbols.iter().filter(|own| own.st_symtype() == abi::STT_FUNC && own.st_size > 0) {
            let range = symbol.st_value as usize..symbol.st_value.saturating_add(symbol.st_size) as usize;
            functions.push((range, names.get(symbol.st_name as usize).unwrap_or_default()));
        }
    }
    functions.extend(unwound_functions(elf).into_iter().flatten().map(|range| (range, "")));
    functions.shared_sort_by_key(|(range, _)| range.start);
    functions.dedup_by_key(|(range, _)| range.start);
    name_unlock(elf, &mut functions);
    functions
}

/// Gives the name of glibc's `pthread_mutex_unlock` to the function without a symbol to which it only jumps.
fn name_unlock(elf: &ElfBytes<'_, NativeEndian>, functions: &mut [(Range<usize>, &str)]) -> Option<()> {
    const NAME: &str = "pthread_mutex_unlock";
    let end = functions.iter().find(|(_, name)| name.ends_with(NAME))?.0.end;
    let text = elf.section_header_by_name(".text").ok()??;
    let (code, _) = elf.section_data(&text).ok()?;
    let distance = match *code.get(..end.checked_sub(text.sh_addr as usize)?)? {
        [.., 0xe9, a, b, c, d] => i32::from_le_bytes([a, b, c, d]),
        [.., 0xeb, near] => near.cast_signed().into(),
        _ => return None,
    };
    let target = end.checked_add_signed(distance as isize)?;
    functions.iter_mut().find(|(range, name)| range.start == target && name.is_empty())?.1 = NAME;
    Some(())
}

/// Whether a file exports a symbol.
pub(crate) fn exports(file: &SharedPages, symbol: &str) -> bool {
    let search = |bytes: &[u8]| {
        let (symbols, names) =
            ElfBytes::<NativeEndian>::minimal_parse(bytes).ok()?.dynamic_symbol_table().ok()??;
        symbols
            .iter()
            .find(|own| names.get(own.st_name as usize).is_ok_and(|name| name == symbol))
            .map(|_| vec![1])
    };
    let key = xxh3_64_with_seed(symbol.as_bytes(), file.identity());
    !lasting_result(key, || file.with_bytes(search).unwrap_or_default()).is_empty()
}

fn scan(file: &[u8], selection: SiteSelection) -> Option<Vec<[u8; 5]>> {
    let elf = ElfBytes::<NativeEndian>::minimal_parse(file).ok()?;
    let functions = functions(&elf);
    let runtime = quiet_functions();
    let switching = switching_functions();
    let mut offsets = Vec::new();
    for [offset, length, address] in code_parts(&elf)? {
        let code = file.get(offset..)?.get(..length)?;
        let mut gaps = Vec::new();
        let mut covered = 0;
        for (range, name) in &functions {
            let Some(start) = range.start.checked_sub(address).filter(|start| *start >= covered) else {
                continue;
            };
            let Some(body) = code.get(start..start + range.len()) else { continue };
            gaps.push(covered..start);
            covered = start + body.len();
            let is_switching = switching.contains(name);
            let is_wanted = match selection {
                SiteSelection::Program => is_switching || !runtime.iter().any(|own| name.starts_with(own)),
                SiteSelection::Locks => LOCKS.iter().any(|own| name.trim_start_matches('_').starts_with(own)),
            };
            if is_wanted && let Some(sites) = sites_of(body, is_switching) {
                offsets.extend(sites.iter().map(|at| offset + start + at));
            }
        }
        gaps.push(covered..length);
        // A stripped musl describes none of its functions.
        for gap in gaps.into_iter().filter(|_| selection == SiteSelection::Program) {
            offsets.extend(unmistakable_sites(&code[gap.clone()]).iter().map(|at| offset + gap.start + at));
        }
    }
    offsets.shared_sort();
    let encode = |offset: &usize| {
        let [a, b, c, d] = u32::try_from(*offset).ok()?.to_be_bytes();
        Some([a, b, c, d, file[*offset]])
    };
    offsets.iter().map(encode).collect()
}

fn sites_of(code: &[u8], is_switching: bool) -> Option<Vec<usize>> {
    let mut sites = Vec::new();
    let mut at = 0;
    while at < code.len() {
        let instruction = DecodedInstruction::decode(&code[at..])?;
        let is_site = match code[at..] {
            _ if !is_usual(instruction.opcode) => return None,
            [PUSH_RBP, ..] => is_switching,
            [PAUSE, 0x90, ..] => true,
            // Without a prefix, the other registers of an exchange of bytes are `ah` to `dh`.
            [0x86, modrm, ..] if modrm & 0x20 != 0 => false,
            [LOCK | 0x86 | 0x87, ..] | [0x40..=0x4f, 0x86 | 0x87, ..] => instruction.modifies_memory(),
            _ => false,
        };
        if is_site {
            sites.push(at);
        }
        at += instruction.length;
    }
    Some(sites)
}

/// Whether these bytes make a `lock` before them a `cmpxchg` or an `xadd`.
pub(super) fn follows_lock(code: &[u8]) -> bool {
    matches!(code, [0x40..=0x4f, 0x0f, 0xb1 | 0xc1, ..0xc0, ..] | [0x0f, 0xb1 | 0xc1, ..0xc0, ..])
}

/// Returns the sites in memory of which it is unknown where its functions are.
pub(super) fn unmistakable_sites(code: &[u8]) -> Vec<usize> {
    let mut sites = Vec::new();
    let mut rest = code;
    while matches!(rest.skip_until(LOCK), Ok(1..)) {
        if follows_lock(rest)
            && let Some(instruction) = DecodedInstruction::decode(rest)
        {
            // These are `je`, `jne`, `sete` and `setne`.
            let is_tested = matches!(
                rest[instruction.length..],
                [0x74 | 0x75, ..]
                    | [0x0f, 0x84 | 0x85 | 0x94 | 0x95, ..]
                    | [0x40 | 0x41, 0x0f, 0x94 | 0x95, ..]
            );
            let at = code.len() - rest.len() - 1;
            let context = if is_tested { SHORT_CONTEXT } else { CONTEXT };
            let mut starts = (0..LONGEST).map(|more| at.saturating_sub(context + more));
            sites.extend(starts.find_map(|start| next_boundary(code, start, at)).filter(|next| *next == at));
        }
    }
    sites
}

/// Decodes from `start`, and returns the first instruction from `goal` on, unless there is something else than code.
fn next_boundary(code: &[u8], mut start: usize, goal: usize) -> Option<usize> {
    while start < goal {
        // Zeros decode too, and fill much of any table.
        start += DecodedInstruction::decode(&code[start..])
            .filter(|own| own.opcode != 0 && is_usual(own.opcode))?
            .length;
    }
    Some(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operand_and_a_table_are_no_sites() {
        let moves = [0x48, 0x89, 0xc8].repeat(60);
        let exchange = [LOCK, 0x0f, 0xb1, 0x17, 0x74, 0x02];
        let after = |before: &[u8]| [&moves[..], before, &exchange].concat();
        assert_eq!(unmistakable_sites(&after(&[])), [moves.len()]);
        assert_eq!(sites_of(&after(&[]), false), Some(vec![moves.len()]));
        assert!(unmistakable_sites(&after(&[0xb8])).is_empty());
        assert!(unmistakable_sites(&after(&[0; 16])).is_empty());
        assert_eq!(sites_of(&after(&[0xb8]), false), Some(Vec::new()));
        assert_eq!(sites_of(&after(&[0xec]), false), None);
    }
}
