//! `io_uring_register`.

use super::abi::{RingCommand as Command, *};
use super::invalid_if;
use super::resources::ANY_INDEX;
use crate::kernel::CallStop::{Errno, Refused, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::{Awaited, CallResult, Caller, Kernel};
use libc::{EALREADY, EBADF, EBADFD, EBUSY, EFAULT, EINVAL, ENOENT, ENXIO, ETIME};
use std::mem::offset_of;

const USE_REGISTERED_RING: u32 = io_uring_register_op::IORING_REGISTER_USE_REGISTERED_RING as u32;
/// Maximum number of rings that a thread can register.
const MOST_RINGS: u32 = 16;

fn check_tags(caller: &mut Caller, tags: u64, count: u32) -> CallResult<()> {
    if tags != 0
        && caller.bytes(tags as usize, size_of::<u64>() * count as usize)?.iter().any(|byte| *byte != 0)
    {
        return Err(Refused("a tag of a registered file or buffer"));
    }
    Ok(())
}

/// Returns the address and the length of the array in an `io_uring_rsrc_register`.
fn get_registration(caller: &mut Caller, address: usize, size: u32) -> CallResult<(usize, u32)> {
    invalid_if(size as usize != size_of::<io_uring_rsrc_register>())?;
    let io_uring_rsrc_register { nr, flags, data, tags, .. } = caller.get(address)?;
    invalid_if(RingResourceFlags::decode(flags as usize)?.has(IORING_RSRC_REGISTER_SPARSE) && data != 0)?;
    check_tags(caller, tags, nr).map(|()| (data as usize, nr))
}

fn get_update(caller: &mut Caller, address: usize, size: u32) -> CallResult<io_uring_rsrc_update2> {
    invalid_if(size as usize != size_of::<io_uring_rsrc_update2>())?;
    let update: io_uring_rsrc_update2 = caller.get(address)?;
    invalid_if(update.resv != 0)?;
    check_tags(caller, update.tags, update.nr).map(|()| update)
}

fn probe_opcodes(caller: &mut Caller, to: usize, room: u32) -> CallResult {
    const LAST: u8 = RingOpcode::IORING_OP_LISTEN as u8;
    let count = room.min(u32::from(LAST) + 1) as u8;
    let offset = |op: u8| size_of::<io_uring_probe>() + size_of::<io_uring_probe_op>() * usize::from(op);
    invalid_if(to == 0 || room > 256 || caller.bytes(to, offset(count))?.iter().any(|byte| *byte != 0))?;
    caller.put_value(to + offset_of!(io_uring_probe, last_op), LAST)?;
    caller.put_value(to + offset_of!(io_uring_probe, ops_len), count)?;
    for op in 0..count {
        let flags = RingOpcode::decode(op.into()).map_or(0, |_| IO_URING_OP_SUPPORTED as u16);
        caller.put_value(to + offset(op), io_uring_probe_op { op, resv: 0, flags, resv2: 0 })?;
    }
    Ok(0)
}

impl Kernel {
    /// Returns the object of a descriptor, or the ring that a thread has registered under this index.
    pub(super) fn ring_named(&mut self, thread: usize, fd: i32, is_registered: bool) -> CallResult<ObjectId> {
        if !is_registered {
            return self.caller.object_id(fd);
        }
        invalid_if(fd as u32 >= MOST_RINGS)?;
        self.caller
            .process
            .descriptors
            .registered_rings
            .get(&(thread, fd as u32))
            .copied()
            .ok_or(Errno(EBADF))
    }

    pub(super) fn ring_register(
        &mut self,
        thread: usize,
        fd: i32,
        word: u32,
        argument: usize,
        count: u32,
    ) -> CallResult {
        let command = Command::decode((word & !USE_REGISTERED_RING) as usize)?;
        let id = self.ring_named(thread, fd, word & USE_REGISTERED_RING != 0)?;
        self.objects.ring(id)?.check_issuer(thread)?;
        match command {
            Command::IORING_REGISTER_BUFFERS | Command::IORING_REGISTER_FILES if argument == 0 => {
                Err(Errno(EFAULT))
            }
            Command::IORING_UNREGISTER_BUFFERS
            | Command::IORING_UNREGISTER_FILES
            | Command::IORING_UNREGISTER_EVENTFD
            | Command::IORING_REGISTER_ENABLE_RINGS
                if argument != 0 || count != 0 =>
            {
                Err(Errno(EINVAL))
            }
            Command::IORING_REGISTER_EVENTFD
            | Command::IORING_REGISTER_PBUF_RING
            | Command::IORING_UNREGISTER_PBUF_RING
            | Command::IORING_REGISTER_PBUF_STATUS
            | Command::IORING_REGISTER_SYNC_CANCEL
                if count != 1 =>
            {
                Err(Errno(EINVAL))
            }
            Command::IORING_REGISTER_BUFFERS => {
                self.objects.ring_resources(id)?.register_buffers(&mut self.caller, argument, count)
            }
            Command::IORING_REGISTER_FILES => self.register_files(id, argument, count),
            Command::IORING_REGISTER_BUFFERS2 => {
                let (array, count) = get_registration(&mut self.caller, argument, count)?;
                self.objects.ring_resources(id)?.register_buffers(&mut self.caller, array, count)
            }
            Command::IORING_REGISTER_FILES2 => {
                let (array, count) = get_registration(&mut self.caller, argument, count)?;
                self.register_files(id, array, count)
            }
            Command::IORING_REGISTER_BUFFERS_UPDATE => {
                let update = get_update(&mut self.caller, argument, count)?;
                self.objects.ring_resources(id)?.update_buffers(&mut self.caller, &update)
            }
            Command::IORING_REGISTER_FILES_UPDATE2 => {
                let update = get_update(&mut self.caller, argument, count)?;
                self.update_files(id, update.offset, update.data as usize, update.nr)
            }
            Command::IORING_REGISTER_FILES_UPDATE => {
                let update: io_uring_rsrc_update = self.caller.get(argument)?;
                self.update_files(id, update.offset, update.data as usize, count)
            }
            Command::IORING_UNREGISTER_BUFFERS => self.objects.ring_resources(id)?.unregister_buffers(),
            Command::IORING_UNREGISTER_FILES => self.unregister_files(id),
            Command::IORING_REGISTER_FILE_ALLOC_RANGE => {
                self.objects.ring_resources(id)?.set_allocatable(self.caller.get(argument)?)
            }
            Command::IORING_REGISTER_EVENTFD => self.register_counter(id, argument),
            Command::IORING_UNREGISTER_EVENTFD => {
                let counter = self.objects.ring_resources(id)?.counter.take().ok_or(Errno(ENXIO))?;
                self.release(counter);
                Ok(0)
            }
            Command::IORING_REGISTER_PROBE => probe_opcodes(&mut self.caller, argument, count),
            Command::IORING_REGISTER_ENABLE_RINGS if self.objects.ring(id)?.issuer.is_some() => {
                Err(Errno(EBADFD))
            }
            Command::IORING_REGISTER_ENABLE_RINGS => {
                self.objects.ring(id)?.issuer = Some(thread);
                Ok(0)
            }
            Command::IORING_REGISTER_RING_FDS => self.register_rings(thread, argument, count, true),
            Command::IORING_UNREGISTER_RING_FDS => self.register_rings(thread, argument, count, false),
            Command::IORING_REGISTER_PBUF_RING => {
                self.objects.ring_resources(id)?.register_group(&mut self.caller, argument)
            }
            Command::IORING_UNREGISTER_PBUF_RING => self
                .objects
                .ring_resources(id)?
                .unregister_group(self.caller.get::<io_uring_buf_reg>(argument)?.bgid),
            Command::IORING_REGISTER_PBUF_STATUS => {
                let mut status: io_uring_buf_status = self.caller.get(argument)?;
                status.head =
                    self.objects.ring_resources(id)?.head_of_shared(status.buf_group as u16)?.into();
                self.caller.put_value(argument, status).map(|()| 0)
            }
            Command::IORING_REGISTER_SYNC_CANCEL => self.cancel_and_wait(id, argument),
            Command::IORING_REGISTER_IOWQ_AFF
            | Command::IORING_UNREGISTER_IOWQ_AFF
            | Command::IORING_REGISTER_IOWQ_MAX_WORKERS
            | Command::IORING_REGISTER_NAPI
            | Command::IORING_UNREGISTER_NAPI => Ok(0),
        }
    }

    fn register_counter(&mut self, id: ObjectId, argument: usize) -> CallResult {
        if self.objects.ring_resources(id)?.counter.is_some() {
            return Err(Errno(EBUSY));
        }
        let counter = self.caller.get_u32(argument).and_then(|fd| self.caller.object_id(fd as i32))?;
        invalid_if(!matches!(self.objects.get(counter)?.kind, ObjectKind::Counter(_)))?;
        self.objects.retain(counter);
        self.objects.ring_resources(id)?.counter = Some(counter);
        Ok(0)
    }

    /// Registers or unregisters the rings in an array of `io_uring_rsrc_update`.
    fn register_rings(&mut self, thread: usize, array: usize, count: u32, adds: bool) -> CallResult {
        invalid_if(!(1..=MOST_RINGS).contains(&count))?;
        for update in (0..count as usize).map(|position| array + size_of::<io_uring_rsrc_update>() * position)
        {
            let io_uring_rsrc_update { offset: index, resv: reserved, data: fd } = self.caller.get(update)?;
            invalid_if(reserved != 0 || (index >= MOST_RINGS && !(adds && index == ANY_INDEX)))?;
            if !adds {
                self.caller
                    .process
                    .descriptors
                    .registered_rings
                    .remove(&(thread, index))
                    .into_iter()
                    .for_each(|id| self.release(id));
                continue;
            }
            let id = self.caller.object_id(fd as i32)?;
            self.objects.ring(id)?;
            let rings = &mut self.caller.process.descriptors.registered_rings;
            let is_free =
                |one: &u32| (index == ANY_INDEX || index == *one) && !rings.contains_key(&(thread, *one));
            let index = (0..MOST_RINGS).find(is_free).ok_or(Errno(EBUSY))?;
            rings.insert((thread, index), id);
            self.objects.retain(id);
            self.caller.put_value(update, index)?;
        }
        Ok(count.into())
    }

    /// Cancels operations, and waits for the end of one that has reached the file system.
    fn cancel_and_wait(&mut self, id: ObjectId, argument: usize) -> CallResult {
        let io_uring_sync_cancel_reg { addr, fd, flags, opcode, .. } = self.caller.get(argument)?;
        let has_waited = !self.caller.call.begin();
        let result = self.objects.ring(id)?.cancel_matching(&self.caller, flags, (addr as usize, fd, opcode));
        self.advance_ring(id)?;
        match result {
            Err(Errno(ENOENT)) if has_waited => Ok(0),
            Err(Errno(EALREADY)) => {
                // A time of -1 stands for no timeout.
                let timeout = self
                    .caller
                    .get_time(argument + offset_of!(io_uring_sync_cancel_reg, timeout))
                    .or(Err(Wait(Awaited::Disk)))?;
                self.caller.wait_at_most(Awaited::Disk, timeout).and(Err(Errno(ETIME)))
            }
            result => result,
        }
    }
}
