//! The oracles accept a redirect, a doubt and a halt at any time. Here each needs its cause (I19, I40).

use super::{AuditEvent, AuditedTurn};
use crate::oracles::Verdict;
use seedfast_core::client::Status;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::observe::{CommandSeen, HaltCause, Observation};
use seedfast_core::{Completion, Input, Output, SessionId};
use std::collections::VecDeque;

/// The causes that one incarnation has had.
#[derive(Default)]
pub(super) struct ExcuseAudit {
    /// Whether a term has ended in this turn.
    has_stepped_down: bool,
    has_device_failed: bool,
    /// The commands in the slots that this node has proposed and not applied.
    proposed: VecDeque<(Slot, CommandSeen)>,
}

impl ExcuseAudit {
    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match event {
            AuditEvent::Observed(Observation::StepDown { .. }) => self.has_stepped_down = true,
            AuditEvent::Observed(Observation::Leader { .. }) => self.proposed.clear(),
            AuditEvent::Observed(Observation::Propose { slot, commands, .. }) => {
                self.proposed.extend(commands.iter().map(|command| (*slot, *command)))
            }
            AuditEvent::Observed(Observation::Apply { slot, .. }) => {
                while self.proposed.front().is_some_and(|(open, _)| open <= slot) {
                    self.proposed.pop_front();
                }
            }
            // The other cause is 64 MiB of replies in one burst, which no workload reaches.
            AuditEvent::Responded(response) if response.status == Status::InDoubt => {
                require!(
                    "I19",
                    "doubt-cause",
                    self.has_stepped_down,
                    "a client is left in doubt although no term ends"
                );
                let command = CommandSeen { session: response.session, sequence: response.sequence };
                let is_open = command.session == SessionId::NONE
                    || self.proposed.iter().any(|(_, open)| *open == command);
                require!(
                    "I19",
                    "doubt-proposed",
                    is_open,
                    "a client is left in doubt about a command that was never proposed"
                );
            }
            AuditEvent::Responded(response) if response.status == Status::NotLeader => {
                let is_new = matches!(turn.input, Input::Request { session, sequence, .. }
                    if (*session, *sequence) == (response.session, response.sequence));
                require!(
                    "I40",
                    "leader-serves",
                    !is_new || turn.status().leads.is_none(),
                    "the leader redirects a client"
                );
            }
            AuditEvent::End => self.has_stepped_down = false,
            _ => {}
        }
        Ok(())
    }

    /// Judges a turn after which the replica does not run: it is reading its journal, or has halted.
    pub(super) fn judge_halt(&mut self, input: &Input, outputs: &[Output]) -> Verdict {
        self.has_device_failed |=
            matches!(input, Input::Completed { result: Completion::Failed(_) | Completion::Unknown, .. });
        if let [.., Output::Observe { kind, bytes }, Output::Halt { .. }] = outputs
            && let Ok(Some(Observation::Halt { cause: HaltCause::Device, why })) =
                Observation::decode(*kind, bytes)
        {
            require!(
                "I19",
                "halt-cause",
                self.has_device_failed,
                "a replica halts although no operation has failed: {why}"
            );
        }
        Ok(())
    }
}
