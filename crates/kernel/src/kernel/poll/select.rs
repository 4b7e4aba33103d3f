//! `poll` and `select`.

use super::millis;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, Length, Signed, Unsigned};
use crate::kernel::base::{FAILED, HUNG_UP, READABLE, WRITABLE, when};
use crate::kernel::calls::calls;
use crate::kernel::{Awaited, CallResult, Kernel};
use libc::*;
use std::mem::offset_of;

const SECOND: u64 = 1_000_000_000;
const MICROSECOND: u64 = 1_000;
/// The events that keep a descriptor in each of the three sets of `select`.
const SELECTED: [u32; 3] = [READABLE | HUNG_UP | FAILED, WRITABLE | FAILED, EPOLLPRI as u32];

calls! { |kernel, _|
    SYS_poll(array: Address, count: Unsigned, timeout: Signed) => kernel.poll(array, count, millis(timeout));
    SYS_ppoll(array: Address, count: Unsigned, time: Address, mask: Address, size: Length) => {
        let timeout = kernel.caller.get_time(time)?;
        kernel.caller.mask_during_call(&mut kernel.objects, mask, size)?;
        kernel.put_remainder(time, 1)?;
        kernel.poll(array, count, timeout)
    };
    SYS_select(count: Signed, read: Address, write: Address, except: Address, time: Address) => {
        let timeout = kernel.get_select_timeout(time)?;
        kernel.put_remainder(time, MICROSECOND)?;
        kernel.select(count, [read, write, except], timeout)
    };
    SYS_pselect6(count: Signed, read: Address, write: Address, except: Address, time: Address, mask: Address) => {
        let timeout = kernel.caller.get_time(time)?;
        if mask != 0 {
            let (set, size) = (kernel.caller.get_word(mask)?, kernel.caller.get_word(mask + 8)?);
            kernel.caller.mask_during_call(&mut kernel.objects, set, size)?;
        }
        kernel.put_remainder(time, 1)?;
        kernel.select(count, [read, write, except], timeout)
    };
}

impl Kernel {
    /// Reads a `timeval` as nanoseconds, or `None` for a null pointer.
    fn get_select_timeout(&mut self, time: usize) -> CallResult<Option<u64>> {
        if time == 0 {
            return Ok(None);
        }
        let mut field =
            |address| u64::try_from(self.caller.get_word(address)? as i64).map_err(|_| Errno(EINVAL));
        Ok(Some(
            field(time)?.saturating_mul(SECOND).saturating_add(field(time + 8)?.saturating_mul(MICROSECOND)),
        ))
    }

    /// Replaces the timeout of a call that has waited by what is left of it, in seconds and in `unit` nanoseconds.
    fn put_remainder(&mut self, time: usize, unit: u64) -> CallResult<()> {
        let Some(deadline) = self.caller.call.deadline else { return Ok(()) };
        let left = deadline.saturating_sub(self.caller.now());
        self.caller.put_duration(time, left, unit).map(drop)
    }

    fn events_of(&mut self, fd: i32, interest: u32) -> Option<u32> {
        let id = self.caller.object_id(fd).ok()?;
        self.caller.polled.push(id);
        Some(self.poll_object(id, interest, self.caller.now())?.events)
    }

    fn poll(&mut self, array: usize, count: u32, timeout: Option<u64>) -> CallResult {
        if u64::from(count) > self.caller.soft_limit(RLIMIT_NOFILE) {
            return Err(Errno(EINVAL));
        }
        self.caller.polled.clear();
        let mut ready = 0;
        for entry in (0..count as usize).map(|index| array + index * size_of::<pollfd>()) {
            let pollfd { fd, events: interest, .. } = self.caller.get(entry)?;
            let events =
                self.events_of(fd, (interest as u16).into()).unwrap_or(when(fd >= 0, POLLNVAL as u32));
            self.caller.put(entry + offset_of!(pollfd, revents), &(events as u16).to_ne_bytes())?;
            ready += i64::from(events != 0);
        }
        if ready == 0 { self.caller.wait_at_most(Awaited::Polled, timeout).map(|()| 0) } else { Ok(ready) }
    }

    fn select(&mut self, count: i32, sets: [usize; 3], timeout: Option<u64>) -> CallResult {
        let count = usize::try_from(count)
            .map_err(|_| Errno(EINVAL))?
            .min(self.caller.process.descriptors.capacity());
        self.caller.polled.clear();
        let (mut results, mut ready) = (Vec::new(), 0);
        for (set, interest) in sets.into_iter().zip(SELECTED).filter(|(set, _)| *set != 0) {
            let asked = self.caller.bytes(set, count.next_multiple_of(64) / 8)?.to_vec();
            let mut result = vec![0; asked.len()];
            for fd in (0..count).filter(|fd| asked[fd / 8] >> (fd % 8) & 1 != 0) {
                if self.events_of(fd as i32, interest).ok_or(Errno(EBADF))? & interest != 0 {
                    result[fd / 8] |= 1 << (fd % 8);
                    ready += 1;
                }
            }
            results.push((set, result));
        }
        if ready == 0 {
            self.caller.wait_at_most(Awaited::Polled, timeout)?;
        }
        results.iter().try_for_each(|(set, result)| self.caller.put(*set, result)).map(|()| ready)
    }
}
