//! Copies between the buffers of a call and the kernel's `scratch`.

use crate::kernel::CallStop::Errno;
use crate::kernel::{CallResult, Caller};
use libc::{EFAULT, EINVAL, UIO_MAXIOV, iovec};

/// Maximum number of bytes that one call transfers (`MAX_RW_COUNT`).
pub(super) const LONGEST_TRANSFER: usize = 0x7fff_f000;

/// The memory that a call reads from or writes to.
#[derive(Clone, Copy, Debug)]
pub(in crate::kernel) enum IoBuffers {
    /// An address and a length.
    One(usize, usize),
    /// The address and the length of an array of `iovec`.
    Vector(usize, usize),
    /// This many bytes in the kernel, on their way from one object to another.
    Staged(usize),
}

impl IoBuffers {
    pub(in crate::kernel) fn vector(address: usize, count: usize) -> Self {
        IoBuffers::Vector(address, count as u32 as usize)
    }

    #[inline]
    pub(in crate::kernel) fn count(self) -> usize {
        if let IoBuffers::Vector(_, count) = self { count } else { 1 }
    }
}

impl Caller {
    /// Returns the address and the length of one of the buffers.
    #[inline]
    pub(in crate::kernel) fn buffer(
        &mut self,
        buffers: IoBuffers,
        index: usize,
    ) -> CallResult<(usize, usize)> {
        match buffers {
            IoBuffers::One(address, length) => Ok((address, length)),
            IoBuffers::Staged(length) => Ok((0, length)),
            IoBuffers::Vector(array, _) => {
                let entry: iovec = self.get(array.saturating_add(size_of::<iovec>() * index))?;
                Ok((entry.iov_base.addr(), entry.iov_len))
            }
        }
    }

    #[inline]
    pub(in crate::kernel) fn length_of(&mut self, buffers: IoBuffers) -> CallResult<usize> {
        const NEGATIVE: usize = isize::MIN as usize;
        match buffers {
            IoBuffers::One(_, NEGATIVE..) => Err(Errno(EFAULT)),
            IoBuffers::One(_, length) | IoBuffers::Staged(length) => Ok(length.min(LONGEST_TRANSFER)),
            IoBuffers::Vector(_, count) if count > UIO_MAXIOV as usize => Err(Errno(EINVAL)),
            IoBuffers::Vector(_, count) => {
                (0..count).try_fold(0, |sum, index| match self.buffer(buffers, index)? {
                    (_, NEGATIVE..) => Err(Errno(EINVAL)),
                    (_, length) => Ok(LONGEST_TRANSFER.min(sum + length)),
                })
            }
        }
    }

    /// Fills `scratch` with at most `most` bytes, from those on that the call has not transferred yet.
    #[inline]
    pub(in crate::kernel) fn gather(&mut self, buffers: IoBuffers, most: usize) -> CallResult<usize> {
        self.scratch.clear();
        let mut skip = self.call.transferred;
        for index in 0..buffers.count() {
            let (address, length) = self.buffer(buffers, index)?;
            let skipped = skip.min(length);
            skip -= skipped;
            let taken = (length - skipped).min(most.min(LONGEST_TRANSFER) - self.scratch.len());
            self.scratch.extend_from_slice(match buffers {
                IoBuffers::Staged(_) => &self.staged[skipped..skipped + taken],
                _ => self.process.space.bytes(address.saturating_add(skipped), taken)?,
            });
        }
        Ok(self.scratch.len())
    }

    /// Copies as much of `scratch` as fits to the buffers, behind the bytes that the call has transferred.
    #[inline]
    pub(in crate::kernel) fn scatter(&mut self, buffers: IoBuffers) -> CallResult {
        let (mut done, mut skip) = (0, self.call.transferred);
        for index in 0..buffers.count() {
            let (address, length) = self.buffer(buffers, index)?;
            let skipped = skip.min(length);
            skip -= skipped;
            let bytes = &self.scratch[done..self.scratch.len().min(done + length - skipped)];
            match buffers {
                IoBuffers::Staged(_) => bytes.clone_into(&mut self.staged),
                _ => self
                    .process
                    .space
                    .writable(address.saturating_add(skipped), bytes.len())?
                    .copy_from_slice(bytes),
            }
            done += bytes.len();
        }
        Ok(done as i64)
    }
}
