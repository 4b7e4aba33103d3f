//! The real mappings behind those of programs. The model chooses every address, and the real kernel provides the pages.
#![expect(unsafe_code, reason = "memory is mapped by address")]

use crate::platform::addresses::{LOW, MAPPED};
use crate::platform::executable::checkpoints::note_resized_mapping;
use crate::platform::executable::sys_process::{RealProcess, go_home};
use crate::platform::executable::sys_shared::{MEMORY_FILE_NAME, memory_file};
use crate::platform::function::sys_thread::raw_call;
use crate::platform::sys_status::OrExhausted;
use crate::platform::{PlatformError, PlatformResult, machine_files};
use libc::*;
use seedfast_boundary::checksum::xxh3_64;
use std::cell::{Cell, OnceCell};
use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

const RESERVATION: i32 = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;

/// Makes a real call whose first two arguments are the start and the length of a range.
///
/// # Safety
/// The caller must own all memory that the call changes.
unsafe fn on_range(number: i64, range: &Range<usize>, [c, d, e, f]: [usize; 4]) -> PlatformResult<()> {
    // SAFETY: this is the caller's promise.
    let result = unsafe { raw_call(number, [range.start, range.len(), c, d, e, f]) };
    // The model has allowed the request, so these errors come from a limit of the machine.
    if number == SYS_mmap || (number != SYS_msync && result == -i64::from(ENOMEM)) {
        result.or_exhausted("map memory");
    }
    if result < 0 { Err(PlatformError::Errno(-result as i32)) } else { Ok(()) }
}

/// Maps zeroed memory, in place of what was there unless `flags` forbid that.
///
/// # Safety
/// The caller must own the range.
pub(crate) unsafe fn map(range: Range<usize>, protection: i32, flags: i32) -> std::io::Result<()> {
    let flags = flags | MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    // SAFETY: the caller owns the range.
    let start = unsafe { mmap(range.start as *mut c_void, range.len(), protection, flags, -1, 0) };
    if start as usize == range.start { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}

/// Whether the process has mapped all of a range.
pub(crate) fn is_mapped(range: &Range<usize>) -> bool {
    // SAFETY: with this flag, the call only checks the range.
    unsafe { on_range(SYS_msync, range, [MS_ASYNC as usize, 0, 0, 0]).is_ok() }
}

/// The addresses in which one program maps memory. What it has not mapped is inaccessible.
pub(crate) struct MappingArea {
    range: Range<usize>,
    /// The program's heap, in which it may protect and discard pages too.
    heap: Range<usize>,
    has_protected_heap: bool,
    /// [`LOW`] for an executable, and empty for a function.
    low: Range<usize>,
    /// Whether it lies in the process that outlasts its program.
    is_at_home: bool,
}

impl MappingArea {
    /// Reserves a range, unless a part of it is in use.
    ///
    /// # Safety
    /// `heap` must be mapped, and belong to the same program.
    pub(crate) unsafe fn reserve(
        range: Range<usize>,
        heap: Range<usize>,
        is_at_home: bool,
    ) -> PlatformResult<Self> {
        // SAFETY: the mapping replaces nothing.
        unsafe { on_range(SYS_mmap, &range, [0, (RESERVATION | MAP_FIXED_NOREPLACE) as usize, 0, 0])? };
        Ok(MappingArea { range, heap, has_protected_heap: false, low: 0..0, is_at_home })
    }

    /// Empties the addresses of an executable in its process.
    pub(crate) fn of_executable(process: &RealProcess) -> PlatformResult<Self> {
        process.enter();
        let mut area = Self::inherited();
        area.unmap(&MAPPED).and(area.unmap(&LOW)).map(|()| area)
    }

    /// Returns the addresses of an executable, with what its process has mapped there.
    pub(super) fn inherited() -> Self {
        MappingArea { range: MAPPED, heap: 0..0, has_protected_heap: false, low: LOW, is_at_home: false }
    }

    /// Returns the copy that a fork of its process has.
    pub(crate) fn fork(&self) -> Self {
        MappingArea {
            range: self.range(),
            heap: self.heap.clone(),
            low: self.low.clone(),
            is_at_home: false,
            ..*self
        }
    }

    /// Returns the parts of a range that lie in the area.
    pub(crate) fn parts_of(&self, range: &Range<usize>) -> [Range<usize>; 2] {
        [&self.low, &self.range].map(|own| range.start.max(own.start)..range.end.min(own.end))
    }

    pub(crate) fn range(&self) -> Range<usize> {
        self.range.clone()
    }

    pub(crate) fn contains(&self, range: &Range<usize>) -> bool {
        self.parts_of(range).contains(range)
    }

    pub(crate) fn is_heap(&self, range: &Range<usize>) -> bool {
        self.heap.start <= range.start && range.end <= self.heap.end
    }

    fn call(&mut self, number: i64, range: &Range<usize>, arguments: [usize; 4]) -> PlatformResult<()> {
        assert!(self.contains(range) || self.is_heap(range), "the memory belongs to the program");
        // SAFETY: the range belongs to the program, and the simulator keeps no reference to it between calls.
        unsafe { on_range(number, range, arguments) }
    }

    /// Maps zeros, or a file from an offset, in place of what was there.
    pub(crate) fn map(
        &mut self,
        range: &Range<usize>,
        protection: i32,
        is_shared: bool,
        file: Option<(&SharedPages, u64)>,
    ) -> PlatformResult<()> {
        if let Some((pages, _)) = file {
            pages.is_mapped.set(true);
            if !is_shared && !pages.has_private_mapping.replace(true) && pages.has_resized.get() {
                note_resized_mapping();
            }
        }
        let (source, fd, offset) =
            file.map_or((MAP_ANONYMOUS, 0, 0), |(pages, offset)| (0, pages.file().as_raw_fd(), offset));
        let flags = source | MAP_FIXED | MAP_NORESERVE | if is_shared { MAP_SHARED } else { MAP_PRIVATE };
        self.call(SYS_mmap, range, [protection as usize, flags as usize, fd as usize, offset as usize])
    }

    pub(crate) fn unmap(&mut self, range: &Range<usize>) -> PlatformResult<()> {
        if range.is_empty() { Ok(()) } else { self.map(range, PROT_NONE, false, None) }
    }

    pub(crate) fn protect(&mut self, range: &Range<usize>, protection: i32) -> PlatformResult<()> {
        self.has_protected_heap |= self.is_heap(range);
        self.call(SYS_mprotect, range, [protection as usize, 0, 0, 0])
    }

    /// Carries out `MADV_DONTNEED` or `MADV_REMOVE`.
    pub(crate) fn discard(&mut self, range: &Range<usize>, advice: i32) -> PlatformResult<()> {
        self.call(SYS_madvise, range, [advice as usize, 0, 0, 0])
    }

    /// Extends a mapping where it is, or moves it to a range that does not overlap it.
    pub(crate) fn remap(&mut self, from: &Range<usize>, to: &Range<usize>) -> PlatformResult<()> {
        assert!(self.contains(to), "the memory belongs to the program");
        if from.start != to.start {
            self.call(SYS_mremap, from, [to.len(), (MREMAP_MAYMOVE | MREMAP_FIXED) as usize, to.start, 0])?;
            return self.unmap(from);
        }
        let added = from.end..to.end;
        self.call(SYS_munmap, &added, [0; 4])?;
        self.call(SYS_mremap, from, [to.len(), 0, 0, 0]).or_else(|stop| self.unmap(&added).and(Err(stop)))
    }
}

impl Drop for MappingArea {
    fn drop(&mut self) {
        if !self.is_at_home {
            return;
        }
        go_home();
        if self.has_protected_heap {
            self.protect(&self.heap.clone(), PROT_READ | PROT_WRITE).expect("the heap is mapped");
        }
        self.call(SYS_munmap, &self.range(), [0; 4]).expect("the area is mapped");
    }
}

/// The contents of a mapped file, as a sparse file in the real machine's memory.
///
/// It has the length of the simulated file, so that an access beyond the end raises a real `SIGBUS`.
/// A file of the machine is its own contents, and is opened for reading when they are first needed.
pub(crate) struct SharedPages {
    file: OnceCell<File>,
    machine_path: Option<PathBuf>,
    /// Whether the file belongs to a root that bundles name as a whole.
    pub(crate) is_of_root: bool,
    length: Cell<u64>,
    has_private_mapping: Cell<bool>,
    is_mapped: Cell<bool>,
    /// Whether its length has changed since it was first mapped, so that a checkpoint may have another.
    has_resized: Cell<bool>,
}

impl SharedPages {
    pub(crate) fn new() -> Self {
        let file = memory_file(MEMORY_FILE_NAME).or_exhausted("create a file in memory");
        SharedPages {
            file: file.into(),
            machine_path: None,
            is_of_root: false,
            length: Cell::new(0),
            has_private_mapping: Cell::new(false),
            has_resized: Cell::new(false),
            is_mapped: Cell::new(false),
        }
    }

    pub(crate) fn of_machine(path: PathBuf, length: u64) -> Self {
        SharedPages {
            file: OnceCell::new(),
            machine_path: Some(path),
            is_of_root: false,
            length: Cell::new(length),
            has_private_mapping: Cell::new(false),
            has_resized: Cell::new(false),
            is_mapped: Cell::new(false),
        }
    }

    pub(crate) fn of_root(path: PathBuf, length: u64) -> Self {
        SharedPages { is_of_root: true, ..Self::of_machine(path, length) }
    }

    pub(crate) fn machine_path(&self) -> Option<&Path> {
        self.machine_path.as_deref()
    }

    /// Returns a key that is the same for the same contents in all jobs of a command.
    pub(crate) fn identity(&self) -> u64 {
        match self.machine_path() {
            Some(path) => {
                // A test may rebuild a program between two of its clusters.
                let version = path.metadata().ok().map(|file| (file.ino(), file.mtime(), file.mtime_nsec()));
                xxh3_64(format!("{} {version:?}", path.display()).as_bytes()) ^ self.length()
            }
            None => self.with_bytes(|bytes| Some(xxh3_64(bytes))).unwrap_or_default(),
        }
    }

    /// Returns the real file, unless the machine does not allow reading it.
    pub(crate) fn open(&self) -> Option<&File> {
        if self.file.get().is_none() {
            let path = self.machine_path()?;
            let file = if self.is_of_root {
                machine_files::open_cached(path, self.length())
            } else {
                machine_files::open(path)?
            };
            self.file.set(file).ok()?;
        }
        self.file.get()
    }

    fn file(&self) -> &File {
        self.open().expect("a file is opened before it is used")
    }

    /// Calls `read` with the whole contents, without copying them.
    pub(crate) fn with_bytes<T>(&self, read: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
        let (length, fd) = (self.length() as usize, self.open()?.as_raw_fd() as usize);
        // SAFETY: no program runs meanwhile, and no reference outlasts the mapping.
        unsafe {
            let start = usize::try_from(raw_call(
                SYS_mmap,
                [0, length, PROT_READ as usize, MAP_PRIVATE as usize, fd, 0],
            ))
            .ok()?;
            let result = read(std::slice::from_raw_parts(start as *const u8, length));
            on_range(SYS_munmap, &(start..start + length), [0; 4]).ok().and(result)
        }
    }

    /// Opens the test's executable, which can only be read.
    pub(crate) fn of_executable() -> Option<Self> {
        let file = File::open("/proc/self/exe").ok()?;
        Some(SharedPages {
            length: Cell::new(file.metadata().ok()?.len()),
            has_private_mapping: Cell::new(false),
            has_resized: Cell::new(false),
            is_mapped: Cell::new(false),
            file: file.into(),
            machine_path: None,
            is_of_root: false,
        })
    }

    pub(crate) fn length(&self) -> u64 {
        self.length.get()
    }

    pub(crate) fn set_length(&self, length: u64) {
        if self.length.replace(length) != length {
            self.has_resized.set(self.is_mapped.get());
            if self.has_private_mapping.get() {
                note_resized_mapping();
            }
            self.file().set_len(length).or_exhausted("extend a file in memory");
        }
    }

    /// Reads a range, as far as it lies within the file.
    pub(crate) fn read(&self, at: u64, to: &mut [u8]) {
        let length = to.len().min(self.length().saturating_sub(at) as usize);
        self.file().read_exact_at(&mut to[..length], at).expect("the range is within the file");
    }

    pub(crate) fn write(&self, at: u64, bytes: &[u8]) {
        self.file().write_all_at(bytes, at).or_exhausted("write a file in memory");
    }

    /// Replaces a range with zeros.
    pub(crate) fn clear(&self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        let (mode, length) = (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, range.end - range.start);
        // SAFETY: the call takes no memory.
        unsafe { fallocate(self.file().as_raw_fd(), mode, range.start as i64, length as i64) };
    }

    /// Returns the first range from an offset that may contain other bytes than zeros.
    pub(crate) fn next_data(&self, from: u64) -> Option<Range<u64>> {
        // SAFETY: the call takes no memory.
        let seek = |from: u64, what| unsafe { lseek(self.file().as_raw_fd(), from as i64, what) };
        let start = u64::try_from(seek(from, SEEK_DATA)).ok()?;
        Some(start..seek(start, SEEK_HOLE) as u64)
    }
}
