//! Policies, priorities, affinities and barriers. Sources: `sched(7)`, `getpriority(2)`, `membarrier(2)`.
//!
//! The attributes are checked, stored and inherited, as for a program with `CAP_SYS_NICE`. They do not restrict the order
//! of threads, because computation takes no time and so no thread ever waits for a processor.

use super::ThreadTable;
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, CallArgument, Dependent, Signed, Unsigned, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::processes::ProcessFamily;
use libc::*;
use std::ops::RangeInclusive;

/// The mask of a node's two processors, and its length in bytes.
const PROCESSORS: u8 = 0b11;
const MASK: usize = 8;
/// The time slices of `SCHED_RR` and of the fair policies, in nanoseconds.
const ROUND_ROBIN_SLICE: i64 = 100_000_000;
const FAIR_SLICE: i64 = 4_000_000;
/// The commands of `membarrier` that are offered: all but those for restartable sequences.
const BARRIERS: i64 = 0x7f;
const MEMBARRIER_CMD_GET_REGISTRATIONS: i32 = 1 << 9;
const IOPRIO_WHO_PROCESS: i32 = 1;

choices! {
    enum SchedulingPolicy {
        modelled: [SCHED_OTHER, SCHED_FIFO, SCHED_RR, SCHED_BATCH, SCHED_IDLE],
        refused: [SCHED_DEADLINE],
        otherwise: EINVAL,
    }
    enum PriorityScope { modelled: [PRIO_PROCESS, PRIO_PGRP, PRIO_USER], otherwise: EINVAL }
    enum IoPriorityScope { modelled: [IOPRIO_WHO_PROCESS] }
    enum BarrierCommand {
        modelled: [
            MEMBARRIER_CMD_QUERY, MEMBARRIER_CMD_GLOBAL, MEMBARRIER_CMD_GLOBAL_EXPEDITED,
            MEMBARRIER_CMD_REGISTER_GLOBAL_EXPEDITED, MEMBARRIER_CMD_PRIVATE_EXPEDITED,
            MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED, MEMBARRIER_CMD_PRIVATE_EXPEDITED_SYNC_CORE,
            MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED_SYNC_CORE,
        ],
        refused: [
            MEMBARRIER_CMD_PRIVATE_EXPEDITED_RSEQ, MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED_RSEQ,
            MEMBARRIER_CMD_GET_REGISTRATIONS,
        ],
        otherwise: EINVAL,
    }
}

flags! {
    struct PolicyFlags { modelled: [SCHED_RESET_ON_FORK] }
    struct BarrierFlags { modelled: [], otherwise: EINVAL }
}

calls! { |kernel, thread|
    SYS_sched_yield() => kernel.give_way();
    /// A node has two processors.
    SYS_sched_getaffinity(id: Signed, length: Unsigned, to: Address) => {
        if length == 0 || !(length as usize).is_multiple_of(MASK) {
            return Err(Errno(EINVAL));
        }
        let affinity = kernel.family().scheduling(thread, id)?.affinity;
        kernel.caller.put_value(to, u64::from(affinity)).map(|()| MASK as i64)
    };
    SYS_sched_setaffinity(id: Signed, length: Unsigned, from: Address) => {
        let affinity = kernel.caller.bytes(from, length.min(8) as usize)?.first().map_or(0, |mask| mask & PROCESSORS);
        kernel.family().scheduling(thread, id)?;
        if affinity == 0 {
            return Err(Errno(EINVAL));
        }
        kernel.family().change_scheduling(thread, id, |own| own.affinity = affinity)
    };
    SYS_getcpu(processor: Address, node: Address) => {
        let own = kernel.caller.process.threads.get(thread).scheduling.processor(thread);
        let mut wanted = [(processor, own), (node, 0)].into_iter().filter(|(to, _)| *to != 0);
        wanted.try_for_each(|(to, value)| kernel.caller.put_value(to, value)).map(|()| 0)
    };
    /// Policies and priorities are stored and inherited, and do not restrict the order of threads.
    SYS_sched_setscheduler(id: Signed, word: Dependent, from: Address) with [SchedulingPolicy, PolicyFlags] => {
        let flags = word & SCHED_RESET_ON_FORK as usize;
        kernel.family().set_policy(thread, id, (SchedulingPolicy::decode(word ^ flags)?, PolicyFlags::decode(flags)?), from)
    };
    SYS_sched_getscheduler(id: Signed) => {
        let (policy, flags) = kernel.family().checked_scheduling(thread, id)?.policy;
        Ok((policy as i32 | flags.bits()).into())
    };
    SYS_sched_setparam(id: Signed, from: Address) => {
        let policy = kernel.family().checked_scheduling(thread, id)?.policy;
        kernel.family().set_policy(thread, id, policy, from)
    };
    SYS_sched_getparam(id: Signed, to: Address) => {
        let priority = kernel.family().checked_scheduling(thread, id)?.priority;
        if to == 0 { Err(Errno(EINVAL)) } else { kernel.caller.put_value(to, priority).map(|()| 0) }
    };
    SYS_sched_get_priority_min(policy: SchedulingPolicy) => Ok((*policy.priorities().start()).into());
    SYS_sched_get_priority_max(policy: SchedulingPolicy) => Ok((*policy.priorities().end()).into());
    SYS_sched_rr_get_interval(id: Signed, to: Address) => {
        let nanos = match kernel.family().checked_scheduling(thread, id)?.policy.0 {
            SchedulingPolicy::SCHED_FIFO => 0,
            SchedulingPolicy::SCHED_RR => ROUND_ROBIN_SLICE,
            _ => FAIR_SLICE,
        };
        kernel.caller.put_value(to, timespec { tv_sec: 0, tv_nsec: nanos }).map(|()| 0)
    };
    SYS_getpriority(scope: PriorityScope, id: Signed) =>
        kernel.family().for_scope(scope, id, |family, id| Ok(20 - i64::from(family.scheduling(thread, id)?.nice)));
    SYS_setpriority(scope: PriorityScope, id: Signed, nice: Signed) => {
        let nice = nice.clamp(-20, 19);
        kernel.family().for_scope(scope, id, |family, id| family.change_scheduling(thread, id, |own| own.nice = nice))
    };
    SYS_ioprio_get(_: IoPriorityScope, id: Signed) => Ok(kernel.family().scheduling(thread, id)?.io_priority.into());
    /// The disk has no scheduler that would use it.
    SYS_ioprio_set(_: IoPriorityScope, id: Signed, priority: Unsigned) => {
        let (class, level) = (priority as u16 >> 13, priority & 7);
        if !matches!((class, level), (0, 0) | (1..=3, _)) {
            return Err(Errno(EINVAL));
        }
        kernel.family().change_scheduling(thread, id, |own| own.io_priority = priority as u16)
    };
    SYS_membarrier(command: BarrierCommand, _: BarrierFlags) => kernel.caller.process.threads.memory_barrier(command);
    /// Fails with `ENOSYS`, as on a kernel that is built without it.
    SYS_rseq() => Err(Errno(ENOSYS));
}

impl SchedulingPolicy {
    fn priorities(self) -> RangeInclusive<u32> {
        if matches!(self, Self::SCHED_FIFO | Self::SCHED_RR) { 1..=99 } else { 0..=0 }
    }
}

/// What a thread has asked of the scheduler.
#[derive(Clone, Copy)]
pub(in crate::kernel) struct SchedulingAttributes {
    policy: (SchedulingPolicy, PolicyFlags),
    priority: u32,
    nice: i32,
    io_priority: u16,
    affinity: u8,
}

impl Default for SchedulingAttributes {
    fn default() -> Self {
        let policy = (SchedulingPolicy::SCHED_OTHER, PolicyFlags::default());
        SchedulingAttributes { policy, priority: 0, nice: 0, io_priority: 0, affinity: PROCESSORS }
    }
}

impl SchedulingAttributes {
    pub(in crate::kernel) fn affinity(self) -> u8 {
        self.affinity
    }

    /// Returns the processor on which the thread with this number runs.
    pub(in crate::kernel) fn processor(self, thread: usize) -> u32 {
        match self.affinity {
            PROCESSORS => thread as u32 % PROCESSORS.count_ones(),
            pinned => pinned.trailing_zeros(),
        }
    }

    /// Returns `priority`, `nice`, `rt_priority` and `policy` of `proc_pid_stat(5)`.
    pub(in crate::kernel) fn priorities(self) -> [i32; 4] {
        let real_time = self.priority as i32;
        [
            if real_time > 0 { -1 - real_time } else { 20 + self.nice },
            self.nice,
            real_time,
            self.policy.0 as i32,
        ]
    }

    /// Returns the attributes with which a child of this thread begins.
    pub(super) fn inherited(self) -> Self {
        match (self.policy.1.has(SCHED_RESET_ON_FORK), self.priority) {
            (false, _) => self,
            (true, 0) => {
                Self { policy: (self.policy.0, PolicyFlags::default()), nice: self.nice.max(0), ..self }
            }
            (true, _) => Self { affinity: self.affinity, io_priority: self.io_priority, ..Self::default() },
        }
    }
}

impl ProcessFamily<'_> {
    /// Returns the attributes of a thread of any process, where 0 stands for the caller. A zombie and the supervisor
    /// have none.
    fn find_scheduling(&mut self, caller: usize, id: i32) -> CallResult<Option<&mut SchedulingAttributes>> {
        let process = self.named_process(id)?.own;
        Ok(self
            .get(process)
            .and_then(|process| process.threads.chosen(caller, id).ok())
            .map(|record| &mut record.scheduling))
    }

    fn scheduling(&mut self, caller: usize, id: i32) -> CallResult<SchedulingAttributes> {
        Ok(self.find_scheduling(caller, id)?.copied().unwrap_or_default())
    }

    fn change_scheduling(
        &mut self,
        caller: usize,
        id: i32,
        change: impl FnOnce(&mut SchedulingAttributes),
    ) -> CallResult {
        if self.table.is_supervisor(id) {
            return Err(Errno(EPERM));
        }
        if let Some(own) = self.find_scheduling(caller, id)? {
            change(own);
        }
        Ok(0)
    }

    /// Like [`Self::scheduling`], for the calls to which a negative id is invalid.
    fn checked_scheduling(&mut self, caller: usize, id: i32) -> CallResult<SchedulingAttributes> {
        if id < 0 { Err(Errno(EINVAL)) } else { self.scheduling(caller, id) }
    }

    fn set_policy(
        &mut self,
        caller: usize,
        id: i32,
        policy: (SchedulingPolicy, PolicyFlags),
        from: usize,
    ) -> CallResult {
        let priority = if from == 0 { Err(Errno(EINVAL)) } else { self.caller.get_u32(from) }?;
        self.checked_scheduling(caller, id)?;
        if !policy.0.priorities().contains(&priority) {
            return Err(Errno(EINVAL));
        }
        self.change_scheduling(caller, id, |own| {
            own.policy = policy;
            own.priority = priority;
        })
    }

    /// Calls `action` with the id of each selected thread, and returns the highest result.
    fn for_scope(
        &mut self,
        scope: PriorityScope,
        id: i32,
        action: impl Fn(&mut Self, i32) -> CallResult,
    ) -> CallResult {
        let group = match scope {
            PriorityScope::PRIO_PROCESS => return action(self, id),
            PriorityScope::PRIO_PGRP => {
                Some(if id == 0 { self.caller.process.attributes.ids.group } else { id })
            }
            PriorityScope::PRIO_USER if id == 0 || id == self.caller.credentials().user.real as i32 => None,
            PriorityScope::PRIO_USER => return Err(Errno(ESRCH)),
        };
        let selected =
            self.members().filter(|process| group.is_none_or(|group| group == process.attributes.ids.group));
        let threads = Vec::from_iter(
            selected.flat_map(|process| process.threads.records_mut()).map(|record| record.id),
        );
        threads.into_iter().flat_map(|thread| action(self, thread)).max().ok_or(Errno(ESRCH))
    }
}

impl ThreadTable {
    /// One thread runs at a time, so memory is always in order and only the registrations remain to be checked.
    fn memory_barrier(&mut self, command: BarrierCommand) -> CallResult {
        let used = &mut self.barrier_commands;
        match command {
            BarrierCommand::MEMBARRIER_CMD_QUERY => Ok(BARRIERS),
            // The next bit is the command that registers for it.
            BarrierCommand::MEMBARRIER_CMD_PRIVATE_EXPEDITED
            | BarrierCommand::MEMBARRIER_CMD_PRIVATE_EXPEDITED_SYNC_CORE
                if *used & (command as u32) << 1 == 0 =>
            {
                Err(Errno(EPERM))
            }
            _ => {
                *used |= command as u32;
                Ok(0)
            }
        }
    }
}
