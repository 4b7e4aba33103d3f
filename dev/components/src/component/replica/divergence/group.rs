//! A group in which every frame and every operation takes one tick, with its clients and its operator.

use super::super::driver::{HOME, config};
use super::super::{CaseVerdict, EdgeDraws};
use super::member::{AWAITED, GroupMember, READER, purpose_of};
use super::store::{DIVERGE, encoded};
use super::{QUARANTINE, require};
use seedfast_core::client::{Request, Status, Verb};
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::wire::{DigestFrame, DigestPurpose};
use seedfast_core::paxos::{Config, QuarantineCause};
use seedfast_core::random::Random;
use seedfast_core::{
    Buffer, ConnectionId, ControlCommand, Duration, Input, Kind, NodeId, Now, PeerSet, SessionId,
};
use seedfast_kv::Command;
use seedfast_sim::Violation;

const TICK: Duration = Duration::from_millis(10);
/// Number of ticks within which anything that is due has to happen. Elections and comparisons take about a hundred.
const PATIENCE: u64 = 2_000;
/// Number of ticks in which an exchange of frames and the writes that follow from it complete.
pub(super) const MOMENT: u64 = 12;

/// Selects the frames that are lost, by sender, receiver and kind.
type FrameLoss = Box<dyn Fn(usize, usize, Kind) -> bool>;

pub(super) struct DivergingGroup<'a> {
    pub(super) members: Vec<GroupMember>,
    pub(super) random: &'a mut Random,
    pub(super) config: Config,
    pub(super) now: Now,
    /// Whether a client keeps writing.
    pub(super) is_busy: bool,
    /// The invariant that the expectations of the case belong to.
    pub(super) invariant: &'static str,
    /// The latest digest of a leader, and the number of those so far.
    pub(super) compared: Option<DigestFrame>,
    comparisons: u64,
    loss: FrameLoss,
}

impl<'a> DivergingGroup<'a> {
    /// Starts `size` voters, and lets them elect a leader.
    pub(super) fn new(random: &'a mut Random, size: usize) -> Result<Self, Violation> {
        let config = Config {
            tail_slots: 4,
            sessions: 4,
            piece_bytes: random.pick(&[64, 1 << 10]),
            clock_drift: random.pick(&[0, 1_000, 1_000]),
            ..config(PeerSet::first(size))
        };
        let members =
            config.voters.iter().map(|node| GroupMember::new(node, &config, DeviceOrigin::Founding));
        let mut group = DivergingGroup {
            members: members.collect(),
            is_busy: random.one_in(2),
            random,
            config,
            now: Now::default(),
            invariant: QUARANTINE,
            compared: None,
            comparisons: 0,
            loss: Box::new(|_, _, _| false),
        };
        (0..size).try_for_each(|node| group.start(node))?;
        group.set(b"first", &[0; 200])?;
        Ok(group)
    }

    /// Returns the members in a random order.
    pub(super) fn shuffled(&mut self) -> Vec<usize> {
        let mut nodes = Vec::from_iter(0..self.members.len());
        nodes.sort_by_cached_key(|_| self.random.below(1 << 32));
        nodes
    }

    /// Starts a replica, after a crash if it runs.
    pub(super) fn start(&mut self, node: usize) -> CaseVerdict {
        self.members[node].start(self.now, [(); 32].map(|()| self.random.below(256) as u8))
    }

    /// Restarts each of these replicas or not.
    pub(super) fn restart_some(&mut self, nodes: &[usize]) -> CaseVerdict {
        nodes.iter().try_for_each(|&node| if self.random.one_in(2) { self.start(node) } else { Ok(()) })
    }

    /// Loses these frames from now on, and no others.
    pub(super) fn lose(&mut self, loss: impl Fn(usize, usize, Kind) -> bool + 'static) {
        self.loss = Box::new(loss);
    }

    pub(super) fn reconnect(&mut self) {
        self.lose(|_, _, _| false);
    }

    fn tick(&mut self) -> CaseVerdict {
        self.now.monotonic += TICK;
        self.now.wall.0 += TICK.as_nanos() as i64;
        if self.is_busy
            && self.random.one_in(20)
            && let Some(leader) = self.leader()
        {
            self.request(leader, ConnectionId(0), Verb::Once, &Command::IncrementBy { key: b"load", by: 1 });
        }
        for from in 0..self.members.len() {
            let member = &self.members[from];
            if (member.is_quarantined() || member.is_disputed()) && self.random.one_in(10) {
                self.request(from, READER, Verb::QueryAnywhere, &Command::Count);
            }
            for (to, kind, frame) in std::mem::take(&mut self.members[from].record.sent) {
                if purpose_of(kind, &frame) == Some(DigestPurpose::Compare) {
                    self.compared = DigestFrame::decode(&frame).ok();
                    self.comparisons += 1;
                }
                for to in to.iter().map(|node| usize::from(node.0)) {
                    if self.members[to].is_up && !(self.loss)(from, to, kind) {
                        self.deliver(from, to, kind, frame.clone());
                    }
                }
            }
        }
        self.members.iter_mut().filter(|member| member.is_up).try_for_each(|member| member.burst(self.now))
    }

    pub(super) fn deliver(&mut self, from: usize, to: usize, kind: Kind, frame: Buffer) {
        self.members[to].inbox.push(Input::Receive {
            from: NodeId(from as u8),
            kind,
            group: HOME.group,
            frame,
        });
    }

    pub(super) fn run(&mut self, ticks: u64) -> CaseVerdict {
        (0..ticks).try_for_each(|_| self.tick())
    }

    /// Fails unless `holds`. `what` states what is required.
    pub(super) fn expect(&self, holds: bool, what: &str) -> CaseVerdict {
        require(self.invariant, holds, what).map_err(|mut violation| {
            self.members.iter().for_each(|member| violation.what += &format!("; {}", member.describe()));
            violation
        })
    }

    /// Runs until a condition holds, which it has to in time.
    pub(super) fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> CaseVerdict {
        for _ in 0..PATIENCE {
            if holds(self) {
                break;
            }
            self.tick()?;
        }
        self.expect(holds(self), what)
    }

    /// Runs until the next comparison has had its consequences.
    pub(super) fn compare(&mut self) -> CaseVerdict {
        self.settle_leader()?;
        let before = self.comparisons;
        self.until("a leader starts a comparison", |group| group.comparisons > before)?;
        self.run(MOMENT)
    }

    /// Runs until all replicas that are up have the right state, have caught up, and raise no alarm.
    pub(super) fn heal(&mut self) -> CaseVerdict {
        self.reconnect();
        self.until("all replicas get the right state, and the alarms clear", |group| {
            let applied = group.leader().map(|leader| group.members[leader].applied());
            let mut running = group.members.iter().filter(|member| member.is_up);
            running.all(|member| Some(member.applied()) == applied && member.is_healthy())
        })
    }

    pub(super) fn leader(&self) -> Option<usize> {
        self.members.iter().position(GroupMember::leads)
    }

    /// Runs until a leader has kept its office for a moment, and returns it.
    pub(super) fn settle_leader(&mut self) -> Result<usize, Violation> {
        for _ in 0..PATIENCE / MOMENT {
            let before = self.leader();
            self.run(MOMENT)?;
            if let Some(leader) = before.filter(|_| self.leader() == before) {
                return Ok(leader);
            }
        }
        Err(super::broken(self.invariant, "expected that the group has a leader"))
    }

    /// Makes `node` the leader.
    pub(super) fn lead(&mut self, node: usize) -> CaseVerdict {
        for _ in 0..PATIENCE / MOMENT {
            match self.settle_leader()? {
                leader if leader == node => break,
                leader => _ = self.control(leader, &format!("transfer {node}"))?,
            }
        }
        self.expect(self.members[node].leads(), "a replica with a state can lead")
    }

    fn request(&mut self, to: usize, connection: ConnectionId, verb: Verb, command: &Command<'_>) {
        // A read at a follower allows so much staleness that no state is too old for it.
        let acknowledged_below = if verb == Verb::QueryAnywhere { 1 << 40 } else { 0 };
        let mut bytes = Vec::new();
        Request { verb, acknowledged_below, payload: &encoded(command) }.encode(&mut bytes);
        let (group, session, bytes) = (HOME.group, SessionId::NONE, bytes.into());
        self.members[to].inbox.push(Input::Request { group, connection, session, sequence: 1, bytes });
    }

    /// Sends a command until it is acknowledged, and gives the followers time to apply it.
    pub(super) fn execute(&mut self, command: &Command<'_>) -> CaseVerdict {
        for _ in 0..PATIENCE / MOMENT {
            let leader = self.settle_leader()?;
            self.members[leader].record.response = None;
            self.request(leader, AWAITED, Verb::Once, command);
            self.until("a command gets a response", |group| group.members[leader].record.response.is_some())?;
            if self.members[leader].record.response == Some(Status::Done) {
                return self.run(MOMENT);
            }
        }
        self.expect(false, "the group executes commands")
    }

    pub(super) fn set(&mut self, key: &[u8], value: &[u8]) -> CaseVerdict {
        self.execute(&Command::set(key, value))
    }

    /// Gives these replicas the same wrong state. All digests are lost until the case decides otherwise.
    pub(super) fn diverge(&mut self, nodes: &[usize]) -> CaseVerdict {
        self.lose(|_, _, kind| kind == DigestFrame::KIND);
        self.set(DIVERGE, &Vec::from_iter(nodes.iter().map(|node| *node as u8)))?;
        // A journal stores a decision with its next record.
        self.set(b"next", b"")?;
        self.until("the states diverge", |group| nodes.iter().all(|node| group.members[*node].is_wrong()))
    }

    /// Sends an operator's command, and returns the status of its response.
    pub(super) fn control(&mut self, node: usize, text: &str) -> Result<Option<Status>, Violation> {
        let (member, bytes) = (&mut self.members[node], Buffer::copy_from(text.as_bytes()));
        member.record.response = None;
        member.turn(self.now, Input::Control(ControlCommand { connection: AWAITED, bytes }))?;
        member.turn(self.now, Input::EndOfBurst)?;
        Ok(member.record.response.take())
    }

    /// Asks each of these replicas at once to adopt the state of a source, and returns how many do.
    pub(super) fn try_to_adopt(&mut self, choices: &[(usize, usize)]) -> Result<usize, Violation> {
        for &(node, source) in choices {
            self.members[node].record.causes.push(QuarantineCause::Discarded);
            self.members[node].record.response = self.control(node, &format!("adopt {source}"))?;
        }
        self.until("a choice gets a response", |group| {
            choices.iter().all(|(node, _)| group.members[*node].record.response.is_some())
        })?;
        Ok(choices
            .iter()
            .filter(|(node, _)| self.members[*node].record.response.take() == Some(Status::Done))
            .count())
    }

    /// Makes `node` give up its state for that of `source`. A refusal may last until the next comparison.
    pub(super) fn adopt(&mut self, node: usize, source: usize) -> CaseVerdict {
        for _ in 0..PATIENCE / MOMENT {
            if self.try_to_adopt(&[(node, source)])? == 1 {
                return self.expect(self.members[node].is_quarantined(), "a discarded state is not used");
            }
            self.run(MOMENT)?;
        }
        self.expect(false, "an operator can discard a state")
    }

    pub(super) fn snapshot(&mut self, node: usize) -> CaseVerdict {
        let applied = self.members[node].applied();
        self.control(node, "snapshot")?;
        self.until("a snapshot is taken", |group| group.members[node].snapshot() >= applied)
    }

    /// Stops `node`, and lets the others trim slots that it lacks, so that it needs a snapshot.
    pub(super) fn leave_behind(&mut self, node: usize) -> CaseVerdict {
        self.members[node].is_up = false;
        let leader = self.settle_leader()?;
        let beyond = self.members[node].applied().plus(2 * self.config.tail_slots);
        for _ in 0..PATIENCE {
            if self.members[leader].applied() > beyond {
                break;
            }
            // In a dispute the leader refuses commands, and only expiry extends the log.
            let replica = &self.members[leader].replica;
            replica.machine().has_keys_to_expire.set(replica.withholds_data());
            self.request(leader, ConnectionId(0), Verb::Once, &Command::set(b"missed", b""));
            self.tick()?;
        }
        self.members[leader].replica.machine().has_keys_to_expire.set(false);
        self.run(MOMENT)?;
        let applied = self.members.iter().map(GroupMember::applied).max();
        for other in 0..self.members.len() {
            if self.members[other].is_up && !self.members[other].is_quarantined() {
                self.until("replicas keep up", |group| Some(group.members[other].applied()) >= applied)?;
                self.snapshot(other)?;
            }
        }
        Ok(())
    }

    /// Requests a change of the members until the leader has `count` of them.
    pub(super) fn change_members(&mut self, change: &str, count: usize) -> CaseVerdict {
        for _ in 0..PATIENCE / MOMENT {
            let leader = self.settle_leader()?;
            if self.members[leader].replica.members().is_some_and(|members| members.all().len() == count) {
                return Ok(());
            }
            self.control(leader, change)?;
        }
        self.expect(false, "the members can be changed")
    }

    /// Adds a learner that has not started, and returns it.
    pub(super) fn add_member(&mut self) -> Result<usize, Violation> {
        let node = self.members.len();
        self.members.push(GroupMember::new(NodeId(node as u8), &self.config, DeviceOrigin::Founding));
        self.change_members(&format!("add {node} address"), node + 1).map(|()| node)
    }
}
