//! What a replica has to do, and how soon. Timeouts, retries and fallbacks hide the absence of almost any feature from
//! clients: a cluster without leases, rings or snapshots still serves them. So each duty is judged in the turn in which it
//! falls due (I31, I42), and work without a cause is a violation too (I43).
//!
//! These rules look at every turn, so `everything` applies them in only some of its runs.

mod device;
mod reads;
mod requests;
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
    before: Option<(ReplicaStatus, TimerAudit)>,
    device: device::DeviceActivity,
    roles: RoleDuties,
}

#[derive(Default)]
struct RoleDuties {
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
        let (before, timers_before) =
            self.before.replace((after, *timers)).unwrap_or((after, TimerAudit::default()));
        self.device.update(now.monotonic, turn.input, outputs);
        self.roles.judge(&DutyTurn {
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
            timers_before: &timers_before,
            timers,
            device: &self.device,
            roles,
            replica: &(replica, now),
        })
    }

    /// Judges a turn before the journal is read. A client should try another node at once.
    pub(super) fn judge_startup(input: &Input, outputs: &[Output]) -> Verdict {
        let is_request = matches!(input, Input::Request { .. } | Input::Control(_));
        require!(
            "I31",
            !is_request || matches!(outputs, [Output::Respond { .. }]),
            "a request is not refused while the journal is read"
        );
        Ok(())
    }
}

impl RoleDuties {
    fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        self.requests.judge(turn)
    }
}
