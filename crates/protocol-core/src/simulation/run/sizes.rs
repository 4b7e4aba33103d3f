//! The largest items of a run, beside their limits.

use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureName, FailureRecord, FailureRule, MeasuredSize, SizedItem, add_size};

/// Items have grown if the largest exceeds those of the first quarter by half and by this many bytes, which is more than
/// a few counters add, and if it was reached in this many steps.
const MIN_GROWTH: u64 = 24;
const MIN_STEPS: usize = 3;

/// The items of one type.
#[derive(Default)]
struct SizeHistory {
    count: u64,
    limit: u64,
    /// Each item that was larger than all before it: its number, and its length.
    highs: Vec<(u64, u64)>,
}

/// The sizes of one run, by [`SizedItem`].
#[derive(Default)]
pub(super) struct SizeMeter([SizeHistory; 5]);

impl SizeMeter {
    /// Counts an item.
    ///
    /// # Errors
    /// If real processes would drop it. A log reports that to its node instead.
    #[inline]
    pub(super) fn add(
        &mut self,
        item: SizedItem,
        bytes: usize,
        limit: usize,
    ) -> Result<(), Box<FailureRecord>> {
        let history = &mut self.0[item as usize];
        history.count += 1;
        if history.highs.last().is_some_and(|(_, largest)| *largest >= bytes as u64) {
            return Ok(());
        }
        history.highs.push((history.count, bytes as u64));
        history.limit = limit as u64;
        if bytes <= limit || matches!(item, SizedItem::Record | SizedItem::Checkpoint) {
            return Ok(());
        }
        let name = item.name();
        let what = format!(
            "a {name} of {bytes} bytes exceeds the limit of {limit}, so it would never arrive: split it, or refuse what causes it"
        );
        let mut failure = FailureRecord::new(FailureName::Size, what);
        failure.identity.rule = FailureRule::other(name);
        Err(failure.into())
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        use SizedItem::{Checkpoint, Message, Record, Request, Response};
        for what in [Message, Request, Response, Record, Checkpoint] {
            let SizeHistory { count, limit, ref highs } = self.0[what as usize];
            let Some(&(_, largest)) = highs.last() else { continue };
            let steps_early = highs.partition_point(|(number, _)| *number <= count.div_ceil(4));
            let (_, early) = highs[steps_early - 1];
            let grew = highs.len() - steps_early >= MIN_STEPS && largest >= early + MIN_GROWTH.max(early / 2);
            add_size(evidence, MeasuredSize { what, largest, limit, grew });
        }
    }
}
