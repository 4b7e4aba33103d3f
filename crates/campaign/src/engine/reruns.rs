//! Selects the seeds that are run twice to check determinism.

use crate::base::seeds::is_sampled;
use crate::engine::board::SeedItem;
use crate::engine::campaign::Campaign;
use std::sync::atomic::{AtomicBool, Ordering};

/// By default, the campaign's percentage applies to this many seeds. A frequent source of nondeterminism shows by then.
const EARLY_SEEDS: u64 = 100;
/// The default percentage of the later seeds.
const LATE_PERCENT: u8 = 2;
/// By default, the reruns of programs begin with the seed of this index. Most bugs are found sooner, and the replay of
/// a failure checks determinism too. Unlike a protocol, a program cannot bring its own source of randomness.
const FIRST_OF_PROGRAMS: u64 = 15;

/// The choice of reruns, which depends on a seed and its index, and not on the number of jobs.
pub(super) struct RerunSample {
    percent: u8,
    /// Whether the user has left the percentage open.
    pub(super) is_default: bool,
    /// The index of the first seed that is run twice.
    first: u64,
    has_substitute: AtomicBool,
}

impl RerunSample {
    pub(super) fn new(campaign: &Campaign, is_default: bool) -> Self {
        let is_deferred = is_default && matches!(campaign.scenarios[..], [only] if only.executor().is_some());
        let first =
            if is_deferred { FIRST_OF_PROGRAMS.min(campaign.span.len().saturating_sub(1)) } else { 0 };
        RerunSample {
            percent: campaign.rerun_percent,
            is_default,
            first,
            has_substitute: AtomicBool::new(false),
        }
    }

    pub(super) fn contains(&self, item: SeedItem) -> bool {
        if self.percent == 0 || item.index < self.first {
            return false;
        }
        let percent = if self.is_default && item.index >= EARLY_SEEDS { LATE_PERCENT } else { self.percent };
        item.is_first || item.index == self.first || is_sampled(item.seed, percent)
    }

    /// Whether a seed that has ended after the time limit is run twice, because the sample has not begun.
    pub(super) fn takes_substitute(&self, item: SeedItem) -> bool {
        item.index < self.first && !self.has_substitute.swap(true, Ordering::Relaxed)
    }
}
