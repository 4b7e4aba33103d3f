//! The contents of a file that nodes start with, of which all nodes and all jobs share one copy.
#![expect(unsafe_code, reason = "large contents lie in a mapping of their own")]

use super::PAGE;
use libc::{MADV_DONTNEED, MAP_ANONYMOUS, MAP_FAILED, MAP_SHARED, PROT_READ, PROT_WRITE};
use std::ops::Deref;
use std::ptr;
use std::sync::atomic::AtomicBool;

/// The length from which contents are worth one of the limited number of mappings of a process.
const LARGE: usize = 128 << 10;

/// Bytes that never change.
pub struct FileContents {
    place: ContentsPlace,
    pub origin: Option<FileOrigin>,
}

/// The file of a project from which contents were copied.
pub struct FileOrigin {
    /// Its path in the cluster file.
    pub path: String,
    /// Whether the contents only have its length and its mode, because a bundle lacks it.
    pub is_stand_in: bool,
    /// Whether reports must not show the contents.
    pub is_private: AtomicBool,
    /// Whether the setup of the nodes depends on the contents, as it does on the first line of a script.
    pub is_inspected: AtomicBool,
}

enum ContentsPlace {
    Heap(Vec<u8>),
    /// A job copies all writable memory, and restores it after each run. It only inherits this read-only mapping.
    Mapped {
        address: usize,
        length: usize,
    },
}

impl FileContents {
    /// Keeps contents where they are. A job has to use this, because its other processes would lack a new mapping.
    pub fn on_heap(bytes: Vec<u8>) -> Self {
        FileContents { place: ContentsPlace::Heap(bytes), origin: None }
    }

    pub fn with_origin(mut self, origin: Option<FileOrigin>) -> Self {
        self.origin = origin;
        self
    }

    /// Prepares contents for the jobs that this process starts later.
    pub fn for_jobs(bytes: Vec<u8>) -> Self {
        let length = bytes.len();
        if length < LARGE {
            return Self::on_heap(bytes);
        }
        // SAFETY: the mapping replaces nothing, and has the length of the bytes.
        let mapping = unsafe {
            let mapping = libc::mmap(
                ptr::null_mut(),
                length,
                PROT_READ | PROT_WRITE,
                MAP_SHARED | MAP_ANONYMOUS,
                -1,
                0,
            );
            if mapping == MAP_FAILED {
                return Self::on_heap(bytes);
            }
            ptr::copy_nonoverlapping(bytes.as_ptr(), mapping.cast(), length);
            libc::mprotect(mapping, length, PROT_READ);
            mapping
        };
        Self::discard(bytes);
        FileContents { place: ContentsPlace::Mapped { address: mapping as usize, length }, origin: None }
    }

    /// Frees bytes and their pages. The allocator would keep those for a while, and each job would copy them.
    pub fn discard(mut bytes: Vec<u8>) {
        let first_page = bytes.as_ptr().align_offset(PAGE).min(bytes.len());
        let (pages, _) = bytes[first_page..].as_chunks_mut::<PAGE>();
        // SAFETY: the pages lie within the vector, and zeros are valid bytes.
        unsafe { libc::madvise(pages.as_mut_ptr().cast(), size_of_val(pages), MADV_DONTNEED) };
    }
}

impl Deref for FileContents {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self.place {
            ContentsPlace::Heap(ref bytes) => bytes,
            // SAFETY: the mapping lasts as long as this value, and nothing writes to it.
            ContentsPlace::Mapped { address, length } => unsafe {
                std::slice::from_raw_parts(address as *const u8, length)
            },
        }
    }
}

impl Drop for FileContents {
    fn drop(&mut self) {
        if let ContentsPlace::Mapped { address, length } = self.place {
            // SAFETY: this value owns the mapping, and nothing borrows it any more.
            unsafe { libc::munmap(address as *mut _, length) };
        }
    }
}
