//! What a replica has to do, and how soon. Timeouts, retries and fallbacks hide the absence of almost any feature from
//! clients: a cluster without leases, rings or snapshots still serves them. So each duty is judged in the turn in which it
//! falls due (I31, I42), and work without a cause is a violation too (I43).
//!
//! These rules look at every turn, so `everything` applies them in only some of its runs.

mod batches;
mod campaign;
mod copies;
mod device;
mod fetching;
mod learning;
mod operator;
mod pace;
mod reads;
mod region;
mod requests;
mod resignation;
mod snapshots;
mod succession;
mod transitions;
mod turn;
mod votes;

use super::exchange::TurnMessages;
use super::timers::TimerAudit;
use super::{AuditedTurn, RoleAudits};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::ReplicaStatus;
use seedfast_core::{Input, Output};
use turn::DutyTurn;

/// The duties that begin and end with a term.
#[derive(Default)]
struct LeaderDuties {
    batches: batches::BatchDuties,
    copies: copies::CopyDuties,
    pace: pace::PaceDuties,
    resignation: resignation::ResignationDuties,
    transitions: transitions::TransitionDuties,
}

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
    votes: votes::VoteDuties,
    campaign: campaign::CampaignDuties,
    succession: succession::SuccessionDuties,
    learning: learning::LearningDuties,
    snapshots: snapshots::SnapshotDuties,
    fetching: fetching::FetchDuties,
    region: region::RegionDuties,
    leader: Option<LeaderDuties>,
    /// Number of terms that ended because of narrow links.
    narrow_terms: u32,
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
        turn.device.judge(turn)?;
        self.requests.judge(turn)?;
        self.votes.judge(turn)?;
        self.campaign.judge(turn)?;
        self.succession.judge(turn)?;
        self.learning.judge(turn)?;
        self.snapshots.judge(turn)?;
        self.fetching.judge(turn)?;
        self.region.judge(turn)?;
        operator::judge(
            turn,
            self.leader.as_ref().is_some_and(|leader| leader.transitions.has_failed_change),
        )?;
        let Some(term) = turn.term() else { return self.end_term(turn) };
        let leader = self.leader.get_or_insert_default();
        leader.copies.judge(turn, term)?;
        leader.resignation.judge(turn, term, &leader.copies)?;
        leader.batches.owes_slot |= leader.transitions.judge(turn, term, self.requests.is_idle())?;
        leader.batches.judge(turn, term, &leader.pace)?;
        leader.pace.judge(turn, term, leader.batches.bytes_in_flight(turn, term), self.narrow_terms)
    }

    fn end_term(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let Some(leader) = self.leader.take() else { return Ok(()) };
        if turn.has_probe("leader-with-narrow-links") {
            leader.pace.judge_office(turn, self.narrow_terms)?;
            self.narrow_terms += 1;
        }
        leader.copies.judge_end(turn)?;
        leader.resignation.judge_end(turn, &leader.copies)
    }
}
