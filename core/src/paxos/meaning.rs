//! A command is applied under the version in force at its slot, by whichever build applies it (I38).
//!
//! Releases up to 0.1.2 logged commands that they could not decode, and applied every logged command that they could.
//! A command in their logs that needs a later version than that of its slot is therefore one of two kinds:
//!
//! 1. Its leader did not know it, and its client got an error.
//! 2. Its leader had proposed the later version in an earlier slot, which was decided otherwise. It was executed.
//!
//! The settings that next raise the version tell them apart. If they are [strict](GroupSettings::is_strict),
//! or until there are any, no leader of those releases has served under the later version, and the command stays
//! refused. Otherwise one has, from a state that has the command's effect unless a snapshot had covered it.
//!
//! Release 0.1.2 also executed a command of the first kind, when it started from such a log or got the command from a
//! peer. A journal [shows](EarlierReplays) that an earlier release restarted, or that another leader accepted commands
//! afterwards, but not which release that was.

use super::Slot;
use super::acceptor::Acceptor;
use super::batch::{BatchCommands, largest_payload};
use super::config::Config;
use super::ended::HaltReason;
use super::leader::Leader;
use super::service::Service;
use super::storage::ID;
use super::versions::{FIRST_VERSION, GroupSettings, NEWEST_VERSION};
use crate::client::{Request, Status, Verb};
use crate::journal::{Record, RecordKind};
use crate::machine::{ChunkedMachine, CommandSupport};
use crate::outbox::Outbox;
use crate::time::WallTime;
use alloc::vec::Vec;

/// The newest version of releases 0.1.2 and 0.1.3. Under it they passed every logged command to the machine, whatever
/// version it needed, so all later builds have to. Release 0.1.4 did the same under version 4.
const LAST_AMBIGUOUS_VERSION: usize = 3;

/// Returns the incarnation with which a replica writes, if it needs at least `lowest`. Releases up to 0.1.2 count in
/// steps of one, so a round number marks a run that kept refused commands refused.
pub(crate) fn strict_incarnation(lowest: u32) -> u32 {
    // Two million restarts must not use up the numbers.
    if lowest < 1 << 31 { lowest.next_multiple_of(1_000) } else { lowest }
}

/// Finds the slots that release 0.1.2 may have executed, with an effect on what clients wrote afterwards.
#[derive(Default)]
pub(crate) struct EarlierReplays {
    incarnation: u32,
    logged_below: Slot,
    /// The end of the log when an earlier release last started from it.
    restarted_at: Slot,
    /// The slots without commands, among which is the first one of every leader.
    barriers: Vec<Slot>,
    last_command: Slot,
}

impl EarlierReplays {
    /// Takes the next record of the journal.
    pub(crate) fn note(&mut self, record: &Record<'_>) {
        let is_restart = core::mem::replace(&mut self.incarnation, record.incarnation) != record.incarnation;
        let is_earlier_release = strict_incarnation(record.incarnation) != record.incarnation;
        if is_restart && is_earlier_release {
            self.restarted_at = self.logged_below;
        }
        if !matches!(record.kind, RecordKind::Vote | RecordKind::Learned) {
            return;
        }
        let slot = Slot(record.slot);
        self.logged_below = self.logged_below.max(slot.next());
        // A founder that has never been restarted runs the release that founded the cluster. If that were 0.1.2, no
        // leader would have refused a command after logging it.
        let is_founding_run = record.incarnation == 1 && record.epoch == 0;
        if is_earlier_release && !is_founding_run {
            match BatchCommands::of(record.payload.get(ID..).unwrap_or_default()).map(|mut all| all.next()) {
                Ok(None) => self.barriers.push(slot),
                Ok(Some(_)) => self.last_command = self.last_command.max(slot),
                // A repeated vote only names its value.
                Err(_) => {}
            }
        }
    }

    /// Returns the slot below which they lie.
    pub(crate) fn below(&self) -> Slot {
        let served = self.barriers.iter().copied().filter(|barrier| *barrier < self.last_command);
        served.fold(self.restarted_at, Slot::max)
    }
}

/// Decides which commands of the log reach the state machine.
pub(crate) struct CommandGate {
    /// The version in force at the next slot.
    pub(crate) version: u8,
    /// For each ambiguous version that is not in force yet, the first slot with a command that needs it.
    refused: [Option<Slot>; LAST_AMBIGUOUS_VERSION + 1],
    /// Whether the snapshot that the state began with may have lost its settings.
    pub(crate) may_lack_settings: bool,
    /// Why the state must not be used any more.
    halt: Option<HaltReason>,
}

impl CommandGate {
    /// Creates the gate of a state with these settings.
    pub(crate) fn new(settings: Option<&GroupSettings>) -> Self {
        let version = settings.map_or(FIRST_VERSION, |settings| settings.version);
        CommandGate { version, refused: [None; _], may_lack_settings: false, halt: None }
    }

    /// Applies or refuses a command of `slot`, and appends the reply.
    #[inline(always)]
    pub(crate) fn apply(
        &mut self,
        machine: &mut impl ChunkedMachine,
        (slot, time): (Slot, WallTime),
        command: &[u8],
        reply: &mut Vec<u8>,
    ) {
        if usize::from(self.version) < LAST_AMBIGUOUS_VERSION
            && let Some(needed) = missing_version(machine, command, self.version)
        {
            if let Some(first) = self.refused.get_mut(usize::from(needed)) {
                first.get_or_insert(slot);
            }
            return machine.refusal(reply);
        }
        match machine.support_of(command) {
            CommandSupport::Enabled => machine.apply(time, command, reply),
            CommandSupport::Disabled => machine.refusal(reply),
            CommandSupport::NeedsNewerBuild => self.halt = Some(HaltReason::NewerCommand(slot)),
        }
    }

    /// Settles the refused commands that `decided` would have allowed.
    pub(crate) fn settle(&mut self, decided: &GroupSettings) {
        let allowed = self.refused.iter_mut().take(usize::from(decided.version) + 1);
        if let Some(slot) = allowed.filter_map(Option::take).min().filter(|_| !decided.is_strict) {
            self.halt = Some(HaltReason::AmbiguousCommand(slot));
        }
    }

    /// Checks that the state may be used after a slot. An earlier release may have `replayed` the log up to some slot.
    ///
    /// # Errors
    /// Why it may not.
    #[inline]
    pub(crate) fn check(
        &mut self,
        machine: &impl ChunkedMachine,
        config: &Config,
        replayed: Slot,
    ) -> Result<(), HaltReason> {
        if let Some(slot) = self.first_refused() {
            let may_have_been_executed = match self.version == FIRST_VERSION && machine.is_legacy() {
                // Only with this configuration did release 0.1.2 serve a group of 0.1.0 without writing settings.
                true => config.least_version == FIRST_VERSION,
                false => slot < replayed,
            };
            if may_have_been_executed {
                return Err(HaltReason::AmbiguousCommand(slot));
            }
        }
        self.halt.take().map_or(Ok(()), Err)
    }

    /// Checks that the state may be used after all slots that are known to be decided, which include a restored history.
    ///
    /// # Errors
    /// A command was refused that the cluster which was backed up may have executed.
    #[inline]
    pub(crate) fn check_history(&self) -> Result<(), HaltReason> {
        if self.may_lack_settings
            && self.version == FIRST_VERSION
            && let Some(slot) = self.first_refused()
        {
            return Err(HaltReason::AmbiguousCommand(slot));
        }
        Ok(())
    }

    /// The first slot with a refused command that is not settled.
    #[inline]
    pub(crate) fn first_refused(&self) -> Option<Slot> {
        self.refused.iter().flatten().min().copied()
    }
}

/// Checks that a leader may propose a request.
///
/// # Errors
/// The status and the reply for one that must not enter the log.
#[inline(always)]
pub(crate) fn admit(
    service: &Service<impl ChunkedMachine>,
    leader: &Leader,
    acceptor: &Acceptor,
    request: &Request<'_>,
    out: &mut Outbox,
) -> Result<(), (Status, Vec<u8>)> {
    let (machine, mut reply) = (&service.machine, Vec::new());
    // Only this leader evaluates a query in the log, but any later build may apply a command.
    if !matches!(request.verb, Verb::Command | Verb::Once) {
        return Ok(());
    }
    if !machine.can_decode(request.payload) {
        out.sometimes(true, "command-unknown");
        if request.payload.len() > largest_payload(acceptor.config.batch_bytes) {
            return Err((Status::Malformed, reply));
        }
        // Clients get the same response as from the releases that logged such a command.
        machine.refusal(&mut reply);
        return Err((Status::Done, reply));
    }
    // Settings that are only proposed do not count: they may be lost while a later slot is decided.
    if missing_version(machine, request.payload, service.version()).is_some()
        || machine.support_of(request.payload) != CommandSupport::Enabled
    {
        out.sometimes(true, "command-too-new");
        // The upgrade may be among the slots of earlier leaders.
        let status = if leader.has_caught_up(acceptor) { Status::Unsupported } else { Status::Overloaded };
        return Err((status, reply));
    }
    Ok(())
}

/// Returns the version that a command needs, if that is later than `version`.
#[inline(always)]
fn missing_version(machine: &impl ChunkedMachine, command: &[u8], version: u8) -> Option<u8> {
    // No command is decoded for this in a group that has finished its upgrade.
    (version < NEWEST_VERSION).then(|| machine.version_of(command)).filter(|needed| *needed > version)
}
