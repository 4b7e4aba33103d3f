//! Reads the table of functions of a Go program, which a stripped one has too. Source: `runtime/symtab.go`, since Go 1.18.

use crate::runtimes::{BoxedTable, FunctionTable};
use elf::ElfBytes;
use elf::endian::NativeEndian;
use std::ffi::CStr;
use std::ops::Range;

const TABLE_SECTIONS: &[&str] = &[".gopclntab", ".data.rel.ro.gopclntab"];
const MAGIC: [u32; 2] = [0xffff_fff0, 0xffff_fff1];
/// The words of the header: a number, an address, and the offsets of the parts.
const COUNT: usize = 1;
const TEXT: usize = 3;
const NAMES: usize = 4;
const UNITS: usize = 5;
const FILES: usize = 6;
const VALUES: usize = 7;
const FUNCTIONS: usize = 8;
/// The word of `moduledata` that has the address of the code. The header lacks it since Go 1.26.
const MODULE_TEXT: usize = 22;
/// The same for the data of functions, since Go 1.20.
const MODULE_DATA: usize = 40;
/// The offsets of the fields of a function.
const NAME: usize = 4;
const FRAME_SIZES: usize = 16;
const FILE_NUMBERS: usize = 20;
const LINES: usize = 24;
const LIST_COUNT: usize = 28;
const UNIT: usize = 32;
/// Since Go 1.20, the offsets of further lists begin here, and those of its data follow them.
const LISTS: usize = 44;
const INLINED_LIST: usize = 2;
const INLINED_DATA: usize = 3;
/// The length of an inlined call, and the offset of the field that locates it in its caller.
const INLINED_CALL: usize = 16;
const CALL_SITE: usize = 8;
const DEEPEST_INLINING: usize = 32;
/// No code has this address or a higher one.
const USER_END: usize = 1 << 47;

struct GoTable<'a> {
    bytes: &'a [u8],
    text: usize,
    /// For each function its beginning and the offset of its fields, and then the end of the last.
    entries: &'a [[u8; 8]],
}

fn word(bytes: &[u8], index: usize) -> Option<usize> {
    bytes.as_chunks().0.get(index).copied().map(usize::from_le_bytes)
}

fn half(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}

fn take_varint(bytes: &mut &[u8]) -> Option<usize> {
    let last = bytes.iter().take(5).position(|byte| *byte < 0x80)?;
    Some(bytes.split_off(..=last)?.iter().rfold(0, |value, byte| value << 7 | usize::from(byte & 0x7f)))
}

/// Returns the address and the bytes of the first of these sections that exists.
fn section<'a>(elf: &ElfBytes<'a, NativeEndian>, names: &[&str]) -> Option<(u64, &'a [u8])> {
    let header = names.iter().find_map(|name| elf.section_header_by_name(name).ok()?)?;
    Some((header.sh_addr, elf.section_data(&header).ok()?.0))
}

/// Returns the data of all functions. Only `moduledata` locates them, which begins with the address of the table.
fn function_data<'a>(elf: &ElfBytes<'a, NativeEndian>) -> Option<&'a [u8]> {
    let (table, _) =
        section(elf, TABLE_SECTIONS).filter(|(_, bytes)| bytes.starts_with(&MAGIC[1].to_le_bytes()))?;
    let (_, data) = section(elf, &[".go.module", ".noptrdata"])?;
    let module = data.as_chunks().0.iter().position(|own| *own == table.to_le_bytes())?;
    let address = word(data, module + MODULE_DATA)? as u64;
    let header = elf
        .section_headers()?
        .iter()
        .find(|own| own.sh_addr <= address && address - own.sh_addr < own.sh_size)?;
    elf.section_data(&header).ok()?.0.get((address - header.sh_addr) as usize..)
}

pub(super) fn read<'a>(elf: &ElfBytes<'a, NativeEndian>) -> Option<BoxedTable<'a>> {
    let (_, bytes) = section(elf, TABLE_SECTIONS)?;
    if !MAGIC.contains(&(half(bytes, 0)? as u32)) {
        return None;
    }
    let stored =
        [word(bytes, TEXT), section(elf, &[".go.module"]).and_then(|(_, module)| word(module, MODULE_TEXT))];
    let text = stored.into_iter().flatten().find(|text| (1..USER_END).contains(text))?;
    let entries = bytes.get(word(bytes, FUNCTIONS)?..)?.as_chunks().0.get(..=word(bytes, COUNT)?)?;
    Some(Box::new(GoTable { bytes, text, entries }))
}

impl<'a> GoTable<'a> {
    fn part(&self, which: usize, at: usize) -> Option<&'a [u8]> {
        self.bytes.get(word(self.bytes, which)?..)?.get(at..)
    }

    fn string(&self, part: usize, at: usize) -> Option<&'a str> {
        CStr::from_bytes_until_nul(self.part(part, at)?).ok()?.to_str().ok()
    }

    fn start(&self, index: usize) -> Option<usize> {
        Some(self.text + half(self.entries.get(index)?, 0)?)
    }

    fn field(&self, index: usize, field: usize) -> Option<usize> {
        half(self.part(FUNCTIONS, half(self.entries.get(index)?, 4)?)?, field)
    }

    fn index_at(&self, address: usize) -> Option<usize> {
        let offset = address.checked_sub(self.text);
        let next = self.entries.partition_point(|entry| half(entry, 0) <= offset);
        next.checked_sub(1).filter(|_| next < self.entries.len())
    }

    /// Looks an address up in a list of its function, which has pairs of a change of the value and a length of code.
    fn value_at(&self, address: usize, list: usize) -> Option<usize> {
        let index = self.index_at(address)?;
        let mut pairs = self.part(VALUES, self.field(index, list).filter(|offset| *offset != 0)?)?;
        let mut value = -1;
        let mut end = self.start(index)?;
        while end <= address {
            let change = take_varint(&mut pairs)? as isize;
            value += (change >> 1) ^ -(change & 1);
            end += take_varint(&mut pairs)?;
        }
        value.try_into().ok()
    }

    /// Returns the name of the function that is inlined at an address, and an address that has the line of its call.
    fn inlined_at(&self, data: &[u8], address: usize) -> Option<(&'a str, usize)> {
        let index = self.index_at(address)?;
        let lists = self.field(index, LIST_COUNT).filter(|count| *count > INLINED_LIST)?;
        let number = self.value_at(address, LISTS + 4 * INLINED_LIST)?;
        let call = self.field(index, LISTS + 4 * (lists + INLINED_DATA))? + number * INLINED_CALL;
        let site = self.start(index)? + half(data, call + CALL_SITE)?;
        (self.index_at(site)? == index).then_some((self.string(NAMES, half(data, call + NAME)?)?, site))
    }

    fn line(&self, address: usize) -> Option<(&'a str, &'a str, usize)> {
        let index = self.index_at(address)?;
        let number = self.field(index, UNIT)? + self.value_at(address, FILE_NUMBERS)?;
        let file = self.string(FILES, half(self.part(UNITS, 4 * number)?, 0)?)?;
        Some((self.function(index)?.1, file, self.value_at(address, LINES)?))
    }
}

impl<'a> FunctionTable<'a> for GoTable<'a> {
    fn function(&self, index: usize) -> Option<(Range<usize>, &'a str)> {
        Some((self.start(index)?..self.start(index + 1)?, self.string(NAMES, self.field(index, NAME)?)?))
    }

    fn frame_size(&self, address: usize) -> Option<usize> {
        self.value_at(address, FRAME_SIZES)
    }

    fn lines(
        &self,
        elf: &ElfBytes<'_, NativeEndian>,
        mut address: usize,
    ) -> Option<Vec<(&'a str, &'a str, usize)>> {
        let data = function_data(elf).unwrap_or_default();
        let mut lines = Vec::new();
        while lines.len() < DEEPEST_INLINING
            && let Some((function, site)) = self.inlined_at(data, address)
        {
            let (_, file, line) = self.line(address)?;
            lines.push((function, file, line));
            address = site;
        }
        lines.push(self.line(address)?);
        Some(lines)
    }
}
