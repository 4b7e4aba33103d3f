//! The graph of dependencies between committed transactions.
//!
//! Many transactions can each precede many others: in real time, or as readers that missed the same writes. To keep
//! the graph small, such an edge leads to a *junction*, a node that stands for all the transactions below it.

use seedfast_sim::sorting::SharedSort;

/// Why one transaction precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DependencyKind {
    /// The second wrote a later version than the first.
    WriteWrite,
    /// The second read what the first wrote.
    WriteRead,
    /// The second wrote a later version than the first read: an anti-dependency.
    ReadWrite,
    /// The second began after the first had completed.
    Order,
}

/// What a dependency is inferred from. A search on one basis also uses those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Basis {
    /// The values that were read and written.
    Data,
    /// The order of the transactions of one process.
    Process,
    /// The order of transactions that do not overlap.
    Realtime,
    /// The premise that no read of a register missed a version that the level requires it to see.
    FreshReads,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Dependency {
    pub(super) kind: DependencyKind,
    pub(super) basis: Basis,
    pub(super) key: u32,
    /// The version that the first transaction read or wrote.
    pub(super) version: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DependencyEdge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) why: Dependency,
}

/// The nodes are the transactions, followed by the junctions.
pub(super) struct DependencyGraph {
    pub(super) transactions: u32,
    /// The edges from transactions.
    pub(super) edges: Vec<DependencyEdge>,
    /// The two nodes below each junction.
    pub(super) junctions: Vec<[u32; 2]>,
    /// The lowest transaction that each node stands for.
    pub(super) lowest: Vec<u32>,
}

/// A segment tree of junctions over a sequence of transactions, of which a few nodes cover any range.
pub(super) struct Fan {
    /// Node `i` is above `2 * i` and `2 * i + 1`, and the second half is the sequence.
    tree: Vec<u32>,
    /// The transactions in ascending order, with their places in the sequence.
    places: Vec<(u32, usize)>,
}

impl DependencyGraph {
    pub(super) fn new(transactions: u32) -> Self {
        DependencyGraph {
            transactions,
            edges: Vec::new(),
            junctions: Vec::new(),
            lowest: (0..transactions).collect(),
        }
    }

    pub(super) fn add(&mut self, from: u32, to: u32, why: Dependency) {
        if from != to {
            self.edges.push(DependencyEdge { from, to, why });
        }
    }

    fn join(&mut self, left: u32, right: u32) -> u32 {
        self.junctions.push([left, right]);
        self.lowest.push(self.lowest[left as usize].min(self.lowest[right as usize]));
        self.lowest.len() as u32 - 1
    }

    /// Returns for each place in a sequence the node that stands for the transactions from there on.
    pub(super) fn suffixes(&mut self, transactions: &[u32]) -> Vec<u32> {
        let mut nodes = transactions.to_vec();
        for place in (1..nodes.len()).rev() {
            nodes[place - 1] = self.join(nodes[place - 1], nodes[place]);
        }
        nodes
    }

    /// Builds the fan over a sequence of distinct transactions.
    pub(super) fn fan(&mut self, transactions: &[u32]) -> Fan {
        let mut tree = transactions.repeat(2);
        for place in (1..transactions.len()).rev() {
            tree[place] = self.join(tree[2 * place], tree[2 * place + 1]);
        }
        let mut places: Vec<_> = transactions.iter().copied().zip(0..).collect();
        places.shared_sort();
        Fan { tree, places }
    }

    /// Lets `from` precede the transactions of a fan from `start` on, other than itself and `except`.
    pub(super) fn add_to_fan(
        &mut self,
        from: u32,
        fan: &Fan,
        mut start: usize,
        except: Option<u32>,
        why: Dependency,
    ) {
        let length = fan.places.len();
        let place = |transaction| {
            let found = fan.places.binary_search_by_key(&transaction, |(other, _)| *other);
            found.map_or(length, |found| fan.places[found].1)
        };
        let mut gaps = [place(from), except.map_or(length, place), length];
        gaps.shared_sort();
        for gap in gaps {
            let mut low = length + start;
            let mut high = length + gap;
            while low < high {
                if low % 2 == 1 {
                    self.add(from, fan.tree[low], why);
                }
                if high % 2 == 1 {
                    self.add(from, fan.tree[high - 1], why);
                }
                low = low.div_ceil(2);
                high /= 2;
            }
            start = start.max(gap + 1);
        }
    }
}
