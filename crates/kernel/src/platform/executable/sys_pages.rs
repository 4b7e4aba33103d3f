//! The memory for the contents of simulated files, which a checkpoint neither copies nor restores.
//!
//! The files of a database can be far larger than all other state. So their pages lie in a pool of their own. A run
//! allocates in a slot of it that no checkpoint has. The pages in other slots are sealed: it copies such a page before it
//! writes, and never reuses its memory.
#![expect(unsafe_code, reason = "pages are allocated by address")]

use crate::platform::addresses::{FILE_PAGES, PAGE, checkpoint_slot, lies_in};
use crate::platform::function::sys_thread::raw_call;
use crate::platform::sys_status::exhausted;
use std::cell::{Cell, RefCell};
use std::io::ErrorKind;
use std::ops::{Deref, Range};
use std::rc::Rc;

thread_local! {
    /// The first address of the pool that was never used. `None` until the pool is mapped.
    static UNUSED: Cell<Option<usize>> = const { Cell::new(None) };
    static FREED: RefCell<Vec<usize>> = const { RefCell::new(Vec::new()) };
    static SLOT: Cell<usize> = const { Cell::new(0) };
}

/// Takes all later pages from the pool instead of the heap.
///
/// # Safety
/// All processes of the job must share [`FILE_PAGES`], and use it for nothing else. A job may call this once.
pub(super) unsafe fn open_pool() {
    UNUSED.set(Some(FILE_PAGES.start));
}

fn own_slot() -> Range<usize> {
    checkpoint_slot(FILE_PAGES, SLOT.get())
}

/// Seals all present pages, and takes later ones from a slot that has none of any checkpoint.
pub(super) fn continue_in(slot: usize) {
    SLOT.set(slot);
    UNUSED.set(Some(own_slot().start));
    FREED.with_borrow_mut(Vec::clear);
}

/// Returns the slot of this run, and the number of its bytes that were used.
pub(super) fn usage() -> (usize, usize) {
    (SLOT.get(), UNUSED.get().map_or(0, |unused| unused - own_slot().start))
}

/// Frees the memory of a slot, except for its first bytes.
pub(super) fn truncate(slot: usize, kept: usize) {
    let range = checkpoint_slot(FILE_PAGES, slot);
    let arguments = [range.start + kept, range.len() - kept, libc::MADV_REMOVE as usize, 0, 0, 0];
    // SAFETY: the pool stays mapped, and no page is borrowed between the turns of kernels.
    unsafe { raw_call(libc::SYS_madvise, arguments) };
}

fn allocate() -> Option<usize> {
    let unused = UNUSED.get()?;
    FREED.with_borrow_mut(Vec::pop).or_else(|| {
        if unused == own_slot().end {
            exhausted("store the files of the nodes", ErrorKind::OutOfMemory.into());
        }
        UNUSED.set(Some(unused + PAGE));
        Some(unused)
    })
}

/// The bytes of one page of a file.
pub(crate) struct FilePage {
    bytes: *mut [u8; PAGE],
}

impl FilePage {
    pub(crate) fn copy_of(original: &[u8; PAGE]) -> Rc<Self> {
        let bytes = match allocate() {
            Some(address) => {
                let bytes = address as *mut [u8; PAGE];
                // SAFETY: the pool is mapped, and this page has no other owner.
                unsafe { bytes.copy_from_nonoverlapping(original, 1) };
                bytes
            }
            None => Box::into_raw(Box::new(*original)),
        };
        Rc::new(FilePage { bytes })
    }

    /// Like [`Rc::make_mut`], where the checkpoint counts as one more owner.
    pub(crate) fn make_mut(page: &mut Rc<Self>) -> &mut [u8; PAGE] {
        if Rc::get_mut(page).is_none_or(|page| page.is_sealed()) {
            *page = Self::copy_of(page);
        }
        // SAFETY: the page has only this owner, which stays borrowed.
        unsafe { &mut *page.bytes }
    }

    fn is_sealed(&self) -> bool {
        lies_in(FILE_PAGES, self.bytes as usize) && !lies_in(own_slot(), self.bytes as usize)
    }
}

impl Deref for FilePage {
    type Target = [u8; PAGE];

    fn deref(&self) -> &[u8; PAGE] {
        // SAFETY: this value owns the bytes.
        unsafe { &*self.bytes }
    }
}

impl Drop for FilePage {
    fn drop(&mut self) {
        if !lies_in(FILE_PAGES, self.bytes as usize) {
            // SAFETY: a page outside the pool was a box.
            drop(unsafe { Box::from_raw(self.bytes) });
        } else if !self.is_sealed() {
            FREED.with_borrow_mut(|freed| freed.push(self.bytes as usize));
        }
    }
}
