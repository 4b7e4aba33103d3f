//! A file that grows by blocks of any length. It is written in whole pages that bypass the page cache, directly from
//! the blocks in memory. The cache would copy and keep every byte, and writing it back later costs more than the rest
//! of a recording.
//!
//! The last page of a block is usually not full. It is padded with zeros, and written again as the first page of the
//! next block. For this a block has space in front of it: [`front`].

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

/// All writes begin and end at a multiple of this number of bytes, in the file and in memory.
pub(super) const PAGE: usize = 4096;

/// Returns the number of bytes in front of a block in `memory` that give it the same offset in its page as in the file,
/// which is `length` bytes long.
pub(super) fn front(memory: &[u8], length: u64) -> usize {
    // If the next page boundary in memory is unknown, `append` copies the bytes.
    let aligned = Some(memory.as_ptr().align_offset(PAGE)).filter(|offset| *offset < PAGE).unwrap_or(0);
    aligned + (length % PAGE as u64) as usize
}

/// A file that is written in whole pages.
pub(super) struct Pages {
    file: File,
    /// A handle of the same file that bypasses the page cache, if the file system supports that.
    direct: Option<File>,
    /// The number of bytes appended so far.
    length: u64,
    /// The appended bytes in the last page, if that is not full.
    tail: Vec<u8>,
    /// Buffer for a block that is not aligned with the file's pages.
    copy: Vec<u8>,
}

impl Pages {
    /// Returns an empty `file`. `direct` is a handle of it that bypasses the page cache.
    pub(super) fn new(file: File, direct: Option<File>) -> Pages {
        Pages { file, direct, length: 0, tail: Vec::new(), copy: Vec::new() }
    }

    /// Returns the file's length after `more` bytes, including the padding of its last page.
    pub(super) fn length_with(&self, more: usize) -> u64 {
        let length = self.length + more as u64;
        if self.direct.is_some() { length.next_multiple_of(PAGE as u64) } else { length }
    }

    /// Appends the bytes of `block` after its first `front` bytes. The rest of its memory is used and left dirty.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(super) fn append(&mut self, block: &mut Vec<u8>, front: usize) -> io::Result<()> {
        let bytes = block.len() - front;
        let before = self.length - self.tail.len() as u64;
        self.length += bytes as u64;
        let Some(direct) = &self.direct else { return self.file.write_all(&block[front..]) };
        let length = self.tail.len() + bytes;
        let whole = length.next_multiple_of(PAGE);
        let place = front.checked_sub(self.tail.len());
        let place = place.filter(|place| {
            block[*place..].as_ptr().align_offset(PAGE) == 0 && block.capacity() >= place + whole
        });
        let (place, pages) = match place {
            Some(place) => {
                block[place..front].copy_from_slice(&self.tail);
                block.resize(place + whole, 0);
                (place, &*block)
            }
            None => {
                self.copy.clear();
                if self.copy.try_reserve(whole + PAGE).is_err() {
                    // This may be the last block of a process that has run out of memory.
                    self.direct = None;
                    self.file.seek(SeekFrom::Start(self.length - bytes as u64))?;
                    return self.file.write_all(&block[front..]);
                }
                let place = self.copy.as_ptr().align_offset(PAGE) % PAGE;
                self.copy.resize(place, 0);
                self.copy.extend_from_slice(&self.tail);
                self.copy.extend_from_slice(&block[front..]);
                self.copy.resize(place + whole, 0);
                (place, &self.copy)
            }
        };
        let pages = &pages[place..place + whole];
        self.tail.clear();
        self.tail.extend_from_slice(&pages[length / PAGE * PAGE..length]);
        match direct.write_all_at(pages, before) {
            // The device does not accept writes of this alignment.
            Err(why) if why.kind() == io::ErrorKind::InvalidInput => {
                self.direct = None;
                self.file.set_len(before)?;
                self.file.seek(SeekFrom::Start(before))?;
                self.file.write_all(&pages[..length])
            }
            written => written,
        }
    }

    /// Removes the padding of the last page.
    ///
    /// # Errors
    /// The file cannot be truncated.
    pub(super) fn end(self) -> io::Result<()> {
        if self.direct.is_some() { self.file.set_len(self.length) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    /// Appends blocks of many lengths, each with the space in front that `place` returns, and checks the contents of
    /// the file.
    fn grow(direct: impl Fn(&PathBuf) -> Option<File>, place: impl Fn(&[u8], u64) -> usize) {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let path = temporary.path().join("pages");
        let file = File::create(&path).expect("a file");
        let mut pages = Pages::new(file, direct(&path));
        let (mut expected, mut block) = (Vec::new(), Vec::with_capacity(32 << 10));
        for (number, length) in
            [8, 100, 4096, 0, 20_000, 3996, 1, 8191, 4096 * 3, 50_000, 7].into_iter().enumerate()
        {
            let bytes: Vec<u8> = (0..length).map(|at| (at * 7 + number) as u8 | 1).collect();
            block.clear();
            let front = place(&block, expected.len() as u64);
            block.resize(front, 0);
            block.extend_from_slice(&bytes);
            pages.append(&mut block, front).expect("it is written");
            expected.extend(bytes);
            let there = std::fs::read(&path).expect("it is there");
            assert!(there.starts_with(&expected), "block {number} of {length} bytes");
            assert!(there[expected.len()..].iter().all(|byte| *byte == 0), "zeros fill the page");
            assert_eq!(there.len() as u64, pages.length_with(0));
        }
        pages.end().expect("it ends");
        assert!(std::fs::read(&path).expect("it is there") == expected);
    }

    #[test]
    fn blocks_follow_each_other_without_gaps_however_long_they_are() {
        let direct = |path: &PathBuf| File::options().write(true).open(path).ok();
        grow(direct, front);
        grow(direct, |_, length| length as usize % 11);
        grow(|_| None, |_, _| 0);
        grow(|path| seedfast_runtime_real::device::open_uncached(path), front);
    }

    #[test]
    fn a_device_that_rejects_direct_writes_is_written_through_the_page_cache() {
        // This file accepts only a number, and rejects other writes with the same error as a device that needs another
        // alignment.
        let open = |path: &str| File::options().write(true).open(path).ok();
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let path = temporary.path().join("pages");
        let file = File::create(&path).expect("a file");
        let mut pages = Pages::new(file, open(&path.display().to_string()));
        pages.append(&mut vec![b' '; 5000], 0).expect("it is written");
        pages.direct = open("/proc/self/oom_score_adj");
        assert!(pages.direct.is_some());
        for text in ["one, ", "two, ", "three"] {
            pages.append(&mut text.into(), 0).expect("it is written");
        }
        pages.end().expect("it ends");
        let there = String::from_utf8(std::fs::read(&path).expect("it is there")).expect("text");
        assert!(there.len() == 5015 && there.ends_with(" one, two, three"), "{} bytes", there.len());
    }
}
