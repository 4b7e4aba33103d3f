//! Mapped persistent memory: implements the three operations of [`nvm`](seedfast_boundary::nvm) on this machine.
//!
//! On a file system with DAX a mapping made with `MAP_SYNC` is the persistent memory itself: a store is an instruction,
//! `CLWB` (or what the processor has of that kind) writes a line back, `SFENCE` waits until it has left the caches
//! (`mmap(2)`; Intel's manual, volume 1, section 11.4.4; on Arm `DC CVAP` and `DSB`). Elsewhere the same file is mapped
//! through the page cache, and a fence is `msync`: correct, and as slow as a disk.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use crate::device::WriteStrategy;
use crate::{platform, sys_os};
use seedfast_boundary::nvm::{LINE, PersistentMemory, WORD};
use seedfast_boundary::storage::Range;
use seedfast_runtime::runtime::Error;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::ptr::NonNull;

/// How stores are made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteBack {
    /// By writing back each cache line.
    Lines(Instruction),
    /// By the kernel, page by page.
    Pages,
}

/// The instruction that writes a cache line back. Only the variants of this processor's architecture exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Instruction {
    #[cfg(target_arch = "x86_64")]
    Clwb,
    #[cfg(target_arch = "x86_64")]
    Clflushopt,
    #[cfg(target_arch = "x86_64")]
    Clflush,
    #[cfg(target_arch = "aarch64")]
    Cvap,
}

impl Instruction {
    /// The best instruction that this processor supports.
    #[cfg(target_arch = "x86_64")]
    fn of_this_processor() -> Option<Self> {
        let known = std::arch::x86_64::__cpuid(0).eax >= 7;
        // Leaf 7, EBX: bit 24 is CLWB, bit 23 CLFLUSHOPT. Every 64-bit processor has CLFLUSH.
        let features = if known { std::arch::x86_64::__cpuid_count(7, 0).ebx } else { 0 };
        Some(match () {
            () if features & 1 << 24 != 0 => Instruction::Clwb,
            () if features & 1 << 23 != 0 => Instruction::Clflushopt,
            () => Instruction::Clflush,
        })
    }

    /// The best instruction that this processor supports.
    #[cfg(all(target_arch = "aarch64", target_os = "linux"))]
    fn of_this_processor() -> Option<Self> {
        // SAFETY: the call reads a table that the kernel gave this process.
        let capabilities = unsafe { libc::getauxval(libc::AT_HWCAP) };
        (capabilities & libc::HWCAP_DCPOP != 0).then_some(Instruction::Cvap)
    }

    #[cfg(not(any(target_arch = "x86_64", all(target_arch = "aarch64", target_os = "linux"))))]
    fn of_this_processor() -> Option<Self> {
        None
    }

    const fn name(self) -> &'static str {
        match self {
            #[cfg(target_arch = "x86_64")]
            Instruction::Clwb => "clwb",
            #[cfg(target_arch = "x86_64")]
            Instruction::Clflushopt => "clflushopt",
            #[cfg(target_arch = "x86_64")]
            Instruction::Clflush => "clflush",
            #[cfg(target_arch = "aarch64")]
            Instruction::Cvap => "dc cvap",
        }
    }
}

/// Counts of the operations executed on a mapping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Operations {
    /// Number of words stored.
    pub(crate) stores: u64,
    /// Number of lines written back, or recorded for the next `msync`.
    pub(crate) lines: u64,
    /// Number of fences.
    pub(crate) fences: u64,
}

/// A mapped file.
pub(crate) struct Mapping {
    start: NonNull<u8>,
    length: u64,
    write_back: WriteBack,
    /// The pages to sync at the next fence, `first..last` in bytes; disjoint.
    pending: Vec<(u64, u64)>,
    /// The file, on a platform where it has to be synced after its pages.
    file: Option<File>,
    failed: bool,
    operations: Operations,
}

impl Mapping {
    /// Maps the first `length` bytes of a file.
    ///
    /// # Errors
    /// The file cannot be mapped; or it is on persistent memory, and this processor has no instruction for it.
    pub(crate) fn new(file: &File, length: u64, name: &str) -> Result<Self, Error> {
        let explain = |why| Error::Other(format!("{name} cannot be mapped: {why}"));
        let Some(flags) = platform::MAP_PERSISTENT else {
            return Self::cached(file, length).map_err(explain);
        };
        match map(file.as_raw_fd(), length, flags) {
            Ok(start) => {
                let mapping = Mapping::from(start, length, WriteBack::Pages);
                let Some(instruction) = Instruction::of_this_processor() else {
                    let why = "is on persistent memory, and this processor cannot write lines back to it";
                    return Err(Error::Unsupported(format!("{name} {why}; use the path without nvm:")));
                };
                let mut mapping = mapping;
                mapping.write_back = WriteBack::Lines(instruction);
                Ok(mapping)
            }
            // The file is not on DAX (EOPNOTSUPP), or the kernel does not support the flags (EINVAL).
            Err(why) if [Some(libc::EOPNOTSUPP), Some(libc::EINVAL)].contains(&why.raw_os_error()) => {
                Self::cached(file, length).map_err(explain)
            }
            Err(why) => Err(explain(why)),
        }
    }

    /// Maps a file through the page cache.
    fn cached(file: &File, length: u64) -> io::Result<Self> {
        let start = map(file.as_raw_fd(), length, libc::MAP_SHARED)?;
        let mut mapping = Mapping::from(start, length, WriteBack::Pages);
        if !platform::MSYNC_IS_DURABLE {
            mapping.file = Some(file.try_clone()?);
        }
        Ok(mapping)
    }

    /// Maps `length` zero bytes of ordinary memory.
    pub(crate) fn anonymous(length: u64) -> io::Result<Self> {
        let start = map(-1, length, libc::MAP_SHARED | libc::MAP_ANONYMOUS)?;
        Ok(Mapping::from(start, length, WriteBack::Pages))
    }

    /// Copies a range, which a card may be writing to. The copy is then any mix of old and new bytes.
    pub(crate) fn copy(&self, range: Range) -> Vec<u8> {
        let (from, length) = (self.place(range.at, range.length), range.length as usize);
        let mut bytes = Vec::with_capacity(length);
        // SAFETY: the range was checked, the vector has room for it, and no reference to the mapping's bytes exists.
        unsafe {
            from.copy_to_nonoverlapping(bytes.as_mut_ptr(), length);
            bytes.set_len(length);
        }
        bytes
    }

    /// Returns the offset of the first page that cannot be read. The kernel copies each page into a pipe, and reports
    /// `EFAULT` where a load of this process would raise `SIGBUS`. For poison, Linux may send that signal too.
    pub(crate) fn first_poisoned_page(&self) -> io::Result<Option<u64>> {
        let (mut reader, writer) = io::pipe()?;
        let page = sys_os::page_size();
        let mut copy = vec![0; page as usize];
        for at in (0..self.length).step_by(page as usize) {
            let length = page.min(self.length - at);
            let from = self.place(at, length);
            // SAFETY: the call only reads bytes of the mapping, as `place` has checked. An empty pipe holds a page.
            match sys_os::checked(unsafe { libc::write(writer.as_raw_fd(), from.cast(), length as usize) }) {
                Ok(count) if count as u64 == length => reader.read_exact(&mut copy[..count])?,
                Err(why) if why.raw_os_error() != Some(libc::EFAULT) => return Err(why),
                Ok(_) | Err(_) => return Ok(Some(at)),
            }
        }
        Ok(None)
    }

    fn from(start: NonNull<u8>, length: u64, write_back: WriteBack) -> Self {
        let operations = Operations::default();
        Mapping { start, length, write_back, pending: Vec::new(), file: None, failed: false, operations }
    }

    /// How stores are made durable.
    pub(crate) fn means(&self) -> WriteStrategy {
        match self.write_back {
            WriteBack::Lines(instruction) => WriteStrategy::Lines(instruction.name()),
            WriteBack::Pages => WriteStrategy::Pages,
        }
    }

    /// Whether a fence failed, in which case the stores that it covered may be lost.
    pub(crate) fn failed(&self) -> bool {
        self.failed
    }

    /// The operations executed so far.
    #[cfg(test)]
    pub(crate) fn operations(&self) -> Operations {
        self.operations
    }

    /// Returns the address of `at`, after checking that `length` bytes from there lie within the mapping.
    pub(crate) fn place(&self, at: u64, length: u64) -> *mut u8 {
        let within = at.checked_add(length).is_some_and(|end| end <= self.length);
        assert!(within, "{length} bytes at {at} of a mapping of {}", self.length);
        self.start.as_ptr().wrapping_add(at as usize)
    }

    fn sync_pages(&mut self) {
        for (first, last) in std::mem::take(&mut self.pending) {
            let start = self.place(first, last - first);
            // SAFETY: whole pages of the mapping, as `place` has checked.
            let result = unsafe { libc::msync(start.cast(), (last - first) as usize, libc::MS_SYNC) };
            self.failed |= result != 0;
        }
        if let Some(file) = &self.file {
            self.failed |= platform::sync_data(file.as_raw_fd()).is_err();
        }
    }
}

fn map(descriptor: libc::c_int, length: u64, flags: libc::c_int) -> io::Result<NonNull<u8>> {
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: a new mapping at an address of the kernel's choice touches nothing that exists.
    let start =
        unsafe { libc::mmap(std::ptr::null_mut(), length as usize, protection, flags, descriptor, 0) };
    match NonNull::new(start.cast()) {
        Some(address) if start != libc::MAP_FAILED => Ok(address),
        _ => Err(io::Error::last_os_error()),
    }
}

impl PersistentMemory for Mapping {
    fn store_u64(&mut self, at: u64, value: u64) {
        assert!(at.is_multiple_of(WORD), "a word is stored at a multiple of {WORD}");
        self.operations.stores += 1;
        let word = self.place(at, WORD).cast::<u64>();
        // SAFETY: within the mapping, aligned because the mapping begins on a page, and no reference to the mapping's
        // bytes exists anywhere. Volatile, so that the compiler makes it one store that it neither splits nor merges.
        unsafe { word.write_volatile(value.to_le()) };
    }

    fn flush(&mut self, range: Range) {
        let Range { at, length } = range;
        if length == 0 {
            return;
        }
        self.operations.lines += length.div_ceil(LINE);
        match self.write_back {
            WriteBack::Pages => {
                let page = sys_os::page_size();
                let (mut first, mut last) =
                    (at / page * page, (at + length).next_multiple_of(page).min(self.length));
                self.pending.retain(|(other_first, other_last)| {
                    let apart = *other_last < first || last < *other_first;
                    if !apart {
                        first = first.min(*other_first);
                        last = last.max(*other_last);
                    }
                    apart
                });
                self.pending.push((first, last));
            }
            WriteBack::Lines(instruction) => {
                let (mut line, end) = (at / LINE * LINE, at + length);
                while line < end {
                    write_back(instruction, self.place(line, 1));
                    line += LINE;
                }
            }
        }
    }

    fn fence(&mut self) {
        self.operations.fences += 1;
        match self.write_back {
            WriteBack::Pages => self.sync_pages(),
            WriteBack::Lines(_) => fence(),
        }
    }
}

/// Starts the write-back of the line at `address`, which is mapped.
#[cfg(target_arch = "x86_64")]
fn write_back(instruction: Instruction, address: *mut u8) {
    // SAFETY: none of the instructions changes memory or registers, and the line is mapped. Without `nomem` each is a
    // barrier for the compiler: stores before it stay before it. The processor was checked to support the
    // instruction.
    unsafe {
        match instruction {
            Instruction::Clwb => {
                std::arch::asm!("clwb [{}]", in(reg) address, options(nostack, preserves_flags));
            }
            Instruction::Clflushopt => {
                std::arch::asm!("clflushopt [{}]", in(reg) address, options(nostack, preserves_flags));
            }
            Instruction::Clflush => {
                std::arch::asm!("clflush [{}]", in(reg) address, options(nostack, preserves_flags));
            }
        }
    }
}

/// Waits until the lines written back have left the caches.
#[cfg(target_arch = "x86_64")]
fn fence() {
    // SAFETY: it changes nothing; without `nomem` it is a barrier for the compiler, too.
    unsafe { std::arch::asm!("sfence", options(nostack, preserves_flags)) };
}

/// Starts the write-back of the line at `address`, which is mapped.
#[cfg(target_arch = "aarch64")]
fn write_back(_: Instruction, address: *mut u8) {
    // SAFETY: the instruction changes neither memory nor registers, and the line is mapped. It is written as `sys`,
    // because an assembler accepts `dc cvap` only with an extension enabled. The processor was checked to support it.
    unsafe { std::arch::asm!("sys #3, c7, c12, #1, {}", in(reg) address, options(nostack, preserves_flags)) };
}

/// Waits until the lines written back have reached the point of persistence.
#[cfg(target_arch = "aarch64")]
fn fence() {
    // SAFETY: it changes nothing; without `nomem` it is a barrier for the compiler, too.
    unsafe { std::arch::asm!("dsb sy", options(nostack, preserves_flags)) };
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn write_back(instruction: Instruction, _: *mut u8) {
    match instruction {}
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn fence() {}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: mapped in `map` with this length, and unmapped once; nothing points into it any more.
        unsafe { libc::munmap(self.start.as_ptr().cast(), self.length as usize) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::buffer::Buffer;
    use seedfast_boundary::nvm::{DirtyLines, run};
    use seedfast_boundary::storage::{Durability, Step};

    const PAGE: u64 = 4096;

    fn mapped() -> (File, Mapping) {
        let file = tempfile::tempfile().expect("a temporary file");
        file.set_len(4 * PAGE).expect("room for it");
        let mapping = Mapping::new(&file, 4 * PAGE, "test").expect("it can be mapped");
        (file, mapping)
    }

    #[test]
    fn a_durable_append_takes_one_fence_and_its_bytes_are_in_the_file() {
        let (mut file, mut mapping) = mapped();
        let bytes: Vec<u8> = (0..200).map(|n| n as u8).collect();
        let chain = [Step::Write { at: 4096 - 64, buffer: Buffer::copy_from(&bytes) }];
        run(&chain, Durability::Durable, &mut DirtyLines::default(), &mut mapping);
        assert_eq!(mapping.operations(), Operations { stores: 25, lines: 4, fences: 1 });
        assert!(!mapping.failed());
        let mut whole = Vec::new();
        file.read_to_end(&mut whole).expect("it can be read");
        assert_eq!(whole[4096 - 64..][..200], bytes);
    }

    #[test]
    fn lines_are_written_back_by_the_instruction_of_this_processor() {
        // Stores in the page cache are not durable by this, but the instructions are the same, on memory that is
        // really mapped.
        let (_file, mut mapping) = mapped();
        let Some(instruction) = Instruction::of_this_processor() else {
            return seedfast_testkit::skip::leave_out(
                "this processor has no instruction that writes a line back",
            );
        };
        mapping.write_back = WriteBack::Lines(instruction);
        let chain = [
            Step::Write { at: 0, buffer: Buffer::copy_from(&[7; 256]) },
            Step::Persist(Range { at: 0, length: 512 }),
        ];
        run(&chain, Durability::Durable, &mut DirtyLines::default(), &mut mapping);
        assert_eq!(mapping.operations(), Operations { stores: 32, lines: 8, fences: 1 });
        assert_eq!(mapping.means(), WriteStrategy::Lines(instruction.name()));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_page_that_would_raise_sigbus_is_found_without_the_signal() {
        let (file, mapping) = mapped();
        assert_eq!(mapping.first_poisoned_page().expect("a pipe"), None);
        // An access beyond the end of a file raises the same signal as poison.
        file.set_len(0).expect("it can be truncated");
        assert_eq!(mapping.first_poisoned_page().expect("a pipe"), Some(0));
    }

    #[test]
    #[should_panic(expected = "of a mapping")]
    fn a_store_beyond_the_end_is_a_bug() {
        let (_file, mut mapping) = mapped();
        mapping.store_u64(4 * PAGE, 1);
    }
}
