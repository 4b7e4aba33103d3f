//! The faults that are injected into the cluster, drawn from the seed before anything runs.

use seedfast_core::random::Random;
use std::fmt;
use std::time::Duration;

/// The target of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultTarget {
    /// This replica, by its index in the list.
    Node(usize),
    /// The replica that was last observed to lead.
    Leader,
}

/// A fault that is injected. It lasts until the round heals, unless its description states otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TortureFault {
    /// `kill -9`; the replica is started again when the round heals.
    Kill(FaultTarget),
    /// `kill -9`; the replica is started again at once, and killed again so soon that it may still be recovering.
    KillTwice(FaultTarget),
    /// `kill -9` of a majority.
    KillMajority,
    /// `kill -9` of all replicas.
    KillAll,
    /// `kill -9` while the replica takes a snapshot.
    KillInSnapshot(FaultTarget),
    /// `kill -9` of the leader; half a second later every other replica is killed and restarted.
    KillAndRestartOthers,
    /// `kill -9`; the replica is restarted behind links with latency, and has to catch up while clients continue to
    /// write.
    ReturnFar(FaultTarget),
    /// No write to the replica's disk completes.
    HangDisk(FaultTarget),
    /// Each write to any disk takes up to this many milliseconds, and the leader is killed and restarted.
    SlowDisks(u64),
    /// Clients request large values from the leader and read no response.
    Unread,
    /// Clients send requests without their last bytes to the leader.
    HalfSent,
    /// Tiny entries fill the store, and are then removed.
    TinyEntries,
    /// Replicas have to store large replies for sessions that acknowledge none.
    StoredReplies,
    /// The leader is asked to hand over, without waiting for the result.
    MoveLeader,
    /// SIGSTOP, and SIGCONT when the round heals.
    Stop(FaultTarget),
    /// SIGSTOP, and `kill -9` when the round heals, which starts the replica again.
    StopAndKill(FaultTarget),
    /// The streams from and to all other replicas are cut.
    Isolate(FaultTarget),
    /// Only the streams on which the replica sends are cut.
    CutOutgoing(FaultTarget),
    /// Only the streams on which the replica receives are cut.
    CutIncoming(FaultTarget),
    /// The streams between the replicas whose bits are set and the others are cut.
    Halves(u8),
    /// One direction between two replicas is cut.
    Sever(usize, usize),
    /// Nothing passes on the replica's streams, but nothing is lost: all bytes arrive when the round heals.
    Stall(FaultTarget),
    /// Each chunk on any stream between replicas is delayed by this many milliseconds.
    Slow(u64),
    /// Every stream between replicas is broken, and may be opened again at once.
    Break,
    /// The disk of the last replica is filled, if it is a small one.
    Fill,
    /// For the self-test: all replicas are killed, the journals of a majority are copied, and all are started again.
    CopyJournals,
    /// For the self-test: all replicas are killed, and that majority is started with its older journals. The
    /// others are started later.
    RestoreJournals,
}

impl TortureFault {
    /// Whether the fault consists of commands of the key-value store.
    pub(crate) fn needs_store(self) -> bool {
        matches!(self, TortureFault::Unread | TortureFault::TinyEntries | TortureFault::StoredReplies)
    }

    /// Whether the fault kills a process.
    pub(crate) fn kills(self) -> bool {
        use TortureFault::{Kill, KillAll, KillAndRestartOthers, KillInSnapshot, KillMajority, KillTwice};
        use TortureFault::{ReturnFar, SlowDisks, StopAndKill};
        let killed = matches!(self, Kill(_) | KillAll | KillInSnapshot(_) | KillMajority | KillTwice(_));
        killed || matches!(self, KillAndRestartOthers | ReturnFar(_) | SlowDisks(_) | StopAndKill(_))
    }

    /// Whether a majority stays running and connected, so that clients must be served before the round heals.
    pub(crate) fn spares_majority(self) -> bool {
        use TortureFault::{HalfSent, HangDisk, Isolate, Kill, Sever, SlowDisks, Stall, Stop, Unread};
        matches!(self, Kill(_) | Stop(_) | Isolate(_) | Sever(..) | Stall(_))
            || matches!(self, HangDisk(_) | SlowDisks(_) | Unread | HalfSent)
    }
}

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultTarget::Node(index) => write!(f, "replica {}", index + 1),
            FaultTarget::Leader => f.write_str("the leader"),
        }
    }
}

impl fmt::Display for TortureFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TortureFault::Kill(target) => write!(f, "kill -9 {target}"),
            TortureFault::KillTwice(target) => write!(f, "kill -9 {target}, twice"),
            TortureFault::KillMajority => f.write_str("kill -9 a majority"),
            TortureFault::KillAll => f.write_str("kill -9 all"),
            TortureFault::KillInSnapshot(target) => write!(f, "kill -9 {target} while it takes a snapshot"),
            TortureFault::KillAndRestartOthers => {
                f.write_str("kill -9 the leader, restart all others 0.5 s later")
            }
            TortureFault::ReturnFar(target) => write!(f, "kill -9 {target}, which returns over slow links"),
            TortureFault::HangDisk(target) => write!(f, "hang the disk of {target}"),
            TortureFault::SlowDisks(millis) => {
                write!(f, "slow every disk by {millis} ms and kill -9 the leader")
            }
            TortureFault::Unread => f.write_str("have clients read no responses"),
            TortureFault::HalfSent => f.write_str("have clients send half a request"),
            TortureFault::TinyEntries => f.write_str("fill the store with tiny entries"),
            TortureFault::StoredReplies => f.write_str("have large replies stored for sessions"),
            TortureFault::Stop(target) => write!(f, "SIGSTOP {target}"),
            TortureFault::StopAndKill(target) => write!(f, "SIGSTOP {target}, then kill -9"),
            TortureFault::Isolate(target) => write!(f, "isolate {target}"),
            TortureFault::CutOutgoing(target) => write!(f, "cut the streams from {target}"),
            TortureFault::CutIncoming(target) => write!(f, "cut the streams to {target}"),
            TortureFault::Halves(side) => write!(f, "cut between {side:05b} and the others"),
            TortureFault::Sever(from, to) => write!(f, "cut from replica {} to replica {}", from + 1, to + 1),
            TortureFault::Stall(target) => write!(f, "stall the streams of {target}"),
            TortureFault::Slow(millis) => write!(f, "slow every stream by {millis} ms"),
            TortureFault::MoveLeader => f.write_str("move the leadership"),
            TortureFault::Break => f.write_str("break every stream"),
            TortureFault::Fill => f.write_str("fill the small disk"),
            TortureFault::CopyJournals => f.write_str("copy the journals of a majority"),
            TortureFault::RestoreJournals => f.write_str("restore the older journals of a majority"),
        }
    }
}

/// Faults that are injected together, last for a while and are healed, followed by a time without faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Round {
    /// One or two faults, which are injected together.
    pub(crate) faults: Vec<TortureFault>,
    /// How long the faults last.
    pub(crate) hold: Duration,
    /// Time without faults before the next round.
    pub(crate) rest: Duration,
    /// Whether the next round begins only after clients have received responses again.
    pub(crate) recover: bool,
    /// Length in bytes of the values that the writers write without a pause during the round; 0 if they pause.
    pub(crate) load: usize,
}

/// Lengths in bytes of the values that the writers write; the last one is close to the maximum length of a command.
const LOADS: [usize; 8] = [0, 0, 0, 100, 100, 4 << 10, 64 << 10, 250_000];

/// The endless sequence of rounds that is derived from a seed.
pub(crate) struct TorturePlan {
    random: Random,
    nodes: usize,
    drawn: u64,
    small_disk: bool,
    disks_hang: bool,
}

impl TorturePlan {
    /// Creates the plan of `seed` for `nodes` replicas. `small_disk` is whether the last replica's disk can be
    /// filled, `disks_hang` whether all disks can be made to hang.
    pub(crate) fn new(seed: u64, nodes: usize, small_disk: bool, disks_hang: bool) -> Self {
        TorturePlan { random: Random::from_seed(seed), nodes, drawn: 0, small_disk, disks_hang }
    }

    fn target(&mut self) -> FaultTarget {
        match self.random.below(3) {
            0 => FaultTarget::Leader,
            _ => FaultTarget::Node(self.random.below(self.nodes as u64) as usize),
        }
    }

    fn kill(&mut self) -> TortureFault {
        let target = self.target();
        match self.random.below(15) {
            12..=13 => TortureFault::KillAndRestartOthers,
            14 => TortureFault::ReturnFar(target),
            0 => TortureFault::KillAll,
            1 => TortureFault::KillMajority,
            2 => TortureFault::KillTwice(target),
            3 => TortureFault::KillInSnapshot(target),
            4 => TortureFault::StopAndKill(target),
            5..=6 => TortureFault::Kill(FaultTarget::Leader),
            _ => TortureFault::Kill(target),
        }
    }

    fn link(&mut self) -> TortureFault {
        let target = self.target();
        match self.random.below(9) {
            0..=1 => TortureFault::Isolate(target),
            2 => TortureFault::CutOutgoing(target),
            3 => TortureFault::CutIncoming(target),
            4 => TortureFault::Halves(1 + self.random.below((1 << self.nodes) - 2) as u8),
            5 => {
                let from = self.random.below(self.nodes as u64) as usize;
                let step = 1 + self.random.below(self.nodes as u64 - 1) as usize;
                TortureFault::Sever(from, (from + step) % self.nodes)
            }
            6 => TortureFault::Stall(target),
            7 => TortureFault::Slow(1 + self.random.below(80)),
            _ => TortureFault::Break,
        }
    }

    /// Returns a fault by clients that exhaust resources, or by disks that hang or are slow.
    fn exhaust(&mut self) -> TortureFault {
        let target = self.target();
        match self.random.below(10) {
            0..=3 if self.disks_hang => {
                TortureFault::HangDisk(if self.random.below(2) == 0 { FaultTarget::Leader } else { target })
            }
            4..=5 if self.disks_hang => TortureFault::SlowDisks(50 + self.random.below(250)),
            0..=3 | 6 => TortureFault::Unread,
            7 => TortureFault::HalfSent,
            8 => TortureFault::TinyEntries,
            _ => TortureFault::StoredReplies,
        }
    }

    /// Returns the next round. Half of the rounds kill replicas, some of them during another fault.
    pub(crate) fn next(&mut self) -> Round {
        self.drawn += 1;
        let faults = match self.random.below(20) {
            // The disk is also filled early, because once every byte of the journal has been written, a full disk makes
            // no write fail.
            _ if self.small_disk && matches!(self.drawn, 2 | 5) => vec![TortureFault::Fill],
            0..=5 => vec![self.kill()],
            6..=7 => vec![TortureFault::MoveLeader, self.kill()],
            8..=9 => vec![self.link(), self.kill()],
            10..=12 => vec![self.link()],
            13 => vec![self.link(), TortureFault::MoveLeader],
            14 if self.small_disk => vec![TortureFault::Fill, self.kill()],
            16..=19 => vec![self.exhaust()],
            _ => vec![TortureFault::Stop(self.target())],
        };
        let (least, more) = match faults[0] {
            // The replica has to reach a part of its journal that was never written; otherwise no write fails.
            TortureFault::Fill => (1_000, 1_950),
            // As long as the suspension of a virtual machine takes, so that many messages and writes queue up.
            TortureFault::Stop(_) | TortureFault::HangDisk(_) => (1_000, 4_000),
            _ => (50, 1_950),
        };
        Round {
            faults,
            load: LOADS[self.random.below(LOADS.len() as u64) as usize],
            hold: Duration::from_millis(least + self.random.below(more)),
            rest: Duration::from_millis(100 + self.random.below(900)),
            recover: self.random.below(2) == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_depends_only_on_its_seed_and_plans_contain_every_fault() {
        let rounds = |seed| {
            let mut plan = TorturePlan::new(seed, 3, true, true);
            (0..2_000).map(|_| plan.next()).collect::<Vec<_>>()
        };
        assert_eq!(rounds(7), rounds(7));
        assert_ne!(rounds(7), rounds(8));
        let all: Vec<TortureFault> = rounds(7).into_iter().flat_map(|round| round.faults).collect();
        let words: std::collections::BTreeSet<String> = all
            .iter()
            .map(|fault| fault.to_string().split(' ').take(2).collect::<Vec<_>>().join(" "))
            .collect();
        for wanted in [
            "kill -9",
            "SIGSTOP the",
            "SIGSTOP replica",
            "isolate replica",
            "cut the",
            "cut between",
            "cut from",
            "stall the",
            "slow every",
            "break every",
            "fill the",
            "hang the",
            "slow every",
            "have clients",
            "have large",
        ] {
            assert!(words.contains(wanted), "{wanted} is in no plan: {words:?}");
        }
        assert!(all.iter().filter(|fault| fault.kills()).count() > 800);
        let sane = |fault: &TortureFault| match fault {
            TortureFault::Halves(side) => (1..7).contains(side),
            TortureFault::Sever(from, to) => from != to && *from < 3 && *to < 3,
            TortureFault::CopyJournals | TortureFault::RestoreJournals => false,
            _ => true,
        };
        assert!(all.iter().all(sane));
    }
}
