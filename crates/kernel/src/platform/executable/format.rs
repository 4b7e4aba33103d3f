//! What `execve` and reports read of a file: its `#!` line, or its segments. Sources: `execve(2)`, `elf(5)`.

use crate::platform::addresses::PAGE;
use elf::endian::NativeEndian;
use elf::file::{Class, FileHeader, parse_ident};
use elf::segment::{ProgramHeader, SegmentTable};
use elf::{ElfBytes, abi};

/// The length of the beginning of a file in which Linux looks for the end of a `#!` line.
const LONGEST_LINE: usize = 256;
/// No address or offset of a valid file reaches this, so their sums cannot overflow.
const LARGEST: u64 = 1 << 47;

/// Returns the bytes of a file at an offset, as far as they exist.
pub(crate) type FileReader<'a> = &'a mut dyn FnMut(u64, usize) -> Vec<u8>;

pub enum ExecutableFormat {
    /// The interpreter, and its argument if it has one.
    Script(Vec<Vec<u8>>),
    Elf(ElfProgram),
}

pub struct ElfProgram {
    pub(crate) header: FileHeader<NativeEndian>,
    /// The loadable segments, of which there is at least one.
    pub(crate) segments: Vec<ProgramHeader>,
    /// The path of the dynamic loader.
    pub interpreter: Option<Vec<u8>>,
}

/// Whether a file is meant to be executed.
pub(crate) fn has_magic(contents: &[u8]) -> bool {
    contents.starts_with(b"#!") || contents.starts_with(&abi::ELFMAGIC)
}

impl ExecutableFormat {
    /// Returns `None` for a file that Linux on x86-64 cannot execute.
    pub fn of(read: FileReader<'_>) -> Option<Self> {
        let beginning = read(0, LONGEST_LINE);
        let Some(script) = beginning.strip_prefix(b"#!") else {
            return ElfProgram::parse(&beginning, read).map(Self::Elf);
        };
        let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
        let line = script.split(|byte| *byte == b'\n').next()?;
        let line = line[..=line.iter().rposition(|byte| !is_blank(byte))?].trim_ascii_start();
        Some(Self::Script(line.splitn(2, is_blank).map(|word| word.trim_ascii_start().to_vec()).collect()))
    }
}

impl ElfProgram {
    fn parse(beginning: &[u8], read: FileReader<'_>) -> Option<Self> {
        let (identity, tail) = beginning.split_at_checked(abi::EI_NIDENT)?;
        let header = FileHeader::parse_tail(parse_ident(identity).ok()?, tail).ok()?;
        let table = read(header.e_phoff, usize::from(header.e_phnum) * size_of::<libc::Elf64_Phdr>());
        let table = SegmentTable::new(header.endianness, header.class, &table);
        let interpreter = table.iter().find(|segment| segment.p_type == abi::PT_INTERP).map(|segment| {
            read(segment.p_offset, PAGE.min(segment.p_filesz as usize))
                .into_iter()
                .take_while(|byte| *byte != 0)
                .collect()
        });
        let segments: Vec<_> = table.iter().filter(|segment| segment.p_type == abi::PT_LOAD).collect();
        let is_valid = |own: &ProgramHeader| {
            (own.p_vaddr | own.p_offset | own.p_memsz) < LARGEST
                && own.p_filesz <= own.p_memsz
                && own.p_vaddr % PAGE as u64 == own.p_offset % PAGE as u64
                && (own.p_filesz == 0 || !read(own.p_offset + own.p_filesz - 1, 1).is_empty())
        };
        let is_executable = matches!(header.e_type, abi::ET_EXEC | abi::ET_DYN)
            && (header.class, header.e_machine) == (Class::ELF64, abi::EM_X86_64)
            && header.e_entry < LARGEST;
        (is_executable && !segments.is_empty() && segments.iter().all(is_valid)).then_some(ElfProgram {
            header,
            segments,
            interpreter,
        })
    }

    /// Returns the end of its memory, before relocation.
    pub(crate) fn end(&self) -> usize {
        let ends = self.segments.iter().map(|segment| (segment.p_vaddr + segment.p_memsz) as usize);
        ends.max().unwrap_or(0).next_multiple_of(PAGE)
    }

    /// Returns the address of the program headers, before relocation.
    pub(crate) fn headers_address(&self) -> usize {
        self.segments.iter().find_map(|segment| address_in(segment, self.header.e_phoff)).unwrap_or(0)
            as usize
    }
}

fn address_in(segment: &ProgramHeader, offset: u64) -> Option<u64> {
    let within = offset.checked_sub(segment.p_offset).filter(|within| *within < segment.p_filesz)?;
    segment.p_vaddr.checked_add(within)
}

/// Returns the address that an offset in a file has before relocation.
pub(crate) fn address_of(elf: &ElfBytes<'_, NativeEndian>, offset: u64) -> Option<u64> {
    elf.segments()?.iter().find_map(|segment| address_in(&segment, offset))
}
