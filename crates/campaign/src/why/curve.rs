//! The probability of a failure as a function of how much of its run is kept, and the steps of that function.
//!
//! The function is not monotonic: it falls while opportunities pass, and it rises with each coincidence that the failure
//! needs. Bisection would therefore go astray. Instead a step function is fitted to all samples, by penalised maximum
//! likelihood, and the next samples are taken where it rises.

use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// The log-likelihood that a step has to gain. Noise seldom gains as much.
const STEP_PENALTY: f64 = 5.0;
/// A window contains all places of a step whose log-likelihood is at most this far below the best.
const WINDOW_MARGIN: f64 = 3.0;
/// Maximum number of rises that are followed.
const MOST_RISES: usize = 3;
/// Number of runs on either side of a rise that confirm it.
const CONFIRMING_RUNS: u64 = 32;

/// A number of runs, and how many of them failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FailureShare {
    pub(super) failed: u64,
    pub(super) runs: u64,
}

impl FailureShare {
    pub(super) fn add(&mut self, has_failed: bool) {
        self.failed += u64::from(has_failed);
        self.runs += 1;
    }

    pub(super) fn probability(self) -> f64 {
        self.failed as f64 / self.runs.max(1) as f64
    }

    fn log_likelihood(self) -> f64 {
        let term = |count: u64| count as f64 * (count.max(1) as f64 / self.runs as f64).ln();
        term(self.failed) + term(self.runs - self.failed)
    }
}

/// A step upwards. A position is a number of kept instants, so the instants `from..to` cause it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rise {
    pub(super) from: usize,
    pub(super) to: usize,
    /// The two neighbouring samples between which the step most probably lies.
    likeliest: (usize, usize),
    pub(super) before: FailureShare,
    pub(super) after: FailureShare,
}

/// The samples by position.
#[derive(Default)]
pub(super) struct FailureCurve(pub(super) BTreeMap<usize, FailureShare>);

impl FailureCurve {
    /// Returns the significant rises, the highest first.
    pub(super) fn rises(&self) -> Vec<Rise> {
        let positions: Vec<usize> = self.0.keys().copied().collect();
        let mut sums = vec![FailureShare::default()];
        for (index, share) in self.0.values().enumerate() {
            sums.push(FailureShare {
                failed: sums[index].failed + share.failed,
                runs: sums[index].runs + share.runs,
            });
        }
        let pooled = |from: usize, to: usize| FailureShare {
            failed: sums[to].failed - sums[from].failed,
            runs: sums[to].runs - sums[from].runs,
        };
        let mut rises = Vec::new();
        for &[first, step, end] in partition(positions.len(), &pooled).array_windows() {
            let (before, after) = (pooled(first, step), pooled(step, end));
            if after.probability() <= before.probability() {
                continue;
            }
            let fit = |at| pooled(first, at).log_likelihood() + pooled(at, end).log_likelihood();
            let is_plausible = |at: &usize| fit(*at) >= fit(step) - WINDOW_MARGIN;
            let from = positions[(first + 1..step).find(is_plausible).unwrap_or(step) - 1];
            let to = positions[(step..end).rfind(is_plausible).unwrap_or(step)];
            rises.push(Rise { from, to, likeliest: (positions[step - 1], positions[step]), before, after });
        }
        let height = |rise: &Rise| rise.after.probability() - rise.before.probability();
        rises.shared_sort_by(|a, b| height(b).total_cmp(&height(a)));
        rises.truncate(MOST_RISES);
        rises
    }

    /// Returns the positions whose samples narrow the highest rise that is not yet confirmed as a single instant.
    pub(super) fn refinements(&self) -> Vec<usize> {
        let wanted = |rise: &Rise| {
            let (left, right) = rise.likeliest;
            let mut next = Vec::from_iter((right - left > 1).then(|| left.midpoint(right)));
            if next.is_empty() {
                next.extend([left, right].into_iter().filter(|side| self.0[side].runs < CONFIRMING_RUNS));
            }
            next.extend((rise.from < left).then_some(left));
            next.extend((right < rise.to).then_some(right));
            next
        };
        self.rises().iter().map(wanted).find(|next| !next.is_empty()).unwrap_or_default()
    }
}

/// Divides `count` samples into the best-fitting segments of constant probability, and returns their bounds.
fn partition(count: usize, pooled: &dyn Fn(usize, usize) -> FailureShare) -> Vec<usize> {
    // For each prefix: the score of its best division, and where its last segment begins.
    let mut best = vec![(0.0, 0)];
    for end in 1..=count {
        let scores =
            (0..end).map(|first| (best[first].0 + pooled(first, end).log_likelihood() - STEP_PENALTY, first));
        best.extend(scores.max_by(|a: &(f64, usize), b| a.0.total_cmp(&b.0)));
    }
    let mut bounds: Vec<_> =
        std::iter::successors(Some(count), |end| (*end > 0).then(|| best[*end].1)).collect();
    bounds.reverse();
    bounds
}
