//! What clients, operators and peers may expect of a replica. Their retries hide a missing response from the oracles, so
//! each is required in the turn in which it becomes possible.
//!
//! These rules look at every turn, so `everything` applies them in only some of its runs.

mod device;
mod operator;
mod reads;
mod requests;
mod roles;
mod snapshots;
mod turn;

use super::exchange::TurnMessages;
use super::timers::TimerAudit;
use super::{AuditedTurn, RoleAudits};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::ReplicaStatus;
use seedfast_core::{Input, Output};
use turn::DutyTurn;

/// The duties of one incarnation.
#[derive(Default)]
pub(super) struct DutyAudit {
    before: Option<ReplicaStatus>,
    device: device::DeviceDuties,
    snapshots: snapshots::SnapshotDuties,
    requests: requests::RequestDuties,
}

impl DutyAudit {
    pub(super) fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        outputs: &[Output],
        messages: &TurnMessages,
        timers: &TimerAudit,
        roles: &RoleAudits,
    ) -> Verdict {
        let (replica, now, after) = (turn.replica, turn.now, turn.status());
        let before = self.before.replace(after).unwrap_or(after);
        let turn = &DutyTurn {
            now: now.monotonic,
            me: turn.me,
            config: turn.config,
            members: replica.members().unwrap_or(turn.members),
            ends_configuration: turn.ends_configuration(),
            input: turn.input,
            outputs,
            messages,
            before: &before,
            after: &after,
            timers,
            roles,
            replica: turn,
        };
        self.device.judge(turn)?;
        self.requests.judge(turn)?;
        self.snapshots.judge(turn)?;
        operator::judge(turn)?;
        roles::judge(turn, self.requests.is_idle())
    }

    /// Judges a turn before the journal is read. A client should try another node at once.
    pub(super) fn judge_startup(input: &Input, outputs: &[Output]) -> Verdict {
        let is_request = matches!(input, Input::Request { .. } | Input::Control(_));
        require!(
            "I31",
            "startup-response",
            !is_request || matches!(outputs, [Output::Respond { .. }]),
            "a request is not refused while the journal is read"
        );
        Ok(())
    }
}
