//! Starts a complete replica on the contents of a device, with the code that `serve` runs, to find out its initial
//! state. No timer fires and no message is sent.

use super::dry;
use super::medium::{JournalSource, Shielded};
use super::report::StartReport;
use crate::format;
use crate::machine::{ServedMachine, of_store};
use seedfast_core::blocking::BlockingDevice;
use seedfast_core::journal::Metadata;
use seedfast_core::journal::frame::HEADER;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::__private::stores_quarantine;
use seedfast_core::paxos::{Ballot, QuarantineCause, QuotaStatus, Replica, ReplicaStatus};
use seedfast_core::{
    self as core, Incarnation, Input, Instant, Now, Outbox, Output, PeerSet, Process, WallTime,
};
use seedfast_kv::Store;
use std::panic::{self, AssertUnwindSafe, catch_unwind};

/// Bytes of a vote in front of its value: the header of its record and the value's ID.
const SPARE: u64 = HEADER as u64 + 8;

/// Returns the state with which the replica of the journal on `source` would start. The replica runs on a copy in
/// memory.
pub(crate) fn start(source: &dyn JournalSource, metadata: &Metadata, machine: &ServedMachine) -> StartReport {
    let began = quietly(|| {
        let (mut replica, mut status) = OfflineReplica::begin(Shielded::new(source), metadata, machine)?;
        let stored_cause = replica.replica.quarantine();
        // A state that was given up may be the only copy of some writes, so it can be backed up on request (I54).
        if stores_quarantine(metadata.epoch) {
            let bytes = format!("adopt {}", metadata.identity.node.0).into_bytes().into();
            replica
                .process(Input::Control(core::ControlCommand { connection: core::ConnectionId(0), bytes }))?;
            (replica, status) = OfflineReplica::begin(replica.end(), metadata, machine)?;
        }
        let quarantine = replica.replica.quarantine().or(stored_cause);
        Ok(StartReport {
            ready: status.applied == status.decided && quarantine.is_none(),
            quarantine,
            halted: None,
            promised: status.promised.to_string(),
            decided: status.decided.0,
            applied: status.applied.0,
            snapshot: status.snapshot.0,
            amnesiac: status.amnesiac,
            version: replica.replica.version(),
            refused: replica.replica.first_refused_slot().map(|slot| slot.0),
            keys: replica.store(Store::len),
            digest: format!("{:016x}", status.digest),
        })
    });
    let promised = Ballot::ZERO.to_string();
    began.unwrap_or_else(|why| StartReport { halted: Some(why), promised, ..StartReport::default() })
}

impl StartReport {
    /// Whether the journal has a whole state, even one that its replica has given up.
    pub(crate) fn is_complete(&self) -> bool {
        let is_given_up =
            matches!(self.quarantine, Some(QuarantineCause::Outvoted | QuarantineCause::Discarded));
        self.ready || (is_given_up && self.applied == self.decided)
    }

    /// Whether the replica halted at a command that an earlier release may have executed or refused.
    pub(crate) fn is_ambiguous(&self) -> bool {
        self.halted.as_ref().is_some_and(|why| why.contains("the log does not show"))
    }

    /// Whether the replica halted at a version or a snapshot that it does not support. A halt has only a text.
    pub(crate) fn has_unknown_format(&self) -> bool {
        self.halted.as_ref().is_some_and(|why| why.contains("this build does not"))
    }
}

/// Runs `act`, which runs a replica. A panic of the state machine or of a contract is returned as an error.
pub(crate) fn quietly<T>(act: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    // The panic message goes into the report and nowhere else.
    let usual = panic::take_hook();
    panic::set_hook(Box::new(|_| ()));
    let ended = catch_unwind(AssertUnwindSafe(act));
    panic::set_hook(usual);
    ended.unwrap_or_else(|panic| {
        let why = panic.downcast_ref::<String>().cloned();
        let why = why.or_else(|| panic.downcast_ref::<&str>().map(|why| (*why).to_owned()));
        Err(why.unwrap_or_else(|| "a panic without a message".to_owned()))
    })
}

/// A replica that runs on a medium.
pub(crate) struct OfflineReplica<M> {
    replica: Replica<BoxedMachine>,
    medium: M,
    out: Outbox,
}

impl<M: JournalSource + BlockingDevice> OfflineReplica<M> {
    /// Starts the replica whose metadata are on `medium`, and returns it with its initial status.
    ///
    /// # Errors
    /// The reason why it cannot start.
    pub(crate) fn begin(
        medium: M,
        metadata: &Metadata,
        machine: &ServedMachine,
    ) -> Result<(Self, ReplicaStatus), String> {
        let identity = metadata.identity;
        let mut config = format::config(metadata.capacity, identity.group, PeerSet::one(identity.node));
        // A journal that this server did not format may have smaller segments; nothing is proposed here.
        config.batch_bytes =
            config.batch_bytes.min(metadata.layout.segment.saturating_sub(SPARE).max(1) as u32);
        config.log_bytes = config.log_bytes.max(config.batch_bytes.into());
        let mut replica =
            Replica::new(config, machine.initial(metadata.capacity)).map_err(|why| why.to_string())?;
        replica.set_restored(machine.is_restored);
        let start = core::Start {
            incarnation: Incarnation(1),
            entropy: [0; 32],
            cluster: identity.cluster,
            node: identity.node,
            devices: vec![dry::geometry(&medium)],
            queue_depth: 64,
            frame_limit: 16 << 20,
        };
        let mut replica = OfflineReplica { replica, medium, out: Outbox::new(false) };
        let status = replica.process(Input::Start(start))?;
        Ok((replica, status))
    }

    /// Passes `input` to the replica, then the completions of all storage operations that follow from it. Returns the
    /// replica's new status.
    ///
    /// # Errors
    /// The reason why the replica halted.
    pub(crate) fn process(&mut self, input: Input) -> Result<ReplicaStatus, String> {
        self.turn(input)?;
        while let Some((op, result)) = self.medium.complete_next(&mut self.out) {
            self.turn(Input::Completed { op, result })?;
        }
        self.replica
            .status()
            .ok_or_else(|| "it waits for an operation of its device that never completes".to_owned())
    }

    /// Runs a burst with `input`, and discards its outputs except storage operations. A halt is an error.
    fn turn(&mut self, input: Input) -> Result<(), String> {
        let now = Now { monotonic: Instant::from_nanos(1), wall: WallTime(1) };
        self.replica.turn(now, input, &mut self.out);
        self.replica.turn(now, Input::EndOfBurst, &mut self.out);
        let mut result = Ok(());
        self.out.outputs_mut().retain(|output| {
            if let Output::Halt { why } = output {
                result = Err(String::from_utf8_lossy(why).into_owned());
            }
            matches!(output, Output::Submit { .. } | Output::Read { .. })
        });
        result
    }

    /// Returns a statistic of the store, which is zero for any other machine.
    pub(crate) fn store(&self, look: fn(&Store) -> usize) -> usize {
        of_store(self.replica.machine(), look)
    }

    pub(crate) fn quota(&self) -> Option<QuotaStatus> {
        self.replica.quota()
    }

    /// Stops the replica and returns its medium.
    pub(crate) fn end(self) -> M {
        self.medium
    }
}
