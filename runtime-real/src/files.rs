//! Registered files: a request refers to such a file by its index in the kernel's table, which saves the kernel the
//! lookup of the descriptor and the reference count for each request.
//!
//! An index is released when its file is dropped. That is after the last request on the file, because a request owns
//! its file. The kernel keeps the file open until the release is submitted, before the next submission of requests.

#[cfg(target_os = "linux")]
use io_uring::Submitter;
use std::cell::RefCell;
use std::ops::Deref;
use std::os::fd::{AsRawFd, RawFd};
use std::rc::Rc;

/// An open file, with its index in the kernel's table if it has one.
pub(crate) struct OpenFile<F> {
    file: F,
    place: Option<FileSlot>,
}

/// An index in the kernel's table.
pub(crate) struct FileSlot {
    number: u32,
    leaving: Rc<RefCell<Vec<u32>>>,
}

impl Drop for FileSlot {
    fn drop(&mut self) {
        self.leaving.borrow_mut().push(self.number);
    }
}

impl<F> Deref for OpenFile<F> {
    type Target = F;
    fn deref(&self) -> &F {
        &self.file
    }
}

/// How a request refers to its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileReference {
    /// The file's descriptor.
    Descriptor(RawFd),
    /// The file's index in the kernel's table.
    Place(u32),
}

impl<F: AsRawFd> OpenFile<F> {
    pub(crate) fn new(file: F, place: Option<FileSlot>) -> Self {
        OpenFile { file, place }
    }

    /// How requests refer to the file.
    pub(crate) fn name(&self) -> FileReference {
        match &self.place {
            Some(place) => FileReference::Place(place.number),
            None => FileReference::Descriptor(self.file.as_raw_fd()),
        }
    }
}

/// The state of the kernel's table.
#[derive(Default)]
pub(crate) struct Files {
    free: Vec<u32>,
    /// Indexes whose files were dropped.
    leaving: Rc<RefCell<Vec<u32>>>,
}

/// Minimum size of a table that is worth having.
const FEWEST: u32 = 8;

#[cfg(target_os = "linux")]
impl Files {
    /// Registers a table with `most` entries, or fewer if this process may not open that many files. Returns `None`
    /// if the kernel allows no table.
    pub(crate) fn register(submitter: &Submitter<'_>, most: u32) -> Option<Self> {
        let sizes = std::iter::successors(Some(most), |size| Some(size / 4));
        let mut sizes = sizes.take_while(|size| *size >= FEWEST.min(most.max(1)));
        let size = sizes.find(|size| submitter.register_files_sparse(*size).is_ok())?;
        Some(Files { free: (0..size).rev().collect(), leaving: Rc::default() })
    }

    /// Registers a file, if there is room.
    pub(crate) fn add_file(&mut self, submitter: &Submitter<'_>, file: RawFd) -> Option<FileSlot> {
        self.close_dropped(submitter);
        let number = self.free.pop_if(|number| submitter.register_files_update(*number, &[file]).is_ok())?;
        Some(FileSlot { number, leaving: self.leaving.clone() })
    }

    /// Makes the kernel close the files that were dropped.
    pub(crate) fn close_dropped(&mut self, submitter: &Submitter<'_>) {
        for number in self.leaving.borrow_mut().drain(..) {
            // An entry that cannot be cleared is not used again.
            if submitter.register_files_update(number, &[-1]).is_ok() {
                self.free.push(number);
            }
        }
    }
}
