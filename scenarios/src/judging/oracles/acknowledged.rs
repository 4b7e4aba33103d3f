//! I12, an acknowledged command survives: it was decided before its client received the response, and at the end of the
//! run every running node has applied it and it has taken effect.
//!
//! A leader sends the response in the turn in which it applies the command. A crash can occur between the response and
//! the observation of the apply, so a command may be acknowledged before any node was observed to execute it. Its
//! decision was observed even then.

use super::by_slot::BySlot;
use super::exactly_once::ExactlyOnce;
use super::prefix::StablePrefix;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_core::paxos::{Slot, ValueId};

#[derive(Default)]
struct SlotBatches {
    batches: Vec<(ValueId, Vec<CommandSeen>)>,
    decided: Option<ValueId>,
}

/// The values that were proposed and decided, and the commands that were acknowledged to clients.
#[derive(Default)]
pub struct Acknowledged {
    slots: BySlot<SlotBatches>,
    /// The highest slot at which an acknowledged command was decided, and that command.
    last: Option<(Slot, CommandSeen)>,
    /// Commands that were acknowledged and decided, but not yet observed as executed.
    pending: Vec<CommandSeen>,
}

impl Acknowledged {
    /// Records that a client received the response to `command`.
    ///
    /// # Errors
    /// I12 if no node had decided the command.
    pub fn acknowledge(&mut self, command: CommandSeen, once: &ExactlyOnce) -> Verdict {
        let executed = once.slot_of(command);
        let Some(slot) = executed.or_else(|| self.decided_at(command)) else {
            return broken(
                "I12",
                format!(
                    "command {} of session {} was acknowledged, but no node had decided it",
                    command.sequence, command.session.0
                ),
            );
        };
        if executed.is_none() {
            self.pending.push(command);
        }
        if self.last.is_none_or(|(highest, _)| highest < slot) {
            self.last = Some((slot, command));
        }
        Ok(())
    }

    fn decided_at(&self, command: CommandSeen) -> Option<Slot> {
        let holds = |at: &SlotBatches| {
            at.batches.iter().any(|(value, batch)| at.decided == Some(*value) && batch.contains(&command))
        };
        self.slots.from(Slot(0)).find(|(_, at)| holds(at)).map(|(slot, _)| slot)
    }

    /// Returns one of the `running` nodes that has not applied every acknowledged command, with the slot and the
    /// command that it lacks. Slots are applied in order (I3) and a command has one slot (I13), so checking the highest
    /// slot covers all acknowledged commands.
    pub fn missing(
        &self,
        mut running: impl Iterator<Item = usize>,
        applied: &StablePrefix,
    ) -> Option<(usize, Slot, CommandSeen)> {
        let (slot, command) = self.last?;
        let node = running.find(|node| applied.applied(*node).is_none_or(|last| last < slot))?;
        Some((node, slot, command))
    }

    /// Judges the end of a run in which the replicas had time to converge. `running` are the nodes that are up.
    ///
    /// # Errors
    /// I12 if one of them never applied an acknowledged command.
    pub fn finish(
        &self,
        running: impl Iterator<Item = usize>,
        applied: &StablePrefix,
        once: &ExactlyOnce,
    ) -> Verdict {
        if let Some((node, slot, command)) = self.missing(running, applied) {
            return broken(
                "I12",
                format!(
                    "n{node} never applied the acknowledged command {} of session {} at slot {slot}",
                    command.sequence, command.session.0
                ),
            );
        }
        match self.pending.iter().find(|command| once.slot_of(**command).is_none()) {
            None => Ok(()),
            Some(command) => broken(
                "I12",
                format!(
                    "command {} of session {} was acknowledged, but never took effect",
                    command.sequence, command.session.0
                ),
            ),
        }
    }
}

impl Oracle for Acknowledged {
    fn see(&mut self, _: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Propose { slot, value, commands, .. } if !commands.is_empty() => {
                let batches = &mut self.slots.at(slot).batches;
                if batches.iter().all(|(known, _)| *known != value) {
                    batches.push((value, commands.iter().collect()));
                }
            }
            ProtocolStep::Decide { slot, value } => self.slots.at(slot).decided = Some(value),
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    fn after(story: &[Observed]) -> (Acknowledged, ExactlyOnce, StablePrefix) {
        let (mut oracle, mut once, mut applied) =
            (Acknowledged::default(), ExactlyOnce::default(), StablePrefix::new(2));
        assert_holds(&mut oracle, story);
        assert_holds(&mut once, story);
        assert_holds(&mut applied, story);
        (oracle, once, applied)
    }

    #[test]
    fn an_acknowledged_command_that_every_running_node_applied_passes() {
        let story = [at(0).apply(0, 7, 1, &[(1, 1)]), at(1).apply(0, 7, 1, &[(1, 1)])];
        let (mut oracle, once, applied) = after(&story);
        assert_eq!(oracle.acknowledge(command(1, 1), &once), Ok(()));
        assert_eq!(oracle.finish(0..2, &applied, &once), Ok(()));
    }

    #[test]
    fn an_acknowledged_command_without_effect_or_missing_on_a_running_node_is_caught() {
        let (mut oracle, once, applied) = after(&[at(0).apply(0, 7, 1, &[(1, 1)])]);
        assert_eq!(oracle.acknowledge(command(1, 2), &once).unwrap_err().invariant, "I12");
        assert_eq!(oracle.acknowledge(command(1, 1), &once), Ok(()));
        assert_eq!(oracle.finish(0..1, &applied, &once), Ok(()));
        assert_eq!(oracle.finish(0..2, &applied, &once).unwrap_err().invariant, "I12");
    }

    #[test]
    fn a_decided_command_may_be_acknowledged_before_its_execution_is_observed() {
        let proposed = at(0).propose(b(1, 0), 0, 7, &[0, 1], &[(1, 1)]);
        let (mut oracle, once, _) = after(&[proposed.clone(), at(0).decide(0, 8)]);
        assert_eq!(oracle.acknowledge(command(1, 1), &once).unwrap_err().invariant, "I12");

        let (mut oracle, once, _) = after(&[proposed, at(0).decide(0, 7)]);
        assert_eq!(oracle.acknowledge(command(1, 1), &once), Ok(()));
        let (_, late, applied) = after(&[at(1).apply(0, 7, 1, &[(1, 1)])]);
        assert_eq!(oracle.finish(1..2, &applied, &late), Ok(()));
        let unlike = oracle.finish(1..2, &applied, &once).unwrap_err();
        assert!(unlike.what.contains("never took effect"));
    }
}
