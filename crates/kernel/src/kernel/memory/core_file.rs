//! Writes a process of an executable as a core file. Sources: `core(5)`, `elf(5)`, `<sys/procfs.h>`.
//!
//! A debugger that attached to the real process would see one thread, and the simulator as its program.

use super::MappedRegion;
use crate::kernel::Caller;
use crate::kernel::diagnosis::CorePaths;
use crate::platform::PAGE;
use libc::*;
use seedfast_sim::sorting::SharedSort;
use std::fs::File;
use std::io;
use std::mem::offset_of;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt, symlink};

/// The length of an `elf_prstatus`, and the offsets of its thread id and its `user_regs_struct`.
const STATUS: usize = 336;
const STATUS_ID: usize = 32;
const STATUS_REGISTERS: usize = 112;
const REGISTER_OFFSETS: [(c_int, usize); 18] = [
    (REG_RAX, offset_of!(user_regs_struct, rax)),
    (REG_RBX, offset_of!(user_regs_struct, rbx)),
    (REG_RCX, offset_of!(user_regs_struct, rcx)),
    (REG_RDX, offset_of!(user_regs_struct, rdx)),
    (REG_RSI, offset_of!(user_regs_struct, rsi)),
    (REG_RDI, offset_of!(user_regs_struct, rdi)),
    (REG_RBP, offset_of!(user_regs_struct, rbp)),
    (REG_RSP, offset_of!(user_regs_struct, rsp)),
    (REG_R8, offset_of!(user_regs_struct, r8)),
    (REG_R9, offset_of!(user_regs_struct, r9)),
    (REG_R10, offset_of!(user_regs_struct, r10)),
    (REG_R11, offset_of!(user_regs_struct, r11)),
    (REG_R12, offset_of!(user_regs_struct, r12)),
    (REG_R13, offset_of!(user_regs_struct, r13)),
    (REG_R14, offset_of!(user_regs_struct, r14)),
    (REG_R15, offset_of!(user_regs_struct, r15)),
    (REG_RIP, offset_of!(user_regs_struct, rip)),
    (REG_EFL, offset_of!(user_regs_struct, eflags)),
];

/// Returns a structure of `length` bytes with these numbers at their offsets, which have to ascend where fields are
/// shorter than a word.
fn structure(length: usize, fields: impl IntoIterator<Item = (usize, usize)>) -> Vec<u8> {
    let mut bytes = vec![0; length];
    for (offset, value) in fields {
        bytes[offset..][..size_of::<usize>()].copy_from_slice(&value.to_le_bytes());
    }
    bytes
}

fn file_header(segments: usize) -> Vec<u8> {
    let identity = [ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, EV_CURRENT as u8, 0];
    let fields = [
        (offset_of!(Elf64_Ehdr, e_ident), usize::from_le_bytes(identity)),
        (offset_of!(Elf64_Ehdr, e_type), ET_CORE.into()),
        (offset_of!(Elf64_Ehdr, e_machine), EM_X86_64.into()),
        (offset_of!(Elf64_Ehdr, e_version), EV_CURRENT as usize),
        (offset_of!(Elf64_Ehdr, e_phoff), size_of::<Elf64_Ehdr>()),
        (offset_of!(Elf64_Ehdr, e_ehsize), size_of::<Elf64_Ehdr>()),
        (offset_of!(Elf64_Ehdr, e_phentsize), size_of::<Elf64_Phdr>()),
        (offset_of!(Elf64_Ehdr, e_phnum), segments),
    ];
    structure(size_of::<Elf64_Ehdr>(), fields)
}

fn segment_header(kind: u32, offset: usize, memory: &Range<usize>) -> Vec<u8> {
    let fields = [
        (offset_of!(Elf64_Phdr, p_type), kind as usize),
        (offset_of!(Elf64_Phdr, p_flags), (PF_R | PF_W) as usize),
        (offset_of!(Elf64_Phdr, p_offset), offset),
        (offset_of!(Elf64_Phdr, p_vaddr), memory.start),
        (offset_of!(Elf64_Phdr, p_filesz), memory.len()),
        (offset_of!(Elf64_Phdr, p_memsz), memory.len()),
    ];
    structure(size_of::<Elf64_Phdr>(), fields)
}

fn note(kind: c_int, contents: &[u8]) -> Vec<u8> {
    let header = [b"CORE\0".len() as u32, contents.len() as u32, kind as u32].map(u32::to_le_bytes);
    [header.as_flattened(), b"CORE\0\0\0\0", contents].concat()
}

/// The debugger reads code from its file, where it has no patches.
fn is_dumped(region: &MappedRegion) -> bool {
    region.protection & PROT_READ != 0 && (region.protection & PROT_EXEC == 0 || region.source.is_none())
}

impl Caller {
    /// Writes the current process, with `thread` as the one that the debugger selects.
    pub(in crate::kernel) fn dump_core(&mut self, thread: usize, files: &CorePaths) -> io::Result<()> {
        self.provide_executable(files)?;
        let notes = self.core_notes(thread);
        let regions = Vec::from_iter(self.process.mappings.regions().filter(|own| is_dumped(own)).cloned());
        let (file, mut headers) = (
            File::options().write(true).create_new(true).mode(0o600).open(&files.core)?,
            file_header(1 + regions.len()),
        );
        let notes_offset = headers.len() + (1 + regions.len()) * size_of::<Elf64_Phdr>();
        headers.extend(segment_header(PT_NOTE, notes_offset, &(0..notes.len())));
        let mut offset = (notes_offset + notes.len()).next_multiple_of(PAGE);
        for region in &regions {
            headers.extend(segment_header(PT_LOAD, offset, &region.range));
            self.dump_region(region, &file, offset)?;
            offset += region.range.len();
        }
        file.set_len(offset as u64)?;
        file.write_all_at(&[headers, notes].concat(), 0)
    }

    /// Links to the executable, or copies one that exists only on the node's disk.
    fn provide_executable(&self, files: &CorePaths) -> io::Result<()> {
        let inode = self.process.space.executable_inode();
        let mut sources = self.process.mappings.regions().filter_map(|region| region.source.as_ref());
        let Some(program) = sources.find(|source| Some(source.inode) == inode) else { return Ok(()) };
        match program.pages.machine_path() {
            Some(path) => symlink(path, &files.executable),
            None => program
                .pages
                .with_bytes(|bytes| Some(std::fs::write(&files.executable, bytes)))
                .unwrap_or(Ok(())),
        }
    }

    fn core_notes(&mut self, selected: usize) -> Vec<u8> {
        let running = self.process.threads.records().filter(|(_, record)| record.is_running());
        let mut threads = Vec::from_iter(running.map(|(thread, record)| (thread, record.id)));
        threads.shared_sort_by_key(|(thread, _)| *thread != selected);
        let mut notes = Vec::new();
        for (thread, id) in threads {
            let context = self.process.space.executable().context(thread);
            let general =
                REGISTER_OFFSETS.map(|(register, offset)| (STATUS_REGISTERS + offset, context[register]));
            let tls = (STATUS_REGISTERS + offset_of!(user_regs_struct, fs_base), context.tls);
            let status = structure(STATUS, general.into_iter().chain([tls, (STATUS_ID, id as usize)]));
            notes.extend(note(NT_PRSTATUS, &status));
            notes.extend(note(NT_FPREGSET, &context.vectors()[..size_of::<user_fpregs_struct>()]));
        }
        // The debugger finds the executable and the list of libraries through this.
        let auxiliary = self.process.mappings.auxiliary_vector.clone();
        notes.extend(note(NT_AUXV, self.bytes(auxiliary.start, auxiliary.len()).unwrap_or_default()));
        notes
    }

    /// Leaves holes for zeros, because runtimes map gigabytes that they never touch.
    fn dump_region(&mut self, region: &MappedRegion, file: &File, offset: usize) -> io::Result<()> {
        let pages = match region.pages() {
            Some(source) => region.range.clone().take(source.length() as usize).step_by(PAGE).collect(),
            None => self.process.space.executable().touched_pages(region.range.clone())?,
        };
        for page in pages {
            if let Ok(bytes) = self.bytes(page, PAGE)
                && *bytes != [0; PAGE]
            {
                file.write_all_at(bytes, (offset + page - region.range.start) as u64)?;
            }
        }
        Ok(())
    }
}
