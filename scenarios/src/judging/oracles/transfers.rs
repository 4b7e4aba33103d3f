//! I34, planned changes: in a run whose only faults are an operator's commands, the leadership moves where it should,
//! in much less than an election timeout, and no client is left in doubt.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use crate::client::attempts::{Attempt, AttemptOutcome};
use seedfast_core::client::Status;
use seedfast_core::paxos::Config;
use seedfast_core::paxos::control::Control;
use seedfast_core::{Duration, Instant, NodeId, PeerSet};
use seedfast_sim::{Fault, Network, Schedule, Target};

/// The commands of a run, and the leaders that followed each other.
pub struct Transfers {
    commands: Vec<(Instant, Target, Control)>,
    leaders: Vec<(Instant, NodeId)>,
    nodes: u8,
    /// The maximum duration of a transfer.
    bound: Duration,
    /// The maximum time for which a leader looks for a successor, or until a node with a priority volunteers.
    search: Duration,
}

impl Transfers {
    /// Creates the oracle, if `schedule` has commands and nothing that could disturb a transfer.
    pub fn of(schedule: &Schedule, config: &Config) -> Option<Self> {
        let command = |timed: &seedfast_sim::Timed| match &timed.fault {
            Fault::Control { target, command } => {
                Some((Instant::from_nanos(timed.at), *target, Control::parse(command.as_bytes())?))
            }
            _ => None,
        };
        let faults = schedule.faults.iter().filter(|timed| timed.fault != Fault::Heal);
        let commands: Vec<_> = faults.map(command).collect::<Option<_>>()?;
        let (network, disk) = (schedule.network, schedule.disk);
        // Seven messages and two promises, and before these two slots that are in flight. Each write may wait for
        // another.
        let steps =
            11 * (network.latency_max + schedule.turns.burst_max) + 8 * (disk.write_max + disk.sync_max);
        // A successor that lacks a few slots needs one more request.
        let bound =
            Duration::from_nanos(steps) + config.gather + config.heartbeat.max(config.retransmit).times(2);
        let is_even =
            network == Network::between(network.latency_min, network.latency_max) && disk.stall == 0;
        let search = config.election_max + config.heartbeat;
        (is_even && bound < config.election_min && !commands.is_empty()).then_some(Transfers {
            commands,
            leaders: Vec::new(),
            nodes: schedule.nodes,
            bound,
            search,
        })
    }

    fn leader_at(&self, at: Instant) -> Option<NodeId> {
        self.leaders.iter().rev().find(|(since, _)| *since <= at).map(|(_, leader)| *leader)
    }

    /// Judges the run, which ended at `end`.
    ///
    /// # Errors
    /// I34 for the first command with another result than planned, or the first client that was left in doubt.
    pub fn judge(&self, attempts: &[Attempt], end: Instant) -> Verdict {
        let first = self.commands[0].0;
        // Two candidates of the first election may both succeed, one shortly after the other.
        if self.leaders.iter().all(|(since, _)| *since + self.search > first) {
            return Ok(());
        }
        let doubt = AttemptOutcome::Answered(Status::InDoubt);
        if let Some(Attempt { client, node, asked, .. }) =
            attempts.iter().find(|attempt| attempt.asked >= first && attempt.outcome == doubt)
        {
            return broken(
                "I34",
                format!(
                    "{node} left client {client} in doubt about its request at {asked:?}, in a run without faults"
                ),
            );
        }
        let (mut willing, mut priorities) = (PeerSet::first(self.nodes.into()), vec![0; self.nodes.into()]);
        // Until then an earlier transfer may be in progress, and the leader refuses another one.
        let mut busy = Instant::ZERO;
        for (index, &(at, target, command)) in self.commands.iter().enumerate() {
            let next = self.commands.get(index + 1).map_or(end, |(at, ..)| *at);
            let Some(leader) = self.leader_at(at) else { continue };
            let has_priorities = priorities.iter().any(|priority| *priority > 0);
            let is_certain = busy <= at && willing.contains(leader) && !has_priorities;
            let node = match target {
                Target::Node(node) => NodeId(node),
                // In the middle of a transfer it is unknown which node received the command.
                Target::Focus if !is_certain && !matches!(command, Control::Transfer(_)) => return Ok(()),
                Target::Focus => leader,
            };
            match command {
                Control::Drain => willing = willing.without(node),
                Control::Undrain => willing = willing.with(node),
                Control::Priority(priority) => priorities[usize::from(node.0)] = priority,
                Control::Snapshot | Control::Transfer(_) | Control::Upgrade { .. } => {}
            }
            let successors = match command {
                Control::Transfer(Some(to)) if node == leader => willing.and(PeerSet::one(to)),
                Control::Transfer(None) | Control::Drain if node == leader => willing.without(leader),
                Control::Priority(_) => continue,
                _ => PeerSet::one(leader),
            };
            let succeeds = is_certain && !successors.is_empty() && at + self.bound <= next;
            // A leader may look for a successor for several election timeouts.
            busy = at + self.bound + if succeeds { Duration::ZERO } else { self.search.times(4) };
            if is_certain && at + self.bound <= next {
                let expected = if successors.is_empty() { PeerSet::one(leader) } else { successors };
                self.expect(at + self.bound, expected, &format!("`{command}` was sent to {node} at {at:?}"))?;
            }
        }
        self.judge_priorities(willing, &priorities, busy, end)
    }

    /// Checks that a node with the highest priority leads in the end, if priorities were the last commands.
    fn judge_priorities(&self, willing: PeerSet, priorities: &[u8], busy: Instant, end: Instant) -> Verdict {
        let is_priority =
            |(.., command): &&(Instant, Target, Control)| matches!(command, Control::Priority(_));
        let (last, ..) = self.commands[self.commands.len() - 1];
        let priority = |node: NodeId| priorities[usize::from(node.0)];
        let highest = willing.iter().map(priority).max().unwrap_or(0);
        // A node with a lower priority may take over first.
        let settled = busy.max(last) + (self.search + self.bound).times(2);
        if highest == 0
            || end < settled
            || self.commands.iter().filter(is_priority).any(|(at, ..)| *at < last)
        {
            return Ok(());
        }
        let preferred = willing.iter().filter(|node| priority(*node) == highest).collect();
        self.expect(settled, preferred, &format!("the priorities are {priorities:?}"))
    }

    fn expect(&self, at: Instant, expected: PeerSet, why: &str) -> Verdict {
        match self.leader_at(at) {
            Some(leader) if !expected.contains(leader) => broken(
                "I34",
                format!("{leader} leads at {at:?} instead of one of {expected:?}, although {why}"),
            ),
            _ => Ok(()),
        }
    }
}

impl Oracle for Transfers {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        if let ProtocolStep::Leader { .. } = step {
            self.leaders.push((by.at, by.node));
        }
        Ok(())
    }
}
