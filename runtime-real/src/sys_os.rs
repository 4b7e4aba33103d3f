//! Small system calls that the standard library does not offer.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

/// Returns unpredictable bytes from the operating system.
pub fn entropy() -> [u8; 32] {
    let mut bytes = [0; 32];
    let mut filled = 0;
    while filled < bytes.len() {
        let rest = &mut bytes[filled..];
        // SAFETY: the kernel writes at most `rest.len()` bytes, into an array that this function owns.
        let count = unsafe { libc::getrandom(rest.as_mut_ptr().cast(), rest.len(), 0) };
        match usize::try_from(count) {
            Ok(count) => filled += count,
            // Only a signal can interrupt the call; since Linux 3.17 there is no other error.
            Err(_) => assert_eq!(io::Error::last_os_error().kind(), io::ErrorKind::Interrupted),
        }
    }
    bytes
}

/// The alignment of direct I/O on this file in bytes: of offsets, and of memory. `None` if the file system does not
/// report it (`statx(2)`, `STATX_DIOALIGN`, Linux 6.1) or does not support direct I/O.
pub(crate) fn direct_alignment(file: &File) -> Option<(u32, u32)> {
    // SAFETY: all zeros are a valid `statx`.
    let mut answer: libc::statx = unsafe { std::mem::zeroed() };
    // SAFETY: an empty path with AT_EMPTY_PATH refers to the descriptor; the call writes to a structure that this
    // function owns.
    let result = unsafe {
        libc::statx(
            file.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH,
            libc::STATX_DIOALIGN,
            &raw mut answer,
        )
    };
    let reported = result == 0 && answer.stx_mask & libc::STATX_DIOALIGN != 0;
    let alignments = (answer.stx_dio_offset_align, answer.stx_dio_mem_align);
    (reported && alignments.0 > 0 && alignments.1 > 0).then_some(alignments)
}

/// Allocates `length` bytes for a file, so that writing them later cannot find the file system full.
pub(crate) fn allocate(file: &File, length: u64) -> io::Result<()> {
    let length = libc::off_t::try_from(length).map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
    loop {
        // SAFETY: the call accesses no memory of this process.
        match unsafe { libc::posix_fallocate(file.as_raw_fd(), 0, length) } {
            0 => return Ok(()),
            libc::EINTR => {}
            why => return Err(io::Error::from_raw_os_error(why)),
        }
    }
}

/// Removes the pages of a file from the page cache, except those that are not written yet.
pub(crate) fn discard_cache(file: &File) -> io::Result<()> {
    // SAFETY: the call accesses no memory of this process. A length of 0 means up to the end of the file.
    match unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) } {
        0 => Ok(()),
        why => Err(io::Error::from_raw_os_error(why)),
    }
}

/// Raises this process's limit of open files as far as the system allows (`RLIMIT_NOFILE`: the soft limit becomes the
/// hard one). Returns the new limit.
///
/// # Errors
/// The error of the system call; the limit is then unchanged.
pub fn open_more_files() -> io::Result<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is written before the call returns, and outlives it.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }
    if limit.rlim_cur < limit.rlim_max {
        limit.rlim_cur = limit.rlim_max;
        // SAFETY: `limit` is only read, and outlives the call.
        if unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(limit.rlim_cur)
}

/// Longer allocations than this are separate mappings, which are returned to the kernel at once. It is the largest
/// value that glibc accepts.
#[cfg(target_env = "gnu")]
const LONGEST_IN_HEAP: libc::c_int = 32 << 20;
/// Maximum number of unused bytes at the end of the heap that the process keeps.
#[cfg(target_env = "gnu")]
const MOST_SPARE: libc::c_int = 128 << 20;

/// Lets glibc's allocator keep freed memory for its next use. Otherwise large values, frames and reads get fresh pages
/// from the kernel each time, which costs more than copying the data. Other allocators are not changed.
pub fn keep_freed_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the calls only set parameters of the allocator, which checks them. If it refuses one, it is only slower.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, LONGEST_IN_HEAP);
        libc::mallopt(libc::M_TRIM_THRESHOLD, MOST_SPARE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, device, run};
    use seedfast_runtime::runtime::Runtime;

    /// Returns whether the first page of a file is in the page cache.
    fn is_cached(file: &File) -> bool {
        let (length, mut pages) = (4096, [0_u8]);
        // SAFETY: this creates a new mapping, which is not accessed and is removed below. `mincore` writes one byte for
        // its one page, into an array that this function owns.
        let results = unsafe {
            let descriptor = file.as_raw_fd();
            let map =
                libc::mmap(std::ptr::null_mut(), length, libc::PROT_READ, libc::MAP_SHARED, descriptor, 0);
            assert_ne!(map, libc::MAP_FAILED);
            (libc::mincore(map, length, pages.as_mut_ptr()), libc::munmap(map, length))
        };
        assert_eq!(results, (0, 0));
        pages[0] & 1 == 1
    }

    #[test]
    fn a_device_in_the_page_cache_is_read_from_its_medium_after_it_was_opened() {
        seedfast_testkit::needs_io_uring!();
        // The directory of this program is on a disk more often than the one for temporary files.
        let path = std::env::current_exe().expect("this test").with_extension("cached");
        let _ = std::fs::remove_file(&path);
        device::create(&path, 1 << 16).expect("a new file");
        let file = File::open(&path).expect("it was created");
        assert!(is_cached(&file));
        // A file system in memory has no other copy to read from.
        // SAFETY: the call accesses no memory of this process.
        let _ = unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
        if is_cached(&file) {
            let _ = std::fs::remove_file(&path);
            return seedfast_testkit::skip::leave_out("the build directory is on a file system in memory");
        }
        let mut byte = [0];
        std::io::Read::read_exact(&mut &file, &mut byte).expect("it has bytes");
        assert!(is_cached(&file));
        let name = path.display().to_string();
        let opened =
            run(Options::new().direct(false), |runtime| async move { runtime.device(&name).await.map(drop) });
        let cached = is_cached(&file);
        let _ = std::fs::remove_file(&path);
        assert_eq!((opened, cached), (Ok(Ok(())), false));
    }
}
