//! The mapped addresses, with neighbours joined. A search for room then skips the stacks of many threads in one step.

use seedfast_sim::BTreeMap;
use std::ops::Range;

/// The start of each run of mapped addresses, by its end.
#[derive(Clone, Default)]
pub(super) struct OccupiedRuns(BTreeMap<usize, usize>);

impl OccupiedRuns {
    /// Adds a range that was free.
    pub(super) fn insert(&mut self, range: &Range<usize>) {
        let start = self.0.remove(&range.start).unwrap_or(range.start);
        let following = self.0.range_mut(range.end..).next();
        match following {
            Some((_, next)) if *next == range.end => *next = start,
            _ => _ = self.0.insert(range.end, start),
        }
    }

    /// Removes a range that is entirely mapped.
    pub(super) fn remove(&mut self, range: &Range<usize>) {
        let (_, start) = self.0.range_mut(range.end..).next().expect("a run contains the range");
        let start = std::mem::replace(start, range.end);
        // A run that ends with the range is empty now.
        self.0.remove(&range.end);
        if start < range.start {
            self.0.insert(range.start, start);
        }
    }

    /// Returns the highest free range of a length, as Linux chooses it.
    pub(super) fn find_free(&self, area: Range<usize>, length: usize) -> Option<Range<usize>> {
        let mut end = area.end;
        for (&run_end, &run_start) in self.0.iter().rev().take_while(|(run_end, _)| **run_end > area.start) {
            if end.saturating_sub(run_end) >= length {
                break;
            }
            end = run_start.clamp(area.start, end);
        }
        (end - area.start >= length).then(|| end - length..end)
    }
}

#[cfg(test)]
mod tests {
    use super::OccupiedRuns;
    use seedfast_boundary::random::Random;

    #[test]
    fn runs_agree_with_a_bitmap() {
        let mut random = Random::from_seed(1);
        let mut runs = OccupiedRuns::default();
        let mut is_mapped = [false; 40];
        for _ in 0..2_000 {
            let at = random.below(40) as usize;
            is_mapped[at] ^= true;
            if is_mapped[at] {
                runs.insert(&(at..at + 1))
            } else {
                runs.remove(&(at..at + 1))
            }
            let highest = (5..=32)
                .rev()
                .map(|start| start..start + 3)
                .find(|range| !is_mapped[range.clone()].contains(&true));
            assert_eq!(runs.find_free(5..35, 3), highest);
            assert_eq!(runs.0.len(), is_mapped.chunk_by(bool::eq).filter(|run| run[0]).count());
        }
    }
}
