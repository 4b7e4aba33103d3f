//! An observation as a scene receives it, with the true state of the devices of its node.

use crate::disk::DeviceModel;
use seedfast_boundary::{DeviceId, Incarnation, Instant, NodeId, ObservationKind, Range};

/// An observation that a process made, with its context.
#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    /// True time of the observation.
    pub at: Instant,
    /// The node that made the observation.
    pub node: NodeId,
    /// Incarnation of the process that made the observation.
    pub incarnation: Incarnation,
    /// Kind of the observation.
    pub kind: ObservationKind,
    /// The encoded observation.
    pub bytes: &'a [u8],
    /// The node's devices at this moment.
    pub devices: Devices<'a>,
}

/// The true state of a node's devices, which the node itself cannot observe.
#[derive(Clone, Copy, Debug, Default)]
pub struct Devices<'a> {
    pub(crate) all: &'a [DeviceModel],
    pub(crate) part: Option<Range>,
}

impl Devices<'_> {
    /// Returns a view in which one range of each device stands for the whole, for processes that share a device.
    #[must_use]
    pub fn part(self, range: Range) -> Self {
        Devices { part: Some(range), ..self }
    }

    fn locate(&self, range: Range) -> Range {
        self.part.map_or(range, |part| Range {
            at: part.at + range.at,
            length: range.length.min(part.length.saturating_sub(range.at)),
        })
    }

    /// Whether the current contents of a range of a device would survive a loss of power.
    pub fn is_durable(&self, device: DeviceId, range: Range) -> bool {
        self.all.get(usize::from(device.0)).is_some_and(|device| device.is_at_rest(self.locate(range)))
    }

    /// Whether a [`Fault::Unreadable`](crate::Fault::Unreadable) has ever struck a part of a range of a device. That
    /// includes transient ones, about which [`Scene::may_damage`](super::Scene::may_damage) is not asked.
    pub fn was_unreadable(&self, device: DeviceId, range: Range) -> bool {
        self.all.get(usize::from(device.0)).is_some_and(|device| device.was_unreadable(self.locate(range)))
    }

    /// Whether a device still has pages that were poisoned before the start of its process, and that the process could
    /// clear. A [part](Self::part) cannot clear a page that it shares with another one.
    pub fn has_clearable_poison(&self, device: DeviceId) -> bool {
        self.all.get(usize::from(device.0)).is_some_and(|device| {
            let whole = self.locate(Range { at: 0, length: device.geometry().capacity });
            device.poison.found.touches(whole) && device.poison.found.are_covered_by(whole)
        })
    }

    /// The current contents of a device, which a process that restarts now would read.
    ///
    /// # Panics
    /// If the node has no such device.
    pub fn contents(&self, device: DeviceId) -> Vec<u8> {
        let device = &self.all[usize::from(device.0)];
        device.read_visible(self.locate(Range { at: 0, length: device.geometry().capacity }))
    }
}
