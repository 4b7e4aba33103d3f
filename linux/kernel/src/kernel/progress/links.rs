//! Counts the faults that have kept the data of one node from another.

use seedfast_boundary::NodeId;
use seedfast_sim::{BTreeMap, LinkHealth};
use std::cell::RefCell;

/// The faults on the path of some data.
#[derive(Clone, Copy, Default)]
pub(in crate::kernel) struct Disturbance {
    /// How many have begun.
    pub(in crate::kernel) count: u32,
    pub(in crate::kernel) is_active: bool,
}

impl Disturbance {
    pub(in crate::kernel) fn and(self, other: Self) -> Self {
        Disturbance { count: self.count + other.count, is_active: self.is_active || other.is_active }
    }
}

#[derive(Default)]
pub struct LinkBoard {
    /// The health of each link that has had a fault, and how often it has been blocked.
    links: RefCell<BTreeMap<(u8, u8), (LinkHealth, u32)>>,
    /// The faults of single flows, by sender, receiver, and the number of a stream or a port.
    flows: RefCell<BTreeMap<(u8, u8, u64), Disturbance>>,
}

impl LinkBoard {
    pub fn update(&self, nodes: u8, health_of: &dyn Fn(NodeId, NodeId) -> LinkHealth) {
        let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| from != to) {
            let health = health_of(NodeId(from), NodeId(to));
            if health != self.health(from, to) {
                let mut links = self.links.borrow_mut();
                let link = links.entry((from, to)).or_default();
                *link = (health, link.1 + u32::from(health == LinkHealth::Blocked));
            }
        }
    }

    pub(in crate::kernel) fn has_faults(&self) -> bool {
        !self.links.borrow().is_empty()
    }

    pub(in crate::kernel) fn health(&self, from: u8, to: u8) -> LinkHealth {
        self.links.borrow().get(&(from, to)).map_or(LinkHealth::Healthy, |(health, _)| *health)
    }

    /// Notes that data of a flow may not arrive, or that none ever will.
    pub(in crate::kernel) fn disturb(&self, from: u8, to: u8, flow: u64, is_active: bool) {
        let mut flows = self.flows.borrow_mut();
        let faults = flows.entry((from, to, flow)).or_default();
        *faults = faults.and(Disturbance { count: 1, is_active });
    }

    /// Returns the faults of a flow. A peer that receives nothing may stop sending, so both directions of its link count.
    pub(in crate::kernel) fn of(&self, from: u8, to: u8, flow: u64) -> Disturbance {
        let of_link = |ends| {
            let (health, count) = self.links.borrow().get(&ends).copied().unwrap_or_default();
            Disturbance { count, is_active: health == LinkHealth::Blocked }
        };
        let of_flow = self.flows.borrow().get(&(from, to, flow)).copied().unwrap_or_default();
        of_flow.and(of_link((from, to))).and(of_link((to, from)))
    }
}
