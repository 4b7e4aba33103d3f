//! Durations and deadlines, which the kernel counts in nanoseconds.

pub(crate) const MICRO: u64 = 1_000;
pub(crate) const MILLI: u64 = 1_000_000;
/// The unit of `times`, in nanoseconds.
pub(crate) const CLOCK_TICK: u64 = 10_000_000;

/// Returns the first of two deadlines.
#[inline(always)]
pub(crate) fn earlier(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (only, None) | (None, only) => only,
    }
}
