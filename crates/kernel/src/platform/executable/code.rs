//! Changes the code of an executable, which the program itself may not write to.

use super::sys_scan::{ESCAPE, PATCH, emulated_instructions};
use super::{ExecutableSpace, sys_vdso};
use crate::platform::space::CodeRunner;
use crate::platform::{PAGE, PlatformError, PlatformResult, SharedPages, sys_memory};
use libc::{EFAULT, PROT_EXEC, PROT_READ, PROT_WRITE};
use std::ops::Range;

impl ExecutableSpace {
    fn change_code(
        &mut self,
        pages: &Range<usize>,
        protection: i32,
        change: impl FnOnce(&mut [u8]),
    ) -> PlatformResult<()> {
        let write = |space: &mut Self| sys_memory::writable(space, pages.start, pages.len()).map(change);
        self.with_writable_code(pages, protection, write)?.or(Err(PlatformError::Errno(EFAULT)))
    }

    pub(super) fn with_writable_code<T>(
        &mut self,
        pages: &Range<usize>,
        protection: i32,
        change: impl FnOnce(&mut Self) -> T,
    ) -> PlatformResult<T> {
        self.mapping_area()?.protect(pages, PROT_READ | PROT_WRITE)?;
        let result = change(self);
        self.mapping_area()?.protect(pages, protection)?;
        Ok(result)
    }

    pub(super) fn write_code(&mut self, at: usize, bytes: &[u8]) -> PlatformResult<()> {
        let pages = at - at % PAGE..(at + bytes.len()).next_multiple_of(PAGE);
        self.change_code(&pages, PROT_READ | PROT_EXEC, |code| {
            code[at % PAGE..][..bytes.len()].copy_from_slice(bytes)
        })
    }

    /// Fills an executable page with the vDSO.
    pub(crate) fn write_vdso(&mut self, page: usize) -> PlatformResult<()> {
        self.write_code(page, &sys_vdso::file())
    }

    /// Makes the instructions trap whose results would differ from run to run, in a private mapping of a file from `first`.
    pub(crate) fn patch_code(
        &mut self,
        range: &Range<usize>,
        protection: i32,
        file: &SharedPages,
        first: usize,
    ) -> PlatformResult<()> {
        self.breakpoints.discard(range);
        for near in emulated_instructions(file).chunk_by(|one, next| one / PAGE == next / PAGE) {
            if (first..first + range.len()).contains(&near[0]) {
                let page = range.start + near[0] / PAGE * PAGE - first;
                self.change_code(&(page..page + PAGE), protection, |code| {
                    for offset in near {
                        // The file may have been replaced since it was scanned.
                        if code[offset % PAGE] == ESCAPE {
                            code[offset % PAGE] = PATCH;
                        }
                    }
                })?;
            }
        }
        Ok(())
    }
}
