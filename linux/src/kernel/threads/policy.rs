//! Policies, priorities, affinities and barriers. Sources: `sched(7)`, `getpriority(2)`, `membarrier(2)`.
//!
//! The attributes are checked, stored and inherited, as for a program with `CAP_SYS_NICE`. They do not restrict the order
//! of threads, because computation takes no time and so no thread ever waits for a processor.

use super::ThreadTable;
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::arguments::{Address, CallArgument, Dependent, Signed, Unsigned, choices, flags};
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
        let affinity = kernel.caller.process.threads.chosen(thread, id)?.scheduling.affinity;
        kernel.caller.put_value(to, u64::from(affinity)).map(|()| MASK as i64)
    };
    SYS_sched_setaffinity(id: Signed, length: Unsigned, from: Address) => {
        let affinity = kernel.caller.bytes(from, length.min(1) as usize)?.first().map_or(0, |mask| mask & PROCESSORS);
        let record = kernel.caller.process.threads.chosen(thread, id)?;
        record.scheduling.affinity = (affinity != 0).then_some(affinity).ok_or(Errno(EINVAL))?;
        Ok(0)
    };
    SYS_getcpu(processor: Address, node: Address) => {
        let own = match kernel.caller.process.threads.get(thread).scheduling.affinity {
            PROCESSORS => thread as u32 % PROCESSORS.count_ones(),
            pinned => pinned.trailing_zeros(),
        };
        let mut wanted = [(processor, own), (node, 0)].into_iter().filter(|(to, _)| *to != 0);
        wanted.try_for_each(|(to, value)| kernel.caller.put_value(to, value)).map(|()| 0)
    };
    /// Policies and priorities are stored and inherited, and do not restrict the order of threads.
    SYS_sched_setscheduler(id: Signed, word: Dependent, from: Address) with [SchedulingPolicy, PolicyFlags] => {
        let flags = word & SCHED_RESET_ON_FORK as usize;
        kernel.family().set_policy(thread, id, (SchedulingPolicy::decode(word ^ flags)?, PolicyFlags::decode(flags)?), from)
    };
    SYS_sched_getscheduler(id: Signed) => {
        let (policy, flags) = kernel.family().scheduling(thread, id)?.policy;
        Ok((policy as i32 | flags.bits()).into())
    };
    SYS_sched_setparam(id: Signed, from: Address) => {
        let policy = kernel.family().scheduling(thread, id)?.policy;
        kernel.family().set_policy(thread, id, policy, from)
    };
    SYS_sched_getparam(id: Signed, to: Address) => {
        let priority = kernel.family().scheduling(thread, id)?.priority;
        if to == 0 { Err(Errno(EINVAL)) } else { kernel.caller.put_value(to, priority).map(|()| 0) }
    };
    SYS_sched_get_priority_min(policy: SchedulingPolicy) => Ok((*policy.priorities().start()).into());
    SYS_sched_get_priority_max(policy: SchedulingPolicy) => Ok((*policy.priorities().end()).into());
    SYS_sched_rr_get_interval(id: Signed, to: Address) => {
        let nanos = match kernel.family().scheduling(thread, id)?.policy.0 {
            SchedulingPolicy::SCHED_FIFO => 0,
            SchedulingPolicy::SCHED_RR => ROUND_ROBIN_SLICE,
            _ => FAIR_SLICE,
        };
        kernel.caller.put_value(to, timespec { tv_sec: 0, tv_nsec: nanos }).map(|()| 0)
    };
    SYS_getpriority(scope: PriorityScope, id: Signed) => {
        kernel.family().in_scope(thread, scope, id).map(|own| 20 - i64::from(own.nice)).max().ok_or(Errno(ESRCH))
    };
    SYS_setpriority(scope: PriorityScope, id: Signed, nice: Signed) => {
        let mut result = Err(Errno(ESRCH));
        for own in kernel.family().in_scope(thread, scope, id) {
            (own.nice, result) = (nice.clamp(-20, 19), Ok(0));
        }
        result
    };
    SYS_ioprio_get(_: IoPriorityScope, id: Signed) => Ok(kernel.caller.process.threads.chosen(thread, id)?.scheduling.io_priority.into());
    /// The disk has no scheduler that would use it.
    SYS_ioprio_set(_: IoPriorityScope, id: Signed, priority: Unsigned) => {
        let (class, level) = (priority as u16 >> 13, priority & 7);
        if !matches!((class, level), (0, 0) | (1..=3, _)) {
            return Err(Errno(EINVAL));
        }
        kernel.caller.process.threads.chosen(thread, id)?.scheduling.io_priority = priority as u16;
        Ok(0)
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
pub(super) struct SchedulingAttributes {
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
    fn scheduling(&mut self, caller: usize, id: i32) -> CallResult<&mut SchedulingAttributes> {
        if id < 0 {
            Err(Errno(EINVAL))
        } else {
            Ok(&mut self.caller.process.threads.chosen(caller, id)?.scheduling)
        }
    }

    fn set_policy(
        &mut self,
        caller: usize,
        id: i32,
        policy: (SchedulingPolicy, PolicyFlags),
        from: usize,
    ) -> CallResult {
        let priority = if from == 0 { Err(Errno(EINVAL)) } else { self.caller.get_u32(from) }?;
        let own = self.scheduling(caller, id)?;
        if !policy.0.priorities().contains(&priority) {
            return Err(Errno(EINVAL));
        }
        (own.policy, own.priority) = (policy, priority);
        Ok(0)
    }

    fn in_scope(
        &mut self,
        caller: usize,
        scope: PriorityScope,
        id: i32,
    ) -> impl Iterator<Item = &mut SchedulingAttributes> {
        let (own, group) =
            (self.caller.process.threads.get(caller).id, self.caller.process.attributes.ids.group);
        let running = self.caller.process.threads.records_mut().filter(|record| record.is_running());
        let chosen = running.filter(move |record| match scope {
            PriorityScope::PRIO_PROCESS => record.id == if id == 0 { own } else { id },
            PriorityScope::PRIO_PGRP => id == 0 || id == group,
            PriorityScope::PRIO_USER => id == 0 || id == crate::kernel::USER_ID as i32,
        });
        chosen.map(|record| &mut record.scheduling)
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
