//! The shared memory of System V. Sources: `shmget(2)`, `shmat(2)`, `shmctl(2)`.

use super::{MOST_COMMITTED, MapFlags, MappedRegion, MappingTable, shared_zeros};
use crate::kernel::CallStop::Errno;
use crate::kernel::arguments::{Address, Length, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::{CallResult, Kernel, USER_ID};
use crate::platform::sys_mappings::SharedPages;
use crate::platform::sys_space::PAGE;
use libc::*;
use std::mem::offset_of;
use std::rc::{Rc, Weak};

flags! {
    struct SegmentFlags {
        modelled: [IPC_CREAT, IPC_EXCL, SHM_HUGETLB],
        ignored: [S_IRWXU | S_IRWXG | S_IRWXO => "a node has one user", SHM_NORESERVE => "there is memory to spare"],
    }
    struct AttachFlags { modelled: [SHM_RDONLY, SHM_RND], refused: [SHM_REMAP, SHM_EXEC] }
}

choices! {
    enum SegmentCommand {
        modelled: [IPC_STAT, IPC_RMID],
        ignored: [SHM_LOCK | SHM_UNLOCK => "there is no swap", IPC_SET => "a node has one user"],
    }
}

calls! { |kernel, _|
    /// As in a container, segments end with the first process of their node.
    SYS_shmget(key: Signed, length: Length, flags: SegmentFlags) => kernel.find_segment(key, length, flags);
    SYS_shmat(id: Signed, at: Address, flags: AttachFlags) => kernel.attach_segment(id, at, flags);
    SYS_shmdt(at: Address) => {
        let first = kernel.caller.process.mappings.region_at(at).filter(|region| region.range.start == at && region.offset == 0);
        let length = first.and_then(|region| region.shared_zeros.as_ref()).ok_or(Errno(EINVAL))?.length();
        kernel.unmap(at, length as usize)
    };
    SYS_shmctl(id: Signed, command: SegmentCommand, to: Address) => kernel.control_segment(id, command, to);
}

/// A segment, whose id is its index.
pub(in crate::kernel) struct MemorySegment {
    key: i32,
    mode: u16,
    creator: i32,
    pages: Weak<SharedPages>,
    /// Keeps the pages until the segment is removed. After that only its mappings do.
    keeper: Option<Rc<SharedPages>>,
}

impl Kernel {
    fn segment_pages(&self, id: i32) -> CallResult<Rc<SharedPages>> {
        self.program
            .segments
            .get(id as usize)
            .and_then(|segment| segment.pages.upgrade())
            .ok_or(Errno(EINVAL))
    }

    fn find_segment(&mut self, key: i32, length: usize, flags: SegmentFlags) -> CallResult {
        match self.program.segments.iter().position(|segment| key != IPC_PRIVATE && segment.key == key) {
            Some(_) if flags.has(IPC_CREAT) && flags.has(IPC_EXCL) => Err(Errno(EEXIST)),
            Some(id) if length as u64 > self.segment_pages(id as i32)?.length() => Err(Errno(EINVAL)),
            Some(id) => Ok(id as i64),
            None if key != IPC_PRIVATE && !flags.has(IPC_CREAT) => Err(Errno(ENOENT)),
            None if length == 0 => Err(Errno(EINVAL)),
            None if length > MOST_COMMITTED || flags.has(SHM_HUGETLB) => Err(Errno(ENOMEM)),
            None => {
                let (pages, mode, creator) =
                    (shared_zeros(length)?, flags.bits() as u16 & 0o777, self.caller.process.id());
                let segments = &mut self.program.segments;
                segments.push(MemorySegment {
                    key,
                    mode,
                    creator,
                    pages: Rc::downgrade(&pages),
                    keeper: Some(pages),
                });
                Ok(segments.len() as i64 - 1)
            }
        }
    }

    fn attach_segment(&mut self, id: i32, at: usize, flags: AttachFlags) -> CallResult {
        let (pages, at) = (self.segment_pages(id)?, if flags.has(SHM_RND) { at - at % PAGE } else { at });
        let placement = MapFlags(if at == 0 { 0 } else { MAP_FIXED_NOREPLACE as u32 });
        let range = self.place(at, pages.length() as usize, placement).or(Err(Errno(EINVAL)))?;
        let protection = if flags.has(SHM_RDONLY) { PROT_READ } else { PROT_READ | PROT_WRITE };
        self.map_region(MappedRegion {
            is_shared: true,
            shared_zeros: Some(pages),
            ..MappedRegion::anonymous(range, protection)
        })
    }

    fn attachments(&self, pages: &Rc<SharedPages>) -> usize {
        let tables = self
            .program
            .processes
            .parked
            .iter()
            .map(|other| &other.mappings)
            .chain([&self.caller.process.mappings]);
        let attached = tables.flat_map(MappingTable::regions).flat_map(|region| &region.shared_zeros);
        attached.filter(|own| Rc::ptr_eq(own, pages)).count()
    }

    fn control_segment(&mut self, id: i32, command: SegmentCommand, to: usize) -> CallResult {
        let pages = self.segment_pages(id)?;
        let (attachments, segment) = (self.attachments(&pages), &mut self.program.segments[id as usize]);
        match command {
            SegmentCommand::IPC_RMID => (segment.key, segment.keeper) = (IPC_PRIVATE, None),
            SegmentCommand::IPC_STAT => {
                let owners = [USER_ID.to_ne_bytes(); 4];
                let fields = [
                    (offset_of!(ipc_perm, __key), &segment.key.to_ne_bytes()[..]),
                    (offset_of!(ipc_perm, uid), owners.as_flattened()),
                    (offset_of!(ipc_perm, mode), &segment.mode.to_ne_bytes()),
                    (offset_of!(shmid_ds, shm_segsz), &pages.length().to_ne_bytes()),
                    (offset_of!(shmid_ds, shm_cpid), &segment.creator.to_ne_bytes()),
                    (offset_of!(shmid_ds, shm_nattch), &attachments.to_ne_bytes()),
                ];
                self.caller.put_fields(to, size_of::<shmid_ds>(), &fields)?;
            }
            SegmentCommand::SHM_LOCK | SegmentCommand::SHM_UNLOCK | SegmentCommand::IPC_SET => {}
        }
        Ok(0)
    }
}
