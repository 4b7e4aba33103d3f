//! Finds the cycles of a class, in time linear in the size of the graph.
//!
//! Strongly connected components decide whether there is a cycle. Breadth-first searches then find, for each
//! transaction, a shortest cycle that it *closes*, that is, of which it was invoked last. Most edges point forward in
//! time, so these searches stay local. Their work is bounded too, which can lower a count but not change a verdict,
//! except for a level that ends at G-single.

use super::graph::{Basis, DependencyEdge, DependencyGraph, DependencyKind};
use seedfast_sim::BTreeMap;
use std::collections::VecDeque;

/// Number of edges that the searches for one class may follow at first, and further for each transaction.
const INITIAL_WORK: usize = 2_000_000;
const WORK_PER_TRANSACTION: usize = 200;

const UNVISITED: u32 = u32::MAX;

/// A class of cycles. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CycleClass {
    /// No dependency involves a read.
    G0,
    /// There is no anti-dependency.
    G1c,
    /// There is at most one anti-dependency.
    Single,
    /// No anti-dependency directly follows another. Snapshot isolation forbids exactly these cycles.
    Nonadjacent,
    /// Any cycle.
    G2,
}

impl CycleClass {
    pub(super) const ALL: [Self; 5] = [Self::G0, Self::G1c, Self::Single, Self::Nonadjacent, Self::G2];

    /// Returns whether anti-dependencies are barred after this edge, or `None` if a path may not take it.
    fn follow(self, is_barred: bool, kind: DependencyKind) -> Option<bool> {
        match (self, kind) {
            (Self::G0, DependencyKind::WriteRead) | (Self::G0 | Self::G1c, DependencyKind::ReadWrite) => None,
            (Self::Single | Self::Nonadjacent, DependencyKind::ReadWrite) => (!is_barred).then_some(true),
            _ => Some(is_barred && self == Self::Single),
        }
    }
}

/// Returns the name of the narrowest class that a cycle belongs to.
pub(super) fn name(cycle: &[DependencyEdge]) -> &'static str {
    let is_anti = |place: usize| cycle[place % cycle.len()].why.kind == DependencyKind::ReadWrite;
    let names = match (0..cycle.len()).filter(|place| is_anti(*place)).count() {
        0 if cycle.iter().all(|edge| edge.why.kind != DependencyKind::WriteRead) => {
            ["G0", "G0-process", "G0-realtime"]
        }
        0 => ["G1c", "G1c-process", "G1c-realtime"],
        1 => ["G-single", "G-single-process", "G-single-realtime"],
        _ if (0..cycle.len()).any(|place| is_anti(place) && is_anti(place + 1)) => {
            ["G2-item", "G2-item-process", "G2-item-realtime"]
        }
        _ => ["G-nonadjacent", "G-nonadjacent-process", "G-nonadjacent-realtime"],
    };
    match cycle.iter().map(|edge| edge.why.basis).max().unwrap_or(Basis::Data) {
        // Every order of the versions has a forbidden cycle, but its class depends on that order.
        Basis::FreshReads => "cyclic-versions",
        basis => names[basis as usize],
    }
}

/// Searches over *states*: twice the number of a node, plus one if anti-dependencies are barred.
pub(super) struct CycleFinder {
    graph: DependencyGraph,
    /// The place of each transaction's first edge, and then the number of edges.
    starts: Vec<usize>,
    class: CycleClass,
    basis: Basis,
    /// Whether each node is on any cycle at all.
    is_cyclic: Vec<bool>,
    /// Whether each transaction closes a cycle that was returned.
    has_closed: Vec<bool>,
    /// For each state that the current search has reached, the state before it and the place of the edge there.
    parents: Vec<(u32, u32)>,
    /// Number of edges that searches may still follow.
    work: usize,
    /// Whether the last search ended within its bound.
    pub(super) is_exhaustive: bool,
}

impl CycleFinder {
    pub(super) fn new(mut graph: DependencyGraph) -> Self {
        graph.edges.sort_by_key(|edge| edge.from);
        let transactions = graph.transactions as usize;
        let mut starts = vec![0; transactions + 1];
        graph.edges.iter().for_each(|edge| starts[edge.from as usize + 1] += 1);
        (0..transactions).for_each(|node| starts[node + 1] += starts[node]);
        let mut search = CycleFinder {
            starts,
            class: CycleClass::G2,
            basis: Basis::FreshReads,
            is_cyclic: vec![true; graph.lowest.len()],
            has_closed: vec![false; transactions],
            parents: vec![(UNVISITED, 0); 2 * graph.lowest.len()],
            work: 0,
            is_exhaustive: true,
            graph,
        };
        search.is_cyclic = search.cyclic_nodes();
        search
    }

    fn is_junction(&self, state: u32) -> bool {
        state / 2 >= self.graph.transactions
    }

    fn degree(&self, state: u32) -> u32 {
        let node = state as usize / 2;
        if self.is_junction(state) { 2 } else { (self.starts[node + 1] - self.starts[node]) as u32 }
    }

    fn edge(&self, state: u32, place: u32) -> DependencyEdge {
        self.graph.edges[self.starts[state as usize / 2] + place as usize]
    }

    /// Returns the state to which an edge leads, if the current class and basis allow it.
    fn successor(&self, state: u32, place: u32) -> Option<u32> {
        if let Some(junction) = (state / 2).checked_sub(self.graph.transactions) {
            return Some(2 * self.graph.junctions[junction as usize][place as usize] + state % 2);
        }
        let edge = self.edge(state, place);
        let is_barred = self.class.follow(state % 2 == 1, edge.why.kind)?;
        (edge.why.basis <= self.basis).then_some(2 * edge.to + u32::from(is_barred))
    }

    /// Returns whether each node has a state on a cycle, by Tarjan's algorithm without recursion.
    fn cyclic_nodes(&self) -> Vec<bool> {
        const FINISHED: u32 = UNVISITED - 1;
        let mut is_cyclic = vec![false; self.is_cyclic.len()];
        // The lowest place on the stack that each state is known to reach.
        let mut low = vec![UNVISITED; self.parents.len()];
        let mut stack = Vec::new();
        let mut calls = Vec::new();
        // An unbarred state has all the edges of the barred one, so these roots reach every cycle. Starting with the
        // latest keeps the stack short.
        for root in (0..self.graph.transactions).rev().filter(|node| self.is_cyclic[*node as usize]) {
            if low[2 * root as usize] == UNVISITED {
                calls.push((2 * root, 0, 0));
            }
            'calls: while let Some((state, height, resume)) = calls.pop() {
                if low[state as usize] == UNVISITED {
                    low[state as usize] = height;
                    stack.push(state);
                }
                for place in resume..self.degree(state) {
                    let Some(next) = self.successor(state, place) else { continue };
                    if low[next as usize] == UNVISITED && self.is_cyclic[next as usize / 2] {
                        calls.push((state, height, place));
                        calls.push((next, stack.len() as u32, 0));
                        continue 'calls;
                    }
                    low[state as usize] = low[state as usize].min(low[next as usize]);
                }
                if low[state as usize] == height {
                    let has_cycle = stack.len() > height as usize + 1;
                    for member in stack.drain(height as usize..) {
                        low[member as usize] = FINISHED;
                        is_cyclic[member as usize / 2] |= has_cycle;
                    }
                }
            }
        }
        is_cyclic
    }

    /// Returns cycles of a class, the shortest first, at most one for each transaction that has not yet closed one.
    pub(super) fn find(&mut self, class: CycleClass, basis: Basis) -> Vec<Vec<DependencyEdge>> {
        if !self.is_cyclic.contains(&true) {
            return Vec::new();
        }
        // Components cannot count anti-dependencies, so those of the next class only narrow the search for `Single`.
        self.class = if class == CycleClass::Single { CycleClass::Nonadjacent } else { class };
        self.basis = basis;
        let nodes = self.cyclic_nodes();
        self.class = class;
        self.work = INITIAL_WORK;
        let mut cycles = Vec::new();
        let mut candidates = (0..self.graph.transactions).filter(|node| nodes[*node as usize]);
        self.is_exhaustive = true;
        for last in candidates.clone() {
            self.work += WORK_PER_TRANSACTION;
            if !self.has_closed[last as usize] {
                cycles.extend(self.new_cycle(last, &nodes));
                self.is_exhaustive &= self.work > 0;
            }
        }
        if cycles.is_empty() && !self.is_exhaustive {
            // The latest transaction that is on any cycle closes one.
            self.work = usize::MAX;
            cycles.extend(candidates.next_back().and_then(|start| self.new_cycle(start, &nodes)));
        }
        cycles.sort_by_key(Vec::len);
        cycles
    }

    /// Returns a shortest cycle that `last` closes, unless it only repeats a known one. It begins with its earliest
    /// transaction.
    fn new_cycle(&mut self, last: u32, nodes: &[bool]) -> Option<Vec<DependencyEdge>> {
        // A path may end with an anti-dependency only if it did not begin with one, which takes a second search.
        let starts = 2 * last..=2 * last + u32::from(self.class == CycleClass::Nonadjacent);
        let walk = starts.filter_map(|start| self.shortest_walk(start, nodes)).min_by_key(Vec::len)?;
        // A walk passes a node twice only to lift the bar, and that detour is itself a cycle of the class.
        let mut places = BTreeMap::new();
        let detour = (0..walk.len()).find_map(|place| Some(places.insert(walk[place].from, place)?..place));
        let mut cycle = walk[detour.unwrap_or(0..walk.len())].to_vec();
        let earliest = (0..cycle.len()).min_by_key(|place| cycle[*place].from)?;
        cycle.rotate_left(earliest);
        let last = cycle.iter().map(|edge| edge.from).max()?;
        let is_known = std::mem::replace(&mut self.has_closed[last as usize], true);
        (!is_known).then_some(cycle)
    }

    /// Searches from a state back to its transaction, through earlier ones among `nodes`.
    fn shortest_walk(&mut self, start: u32, nodes: &[bool]) -> Option<Vec<DependencyEdge>> {
        let last = start / 2;
        let mut queue = VecDeque::from([start]);
        let mut reached = Vec::new();
        let mut walk = None;
        'search: while let Some(state) = queue.pop_front() {
            for place in 0..self.degree(state) {
                let Some(work) = self.work.checked_sub(1) else { break 'search };
                self.work = work;
                let Some(next) = self.successor(state, place) else { continue };
                let node = next as usize / 2;
                if next / 2 == last {
                    if next <= start || self.class == CycleClass::Single {
                        walk = Some(self.walk_back(last, (state, place)));
                        break 'search;
                    }
                } else if nodes[node]
                    && self.graph.lowest[node] <= last
                    && self.parents[next as usize].0 == UNVISITED
                {
                    self.parents[next as usize] = (state, place);
                    reached.push(next);
                    // A junction adds nothing to the length.
                    if self.is_junction(next) { queue.push_front(next) } else { queue.push_back(next) }
                }
            }
        }
        reached.iter().for_each(|state| self.parents[*state as usize].0 = UNVISITED);
        walk
    }

    /// Returns the edges that led to `to`, without the junctions.
    fn walk_back(&self, mut to: u32, mut step: (u32, u32)) -> Vec<DependencyEdge> {
        let mut walk = Vec::new();
        while step.0 != UNVISITED {
            let (state, place) = step;
            if !self.is_junction(state) {
                walk.push(DependencyEdge { to, ..self.edge(state, place) });
                to = state / 2;
            }
            step = self.parents[state as usize];
        }
        walk.reverse();
        walk
    }
}
