//! The shared memory of System V. Sources: `shmget(2)`, `shmat(2)`, `shmctl(2)`.

use super::{MOST_COMMITTED, MapFlags, MappedRegion, MappingTable, shared_zeros};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, Length, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::settings::container::FileOwner;
use crate::kernel::{CallResult, Caller};
use crate::platform::{PAGE, SharedPages};
use libc::*;
use std::rc::{Rc, Weak};

flags! {
    struct SegmentFlags {
        modelled: [IPC_CREAT, IPC_EXCL, SHM_HUGETLB],
        ignored: [S_IRWXU | S_IRWXG | S_IRWXO => "all users have access", SHM_NORESERVE => "there is memory to spare"],
        otherwise: IGNORED,
    }
    struct AttachFlags { modelled: [SHM_RDONLY, SHM_RND], refused: [SHM_REMAP, SHM_EXEC], otherwise: IGNORED }
}

choices! {
    enum SegmentCommand {
        modelled: [IPC_STAT, IPC_RMID],
        ignored: [SHM_LOCK | SHM_UNLOCK => "there is no swap", IPC_SET => "all users have access"],
    }
}

calls! { |kernel, _|
    /// As in a container, segments end with the first process of their node.
    SYS_shmget(key: Signed, length: Length, flags: SegmentFlags) =>
        kernel.program.segments.find(&kernel.caller, key, length, flags);
    SYS_shmat(id: Signed, at: Address, flags: AttachFlags) =>
        kernel.caller.attach_segment(kernel.program.segments.pages(id)?, at, flags);
    SYS_shmdt(at: Address) => {
        let first = kernel.caller.process.mappings.region_at(at).filter(|region| region.range.start == at && region.offset == 0);
        let length = first.and_then(|region| region.shared_zeros.as_ref()).ok_or(Errno(EINVAL))?.length();
        kernel.with_memory(|call| call.caller.unmap(at, length as usize))
    };
    SYS_shmctl(id: Signed, command: SegmentCommand, to: Address) => {
        let attachments = kernel.program.segments.attachments(id, kernel.processes().map(|process| &process.mappings))?;
        kernel.program.segments.control(&mut kernel.caller, id, command, to, attachments)
    };
}

/// A segment, whose id is its index.
struct MemorySegment {
    key: i32,
    mode: u16,
    creator: i32,
    owner: FileOwner,
    pages: Weak<SharedPages>,
    /// Keeps the pages until the segment is removed. After that only its mappings do.
    keeper: Option<Rc<SharedPages>>,
}

/// The segments of a node.
#[derive(Default)]
pub(in crate::kernel) struct SegmentTable(Vec<MemorySegment>);

impl SegmentTable {
    fn pages(&self, id: i32) -> CallResult<Rc<SharedPages>> {
        self.0.get(id as usize).and_then(|segment| segment.pages.upgrade()).ok_or(Errno(EINVAL))
    }

    fn find(&mut self, creator: &Caller, key: i32, length: usize, flags: SegmentFlags) -> CallResult {
        match self.0.iter().position(|segment| key != IPC_PRIVATE && segment.key == key) {
            Some(_) if flags.has(IPC_CREAT) && flags.has(IPC_EXCL) => Err(Errno(EEXIST)),
            Some(id) if length as u64 > self.pages(id as i32)?.length() => Err(Errno(EINVAL)),
            Some(id) => Ok(id as i64),
            None if key != IPC_PRIVATE && !flags.has(IPC_CREAT) => Err(Errno(ENOENT)),
            None if length == 0 => Err(Errno(EINVAL)),
            None if length > MOST_COMMITTED || flags.has(SHM_HUGETLB) => Err(Errno(ENOMEM)),
            None => {
                let pages = shared_zeros(length);
                let mode = flags.bits() as u16 & 0o777;
                let segments = &mut self.0;
                segments.push(MemorySegment {
                    key,
                    mode,
                    creator: creator.process.id(),
                    owner: creator.credentials().effective_ids(),
                    pages: Rc::downgrade(&pages),
                    keeper: Some(pages),
                });
                Ok(segments.len() as i64 - 1)
            }
        }
    }

    fn attachments<'a>(&self, id: i32, tables: impl Iterator<Item = &'a MappingTable>) -> CallResult<u64> {
        let pages = self.pages(id)?;
        let attached = tables.flat_map(MappingTable::regions).flat_map(|region| &region.shared_zeros);
        Ok(attached.filter(|own| Rc::ptr_eq(own, &pages)).count() as u64)
    }

    fn control(
        &mut self,
        caller: &mut Caller,
        id: i32,
        command: SegmentCommand,
        to: usize,
        attachments: u64,
    ) -> CallResult {
        let length = self.pages(id)?.length() as usize;
        let segment = &mut self.0[id as usize];
        match command {
            SegmentCommand::IPC_RMID => {
                segment.key = IPC_PRIVATE;
                segment.keeper = None;
            }
            SegmentCommand::IPC_STAT => caller.put_struct(to, |status: &mut shmid_ds| {
                let access = &mut status.shm_perm;
                access.__key = segment.key;
                access.mode = segment.mode;
                [access.uid, access.cuid] = [segment.owner.user; 2];
                [access.gid, access.cgid] = [segment.owner.group; 2];
                status.shm_segsz = length;
                status.shm_cpid = segment.creator;
                status.shm_nattch = attachments;
            })?,
            SegmentCommand::SHM_LOCK | SegmentCommand::SHM_UNLOCK | SegmentCommand::IPC_SET => {}
        }
        Ok(0)
    }
}

impl Caller {
    fn attach_segment(&mut self, pages: Rc<SharedPages>, at: usize, flags: AttachFlags) -> CallResult {
        let at = if flags.has(SHM_RND) { at - at % PAGE } else { at };
        let placement = MapFlags(if at == 0 { 0 } else { MAP_FIXED_NOREPLACE as u32 });
        let range = self.place(at, pages.length() as usize, placement).or(Err(Errno(EINVAL)))?;
        let protection = if flags.has(SHM_RDONLY) { PROT_READ } else { PROT_READ | PROT_WRITE };
        self.map_region(MappedRegion {
            is_shared: true,
            shared_zeros: Some(pages),
            ..MappedRegion::anonymous(range, protection)
        })
    }
}
