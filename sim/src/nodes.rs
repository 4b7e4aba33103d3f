//! The nodes of a run: their processes, clocks, timers and waiting inputs.

mod burst;
mod clock;
mod node;

pub(crate) use clock::LocalClock;
pub use clock::WALL_EPOCH;
pub(crate) use node::{CrashPosition, NextTurn, Node, PendingCrash};

use crate::draw::{Purpose, SeedKeys};
use crate::host::{ClockCopy, process_host};
use crate::scene::Scene;
use crate::schedule::Schedule;
use core::ops::{Index, IndexMut};
use seedfast_boundary::{Instant, NodeId, Now};

/// The nodes, by their numbers.
#[derive(Default)]
pub(crate) struct NodeTable {
    nodes: Vec<Node>,
    /// Number of `nodes` that this run uses; the others are kept to reuse their memory.
    count: usize,
}

impl NodeTable {
    /// Discards the processes of the last run, and leaves no node.
    pub(crate) fn clear(&mut self) {
        self.nodes.iter_mut().for_each(Node::end_incarnation);
        self.count = 0;
    }

    /// Creates the nodes of a schedule, on which no process runs yet.
    pub(crate) fn configure(&mut self, schedule: &Schedule, keys: &SeedKeys) {
        self.count = usize::from(schedule.nodes);
        self.nodes.resize_with(self.nodes.len().max(self.count), Node::default);
        for (n, node) in self.nodes[..self.count].iter_mut().enumerate() {
            let clock = schedule.clocks.get(n).copied().unwrap_or_default();
            node.reset(n as u8, clock, keys.key(Purpose::Burst, n as u64));
        }
    }

    /// Returns the reading of a node's monotonic clock at a true time.
    pub(crate) fn monotonic(&self, n: usize, now: u64) -> u64 {
        self.nodes[n].clock.monotonic(now)
    }

    pub(crate) fn read_clocks(&self, n: usize, now: u64) -> Now {
        self.nodes[n].clock.read(now)
    }

    /// Gives the scene the true time, and the clocks that have changed.
    pub(crate) fn show_time(&mut self, at: Instant, scene: &mut dyn Scene) {
        scene.before_turn(at);
        for (node, id) in self.nodes[..self.count].iter_mut().zip(0..) {
            if !std::mem::replace(&mut node.clock.is_copied, true)
                && let Some(host) = process_host(scene)
            {
                host.set_clock(NodeId(id), ClockCopy(node.clock.clone()));
            }
        }
    }

    /// Draws the ends of later bursts from other keys.
    pub(crate) fn rekey(&mut self, keys: &SeedKeys) {
        for (n, node) in self.nodes[..self.count].iter_mut().enumerate() {
            node.rekey(keys.key(Purpose::Burst, n as u64));
        }
    }

    /// Undoes the offsets and steps of all wall clocks. Returns their spread: the distance between the offset that was
    /// furthest behind and the one that was furthest ahead, at any times so far.
    pub(crate) fn undo_clock_steps(&mut self) -> u64 {
        let (mut behind, mut ahead) = (0, 0);
        for node in &mut self.nodes[..self.count] {
            let (least, greatest) = node.undo_clock_steps();
            behind = least.min(behind);
            ahead = greatest.max(ahead);
        }
        ahead.abs_diff(behind)
    }

    #[inline(always)]
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The node with this number, if the run has one.
    pub(crate) fn get(&self, n: usize) -> Option<&Node> {
        self.nodes[..self.count].get(n)
    }
}

impl Index<usize> for NodeTable {
    type Output = Node;

    #[inline(always)]
    fn index(&self, n: usize) -> &Node {
        &self.nodes[n]
    }
}

impl IndexMut<usize> for NodeTable {
    #[inline(always)]
    fn index_mut(&mut self, n: usize) -> &mut Node {
        &mut self.nodes[n]
    }
}
