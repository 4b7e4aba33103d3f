//! Counters of what went wrong, by effect: a fault that had no effect is not counted.

use std::collections::BTreeMap;

macro_rules! effects {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// Everything that the world counts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Effect { $($(#[$doc])* $variant,)* }

        impl Effect {
            /// Every effect, in order.
            pub const ALL: &'static [Effect] = &[$(Effect::$variant,)*];

            /// The counter's name in the summary.
            pub const fn name(self) -> &'static str {
                match self { $(Effect::$variant => $name,)* }
            }
        }
    };
}

effects! {
    /// A running process crashed; its kernel kept running.
    Crash = "crash",
    /// A node lost its power.
    PowerLoss = "power-loss",
    /// A crash fell within a turn and prevented some of its outputs.
    OutputsCut = "outputs-cut",
    /// A process halted itself.
    Halted = "halted",
    /// A restarted node took its first turn.
    Recovery = "recovery",
    /// A restarted node crashed before it had sent anything.
    CrashInRecovery = "crash-in-recovery",
    /// A message or a stream's bytes met a cut link.
    PartitionStopped = "partition-stopped-message",
    /// A message was lost.
    Lost = "lost",
    /// A second copy of a message reached a process.
    Duplicated = "duplicated",
    /// A message reached a process after one that was sent later on the same link.
    Reordered = "reordered",
    /// A damaged message reached a process.
    Corrupted = "corrupted",
    /// A message took longer than the ordinary maximum.
    Late = "late",
    /// A message waited for the link's bandwidth.
    Throttled = "throttled",
    /// A message was held by a clogged link.
    Clogged = "clogged",
    /// A message of a starved kind was lost.
    Starved = "starved",
    /// A message reached a node that was down.
    ArrivedAtDead = "arrived-at-dead-node",
    /// An input waited for a paused node.
    Paused = "paused",
    /// A turn's outputs took effect late, because the node was slow.
    Slowed = "slowed",
    /// A turn read a wall clock that had stepped.
    ClockStep = "clock-step",
    /// A turn read a clock whose rate had been changed.
    Drift = "drift",
    /// A turn read a frozen clock.
    Freeze = "freeze",
    /// A turn ran with a clock reading from before a pause.
    StaleSample = "stale-sample",
    /// Only a part of a submission's units survived a power loss.
    Torn = "torn",
    /// A completed write was lost, wholly or partly, because nothing had made it durable.
    UnsyncedLost = "unsynced-lost",
    /// A write whose operation had not completed was lost wholly in a power loss.
    InFlightLost = "in-flight-lost",
    /// A write of a former incarnation landed after the restart.
    LateLanding = "late-landing",
    /// A write in flight was lost when its process crashed.
    Vanished = "vanished-write",
    /// A storage step stalled.
    Stalled = "stalled",
    /// A step of a storage operation did not happen, because the device hangs.
    Hung = "hung",
    /// A client's connection broke.
    ConnectionBroken = "connection-broken",
    /// Only some words of a one-sided write were visible for a while.
    RemoteTorn = "remote-torn",
    /// A one-sided write reached memory that it did not make durable.
    RemoteVolatile = "remote-volatile",
    /// A one-sided write named a region that was not granted to its node, or not any more.
    RemoteRefused = "remote-refused",
    /// A one-sided write failed, and nothing of it was applied.
    RemoteFailedUnapplied = "remote-failed-unapplied",
    /// A one-sided write failed after some of its words had arrived.
    RemoteFailedPartly = "remote-failed-partly",
    /// A one-sided write failed although all of it was applied.
    RemoteFailedApplied = "remote-failed-applied",
    /// A one-sided write found no receive with which to wake the owner's process.
    ReceivesExhausted = "receives-exhausted",
    /// A write cleared a poisoned page of NVM through the driver.
    PoisonCleared = "poison-cleared",
    /// A process died because it accessed a page of NVM that was poisoned after its start.
    BusError = "bus-error",
    /// A barrier failed.
    FailedSync = "failed-sync",
    /// A write failed.
    WriteError = "write-error",
    /// A write found the device full.
    DiskFull = "disk-full",
    /// A read failed: a bad sector, a poisoned page, or a transient error.
    ReadError = "read-error",
    /// Lasting damage struck a device: rot, unreadable blocks, or a misdirected or lost write.
    Damaged = "damaged",
    /// A read covered a block whose bits had rotted.
    RotRead = "rot-read",
    /// A read covered a block that a misdirected write had left wrong, at either place.
    MisdirectedRead = "misdirected-read",
    /// A read covered a block that a lost write should have overwritten.
    StaleRead = "stale-read",
    /// A node lost its devices.
    DeviceLost = "device-lost",
    /// The atlas did not allow a damage to strike.
    DamageSpared = "damage-spared",
    /// A crash fell between two stores, flushes or fences of a submission to NVM.
    StoresCut = "stores-cut",
}

/// The counters.
#[derive(Clone, Debug)]
pub(crate) struct EffectCounters([u64; Effect::ALL.len()]);

impl EffectCounters {
    pub(crate) fn new() -> Self {
        EffectCounters([0; Effect::ALL.len()])
    }

    #[inline]
    pub(crate) fn count(&mut self, effect: Effect) {
        self.0[effect as usize] += 1;
    }

    #[inline]
    pub(crate) fn of(&self, effect: Effect) -> u64 {
        self.0[effect as usize]
    }

    /// The effects that occurred, with their counts.
    pub(crate) fn seen(&self) -> BTreeMap<&'static str, u64> {
        Effect::ALL.iter().map(|&effect| (effect.name(), self.of(effect))).filter(|&(_, n)| n > 0).collect()
    }
}
