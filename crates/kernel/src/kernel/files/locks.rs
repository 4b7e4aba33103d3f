//! Advisory locks: those of `flock`, and the record locks of a process and of an open file.
//!
//! The locks of `flock` are independent of the others. Sources: `flock(2)`, `fcntl_locking(2)`.

use super::shared::{is_shared, without_mount};
use super::{FileCall, InodeId, file_calls};
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{CallArgument, Fd, choices, flags};
use crate::kernel::progress::volumes::VolumeMessage;
use crate::kernel::{Awaited, CallResult};
use libc::*;
use seedfast_boundary::NodeId;
use std::ops::Range;

/// The time for which a node that has woken others takes no lock, in nanoseconds. In most cases they have run by then.
const HANDOVER: u64 = 15_000;

const LOCK_MAND: i32 = 32;
const LOCK_RW: i32 = 192;

flags! {
    struct FlockOperation {
        modelled: [LOCK_SH, LOCK_EX, LOCK_UN, LOCK_NB],
        ignored: [LOCK_MAND | LOCK_RW => "Linux ignores mandatory locks too"],
        otherwise: EINVAL,
    }
}

choices! {
    enum LockType { modelled: [F_RDLCK, F_WRLCK, F_UNLCK], otherwise: EINVAL }
    enum LockOrigin { modelled: [SEEK_SET, SEEK_CUR, SEEK_END], otherwise: EINVAL }
}

file_calls! { |call|
    SYS_flock(fd: Fd, operation: FlockOperation) => call.lock_file(fd, operation);
}

/// The end of a lock that covers a file however long it grows.
const UNBOUNDED: u64 = 1 << 63;

#[derive(Clone, Copy, PartialEq, Eq)]
enum LockOwner {
    Process(i32),
    OpenFile(ObjectId),
    Flock(ObjectId),
}

/// What is locked: a file, or an object that has no name, by its inode number.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LockTarget {
    File(InodeId),
    Anonymous(u64),
}

impl LockTarget {
    fn is_shared(self) -> bool {
        matches!(self, LockTarget::File(inode) if is_shared(inode))
    }
}

#[derive(Clone)]
struct FileLock {
    target: LockTarget,
    node: u8,
    owner: LockOwner,
    kind: LockType,
    bytes: Range<u64>,
}

impl FileLock {
    fn has_owner_of(&self, other: &FileLock) -> bool {
        (self.node, self.owner) == (other.node, other.owner)
    }

    fn overlaps(&self, other: &FileLock) -> bool {
        self.target == other.target
            && self.bytes.start < other.bytes.end
            && other.bytes.start < self.bytes.end
    }

    fn conflicts_with(&self, other: &FileLock) -> bool {
        let is_flock = |lock: &FileLock| matches!(lock.owner, LockOwner::Flock(_));
        let kinds = [self.kind, other.kind];
        self.overlaps(other)
            && !self.has_owner_of(other)
            && is_flock(self) == is_flock(other)
            && kinds.contains(&LockType::F_WRLCK)
            && !kinds.contains(&LockType::F_UNLCK)
    }
}

/// The locks that are held. Those of one owner do not overlap, and adjacent ones differ in their type.
#[derive(Default)]
pub(super) struct LockTable(Vec<FileLock>);

impl LockTable {
    fn first(&self, is_wanted: impl Fn(&FileLock) -> bool) -> Option<FileLock> {
        self.0.iter().filter(|held| is_wanted(held)).min_by_key(|held| held.bytes.start).cloned()
    }

    /// Replaces what an owner holds in a range.
    fn set(&mut self, mut lock: FileLock) {
        let Range { start, end } = lock.bytes;
        let touches = |held: &mut FileLock| {
            held.target == lock.target
                && held.has_owner_of(&lock)
                && held.bytes.start <= end
                && start <= held.bytes.end
        };
        for held in self.0.extract_if(.., touches).collect::<Vec<_>>() {
            if held.kind == lock.kind {
                lock.bytes = lock.bytes.start.min(held.bytes.start)..lock.bytes.end.max(held.bytes.end);
            } else {
                let left = [held.bytes.start..start, end..held.bytes.end].into_iter();
                self.0.extend(left.filter(|bytes| !bytes.is_empty()).map(|bytes| FileLock { bytes, ..held }));
            }
        }
        self.0.extend((lock.kind != LockType::F_UNLCK).then_some(lock));
    }
}

impl FileCall<'_> {
    /// Returns `/proc/locks`, without the requests that wait.
    pub(super) fn list_locks(&self) -> String {
        let describe = |(number, lock): (u32, &FileLock)| {
            let (class, process) = match lock.owner {
                LockOwner::Process(id) => ("POSIX", id),
                LockOwner::OpenFile(_) => ("OFDLCK", -1),
                LockOwner::Flock(id) => ("FLOCK", self.objects.peek(id).map_or(0, |object| object.creator)),
            };
            let (device, inode) = match lock.target {
                LockTarget::File(id) => {
                    let open = self.files.opened.values().find(|open| without_mount(**open) == id);
                    self.files.device_and_number(*open.unwrap_or(&id))
                }
                LockTarget::Anonymous(number) => (super::status::ANONYMOUS_DEVICE, number),
            };
            let access = if lock.kind == LockType::F_WRLCK { "WRITE" } else { "READ" };
            let last =
                if lock.bytes.end == UNBOUNDED { "EOF".into() } else { (lock.bytes.end - 1).to_string() };
            let file = format!("{:02x}:{:02x}:{inode}", major(device), minor(device));
            format!("{number}: {class:<6} ADVISORY  {access} {process} {file} {} {last}\n", lock.bytes.start)
        };
        let shared = self.files.shared.state.locks.0.iter().filter(|lock| lock.node == self.node.setup.node);
        (1..).zip(self.files.program.locks.0.iter().chain(shared)).map(describe).collect()
    }

    fn lock_target(&mut self, id: ObjectId) -> LockTarget {
        match self.files.inode_of_object(id) {
            Some(inode) => LockTarget::File(without_mount(inode)),
            None => LockTarget::Anonymous(self.objects.object_inode_number(id)),
        }
    }

    fn lock_table(&mut self, is_shared: bool) -> &mut LockTable {
        if is_shared { &mut self.files.shared.state.locks } else { &mut self.files.program.locks }
    }

    fn notify_unlock(&mut self, is_shared: bool) {
        self.objects.notify(Awaited::FileLock);
        if is_shared {
            let node = self.node.setup.node;
            let waiters = std::mem::take(&mut self.files.shared.state.lock_waiters);
            for waiter in waiters.without(NodeId(node)).iter() {
                self.files.shared.has_woken_waiters = true;
                self.progress.volumes.borrow_mut().send(node, waiter.0, VolumeMessage::Unlocked);
            }
        }
    }

    fn acquire_lock(&mut self, lock: FileLock, waits: bool) -> CallResult {
        let is_shared = lock.target.is_shared();
        // Computing takes no time, so a node that locks in a loop would otherwise starve all others.
        if is_shared
            && lock.kind != LockType::F_UNLCK
            && std::mem::take(&mut self.files.shared.has_woken_waiters)
        {
            return Err(self.caller.pause(HANDOVER));
        }
        if self.lock_table(is_shared).first(|held| held.conflicts_with(&lock)).is_some() {
            if waits && is_shared {
                let waiters = &mut self.files.shared.state.lock_waiters;
                *waiters = waiters.with(NodeId(lock.node));
            }
            return Err(if waits { Wait(Awaited::FileLock) } else { Errno(EAGAIN) });
        }
        // A write lock gives up nothing for which another thread could be waiting.
        if lock.kind != LockType::F_WRLCK {
            self.notify_unlock(is_shared);
        }
        self.lock_table(is_shared).set(lock);
        Ok(0)
    }

    /// Drops some locks of this node.
    fn drop_locks(&mut self, is_dropped: impl Fn(&FileLock) -> bool) {
        let node = self.node.setup.node;
        for is_shared in [false, true] {
            let LockTable(locks) = self.lock_table(is_shared);
            if locks.extract_if(.., |held| held.node == node && is_dropped(held)).count() > 0 {
                self.notify_unlock(is_shared);
            }
        }
    }

    pub(super) fn drop_all_locks(&mut self) {
        self.drop_locks(|_| true);
    }

    /// Drops the record locks of the process on a file, as the close of any of its descriptors does.
    pub(in crate::kernel) fn drop_process_locks(&mut self, id: ObjectId) {
        if !(self.files.program.locks.0.is_empty() && self.files.shared.state.locks.0.is_empty())
            && self.objects.get(id).is_ok_and(|open| open.flags & O_PATH == 0)
        {
            let target = self.lock_target(id);
            let owner = LockOwner::Process(self.caller.process.id());
            self.drop_locks(|held| (held.target, held.owner) == (target, owner));
        }
    }

    pub(super) fn drop_locks_of_object(&mut self, id: ObjectId) {
        self.drop_locks(|held| [LockOwner::OpenFile(id), LockOwner::Flock(id)].contains(&held.owner));
    }

    fn lock_file(&mut self, fd: i32, operation: FlockOperation) -> CallResult {
        let kind = match operation.bits() & !LOCK_NB {
            _ if operation.has(LOCK_MAND) => return Ok(0),
            LOCK_SH => LockType::F_RDLCK,
            LOCK_EX => LockType::F_WRLCK,
            LOCK_UN => LockType::F_UNLCK,
            _ => return Err(Errno(EINVAL)),
        };
        let id = self.caller.object_id(fd)?;
        let (target, owner) = (self.lock_target(id), LockOwner::Flock(id));
        // A conversion is not atomic: the old lock is gone even if the new one is not granted.
        self.drop_locks(|held| held.owner == owner && held.kind != kind);
        self.acquire_lock(
            FileLock { target, node: self.node.setup.node, owner, kind, bytes: 0..UNBOUNDED },
            !operation.has(LOCK_NB),
        )
    }

    /// Returns the range of a `struct flock`.
    fn locked_bytes(&mut self, id: ObjectId, request: &flock) -> CallResult<Range<u64>> {
        let flock { l_start: start, l_len: length, .. } = *request;
        let base = match LockOrigin::decode(request.l_whence as usize)? {
            LockOrigin::SEEK_SET => 0,
            LockOrigin::SEEK_CUR => self.open_inode(id).map_or(0, |open| open.position),
            LockOrigin::SEEK_END => self.files.inode_of_object(id).map_or(0, |inode| self.files.size(inode)),
        };
        let start = start.checked_add(base as i64).ok_or(Errno(EOVERFLOW))?;
        let start = u64::try_from(start).map_err(|_| Errno(EINVAL))?;
        match start.checked_add_signed(length).ok_or(Errno(EINVAL))? {
            _ if length == 0 => Ok(start..UNBOUNDED),
            end if end > UNBOUNDED => Err(Errno(EOVERFLOW)),
            end => Ok(start.min(end)..start.max(end)),
        }
    }

    /// Implements the six commands of `fcntl` that take a `struct flock`.
    pub(in crate::kernel) fn lock_record(
        &mut self,
        id: ObjectId,
        command: i32,
        address: usize,
    ) -> CallResult {
        let request: flock = self.caller.get(address)?;
        let kind = LockType::decode(request.l_type as usize)?;
        let owner = match command {
            F_GETLK | F_SETLK | F_SETLKW => LockOwner::Process(self.caller.process.id()),
            _ if request.l_pid != 0 => return Err(Errno(EINVAL)),
            _ => LockOwner::OpenFile(id),
        };
        let lock = FileLock {
            target: self.lock_target(id),
            node: self.node.setup.node,
            owner,
            kind,
            bytes: self.locked_bytes(id, &request)?,
        };
        match (command, kind, self.objects.get(id)?.flags & O_ACCMODE) {
            (F_GETLK, LockType::F_UNLCK, _) => Err(Errno(EINVAL)),
            (F_GETLK | F_OFD_GETLK, ..) => self.test_lock(&lock, address),
            (_, LockType::F_RDLCK, O_WRONLY) | (_, LockType::F_WRLCK, O_RDONLY) => Err(Errno(EBADF)),
            _ => self.acquire_lock(lock, matches!(command, F_SETLKW | F_OFD_SETLKW)),
        }
    }

    fn test_lock(&mut self, lock: &FileLock, to: usize) -> CallResult {
        let found = self.lock_table(lock.target.is_shared()).first(|held| match lock.kind {
            LockType::F_UNLCK => held.has_owner_of(lock) && held.overlaps(lock),
            _ => held.conflicts_with(lock),
        });
        let Some(FileLock { node, owner, kind, bytes, .. }) = found else {
            return self.caller.put_value(to, F_UNLCK as u16).map(|()| 0);
        };
        let length = if bytes.end == UNBOUNDED { 0 } else { bytes.end - bytes.start };
        let process = match owner {
            LockOwner::Process(id) if node == lock.node => id,
            // A process of another container has no id in this one.
            LockOwner::Process(_) => 0,
            _ => -1,
        };
        self.caller.put_struct(to, |to: &mut flock| {
            to.l_type = kind as i16;
            to.l_start = bytes.start as i64;
            to.l_len = length as i64;
            to.l_pid = process;
        })?;
        Ok(0)
    }
}
