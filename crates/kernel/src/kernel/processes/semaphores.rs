//! The semaphores of System V. Sources: `semget(2)`, `semop(2)`, `semctl(2)`.
//!
//! As on Linux, the call that changes a value also completes the calls that wait for it, so that none misses a brief state.

use super::ProcessFamily;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, Dependent, Signed, Unsigned, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::settings::container::FileOwner;
use crate::kernel::threads::ThreadState;
use crate::kernel::{Awaited, CallPhase, CallResult, Kernel};
use crate::platform::{PlainData, sys_plain};
use libc::*;
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// The defaults of `SEMMSL`, `SEMMNI`, `SEMOPM` and `SEMVMX`.
const LARGEST_SET: usize = 32_000;
const MOST_SETS: usize = 32_000;
const MOST_OPERATIONS: u32 = 500;
const HIGHEST_VALUE: i32 = 32_767;

flags! {
    struct SemaphoreFlags {
        modelled: [IPC_CREAT, IPC_EXCL],
        ignored: [S_IRWXU | S_IRWXG | S_IRWXO => "all users have access"],
        otherwise: IGNORED,
    }
}

choices! {
    enum SemaphoreCommand {
        modelled: [IPC_STAT, IPC_RMID, GETVAL, SETVAL, GETALL, SETALL, GETPID, GETNCNT, GETZCNT],
        ignored: [IPC_SET => "all users have access"],
    }
}

calls! { |kernel, thread|
    /// As in a container, semaphores end with the first process of their node.
    SYS_semget(key: Signed, count: Signed, flags: SemaphoreFlags) => kernel.semaphores().find(key, count as usize, flags);
    SYS_semop(id: Signed, from: Address, count: Unsigned) => kernel.semaphores().change(thread, id, from, count, 0);
    SYS_semtimedop(id: Signed, from: Address, count: Unsigned, timeout: Address) =>
        kernel.semaphores().change(thread, id, from, count, timeout);
    SYS_semctl(id: Signed, index: Signed, command: SemaphoreCommand, argument: Dependent) =>
        kernel.semaphores().control(id, index as usize, command, argument);
}

#[derive(Clone, Default)]
struct SemaphoreState {
    value: i32,
    last_process: i32,
    /// What `SEM_UNDO` adds at the end of each process.
    adjustments: BTreeMap<i32, i16>,
}

impl SemaphoreState {
    fn set_by(last_process: i32, value: i32) -> CallResult<Self> {
        let state = SemaphoreState { value, last_process, adjustments: BTreeMap::new() };
        (0..=HIGHEST_VALUE).contains(&value).then_some(state).ok_or(Errno(ERANGE))
    }
}

struct SemaphoreSet {
    key: i32,
    mode: u16,
    owner: FileOwner,
    members: Vec<SemaphoreState>,
    /// Seconds of the wall clock.
    operated_at: i64,
    changed_at: i64,
}

/// One call of `semop`.
struct SemaphoreRequest {
    set: i32,
    process: i32,
    thread: usize,
    operations: Vec<sembuf>,
    /// The index of the operation that had to wait at the last attempt.
    blocked: usize,
}

#[derive(Default)]
pub(in crate::kernel) struct SemaphoreTable {
    sets: BTreeMap<i32, SemaphoreSet>,
    next_id: i32,
    waiters: Vec<SemaphoreRequest>,
}

impl SemaphoreTable {
    fn set(&mut self, id: i32) -> CallResult<&mut SemaphoreSet> {
        self.sets.get_mut(&id).ok_or(Errno(EINVAL))
    }
}

impl SemaphoreRequest {
    /// Applies all operations or none. Returns 0 or the number of an error, unless the call has to wait.
    fn attempt(&mut self, set: &mut SemaphoreSet, now: i64) -> Option<i32> {
        let mut changed = BTreeMap::new();
        for (position, &sembuf { sem_num, sem_op, sem_flg }) in self.operations.iter().enumerate() {
            let (index, flags) = (usize::from(sem_num), i32::from(sem_flg));
            let member = changed.entry(index).or_insert_with(|| set.members[index].clone());
            member.value += i32::from(sem_op);
            member.last_process = self.process;
            if member.value < 0 || (sem_op == 0 && member.value != 0) {
                self.blocked = position;
                return (flags & IPC_NOWAIT != 0).then_some(EAGAIN);
            }
            if member.value > HIGHEST_VALUE {
                return Some(ERANGE);
            }
            if flags & SEM_UNDO != 0 {
                let adjustment = member.adjustments.entry(self.process).or_default();
                let Some(sum) = adjustment.checked_sub(sem_op) else { return Some(ERANGE) };
                *adjustment = sum;
            }
        }
        changed.into_iter().for_each(|(index, member)| set.members[index] = member);
        set.operated_at = now;
        Some(0)
    }
}

impl SemaphoreSet {
    fn describe(&self, status: &mut semid_ds) {
        status.sem_perm.__key = self.key;
        status.sem_perm.uid = self.owner.user;
        status.sem_perm.gid = self.owner.group;
        status.sem_perm.cuid = self.owner.user;
        status.sem_perm.cgid = self.owner.group;
        status.sem_perm.mode = self.mode;
        status.sem_otime = self.operated_at;
        status.sem_ctime = self.changed_at;
        status.sem_nsems = self.members.len() as u64;
    }
}

/// The semaphores of a node, with the processes that wait for them.
pub(super) struct SemaphoreCalls<'a> {
    table: &'a mut SemaphoreTable,
    family: ProcessFamily<'a>,
}

impl Kernel {
    pub(super) fn semaphores(&mut self) -> SemaphoreCalls<'_> {
        let family = ProcessFamily::new(&mut self.caller, &mut self.objects, &mut self.program.processes);
        SemaphoreCalls { table: &mut self.program.semaphores, family }
    }
}

impl SemaphoreCalls<'_> {
    fn wall_seconds(&mut self) -> i64 {
        self.family.caller.wall_clock() / 1_000_000_000
    }

    fn find(&mut self, key: i32, count: usize, flags: SemaphoreFlags) -> CallResult {
        let (changed_at, table) = (self.wall_seconds(), &mut *self.table);
        match table.sets.iter().find(|(_, set)| key != IPC_PRIVATE && set.key == key) {
            _ if count > LARGEST_SET => Err(Errno(EINVAL)),
            Some(_) if flags.has(IPC_CREAT) && flags.has(IPC_EXCL) => Err(Errno(EEXIST)),
            Some((_, set)) if count > set.members.len() => Err(Errno(EINVAL)),
            Some((id, _)) => Ok((*id).into()),
            None if key != IPC_PRIVATE && !flags.has(IPC_CREAT) => Err(Errno(ENOENT)),
            None if count == 0 => Err(Errno(EINVAL)),
            None if table.sets.len() == MOST_SETS => Err(Errno(ENOSPC)),
            None => {
                let owner = self.family.caller.credentials().effective_ids();
                let (mode, members) = (flags.bits() as u16 & 0o777, vec![SemaphoreState::default(); count]);
                table.sets.insert(
                    table.next_id,
                    SemaphoreSet { key, mode, owner, members, operated_at: 0, changed_at },
                );
                table.next_id += 1;
                Ok(i64::from(table.next_id - 1))
            }
        }
    }

    fn get_array<T: PlainData>(&mut self, from: usize, count: usize) -> CallResult<Vec<T>> {
        Ok(self
            .family
            .caller
            .bytes(from, count * size_of::<T>())?
            .chunks(size_of::<T>())
            .map(sys_plain::decode)
            .collect())
    }

    fn change(&mut self, thread: usize, id: i32, from: usize, count: u32, timeout: usize) -> CallResult {
        let timeout = self.family.caller.get_time(timeout)?;
        if self.family.caller.call.phase != CallPhase::Begun {
            self.drop_former_waiters();
            if !(1..=MOST_OPERATIONS).contains(&count) {
                return Err(Errno(if count == 0 { EINVAL } else { E2BIG }));
            }
            let operations: Vec<sembuf> = self.get_array(from, count as usize)?;
            let process = self.family.caller.process.id();
            let (now, set) = (self.wall_seconds(), self.table.set(id)?);
            if operations.iter().any(|operation| usize::from(operation.sem_num) >= set.members.len()) {
                return Err(Errno(EFBIG));
            }
            let mut request = SemaphoreRequest { set: id, process, thread, operations, blocked: 0 };
            match request.attempt(set, now) {
                Some(0) => {
                    self.complete_waiters();
                    return Ok(0);
                }
                Some(error) => return Err(Errno(error)),
                None => self.table.waiters.push(request),
            }
            self.family.caller.call.phase = CallPhase::Begun;
        }
        self.family.caller.wait_at_most(Awaited::Handover, timeout).and(Err(Errno(EAGAIN)))
    }

    /// Removes the requests that a signal, a timeout or the end of their thread has cancelled.
    fn drop_former_waiters(&mut self) {
        let is_queued = |state| {
            matches!(state, ThreadState::Waiting(call, state)
                if [SYS_semop, SYS_semtimedop].contains(&call.number) && state.phase == CallPhase::Begun)
        };
        self.table.waiters.retain(|waiter| {
            let process = self.family.get(waiter.process);
            process.and_then(|process| process.threads.state(waiter.thread).copied()).is_some_and(is_queued)
        });
    }

    fn complete_waiters(&mut self) {
        let now = self.wall_seconds();
        loop {
            let SemaphoreTable { sets, waiters, .. } = &mut *self.table;
            // Those that only wait for zeros go first, since the others would end that state.
            waiters
                .shared_sort_by_key(|waiter| waiter.operations.iter().any(|operation| operation.sem_op != 0));
            let completed = waiters.iter_mut().enumerate().find_map(|(index, waiter)| {
                Some((index, sets.get_mut(&waiter.set).map_or(Some(EIDRM), |set| waiter.attempt(set, now))?))
            });
            let Some((index, error)) = completed else { return };
            let SemaphoreRequest { process, thread, .. } = waiters.remove(index);
            if let Some(process) = self.family.get(process) {
                process.threads.set_state(thread, ThreadState::Ready(-i64::from(error)));
            }
        }
    }

    /// Reverts what the current process, which ends, has done with `SEM_UNDO`.
    pub(super) fn undo(&mut self) {
        let (process, table) = (self.family.caller.process.id(), &mut *self.table);
        if table.sets.is_empty() {
            return;
        }
        table.waiters.retain(|waiter| waiter.process != process);
        for member in table.sets.values_mut().flat_map(|set| &mut set.members) {
            if let Some(adjustment) = member.adjustments.remove(&process).filter(|sum| *sum != 0) {
                member.value = (member.value + i32::from(adjustment)).clamp(0, HIGHEST_VALUE);
                member.last_process = process;
            }
        }
        self.drop_former_waiters();
        self.complete_waiters();
    }

    fn control(&mut self, id: i32, index: usize, command: SemaphoreCommand, argument: usize) -> CallResult {
        use SemaphoreCommand as C;
        self.drop_former_waiters();
        let (process, now, set) = (self.family.caller.process.id(), self.wall_seconds(), self.table.set(id)?);
        let count = set.members.len();
        match command {
            C::GETVAL | C::SETVAL | C::GETPID | C::GETNCNT | C::GETZCNT if index >= count => {
                return Err(Errno(EINVAL));
            }
            C::GETVAL => return Ok(set.members[index].value.into()),
            C::GETPID => return Ok(set.members[index].last_process.into()),
            C::GETNCNT | C::GETZCNT => {
                let waiters = self.table.waiters.iter().filter(|waiter| waiter.set == id);
                let counted = waiters.map(|waiter| waiter.operations[waiter.blocked]).filter(|blocked| {
                    usize::from(blocked.sem_num) == index
                        && (blocked.sem_op == 0) == matches!(command, C::GETZCNT)
                });
                return Ok(counted.count() as i64);
            }
            C::GETALL => {
                let values =
                    Vec::from_iter(set.members.iter().flat_map(|member| (member.value as u16).to_ne_bytes()));
                self.family.caller.put(argument, &values)?;
            }
            C::SETVAL => {
                (set.members[index], set.changed_at) =
                    (SemaphoreState::set_by(process, argument as i32)?, now)
            }
            C::SETALL => {
                let (values, set) = (self.get_array::<u16>(argument, count)?, self.table.set(id)?);
                let members = values.into_iter().map(|value| SemaphoreState::set_by(process, value.into()));
                (set.members, set.changed_at) = (members.collect::<CallResult<_>>()?, now);
            }
            C::IPC_STAT => self.family.caller.put_struct(argument, |status| set.describe(status))?,
            C::IPC_RMID => _ = self.table.sets.remove(&id),
            C::IPC_SET => {}
        }
        self.complete_waiters();
        Ok(0)
    }
}
