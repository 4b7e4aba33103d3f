//! The course of a run: how long its phases last, how its clients behave, and how it ends.
//!
//! A seed draws these into numbers of its plan, and a scene reads them from there.

use super::full_stack::reconnection_time;
use crate::simulation::statements::{SimulationSpec, nanos};
use seedfast_harness::sampler::{MILLI, SECOND};
use seedfast_harness::{TimerProfile, time_stretch};
use seedfast_sim::{Nanos, Plan, PlanKey};
use std::sync::LazyLock;
use std::time::Duration;

/// The factor by which a long seed is longer.
pub(super) const LONG_FACTOR: u64 = 16;
/// The least default time without progress that is a stall.
const DEFAULT_RECOVERY: Nanos = 10 * SECOND;
/// A correct protocol may need a few of its longest timers to recover, and leave a few requests without a response meanwhile.
pub(super) const TIMEOUTS_PER_RECOVERY: u64 = 5;
/// An election fits into so many main timeouts.
const SETTLING_TIMEOUTS: u64 = 2;
/// Every restart reads the whole log, so a larger device makes seeds slower.
const DEFAULT_DEVICE_SIZE: u64 = 1 << 20;

/// The numbers that shrinking keeps. Lower ones would move all requests, turn founders into spares, or give a correct protocol too little time.
pub(in crate::simulation) static PINNED: LazyLock<[String; 8]> = LazyLock::new(|| {
    use PlanKey::{
        Founders, GraceMillis, LongestTimerMillis, OperationsDivisor, OperationsFactor, SeedTimeoutMillis,
        TimeoutMillis, WorkloadMillis,
    };
    [
        Founders,
        GraceMillis,
        WorkloadMillis,
        OperationsFactor,
        OperationsDivisor,
        TimeoutMillis,
        SeedTimeoutMillis,
        LongestTimerMillis,
    ]
    .map(String::from)
});

/// Gives the plan of an exploration or of a directed test as much time to recover as a seed with these timers has.
///
/// It leaves out `TimeoutMillis`, which marks the plans that seeds draw, and stretches the longest timer instead.
pub(in crate::simulation) fn set_recovery_time(timers: &TimerProfile, plan: &mut Plan) {
    let stretched = DEFAULT_RECOVERY * time_stretch(timers.main()) / TIMEOUTS_PER_RECOVERY;
    plan.set(PlanKey::LongestTimerMillis, timers.longest().max(stretched) / MILLI);
}

/// The course of one run, as its plan gives it.
#[derive(Clone, Copy)]
pub(in crate::simulation) struct RunPhases {
    /// The time over which the operations are spread.
    pub(in crate::simulation) window: Nanos,
    pub(in crate::simulation) operations_factor: u64,
    pub(in crate::simulation) operations_divisor: u64,
    /// The main timeout of the protocol.
    pub(in crate::simulation) timeout: Nanos,
    /// The maximum time without progress once the faults have ended.
    pub(in crate::simulation) recovery: Nanos,
    pub(in crate::simulation) is_full_stack: bool,
    /// The time after the faults that no deadline counts: for connections, backoffs, and the timers of deployed settings.
    pub(in crate::simulation) grace: Nanos,
    pub(in crate::simulation) control: ControlWaits,
    pub(in crate::simulation) device_size: u64,
    pub(in crate::simulation) awaits_failover: bool,
    pub(in crate::simulation) paces_requests: bool,
    pub(in crate::simulation) ending: RunEnding,
}

/// What happens after the heal, beside the final operations.
#[derive(Clone, Copy)]
pub(in crate::simulation) struct RunEnding {
    pub(in crate::simulation) is_idle: bool,
    pub(in crate::simulation) is_steady: bool,
    pub(in crate::simulation) is_early: bool,
}

/// The further times that a control run has. They are zero in any other run.
#[derive(Clone, Copy)]
pub(in crate::simulation) struct ControlWaits {
    /// The further time before the final reads, in a control run for slow settings.
    pub(in crate::simulation) final_wait: Nanos,
    /// The further time for each request after the faults, in a control run for a stall.
    pub(in crate::simulation) patience: Nanos,
}

impl RunPhases {
    pub(in crate::simulation) fn of(spec: &SimulationSpec, plan: &Plan) -> Self {
        let time = |key| plan.get(&key).map(|millis| nanos(Duration::from_millis(millis)));
        let is_set = |key| plan.get(&key).is_some_and(|number| number > 0);
        let usual = nanos(spec.processes.faults.duration);
        let stretched = time(PlanKey::WorkloadMillis);
        let window = stretched.unwrap_or(usual);
        // A shorter one is probably a tick.
        let timeout = time(PlanKey::TimeoutMillis).unwrap_or_default().max(100 * MILLI);
        let longest_wait =
            time(PlanKey::LongestTimerMillis).max(spec.clients.as_ref().map(|clients| clients.timeout));
        let recovery = (DEFAULT_RECOVERY * time_stretch(timeout))
            .max(TIMEOUTS_PER_RECOVERY * longest_wait.unwrap_or_default())
            // A backoff may have doubled throughout the faults.
            .max(2 * stretched.unwrap_or_default());
        let is_declared = spec.assumptions.lasting.is_some();
        // The statement also holds for a bundle that was found without it.
        let may_be_idle = spec.implies_idle_convergence() && !spec.needs_requests_to_converge;
        let is_full_stack = is_set(PlanKey::FullStack);
        let reconnection = if is_full_stack { reconnection_time(window) } else { 0 };
        RunPhases {
            window,
            is_full_stack,
            grace: reconnection + time(PlanKey::GraceMillis).unwrap_or_default() + spec.pins.final_wait,
            control: ControlWaits {
                final_wait: spec.pins.final_wait,
                patience: if spec.pins.is_patient { spec.pins.final_wait } else { 0 },
            },
            operations_factor: plan.get(&PlanKey::OperationsFactor).unwrap_or(1).clamp(1, LONG_FACTOR),
            operations_divisor: plan.get(&PlanKey::OperationsDivisor).unwrap_or(1).clamp(1, LONG_FACTOR),
            timeout,
            recovery: spec.recovery.unwrap_or(recovery),
            // A protocol without checkpoints must not run out of space only because a seed is long.
            device_size: spec
                .device_size
                // No real device is smaller, and deployed settings may rely on that.
                .filter(|size| *size >= DEFAULT_DEVICE_SIZE || !is_set(PlanKey::DeployedSettings))
                .unwrap_or(DEFAULT_DEVICE_SIZE * (window / usual).clamp(1, LONG_FACTOR)),
            awaits_failover: is_set(PlanKey::AwaitsFailover),
            paces_requests: is_set(PlanKey::PacesRequests),
            ending: RunEnding {
                is_idle: may_be_idle && is_set(PlanKey::EndsIdle),
                is_steady: is_declared && is_set(PlanKey::EndsSteady),
                is_early: plan.has(&PlanKey::EndsEarly),
            },
        }
    }

    /// Returns the time without progress after which the run fails. It exceeds `recovery` only in a control run.
    pub(in crate::simulation) fn stall_time(&self) -> Nanos {
        // After an idle ending the clients continue, so slow nodes have to converge a second time.
        let second_wait = if self.ending.is_idle { self.control.final_wait } else { 0 };
        self.recovery + TIMEOUTS_PER_RECOVERY * self.control.patience + second_wait
    }

    /// Returns the time for which a run with an early end continues once nothing waits.
    pub(in crate::simulation) fn settling(&self) -> Nanos {
        SETTLING_TIMEOUTS * self.timeout
    }
}
