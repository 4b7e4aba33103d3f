//! Maps an executable, its dynamic loader, the vDSO and the first stack. Sources: `elf(5)`, `getauxval(3)`, `brk(2)`.
//!
//! The model chooses every address, so the real kernel's randomisation does not reach a program.

use super::{MapFlags, MappedRegion, MappingSource};
use crate::kernel::CallStop::Refused;
use crate::kernel::ProgramStart;
use crate::kernel::base::CLOCK_TICK;
use crate::kernel::base::arguments::Address;
use crate::kernel::calls::calls;
use crate::kernel::{CallResult, Caller};
use crate::platform::{ElfProgram, LOW, PAGE, RELOCATED_BASE, ThreadContext};
use libc::*;
use seedfast_boundary::random::Random;
use seedfast_languages::starts::default_options;
use std::ops::Range;
use std::rc::Rc;

/// The bounds of the first stack, whose length is `ulimit -s`, and the inaccessible memory below it.
const SHORTEST_STACK: u64 = 8 << 20;
const LONGEST_STACK: u64 = 1 << 30;
const STACK_GUARD: usize = 1 << 20;
const WRITABLE: i32 = PROT_READ | PROT_WRITE;

calls! { |kernel, _|
    /// Only an executable has a break.
    SYS_brk(end: Address) => match kernel.caller.process.space.is_mapped_by_kernel() {
        true => kernel.with_memory(|call| call.caller.move_break(end)),
        false => Err(Refused("a system call")),
    };
}

/// A file that is open for the loader, and its headers.
pub(in crate::kernel) type OpenProgram<'a> = (MappingSource, &'a ElfProgram);

impl Caller {
    /// Maps zeros wherever there is room.
    fn map_anywhere(&mut self, length: usize, protection: i32) -> CallResult<Range<usize>> {
        let range = self.place(0, length, MapFlags::default())?;
        self.map_region(MappedRegion::anonymous(range.clone(), protection)).map(|_| range)
    }

    fn map_segments(&mut self, (source, program): OpenProgram<'_>, base: usize) -> CallResult<()> {
        let source = Some(Rc::new(source));
        for segment in program.segments.iter().filter(|segment| segment.p_memsz > 0) {
            let bits = [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)];
            let protection =
                bits.iter().filter(|(flag, _)| segment.p_flags & flag != 0).map(|(_, bit)| bit).sum();
            let (start, skipped) = (base + segment.p_vaddr as usize, segment.p_vaddr as usize % PAGE);
            let all =
                self.place(start - skipped, skipped + segment.p_memsz as usize, MapFlags(MAP_FIXED as u32))?;
            let stored_end =
                if segment.p_filesz == 0 { all.start } else { start + segment.p_filesz as usize };
            let zeros = stored_end.next_multiple_of(PAGE)..all.end;
            if all.start < zeros.start {
                let (stored, offset) = (all.start..zeros.start, segment.p_offset - skipped as u64);
                self.map_region(MappedRegion {
                    source: source.clone(),
                    offset,
                    ..MappedRegion::anonymous(stored, protection)
                })?;
            }
            if segment.p_memsz > segment.p_filesz && protection & PROT_WRITE != 0 {
                self.writable(stored_end, zeros.start - stored_end)?.fill(0);
            }
            if !zeros.is_empty() {
                self.map_region(MappedRegion::anonymous(zeros, protection))?;
            }
        }
        Ok(())
    }

    /// Fills an empty address space, and returns the registers with which the program begins.
    pub(in crate::kernel) fn load_program(
        &mut self,
        (source, program): OpenProgram<'_>,
        loader: Option<OpenProgram<'_>>,
        start: &ProgramStart,
        random: &mut Random,
    ) -> CallResult<ThreadContext> {
        let length = self.soft_limit(RLIMIT_STACK).clamp(SHORTEST_STACK, LONGEST_STACK);
        let stack = self.map_anywhere(length as usize, WRITABLE)?;
        self.process.mappings.update(&stack, |part| part.is_stack = true);
        self.map_anywhere(STACK_GUARD, PROT_NONE)?;
        let vdso = self.map_anywhere(2 * PAGE, PROT_READ | PROT_EXEC)?;
        self.process.space.executable().write_vdso(vdso.start)?;
        self.process.space.executable().add_stub_room(vdso.start + PAGE..vdso.end);

        let base = if program.header.e_type == ET_DYN { RELOCATED_BASE } else { 0 };
        self.map_segments((source, program), base)?;
        let lowest = base + program.segments[0].p_vaddr as usize / PAGE * PAGE;
        if self.is_free(&(lowest.saturating_sub(PAGE)..lowest))? {
            self.map_region(MappedRegion::anonymous(lowest - PAGE..lowest, PROT_READ | PROT_EXEC))?;
            self.process.space.executable().add_stub_room(lowest - PAGE..lowest);
        }
        self.process.mappings.heap = base + program.end()..base + program.end();
        let entry = base + program.header.e_entry as usize;
        let (mut loader_base, mut first_instruction) = (0, entry);
        if let Some((source, loader)) = loader {
            loader_base = self.place(0, loader.end(), MapFlags::default())?.start;
            self.process.mappings.loader = loader_base..loader_base + loader.end();
            first_instruction = loader_base + loader.header.e_entry as usize;
            self.map_segments((source, loader), loader_base)?;
        }
        let mut auxiliary = vec![
            (AT_SYSINFO_EHDR, vdso.start),
            (AT_PAGESZ, PAGE),
            (AT_CLKTCK, 1_000_000_000 / CLOCK_TICK as usize),
            (AT_HWCAP, self.process.space.executable().hardware_capabilities()),
            (AT_PHDR, base + program.headers_address()),
            (AT_PHENT, size_of::<Elf64_Phdr>()),
            (AT_PHNUM, program.header.e_phnum.into()),
            (AT_BASE, loader_base),
            (AT_ENTRY, entry),
            (AT_SECURE, self.credentials().is_elevated().into()),
        ];
        let own = self.credentials();
        let ids = [own.user.real, own.user.effective, own.group.real, own.group.effective];
        auxiliary.extend([AT_UID, AT_EUID, AT_GID, AT_EGID].into_iter().zip(ids.map(|id| id as usize)));
        Ok(ThreadContext::new(first_instruction, self.fill_stack(stack.end, start, random, auxiliary)?))
    }

    /// Writes the strings, and below them the vectors that point to them. Returns the stack pointer.
    fn fill_stack(
        &mut self,
        top: usize,
        start: &ProgramStart,
        random: &mut Random,
        mut auxiliary: Vec<(u64, usize)>,
    ) -> CallResult<usize> {
        let random = [random.next(), random.next()].map(u64::to_ne_bytes);
        let mut lowest = top - size_of::<usize>();
        let mut push = |bytes: &[u8]| {
            // The stack consists of zeros, so each string has its terminator.
            lowest -= bytes.len() + 1;
            self.put(lowest, bytes).map(|()| lowest)
        };
        let path = push(&start.path)?;
        auxiliary.push((AT_EXECFN, path));
        // Programs that change their title rely on the strings being adjacent and in order.
        let mut words = Vec::new();
        for strings in [&start.variables, &start.arguments] {
            words.push(0);
            for string in strings.iter().rev() {
                words.push(push(string)?);
            }
        }
        // These strings lie outside the command line in `/proc`, so that a pattern of `pkill -f` still matches.
        let added = default_options(start);
        for option in added.iter().rev() {
            words.insert(words.len() - 1, push(option)?);
        }
        words.push(start.arguments.len() + added.len());
        words.reverse();
        auxiliary.extend([
            (AT_PLATFORM, push(b"x86_64")?),
            (AT_RANDOM, push(random.as_flattened())?),
            (AT_NULL, 0),
        ]);
        let length = |strings: &[Vec<u8>]| strings.iter().map(|string| string.len() + 1).sum::<usize>();
        let variables = path - length(&start.variables);
        self.process.attributes.strings = [variables - length(&start.arguments), variables, path];
        let auxiliary_offset = size_of_val(&words[..]);
        words.extend(auxiliary.into_iter().flat_map(|(kind, value)| [kind as usize, value]));
        let bytes: Vec<u8> = words.into_iter().flat_map(usize::to_ne_bytes).collect();
        let pointer = (lowest - bytes.len()) & !15;
        self.process.mappings.auxiliary_vector = pointer + auxiliary_offset..pointer + bytes.len();
        self.put(pointer, &bytes).map(|()| pointer)
    }

    /// Returns the new end of the heap, or the former one if it cannot move.
    fn move_break(&mut self, end: usize) -> CallResult {
        let heap = self.process.mappings.heap.clone();
        let [former, new] = [heap.end, end.min(LOW.end)].map(|end| end.next_multiple_of(PAGE));
        if !(heap.start..LOW.end).contains(&end) || (new > former && !self.is_free(&(former..new))?) {
            return Ok(heap.end as i64);
        }
        let growth = new.saturating_sub(former);
        if growth > 0
            && [RLIMIT_AS, RLIMIT_DATA]
                .into_iter()
                .any(|limit| self.check_memory_limit(limit, growth, &(0..0)).is_err())
        {
            return Ok(heap.end as i64);
        }
        if new > former {
            self.map_region(MappedRegion::anonymous(former..new, WRITABLE))?;
        } else if new < former {
            self.unmap(new, former - new)?;
        }
        self.process.mappings.heap.end = end;
        Ok(end as i64)
    }
}
