//! `io_uring`: operations on files and sockets, links, timeouts, cancellation, multishot and provided buffers.
//!
//! An operation is a call without a thread. It is attempted like a thread's call. Layouts and
//! numbers are those of `linux/io_uring.h`.

use super::CallStop::{Ended, Errno, Refused, Wait};
use super::descriptors::{IoBuffers, ObjectId, ObjectKind};
use super::{CallResult, CallState, Kernel};
use libc::{EAGAIN, EALREADY, ECANCELED, EINVAL, ENOBUFS, ENOENT, ENOMEM, ETIME};
use std::collections::{BTreeMap, VecDeque};

mod opcode {
    pub(super) const NOP: u8 = 0;
    pub(super) const READV: u8 = 1;
    pub(super) const WRITEV: u8 = 2;
    pub(super) const FSYNC: u8 = 3;
    pub(super) const READ_FIXED: u8 = 4;
    pub(super) const WRITE_FIXED: u8 = 5;
    pub(super) const TIMEOUT: u8 = 11;
    pub(super) const ACCEPT: u8 = 13;
    pub(super) const CANCEL: u8 = 14;
    pub(super) const CONNECT: u8 = 16;
    pub(super) const READ: u8 = 22;
    pub(super) const WRITE: u8 = 23;
    pub(super) const SEND: u8 = 26;
    pub(super) const RECV: u8 = 27;
    pub(super) const SEND_ZC: u8 = 47;
    pub(super) const ALL: [u8; 15] = [
        NOP,
        READV,
        WRITEV,
        FSYNC,
        READ_FIXED,
        WRITE_FIXED,
        TIMEOUT,
        ACCEPT,
        CANCEL,
        CONNECT,
        READ,
        WRITE,
        SEND,
        RECV,
        SEND_ZC,
    ];
}

/// Flags of a submission.
const LINK: u8 = 1 << 2;
const BUFFER_SELECT: u8 = 1 << 5;
const SKIP_SUCCESS: u8 = 1 << 6;
/// `IOSQE_ASYNC` is accepted too, because it is only a hint.
const KNOWN_FLAGS: u8 = LINK | 1 << 4 | BUFFER_SELECT | SKIP_SUCCESS;
/// Flags of a completion.
const HAS_BUFFER: u32 = 1;
const MORE: u32 = 1 << 1;
const NOTIFICATION: u32 = 1 << 3;
/// `SINGLE_MMAP`, `NODROP`, `SUBMIT_STABLE`, `RW_CUR_POS`, `FAST_POLL`, `EXT_ARG` and `CQE_SKIP`.
const FEATURES: u32 = 0b1001_0010_1111;
/// The flags of `io_uring_setup` that change the layout or need a thread of the kernel: `IOPOLL`, `SQPOLL`, `SQE128`,
/// `CQE32`, `NO_MMAP` and `NO_SQARRAY`.
const UNSUPPORTED_SETUP: u32 = 1 | 1 << 1 | 1 << 10 | 1 << 11 | 1 << 14 | 1 << 16;

/// The offsets in the memory of the two queues. Each begins with its head, tail, mask and length.
const SUBMISSIONS: usize = 0;
const SUBMISSION_FLAGS: usize = 16;
const COMPLETIONS: usize = 32;
const COMPLETION_ENTRIES: usize = 64;

#[derive(Clone, Copy)]
struct RingOperation {
    opcode: u8,
    flags: u8,
    is_multishot: bool,
    /// `None` if it takes no descriptor, or if that was not open.
    object: Option<ObjectId>,
    offset: u64,
    address: usize,
    length: u32,
    /// The flags that belong to the opcode.
    options: u32,
    user_data: u64,
    buffer_group: u16,
    state: CallState,
}

/// A ring of buffers that the program provides.
#[derive(Clone, Copy)]
struct BufferGroup {
    entries: usize,
    count: u16,
    head: u16,
}

#[derive(Default)]
pub(super) struct RingObject {
    /// The addresses of the queues, of the array of indexes in them, and of the submission entries.
    queues: usize,
    array: usize,
    entries: usize,
    submission_count: u32,
    completion_count: u32,
    /// The operations in flight. Linked ones form a chain, of which only the first runs.
    chains: Vec<VecDeque<RingOperation>>,
    /// The completions that the queue has not received yet.
    completed: VecDeque<(u64, i32, u32)>,
    groups: BTreeMap<u16, BufferGroup>,
}

impl RingObject {
    pub(super) fn objects(&self) -> impl Iterator<Item = ObjectId> {
        self.chains.iter().flatten().filter_map(|operation| operation.object)
    }

    pub(super) fn next_attempt(&self) -> Option<u64> {
        self.chains.iter().filter_map(|chain| chain.front()?.state.next_attempt()).min()
    }
}

impl Kernel {
    fn ring(&mut self, id: ObjectId) -> CallResult<&mut RingObject> {
        match &mut self.object(id)?.kind {
            ObjectKind::Ring(ring) => Ok(ring),
            _ => Err(Errno(EINVAL)),
        }
    }

    fn put_words(&mut self, address: usize, words: &[usize]) -> CallResult<()> {
        words
            .iter()
            .zip(0..)
            .try_for_each(|(word, index)| self.put(address + 4 * index, &(*word as u32).to_ne_bytes()))
    }

    pub(super) fn ring_setup(&mut self, entries: u32, parameters: usize) -> CallResult {
        const SIZED_COMPLETIONS: u32 = 1 << 3;
        let flags = self.get_u32(parameters + 8)?;
        if flags & UNSUPPORTED_SETUP != 0 || entries == 0 {
            return Err(Errno(EINVAL));
        }
        let submissions = entries.min(1 << 15).next_power_of_two() as usize;
        let wanted = if flags & SIZED_COMPLETIONS == 0 {
            0
        } else {
            self.get_u32(parameters + 4)?.min(1 << 16) as usize
        };
        let completions = wanted.max(2 * submissions).next_power_of_two();
        let (array, writable) = (COMPLETION_ENTRIES + 16 * completions, libc::PROT_READ | libc::PROT_WRITE);
        let queues = self.space.map(None, array + 4 * submissions, writable).ok_or(Errno(ENOMEM))?;
        let entries = self.space.map(None, 64 * submissions, writable).ok_or(Errno(ENOMEM))?;
        self.put_words(queues + SUBMISSIONS + 8, &[submissions - 1, submissions])?;
        self.put_words(queues + COMPLETIONS + 8, &[completions - 1, completions])?;
        self.put_words(parameters, &[submissions, completions])?;
        self.put_words(parameters + 20, &[FEATURES as usize])?;
        self.put_words(parameters + 40, &[0, 4, 8, 12, SUBMISSION_FLAGS, 20, array])?;
        self.put_words(parameters + 80, &[32, 36, 40, 44, 48, COMPLETION_ENTRIES, 52])?;
        let (submission_count, completion_count) = (submissions as u32, completions as u32);
        let ring = RingObject {
            queues,
            array: queues + array,
            entries,
            submission_count,
            completion_count,
            ..RingObject::default()
        };
        self.open_object(ObjectKind::Ring(Box::new(ring)), 0)
    }

    /// Returns the address that a mapping of a descriptor has, if it is a ring.
    pub(super) fn ring_memory(&mut self, fd: i32, offset: usize) -> CallResult<Option<i64>> {
        const ENTRIES: usize = 0x1000_0000;
        let ring = self.ring(self.object_id(fd)?).ok();
        Ok(ring.map(|ring| if offset == ENTRIES { ring.entries } else { ring.queues } as i64))
    }

    pub(super) fn ring_register(&mut self, fd: i32, operation: u32, argument: usize) -> CallResult {
        let id = self.object_id(fd)?;
        match operation {
            // Operations carry the addresses within registered buffers, so that nothing has to be stored.
            0 | 1 => {}
            8 => {
                self.put(argument, &[opcode::SEND_ZC, opcode::SEND_ZC + 1])?;
                opcode::ALL
                    .iter()
                    .try_for_each(|code| self.put(argument + 16 + 8 * usize::from(*code), &[*code, 0, 1]))?;
            }
            22 => {
                let group = BufferGroup {
                    entries: self.get_word(argument)?,
                    count: self.get_u32(argument + 8)? as u16,
                    head: 0,
                };
                let number = self.get_u32(argument + 12)? as u16;
                self.ring(id)?.groups.insert(number, group);
            }
            _ => return Err(Errno(EINVAL)),
        }
        Ok(0)
    }

    pub(super) fn ring_enter(
        &mut self,
        fd: i32,
        most: u32,
        wanted: u32,
        flags: u32,
        argument: usize,
    ) -> CallResult {
        const WAITS: u32 = 1;
        const EXTENDED_ARGUMENT: u32 = 1 << 3;
        let id = self.object_id(fd)?;
        if std::mem::replace(&mut self.call.stage, 1) == 0 {
            self.call.progress = self.take_submissions(id, most)?;
        }
        self.advance_ring(id)?;
        let completions = self.ring(id)?.queues + COMPLETIONS;
        let available = self.get_u32(completions + 4)?.wrapping_sub(self.get_u32(completions)?);
        if flags & WAITS != 0 && available < wanted {
            let time = if flags & EXTENDED_ARGUMENT == 0 { 0 } else { self.get_word(argument + 16)? };
            let timeout = self.get_time(time)?;
            self.wait_at_most(timeout)?;
            if self.call.progress == 0 {
                return Err(Errno(ETIME));
            }
        }
        Ok(self.call.progress as i64)
    }

    fn take_submissions(&mut self, id: ObjectId, most: u32) -> CallResult<usize> {
        let &mut RingObject { queues, array, entries, submission_count, .. } = self.ring(id)?;
        let head = self.get_u32(queues + SUBMISSIONS)?;
        let count = self.get_u32(queues + SUBMISSIONS + 4)?.wrapping_sub(head).min(most);
        let mut is_linked = false;
        for position in (0..count).map(|index| head.wrapping_add(index) % submission_count) {
            let entry =
                entries + 64 * (self.get_u32(array + 4 * position as usize)? % submission_count) as usize;
            let [opcode, flags, priority, _] = self.get(entry)?;
            if !opcode::ALL.contains(&opcode) || flags & !KNOWN_FLAGS != 0 {
                return Err(Refused("an operation of io_uring"));
            }
            let fd = self.get_u32(entry + 4)? as i32;
            let operation = RingOperation {
                opcode,
                flags,
                is_multishot: (opcode == opcode::ACCEPT && priority & 1 != 0)
                    || (opcode == opcode::RECV && priority & 2 != 0),
                object: self.object_id(fd).ok(),
                offset: self.get_word(entry + 8)? as u64,
                address: self.get_word(entry + 16)?,
                length: self.get_u32(entry + 24)?,
                options: self.get_u32(entry + 28)?,
                user_data: self.get_word(entry + 32)? as u64,
                buffer_group: u16::from_ne_bytes(self.get(entry + 40)?),
                state: CallState::default(),
            };
            if let Some(object) = operation.object {
                self.object(object)?.references += 1;
            }
            let chains = &mut self.ring(id)?.chains;
            match chains.last_mut().filter(|_| is_linked) {
                Some(chain) => chain.push_back(operation),
                None => chains.push(VecDeque::from([operation])),
            }
            is_linked = flags & LINK != 0;
        }
        self.put(queues + SUBMISSIONS, &head.wrapping_add(count).to_ne_bytes())?;
        Ok(count as usize)
    }

    pub(super) fn advance_rings(&mut self) {
        let mut index = 0;
        while let Some(id) = self.program.descriptors.active.get(index).copied() {
            // Other active objects are no rings, and a program that has ended has none left.
            let _ = self.advance_ring(id);
            index += 1;
        }
    }

    /// Attempts all operations of a ring, in the order of their submission, and passes their completions on.
    fn advance_ring(&mut self, id: ObjectId) -> CallResult<()> {
        let (caller, mut chain) = (self.call, 0);
        while let Some(operations) = self.ring(id)?.chains.get(chain) {
            let Some(operation) = operations.front().copied() else {
                self.ring(id)?.chains.remove(chain);
                continue;
            };
            self.call = operation.state;
            let (result, flags) = match self.may_continue().and_then(|()| self.operate(id, &operation)) {
                Ok((value, flags)) => (value as i32, flags),
                Err(Errno(EAGAIN)) if operation.options as i32 & libc::MSG_DONTWAIT != 0 => (-EAGAIN, 0),
                Err(Wait | Errno(EAGAIN)) => {
                    self.ring(id)?.chains[chain][0].state = self.call;
                    chain += 1;
                    continue;
                }
                Err(Errno(number)) => (-number, 0),
                Err(Refused(_) | super::CallStop::Unmodelled(..) | Ended) => return Err(Ended),
            };
            if operation.is_multishot && result > 0 {
                self.ring(id)?.completed.push_back((operation.user_data, result, flags | MORE));
            } else {
                self.complete(id, chain, result, flags)?;
            }
        }
        self.call = caller;
        self.post_completions(id)
    }

    /// Ends the first operation of a chain and, if it failed, the rest of the chain.
    fn complete(&mut self, id: ObjectId, chain: usize, mut result: i32, flags: u32) -> CallResult<()> {
        // The failure of an operation that skips its success hides the cancellations behind it.
        let mut is_hidden = false;
        while let Some(operation) = self.ring(id)?.chains[chain].pop_front() {
            let (skips, completed) = (operation.flags & SKIP_SUCCESS != 0, &mut self.ring(id)?.completed);
            if operation.opcode == opcode::SEND_ZC {
                completed
                    .extend([(operation.user_data, result, MORE), (operation.user_data, 0, NOTIFICATION)]);
            } else if !is_hidden && (result < 0 || !skips) {
                completed.push_back((operation.user_data, result, flags));
            }
            operation.object.into_iter().for_each(|object| self.release(object));
            if result >= 0 {
                break;
            }
            (result, is_hidden) = (-ECANCELED, is_hidden || skips);
        }
        Ok(())
    }

    fn post_completions(&mut self, id: ObjectId) -> CallResult<()> {
        let &mut RingObject { queues, completion_count, .. } = self.ring(id)?;
        if self.ring(id)?.completed.is_empty() {
            return Ok(());
        }
        let (head, mut tail) = (self.get_u32(queues + COMPLETIONS)?, self.get_u32(queues + COMPLETIONS + 4)?);
        while tail.wrapping_sub(head) < completion_count
            && let Some((user_data, result, flags)) = self.ring(id)?.completed.pop_front()
        {
            let entry = queues + COMPLETION_ENTRIES + 16 * (tail % completion_count) as usize;
            self.put_fields(
                entry,
                16,
                &[(0, &user_data.to_ne_bytes()), (8, &result.to_ne_bytes()), (12, &flags.to_ne_bytes())],
            )?;
            tail = tail.wrapping_add(1);
            self.edge(id);
        }
        let overflows = !self.ring(id)?.completed.is_empty();
        self.put_words(queues + SUBMISSION_FLAGS, &[usize::from(overflows) << 1])?;
        self.put(queues + COMPLETIONS + 4, &tail.to_ne_bytes())
    }

    /// Attempts an operation. Returns its result and the flags of its completion.
    fn operate(&mut self, id: ObjectId, operation: &RingOperation) -> CallResult<(i64, u32)> {
        let &RingOperation { offset, address, length, options, .. } = operation;
        let object = operation.object.ok_or(Errno(libc::EBADF));
        let (at, one) = ((offset != u64::MAX).then_some(offset), IoBuffers::One(address, length as usize));
        let vector = IoBuffers::vector(address, length as usize);
        let sync = if options as i32 & (libc::RWF_DSYNC | libc::RWF_SYNC) == 0 { 0 } else { libc::O_DSYNC };
        let result = match operation.opcode {
            _ if operation.flags & BUFFER_SELECT != 0 => {
                return self.read_into_group(id, object?, operation.buffer_group);
            }
            opcode::READ | opcode::READ_FIXED => self.read_object(object?, one, at, 0),
            opcode::READV => self.read_object(object?, vector, at, 0),
            opcode::RECV => self.read_object(object?, one, None, options as i32),
            opcode::WRITE | opcode::WRITE_FIXED => self.write_object(object?, one, at, sync),
            opcode::WRITEV => self.write_object(object?, vector, at, sync),
            opcode::SEND | opcode::SEND_ZC => self.write_object(object?, one, None, 0),
            opcode::FSYNC => self.sync(object?, options != 0),
            opcode::ACCEPT => self.accept_object(object?, address, offset as usize, options as i32),
            opcode::CONNECT => self.connect_object(object?, address, offset as u32),
            opcode::CANCEL => self.cancel(id, address as u64),
            opcode::TIMEOUT => {
                let timeout = self.get_time(address)?;
                let timeout = timeout.map(|time| {
                    if options & 1 == 0 { time } else { self.until(libc::CLOCK_MONOTONIC, time) }
                });
                self.wait_at_most(timeout).and(Err(Errno(ETIME)))
            }
            _ => Ok(0),
        };
        result.map(|value| (value, 0))
    }

    fn read_into_group(&mut self, id: ObjectId, object: ObjectId, number: u16) -> CallResult<(i64, u32)> {
        let now = self.now();
        if self.readiness(object, now).is_some_and(|(state, _)| state & super::poll::READABLE == 0) {
            return Err(Wait);
        }
        let group = *self.ring(id)?.groups.get(&number).ok_or(Errno(ENOBUFS))?;
        // The tail lies in the first entry.
        if u16::from_ne_bytes(self.get(group.entries + 14)?) == group.head {
            return Err(Errno(ENOBUFS));
        }
        let entry = group.entries + 16 * usize::from(group.head & group.count.wrapping_sub(1));
        let buffer = IoBuffers::One(self.get_word(entry)?, self.get_u32(entry + 8)? as usize);
        let count = self.read_object(object, buffer, None, 0)?;
        if count == 0 {
            return Ok((0, 0));
        }
        self.ring(id)?.groups.insert(number, BufferGroup { head: group.head.wrapping_add(1), ..group });
        Ok((count, HAS_BUFFER | u32::from(u16::from_ne_bytes(self.get(entry + 12)?)) << 16))
    }

    fn cancel(&mut self, id: ObjectId, user_data: u64) -> CallResult {
        let is_it = |first: &RingOperation| first.user_data == user_data && first.opcode != opcode::CANCEL;
        let chains = &self.ring(id)?.chains;
        let chain = chains.iter().position(|chain| chain.front().is_some_and(is_it)).ok_or(Errno(ENOENT))?;
        // An operation that has reached the file system runs to its end.
        let state = chains[chain][0].state;
        if state.stage > 0 || state.ticket.is_some() {
            return Err(Errno(EALREADY));
        }
        self.complete(id, chain, -ECANCELED, 0).map(|()| 0)
    }
}
