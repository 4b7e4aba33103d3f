//! I18, bounded memory: a leader accepts no command while the values in its log exceed the configured number of
//! bytes.
//!
//! I22, no more truncation than configured: while its log has room, a node keeps the configured number of slots below
//! its snapshot. A replica that lags a little catches up from these slots without a state transfer.
//!
//! The size of a log is computed from observations: the commands of every slot that the node has voted for or decided,
//! and has not trimmed. This is a lower bound: it leaves out votes that are not durable yet, votes for values that were
//! not decided, and commands without a name.

use super::by_slot::BySlot;
use super::{By, ProtocolStep, Verdict, broken};
use seedfast_core::Incarnation;
use seedfast_core::paxos::observe::{CommandSeen, VoteSeen};
use seedfast_core::paxos::{Slot, ValueId};

/// The bytes that the encoding of a batch has before each command.
const COMMAND_HEADER: u64 = 29;
/// An allowance for bytes in a log that the oracle cannot attribute to known commands.
const ROOM: u64 = 16 << 20;

#[derive(Clone, Copy, Default)]
struct HeldSlot {
    value: ValueId,
    bytes: u64,
    /// The nodes that hold the value, as a bit set.
    holders: u64,
}

/// The bounds of a node's log.
#[derive(Clone, Copy, Default)]
struct LogBounds {
    /// Its first slot.
    first: Slot,
    /// The slot of the node's durable snapshot.
    snapshot: Slot,
    /// Set if the log was trimmed up to this slot although earlier slots should have been kept. That is correct only if
    /// the next step of that incarnation installs a snapshot of exactly this slot.
    suspect: Option<(Slot, Incarnation)>,
}

/// The size of each slot's value, and the nodes whose logs contain it.
pub struct LogSizes {
    most: u64,
    /// How many slots below its snapshot a node keeps.
    tail: u64,
    logs: Vec<LogBounds>,
    /// The total size of all proposals, in bytes.
    proposed: u64,
    slots: BySlot<HeldSlot>,
}

impl LogSizes {
    /// Creates the oracle for `nodes` nodes whose logs hold at most `most` bytes each and keep `tail` slots below a
    /// snapshot.
    pub fn new(nodes: usize, most: u64, tail: u64) -> Self {
        LogSizes {
            most,
            tail,
            logs: vec![LogBounds::default(); nodes],
            proposed: 0,
            slots: BySlot::default(),
        }
    }

    /// Whether no log can have been so full that it had to be trimmed up to the snapshot. A log counts as full at half
    /// of its limit. Commands without a name are not counted, so they are assumed to take as much space as the others.
    fn has_room(&self) -> bool {
        self.proposed * 4 + ROOM < self.most
    }

    /// Judges one step; `length` returns the size of a command in bytes.
    ///
    /// # Errors
    /// I18 if a leader accepted commands although its log was full; I22 if a node trimmed slots that it should have
    /// kept.
    pub fn see(&mut self, by: By, step: &ProtocolStep<'_>, length: impl Fn(CommandSeen) -> u64) -> Verdict {
        // A node enters the configuration of a fetched snapshot between trimming its log and reporting the new state.
        // That has outputs, so the node can crash there.
        if matches!(step, ProtocolStep::Configure { .. }) {
            return Ok(());
        }
        let has_room = self.has_room();
        let log = &mut self.logs[by.index()];
        if let Some((suspect, incarnation)) = log.suspect.take()
            && incarnation == by.incarnation
            && !matches!(*step, ProtocolStep::Install { slot, .. } if slot == suspect)
        {
            let what = format!(
                "{} trimmed slots below {suspect}, but has a snapshot of slot {} and room for {} slots",
                by.node, log.snapshot, self.tail
            );
            return broken("I22", what);
        }
        match *step {
            ProtocolStep::Trim { below } => {
                let keeps = below <= log.first || below.0 + self.tail <= log.snapshot.0;
                log.first = below;
                log.suspect = (has_room && !keeps).then_some((below, by.incarnation));
            }
            ProtocolStep::Snapshot { slot, .. } => log.snapshot = slot,
            ProtocolStep::Install { slot, .. } | ProtocolStep::Restart { first: slot, .. } => {
                *log = LogBounds { first: slot, snapshot: slot, suspect: None };
            }
            ProtocolStep::Accept { vote: VoteSeen { slot, value, .. } }
            | ProtocolStep::Decide { slot, value } => {
                let cell = self.slots.at(slot);
                cell.holders |= u64::from(cell.value == value) << by.node.0;
            }
            ProtocolStep::Propose { slot, value, commands, .. } => {
                let cell = self.slots.at(slot);
                if cell.value == value {
                    return Ok(());
                }
                let bytes = commands.iter().map(|command| COMMAND_HEADER + length(command)).sum();
                *cell = HeldSlot { value, bytes, holders: 0 };
                self.proposed += bytes;
                // No log can hold more than was ever proposed.
                if commands.is_empty() || self.proposed <= self.most {
                    return Ok(());
                }
                let below =
                    self.slots.from(self.logs[by.index()].first).take_while(|(below, _)| *below < slot);
                let held = below.filter(|(_, cell)| cell.holders >> by.node.0 & 1 == 1);
                let held: u64 = held.map(|(_, cell)| cell.bytes).sum();
                if held > self.most {
                    return broken(
                        "I18",
                        format!(
                            "{} accepted commands for slot {slot} while its log held {held} bytes; the limit is {}",
                            by.node, self.most
                        ),
                    );
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_leader_that_accepts_commands_while_its_log_is_full_is_caught() {
        let propose = |slot| {
            [
                at(0).propose(b(1, 0), slot, slot + 10, &[0, 1], &[(1, slot)]),
                at(0).accept(slot, b(1, 0), slot + 10),
            ]
        };
        let judged = |story: &[Observed]| {
            let mut held = LogSizes::new(2, 200, 0);
            feed(story, |by, step| held.see(by, step, |_| 71))
                .map_err(|(index, violation)| (index, violation.invariant))
        };
        let full = [propose(0), propose(1), propose(2)].concat();
        assert_eq!(judged(&full), Ok(()), "two commands fill the log, and the third was accepted before");
        assert_eq!(judged(&[&full[..], &propose(3)].concat()), Err((6, "I18".into())));
        assert_eq!(judged(&[&full[..], &[at(0).trim(1)], &propose(3)].concat()), Ok(()));
        let unheld = [&full[..2], &full[2..3], &full[4..], &propose(3)].concat();
        assert_eq!(judged(&unheld), Ok(()), "trimmed or absent values are not counted");
    }

    #[test]
    fn a_node_that_trims_too_many_slots_is_caught() {
        let judged = |story: &[Observed]| {
            let mut held = LogSizes::new(2, 64 << 20, 5);
            feed(story, |by, step| held.see(by, step, |_| 71)).map_err(|(_, violation)| violation.invariant)
        };
        let snapshot = at(0).snapshot(20, 7);
        assert_eq!(judged(&[snapshot.clone(), at(0).trim(15), at(0).decide(21, 1)]), Ok(()));
        assert_eq!(judged(&[snapshot.clone(), at(0).trim(16), at(0).decide(21, 1)]), Err("I22".into()));
        assert_eq!(
            judged(&[snapshot, at(0).trim(20), at(0).install(20, 7)]),
            Ok(()),
            "the snapshot is from a peer"
        );
    }
}
