//! `eventfd`.

use super::ObjectTable;
use super::{IoBuffers, ObjectKind};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Unsigned, flags};
use crate::kernel::base::{ObjectId, READABLE, WRITABLE, when};
use crate::kernel::calls::calls;
use crate::kernel::{CallResult, Caller};
use libc::*;

const HIGHEST_COUNT: u64 = u64::MAX - 1;

flags! {
    struct CounterFlags { modelled: [EFD_CLOEXEC, EFD_NONBLOCK, EFD_SEMAPHORE], otherwise: EINVAL }
}

calls! { |kernel, _|
    SYS_eventfd(count: Unsigned) => kernel.objects.open_counter(&mut kernel.caller, count, CounterFlags::default());
    SYS_eventfd2(count: Unsigned, flags: CounterFlags) => kernel.objects.open_counter(&mut kernel.caller, count, flags);
}

/// An `eventfd`.
pub(in crate::kernel) struct EventCounter {
    count: u64,
    is_semaphore: bool,
}

impl EventCounter {
    #[inline]
    pub(in crate::kernel) fn readiness(&self) -> u32 {
        when(self.count > 0, READABLE) | when(self.count < HIGHEST_COUNT, WRITABLE)
    }

    /// Subtracts and returns what a read into `room` bytes gets.
    pub(super) fn take(&mut self, room: usize) -> CallResult<u64> {
        let taken = match self.count {
            _ if room < size_of::<u64>() => return Err(Errno(EINVAL)),
            0 => return Err(Errno(EAGAIN)),
            _ if self.is_semaphore => 1,
            count => count,
        };
        self.count -= taken;
        Ok(taken)
    }
}

impl ObjectTable {
    fn open_counter(&mut self, caller: &mut Caller, count: u32, flags: CounterFlags) -> CallResult {
        let counter = EventCounter { count: count.into(), is_semaphore: flags.has(EFD_SEMAPHORE) };
        self.open(caller, ObjectKind::Counter(counter), flags.bits())
    }

    /// Adds the value in each buffer that the call has not transferred yet.
    pub(super) fn write_counter(
        &mut self,
        caller: &mut Caller,
        id: ObjectId,
        buffers: IoBuffers,
    ) -> CallResult {
        let mut written = 0;
        for index in caller.call.transferred / size_of::<u64>()..buffers.count() {
            let result = match caller.buffer(buffers, index)? {
                (address, 8) => {
                    caller.get_word(address).and_then(|added| self.add_to_counter(id, added as u64))
                }
                _ => Err(Errno(EINVAL)),
            };
            match result {
                Ok(()) => written += 8,
                Err(stop) if written == 0 => return Err(stop),
                Err(_) => break,
            }
        }
        Ok(written)
    }

    pub(in crate::kernel) fn add_to_counter(&mut self, id: ObjectId, added: u64) -> CallResult<()> {
        let ObjectKind::Counter(counter) = &mut self.get(id)?.kind else { return Err(Errno(EINVAL)) };
        if counter.count > HIGHEST_COUNT.checked_sub(added).ok_or(Errno(EINVAL))? {
            return Err(Errno(EAGAIN));
        }
        counter.count += added;
        self.wake(id, READABLE);
        Ok(())
    }
}
