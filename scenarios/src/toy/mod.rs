//! A consensus that is not Paxos: three nodes, two values, one vote each.
//!
//! Every node votes once, for a value of its own choice; two equal votes decide. Among three votes for two values there
//! is always an equal pair, so a decision is possible as soon as every node's vote is received. It is the smallest
//! protocol that a crash can break: it is correct only if a node keeps its vote across restarts.
//!
//! | invariant | meaning |
//! |---|---|
//! | `T1` | decided values are equal |
//! | `T2` | a decided value has a quorum of votes: two nodes voted for it |
//! | `T3` | a node's votes are equal, over all its incarnations and in the state of every node |
//!
//! `T2` and `T3` imply `T1`: two quorums out of three share a node, and it voted for one value. All three are checked
//! after every turn. No liveness is claimed.
//!
//! `toy-double-vote` contains the bug that this protocol demonstrates: a node sends its vote before the vote is
//! durable, and votes again after a crash.

mod judge;
mod node;

use judge::ToyJudge;
use seedfast_core::random::Random;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Cut, Disk, Fault, Loss, Network, Plan, Scenario, Scene, Schedule, Target, Timed, Turns};

/// Number of nodes. Every node votes.
pub const NODES: usize = 3;
/// Number of equal votes that decide.
pub const QUORUM: usize = 2;

/// When a node sends its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendTiming {
    /// The node sends its vote once it is durable, as the protocol requires.
    OnceDurable,
    /// The node sends its vote in the turn that submits the write. This is the planted bug.
    AtOnce,
}

/// The toy consensus, correct or with its planted bug.
#[derive(Clone, Copy, Debug)]
pub struct Toy(SendTiming);

/// Three nodes that send their votes only when they are durable.
pub const TOY: Toy = Toy(SendTiming::OnceDurable);
/// Three nodes that send their votes before they are durable.
pub const TOY_DOUBLE_VOTE: Toy = Toy(SendTiming::AtOnce);

impl Scenario for Toy {
    fn name(&self) -> &'static str {
        match self.0 {
            SendTiming::OnceDurable => "toy",
            SendTiming::AtOnce => "toy-double-vote",
        }
    }

    fn about(&self) -> &'static str {
        match self.0 {
            SendTiming::OnceDurable => {
                "a consensus that is not Paxos: three nodes vote once, two equal votes decide"
            }
            SendTiming::AtOnce => "the toy consensus with a node that votes before its vote is durable",
        }
    }

    fn planted(&self) -> Option<&'static str> {
        match self.0 {
            SendTiming::OnceDurable => None,
            SendTiming::AtOnce => {
                Some("a vote is sent before it is durable, so that a node may vote twice after a crash")
            }
        }
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut entropy = *b"........the plan of the toy ....";
        entropy[..8].copy_from_slice(&seed.to_le_bytes());
        Plan { schedule: schedule(&mut Random::new(&entropy)), ..Plan::default() }
    }

    fn scene(&self, plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        if usize::from(plan.schedule.nodes) != NODES {
            return Err(format!("the toy has {NODES} nodes, but this plan has {}", plan.schedule.nodes));
        }
        if !plan.workload.is_empty() || plan.schedule.clients != 0 {
            return Err("the toy supports neither clients nor a workload".into());
        }
        Ok(Box::new(ToyJudge::new(self.0)))
    }
}

const MICROS: u64 = 1_000;
const MILLIS: u64 = 1_000_000;
/// Time before which faults begin. It is short because votes are cast in the first milliseconds.
const TROUBLE: u64 = 40 * MILLIS;
/// Time at which all faults end.
const HEALED: u64 = 150 * MILLIS;
/// Time at which the run ends.
const END: u64 = 250 * MILLIS;

/// Draws a small schedule: one to four crashes, a network that loses, duplicates and corrupts messages, and sometimes a
/// partition and a pause.
fn schedule(random: &mut Random) -> Schedule {
    let mut faults = Vec::new();
    // Repeated crashes of one node find other bugs than crashes of different nodes.
    let victim = (random.below(2) == 0).then(|| any_node(random));
    for _ in 0..=random.below(4) {
        let target = victim.unwrap_or_else(|| any_node(random));
        faults.push(Timed { at: random.below(TROUBLE), fault: crash(target, random) });
    }
    if random.below(2) == 0 {
        faults.push(Timed { at: random.below(TROUBLE), fault: partition(random) });
    }
    if random.below(4) == 0 {
        let target = any_node(random);
        let lasts = MILLIS + random.below(30 * MILLIS);
        faults
            .push(Timed { at: random.below(TROUBLE), fault: Fault::Pause { target, lasts, sampled: false } });
    }
    faults.shared_sort_by_key(|timed| timed.at);
    faults.push(Timed { at: HEALED, fault: Fault::Heal });
    Schedule {
        nodes: NODES as u8,
        clients: 0,
        end: END,
        frame_limit: 0,
        network: Network {
            latency_min: 100 * MICROS,
            latency_max: 300 * MICROS + random.below(5 * MILLIS),
            loss: sometimes(random, 300_000),
            duplication: sometimes(random, 200_000),
            reordering: sometimes(random, 200_000),
            corruption: sometimes(random, 100_000),
            ..Network::default()
        },
        disk: Disk {
            // Writes are slow, because the interesting crashes occur while a vote is being written.
            write_min: 50 * MICROS,
            write_max: 100 * MICROS + random.below(10 * MILLIS),
            sync_min: MILLIS,
            sync_max: MILLIS + random.below(20 * MILLIS),
            ..Disk::default()
        },
        turns: Turns { burst: sometimes(random, 500_000), burst_max: 200 * MICROS },
        clocks: Vec::new(),
        faults,
        ..Schedule::default()
    }
}

fn crash(target: Target, random: &mut Random) -> Fault {
    Fault::Crash {
        target,
        loss: if random.below(2) == 0 { Loss::Power } else { Loss::Process },
        cut: match random.below(3) {
            0 => Cut::Now,
            1 => Cut::AfterOutput(random.below(4) as u16),
            _ => Cut::Drawn,
        },
        // Half of the restarts come early enough for writes of the previous incarnation to be still in flight.
        restart_after: Some(if random.below(2) == 0 {
            random.below(MILLIS)
        } else {
            random.below(30 * MILLIS)
        }),
    }
}

fn partition(random: &mut Random) -> Fault {
    let alone = random.below(NODES as u64) as u8;
    let others = (0..NODES as u8).filter(|node| *node != alone).collect();
    Fault::Partition {
        groups: vec![vec![alone], others],
        lasts: Some(5 * MILLIS + random.below(60 * MILLIS)),
    }
}

fn any_node(random: &mut Random) -> Target {
    Target::Node(random.below(NODES as u64) as u8)
}

/// Returns zero for half of all seeds, and up to `most` for the others, because faults that occur in every run hide
/// each other.
fn sometimes(random: &mut Random, most: u64) -> u32 {
    if random.below(2) == 0 { 0 } else { random.below(most) as u32 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_determined_by_its_seed() {
        assert_eq!(TOY.plan(7), TOY.plan(7));
        assert_eq!(TOY.plan(7), TOY_DOUBLE_VOTE.plan(7), "both variants have the same faults");
        assert_ne!(TOY.plan(7), TOY.plan(8));
    }

    #[test]
    fn a_plan_that_does_not_fit_is_refused_with_a_reason() {
        let mut plan = TOY.plan(1);
        plan.schedule.nodes = 5;
        assert_eq!(TOY.scene(&plan, 1).err().as_deref(), Some("the toy has 3 nodes, but this plan has 5"));
    }
}
