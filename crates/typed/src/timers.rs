//! Timers that carry a value.

use crate::{Context, TypedProcess};
use seedfast_boundary::{Duration, TimerId};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::mem::discriminant;
use std::ops::Range;

const IDS: Range<u16> = 32_768..64_768;
/// Each variant of an enum prefers ids of its own, because seeds learn the length and the purpose of a timer by its id.
const IDS_PER_VARIANT: u16 = 1_000;

/// Timers that each carry a value. They use the ids from 32768 on, and take the `Duration` of Seedfast or that of `std`.
///
/// Keep them in a field of the node, and call [`take`](Self::take) in [`TypedProcess::timer`].
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// /// Suspects the peers that have been silent for a second.
/// struct Detector {
///     silences: ValueTimers<NodeId>,
/// }
///
/// impl TypedProcess for Detector {
///     type Message = ();
///
///     fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}
///
///     fn receive(&mut self, from: NodeId, _: (), cx: &mut Context<'_, Self>) {
///         self.silences.set(from, Duration::from_secs(1), cx);
///     }
///
///     fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
///         if let Some(peer) = self.silences.take(id) {
///             cx.log(format_args!("suspects {peer}"));
///         }
///     }
/// }
/// ```
#[derive(Clone, Debug)]
pub struct ValueTimers<T>(BTreeMap<u16, T>);

impl<T> Default for ValueTimers<T> {
    fn default() -> Self {
        ValueTimers(BTreeMap::new())
    }
}

impl<T> ValueTimers<T> {
    /// Starts a further timer.
    ///
    /// # Panics
    /// If the node has 32,000 such timers.
    pub fn add(&mut self, value: T, after: impl Into<Duration>, cx: &mut Context<'_, impl TypedProcess>) {
        let mut variant = VariantNumber(0);
        discriminant(&value).hash(&mut variant);
        let id = cx.timer_ids.lease(variant.finish());
        self.0.insert(id, value);
        cx.set_timer(TimerId(id), after.into());
    }

    /// Returns the value of the timer that is due, unless it is none of these.
    pub fn take(&mut self, id: TimerId) -> Option<T> {
        self.0.remove(&id.0)
    }
}

impl<T: PartialEq> ValueTimers<T> {
    /// Starts a timer in place of those with an equal value.
    pub fn set(&mut self, value: T, after: impl Into<Duration>, cx: &mut Context<'_, impl TypedProcess>) {
        self.cancel(&value, cx);
        self.add(value, after, cx);
    }

    /// Cancels the timers with this value.
    pub fn cancel(&mut self, value: &T, cx: &mut Context<'_, impl TypedProcess>) {
        for (id, _) in self.0.extract_if(.., |_, own| own == value) {
            cx.timer_ids.release(id);
            cx.out.timer(TimerId(id), None);
        }
    }
}

/// The ids that all [`ValueTimers`] of a node are using.
#[derive(Default)]
pub(crate) struct LeasedTimerIds {
    pending: BTreeSet<u16>,
    /// The latest timer that was due. The node may add others before it takes that value.
    due: u16,
}

impl LeasedTimerIds {
    fn lease(&mut self, variant: u64) -> u16 {
        let preferred = IDS.start + (variant * u64::from(IDS_PER_VARIANT) % IDS.len() as u64) as u16;
        let id = self.first_free(preferred).or_else(|| self.first_free(IDS.start));
        let id = id.expect("the node has 32,000 timers with values: cancel those that it no longer needs");
        self.pending.insert(id);
        id
    }

    fn first_free(&self, from: u16) -> Option<u16> {
        let mut taken = self.pending.range(from..).peekable();
        (from..IDS.end).find(|id| taken.next_if_eq(&id).is_none() && *id != self.due)
    }

    fn release(&mut self, id: u16) {
        self.pending.remove(&id);
    }

    #[inline]
    pub(crate) fn fired(&mut self, TimerId(id): TimerId) {
        if IDS.contains(&id) {
            self.release(id);
            self.due = id;
        }
    }
}

/// Reads a discriminant, whose number only a hasher gets.
struct VariantNumber(u64);

impl Hasher for VariantNumber {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.iter().copied().map(u64::from).sum::<u64>();
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
