//! Futexes. Sources: `futex(2)`, `get_robust_list(2)`.

use super::{ThreadState, ThreadTable};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{
    Address, CallArgument, Dependent, Length, Signed, Unsigned, choices, flags,
};
use crate::kernel::calls::calls;
use crate::kernel::processes::NodeProcess;
use crate::kernel::{Awaited, CallPhase, CallResult, Kernel, SystemCall};
use crate::platform::PAGE;
use libc::*;

/// The bitset that matches every other.
const ANY: u32 = u32::MAX;
const OPTION_BITS: usize = (FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME) as usize;
/// The length of a `robust_list_head`, and the number of its entries that Linux follows.
const ROBUST_HEAD: usize = 24;
const ROBUST_ENTRIES: usize = 2_048;

choices! {
    enum FutexOperation {
        modelled: [
            FUTEX_WAIT, FUTEX_WAKE, FUTEX_WAIT_BITSET, FUTEX_WAKE_BITSET, FUTEX_REQUEUE, FUTEX_CMP_REQUEUE,
            FUTEX_WAKE_OP, FUTEX_LOCK_PI, FUTEX_LOCK_PI2, FUTEX_TRYLOCK_PI, FUTEX_UNLOCK_PI,
        ],
        refused: [FUTEX_WAIT_REQUEUE_PI, FUTEX_CMP_REQUEUE_PI],
        otherwise: ENOSYS,
    }
}

flags! {
    struct FutexOptions { modelled: [FUTEX_PRIVATE_FLAG, FUTEX_CLOCK_REALTIME] }
}

calls! { |kernel, thread|
    /// Threads are woken in the order in which they began to wait.
    SYS_futex(word: Address, operation: Dependent, value: Unsigned, fourth: Dependent, other: Address, last: Unsigned)
        with [FutexOperation, FutexOptions] => kernel.futex(thread, operation, [word, other], [value, last], fourth);
    SYS_set_robust_list(head: Address, length: Length) => {
        if length != ROBUST_HEAD {
            return Err(Errno(EINVAL));
        }
        kernel.caller.process.threads.get(thread).robust_list = head;
        Ok(0)
    };
    SYS_get_robust_list(id: Signed, head: Address, length: Address) => {
        let list = kernel.caller.process.threads.chosen(thread, id)?.robust_list;
        kernel.caller.put_value(head, list)?;
        kernel.caller.put_value(length, ROBUST_HEAD).map(|()| 0)
    };
}

/// The identity of a futex. A private and a shared one at the same address do not wake each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FutexIdentity {
    Private(usize),
    /// A shared futex in memory that no other process has.
    Local(usize),
    /// The identity of its memory and its offset there. Other processes may have it too, at any address.
    Mapped(usize, u64),
}

/// A futex as one process names it.
#[derive(Clone, Copy)]
pub(in crate::kernel) struct FutexKey {
    pub(in crate::kernel) address: usize,
    pub(super) identity: FutexIdentity,
}

/// A thread's entry in the queue of a futex.
#[derive(Clone, Copy)]
pub(in crate::kernel) struct FutexWait {
    pub(in crate::kernel) key: FutexKey,
    bitset: u32,
    /// The entry with the lowest ticket is first.
    pub(super) ticket: u64,
}

#[derive(Clone, Copy)]
enum FutexTimeout {
    After(Option<u64>),
    /// A clock and its reading.
    At(i32, u64),
}

/// Whether a call takes a priority-inheriting futex. It never fails with `EINTR`, which glibc would take for success.
pub(in crate::kernel) fn locks_futex(call: &SystemCall) -> bool {
    let operation = (call.arguments[1] & !OPTION_BITS) as i32;
    call.number == SYS_futex && matches!(operation, FUTEX_LOCK_PI | FUTEX_LOCK_PI2)
}

impl Kernel {
    #[inline]
    fn futex_key(&self, address: usize, is_private: bool) -> FutexKey {
        let identity = if is_private {
            FutexIdentity::Private(address)
        } else if let Some((memory, offset)) = self.caller.process.mappings.shared_place(address) {
            FutexIdentity::Mapped(memory, offset)
        } else {
            FutexIdentity::Local(address)
        };
        FutexKey { address, identity }
    }

    /// Reports the end of a thread to the one that joins it.
    pub(super) fn clear_id_word(&mut self, thread: usize) {
        let word = self.caller.process.threads.get(thread).image.id_word;
        if self.caller.put_value(word, 0_u32).is_ok() {
            self.wake_first(self.futex_key(word, false), ANY);
        }
    }

    /// `fourth` is the address of a timeout or a second count, depending on the operation.
    fn futex(
        &mut self,
        thread: usize,
        operation: usize,
        [word, other]: [usize; 2],
        [value, last]: [u32; 2],
        fourth: usize,
    ) -> CallResult {
        use FutexOperation as Op;
        let options = FutexOptions::decode(operation & OPTION_BITS)?;
        let operation = Op::decode(operation & !OPTION_BITS)?;
        let clock = match (operation, options.has(FUTEX_CLOCK_REALTIME)) {
            (Op::FUTEX_LOCK_PI, false) | (Op::FUTEX_WAIT_BITSET | Op::FUTEX_LOCK_PI2, true) => CLOCK_REALTIME,
            (_, true) => return Err(Errno(ENOSYS)),
            (_, false) => CLOCK_MONOTONIC,
        };
        let key_of = |kernel: &Self, address: usize| match address % size_of::<u32>() {
            // A shared futex is identified by its page.
            0 if address < PAGE && !options.has(FUTEX_PRIVATE_FLAG) => Err(Errno(EFAULT)),
            0 => Ok(kernel.futex_key(address, options.has(FUTEX_PRIVATE_FLAG))),
            _ => Err(Errno(EINVAL)),
        };
        let deadline =
            |time: Option<u64>| time.map_or(FutexTimeout::After(None), |time| FutexTimeout::At(clock, time));
        // Linux compares with the count only after it has woken a thread.
        let (key, count) = (key_of(self, word)?, (value as i32).max(1));
        if let FutexIdentity::Mapped(pages, _) = key.identity {
            self.files.check_futex_is_local(pages)?;
        }
        match operation {
            Op::FUTEX_WAIT_BITSET | Op::FUTEX_WAKE_BITSET if last == 0 => Err(Errno(EINVAL)),
            Op::FUTEX_WAIT | Op::FUTEX_WAIT_BITSET => {
                let time = self.caller.get_time(fourth)?;
                // The word is compared only once. Afterwards only a wake or the timeout ends the wait.
                if self.caller.call.phase == CallPhase::New && self.caller.get_u32(word)? != value {
                    return Err(Errno(EAGAIN));
                }
                match operation {
                    Op::FUTEX_WAIT => self.wait_in_queue(thread, key, ANY, FutexTimeout::After(time)),
                    _ => self.wait_in_queue(thread, key, last, deadline(time)),
                }
            }
            Op::FUTEX_WAKE => Ok(self.wake_waiters(key, ANY, count)),
            Op::FUTEX_WAKE_BITSET => Ok(self.wake_waiters(key, last, count)),
            Op::FUTEX_REQUEUE | Op::FUTEX_CMP_REQUEUE if (value as i32).min(fourth as i32) < 0 => {
                Err(Errno(EINVAL))
            }
            Op::FUTEX_CMP_REQUEUE if self.caller.get_u32(word)? != last => Err(Errno(EAGAIN)),
            Op::FUTEX_REQUEUE | Op::FUTEX_CMP_REQUEUE => {
                let to = key_of(self, other)?;
                Ok(self.wake_waiters(key, ANY, value as i32) + self.requeue(key, to, fourth as u32))
            }
            Op::FUTEX_WAKE_OP => {
                let second = key_of(self, other)?;
                let more = if self.change_and_compare(other, last)? { (fourth as i32).max(1) } else { 0 };
                Ok(self.wake_waiters(key, ANY, count) + self.wake_waiters(second, ANY, more))
            }
            Op::FUTEX_LOCK_PI | Op::FUTEX_LOCK_PI2 => {
                let time = self.caller.get_time(fourth)?;
                if self.caller.call.phase == CallPhase::New && self.try_to_own(thread, word)? {
                    return Ok(0);
                }
                self.wait_in_queue(thread, key, ANY, deadline(time))
            }
            Op::FUTEX_TRYLOCK_PI => self.try_to_own(thread, word)?.then_some(0).ok_or(Errno(EAGAIN)),
            Op::FUTEX_UNLOCK_PI if !self.owns_futex(thread, word)? => Err(Errno(EPERM)),
            Op::FUTEX_UNLOCK_PI => self.pass_ownership(key, 0).map(|()| 0),
        }
    }

    fn wait_in_queue(
        &mut self,
        thread: usize,
        key: FutexKey,
        bitset: u32,
        timeout: FutexTimeout,
    ) -> CallResult {
        if self.caller.call.begin() {
            self.enqueue_waiter(thread, key, bitset);
        }
        let waited = match timeout {
            FutexTimeout::After(nanos) => self.caller.wait_at_most(Awaited::Handover, nanos),
            FutexTimeout::At(clock, reading) => self.caller.wait_until(Awaited::Handover, clock, reading),
        };
        if waited.is_ok() {
            self.caller.process.threads.set_futex(thread, None);
        }
        waited.and(Err(Errno(ETIMEDOUT)))
    }

    fn enqueue_waiter(&mut self, thread: usize, key: FutexKey, bitset: u32) {
        self.program.futex_waits += 1;
        let wait = FutexWait { key, bitset, ticket: self.program.futex_waits };
        self.caller.process.threads.set_futex(thread, Some(wait));
    }

    /// Returns the first thread in the queue of a futex that `is_wanted` selects, of all processes that have the futex.
    fn first_waiter(
        &mut self,
        key: FutexKey,
        is_wanted: impl Fn(&FutexWait) -> bool,
    ) -> Option<(&mut ThreadTable, usize, FutexWait)> {
        let is_mapped = matches!(key.identity, FutexIdentity::Mapped(..));
        let own = &*self.caller.process;
        let parked = &mut self.program.processes.parked;
        // The child of `vfork` has the private futexes of its parent too.
        let parked = if is_mapped || own.has_shared_memory() { &mut parked[..] } else { &mut [] };
        let others = parked.iter_mut().filter(|other| is_mapped || other.shares_memory_with(own));
        let first_of = |process: &NodeProcess| {
            process.threads.futex_queue(key.identity).find(|(_, wait)| is_wanted(wait))
        };
        let elsewhere = others.filter_map(|other| Some((first_of(other)?, other)));
        let elsewhere = elsewhere.min_by_key(|((_, wait), _)| wait.ticket);
        let here = first_of(own).map(|first| (first, &mut self.caller.process));
        let ((thread, wait), process) =
            elsewhere.into_iter().chain(here).min_by_key(|((_, wait), _)| wait.ticket)?;
        Some((&mut process.threads, thread, wait))
    }

    /// Wakes the first thread of a queue, and returns its id.
    fn wake_first(&mut self, key: FutexKey, bitset: u32) -> Option<i32> {
        let (threads, thread, _) = self.first_waiter(key, |wait| wait.bitset & bitset != 0)?;
        threads.set_state(thread, ThreadState::Ready(0));
        threads.id_of(thread)
    }

    fn wake_waiters(&mut self, key: FutexKey, bitset: u32, most: i32) -> i64 {
        (0..most).map_while(|_| self.wake_first(key, bitset)).count() as i64
    }

    fn requeue(&mut self, from: FutexKey, to: FutexKey, most: u32) -> i64 {
        let last = self.program.futex_waits;
        let mut moved = 0;
        // Both futexes may be the same, so a thread with a new ticket must not move again.
        while moved < u64::from(most)
            && let Some((threads, thread, wait)) = self.first_waiter(from, |wait| wait.ticket <= last)
        {
            moved += 1;
            threads.set_futex(thread, Some(FutexWait { key: to, ticket: last + moved, ..wait }));
        }
        self.program.futex_waits += moved;
        moved as i64
    }

    /// Applies the encoded operation of `FUTEX_WAKE_OP` to a word, and compares its former value.
    fn change_and_compare(&mut self, word: usize, encoded: u32) -> CallResult<bool> {
        let (change, comparison) = ((encoded >> 28) as i32, (encoded >> 24) as i32 & 15);
        let [operand, bound] = [8, 20].map(|shift| (encoded << shift) as i32 >> 20);
        let operand = if change & FUTEX_OP_OPARG_SHIFT == 0 { operand } else { 1 << (operand & 31) };
        let former = self.caller.get_u32(word)? as i32;
        let changed = match change & !FUTEX_OP_OPARG_SHIFT {
            FUTEX_OP_SET => operand,
            FUTEX_OP_ADD => former.wrapping_add(operand),
            FUTEX_OP_OR => former | operand,
            FUTEX_OP_ANDN => former & !operand,
            FUTEX_OP_XOR => former ^ operand,
            _ => return Err(Errno(ENOSYS)),
        };
        self.caller.put_value(word, changed)?;
        match comparison {
            FUTEX_OP_CMP_EQ => Ok(former == bound),
            FUTEX_OP_CMP_NE => Ok(former != bound),
            FUTEX_OP_CMP_LT => Ok(former < bound),
            FUTEX_OP_CMP_LE => Ok(former <= bound),
            FUTEX_OP_CMP_GT => Ok(former > bound),
            FUTEX_OP_CMP_GE => Ok(former >= bound),
            _ => Err(Errno(ENOSYS)),
        }
    }

    fn owns_futex(&mut self, thread: usize, word: usize) -> CallResult<bool> {
        Ok(self.caller.get_u32(word)? & FUTEX_TID_MASK == self.caller.process.threads.get(thread).id as u32)
    }

    /// Takes a priority-inheriting futex if it is free, and otherwise marks it as contended.
    fn try_to_own(&mut self, thread: usize, word: usize) -> CallResult<bool> {
        let (value, id) = (self.caller.get_u32(word)?, self.caller.process.threads.get(thread).id as u32);
        match value & FUTEX_TID_MASK {
            0 => self.caller.put_value(word, value & FUTEX_OWNER_DIED | id).map(|()| true),
            owner if owner == id => Err(Errno(EDEADLK)),
            owner => {
                self.caller.put_value(word, value | FUTEX_WAITERS)?;
                let mut others = self.program.processes.parked.iter();
                if others.any(|other| other.threads.by_id(owner as i32).is_ok()) {
                    return Ok(false);
                }
                self.caller.process.threads.by_id(owner as i32).map(|_| false)
            }
        }
    }

    /// Gives a priority-inheriting futex to its first waiter or frees it, and sets the bits `marks`.
    fn pass_ownership(&mut self, key: FutexKey, marks: u32) -> CallResult<()> {
        let owner = self.wake_first(key, ANY).map_or(0, |id| id as u32 | FUTEX_WAITERS);
        self.caller.put_value(key.address, owner | marks)
    }

    /// Marks the robust mutexes that a thread holds at its end, and wakes a waiter of each.
    pub(super) fn abandon_mutexes(&mut self, thread: usize) -> CallResult<()> {
        let head = self.caller.process.threads.get(thread).robust_list;
        let [mut link, offset, pending] = self.caller.get::<[usize; 3]>(head)?;
        for _ in 0..ROBUST_ENTRIES {
            if link & !1 == head {
                break;
            }
            let next = self.caller.get_word(link & !1)?;
            if link & !1 != pending & !1 {
                self.abandon_mutex(thread, link, offset, false)?;
            }
            link = next;
        }
        // A thread that is killed while it locks or unlocks a mutex may own it without having it in its list.
        if pending == 0 { Ok(()) } else { self.abandon_mutex(thread, pending, offset, true) }
    }

    /// The lowest bit of `link` marks a mutex that inherits priorities.
    fn abandon_mutex(
        &mut self,
        thread: usize,
        link: usize,
        offset: usize,
        is_pending: bool,
    ) -> CallResult<()> {
        let key = self.futex_key((link & !1).wrapping_add(offset), false);
        let value = self.caller.get_u32(key.address)?;
        match (self.owns_futex(thread, key.address)?, link & 1 != 0) {
            (true, true) => self.pass_ownership(key, FUTEX_OWNER_DIED)?,
            (true, false) => {
                self.caller.put_value(key.address, value & FUTEX_WAITERS | FUTEX_OWNER_DIED)?;
                self.wake_first(key, ANY);
            }
            // It has unlocked the mutex without waking a waiter yet, or was itself woken and has not locked it yet.
            (false, false) if is_pending && value & FUTEX_TID_MASK == 0 => _ = self.wake_first(key, ANY),
            (false, _) => {}
        }
        Ok(())
    }
}
