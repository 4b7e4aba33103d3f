//! Counters of an exploration.

use seedfast_core::journal::{Row, Rows};

/// Counters summed over sequences.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExplorerTally {
    /// Number of sequences explored.
    pub sequences: u64,
    /// Number of points at which a crash could occur.
    pub crash_points: u64,
    /// Number of images built.
    pub visited: u64,
    /// Number of images that were new in their sequence, recovered and judged.
    pub images: u64,
    /// Number of new images by nesting depth: at index 0 those left by a crash of the sequence itself, at index 1 those
    /// left by a crash inside a recovery or the work after it, and so on.
    pub by_depth: [u64; 4],
    /// Number of recoveries, including those after further work and those from damaged devices.
    pub recoveries: u64,
    /// Number of recoveries on a recording machine, with crashes inside.
    pub nested: u64,
    /// Number of damages injected at rest.
    pub strikes: u64,
    /// Number of damaged devices that recovery refused.
    pub refused: u64,
    /// Number of sequences with a violation.
    pub violations: u64,
    /// Number of times each row of the decision table was used, by row number.
    pub rows: [u64; 32],
}

impl ExplorerTally {
    /// Counts the rows that a recovery used.
    #[inline]
    pub(super) fn rows(&mut self, rows: Rows) {
        for row in rows.iter() {
            self.rows[row as usize & 31] += 1;
        }
    }

    /// Adds the counters of another tally.
    pub fn add(&mut self, other: &ExplorerTally) {
        self.sequences += other.sequences;
        self.crash_points += other.crash_points;
        self.visited += other.visited;
        self.images += other.images;
        self.recoveries += other.recoveries;
        self.nested += other.nested;
        self.strikes += other.strikes;
        self.refused += other.refused;
        self.violations += other.violations;
        for (sum, more) in self.by_depth.iter_mut().zip(&other.by_depth) {
            *sum += more;
        }
        for (sum, more) in self.rows.iter_mut().zip(&other.rows) {
            *sum += more;
        }
    }

    /// Returns the rows of the decision table that were used and how often, in the table's order.
    pub fn met(&self) -> impl Iterator<Item = (Row, u64)> {
        Row::ALL.iter().map(|row| (*row, self.rows[*row as usize & 31])).filter(|(_, times)| *times > 0)
    }
}

const _: () = assert!(Row::ALL.len() <= 32);
