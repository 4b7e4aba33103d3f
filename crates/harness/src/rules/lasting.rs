//! Draws impairments: faults of some nodes that outlast the heal, while the other nodes have to serve.

use super::drawing::ScheduleDraft;
use super::search::ProtocolSearch;
use crate::assumptions::LastingFault;
use crate::sampler::{Draw, MILLI, environment};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::{Fault, Impairment, Target, Timed};

/// The number of draws in which a seed looks for impairments that the protocol tolerates.
const ATTEMPTS: usize = 64;
/// The probability that a further node is impaired, if the limit allows it.
const FURTHER_PERCENT: u64 = 60;
/// A slow node may keep leading, so this many of its messages and of its syncs have to fit into a timeout.
const MESSAGES_PER_TIMEOUT: u64 = 10;
const SYNCS_PER_TIMEOUT: u64 = 5;

/// Draws the impairment of one of `nodes` nodes. A dead node is the easiest case for a protocol, and thus rare.
pub fn draw_impairment(draw: &mut Draw, nodes: u8) -> Impairment {
    match draw.between(0, 14) {
        0 => Impairment::Down,
        1..=2 => Impairment::CannotSend,
        3..=4 => Impairment::CannotReceive,
        5..=6 => Impairment::DevicesHang,
        7..=8 => Impairment::DevicesSlow(100),
        9..=11 => Impairment::CannotReceiveFrom(draw.node(nodes)),
        12..=13 => Impairment::CutOffFrom(draw.node(nodes)),
        _ => Impairment::FarAway { latency: 100 * MILLI, throttle: draw.between(100_000, 1_000_000) },
    }
}

impl ScheduleDraft<'_> {
    /// Impairs nodes in the last phase, as far as the protocol tolerates it. If `prefers_focus`, it impairs only the
    /// node in focus, where the fault permits that.
    pub(super) fn add_lasting_faults(
        &mut self,
        search: &ProtocolSearch<'_>,
        prefers_focus: bool,
        draw: &mut Draw,
    ) {
        let (assumptions, surface) = (search.assumptions, self.surface);
        let Some(((_, kinds), phase)) = assumptions.lasting.as_ref().zip(self.phases.last()) else { return };
        let mut impaired = PeerSet::EMPTY;
        for _ in 0..ATTEMPTS {
            let node = draw.node(surface.mix.nodes);
            let how = scaled(draw_impairment(draw, surface.mix.nodes), search);
            let kind = LastingFault::of(how);
            let is_exposed =
                |node| surface.mix.families.contains(&kind.family()) && !surface.spares(node, kind.family());
            let has_link = match how {
                // With two nodes, the partition would be complete.
                Impairment::CannotReceiveFrom(other) | Impairment::CutOffFrom(other) => {
                    other != node && is_exposed(other) && surface.mix.nodes > 2
                }
                _ => true,
            };
            let more = impaired.with(NodeId(node));
            let is_tolerated = kinds.contains(&kind) && assumptions.allows_impaired(more, search.groups);
            if more == impaired || !is_tolerated || !is_exposed(node) || !has_link {
                continue;
            }
            let suits = |node| {
                is_exposed(node) && assumptions.allows_impaired(PeerSet::one(NodeId(node)), search.groups)
            };
            // Any node may be in focus, even the other end of the link.
            let suits_every_node =
                kind != LastingFault::PartialPartition && (0..surface.mix.nodes).all(suits);
            if prefers_focus && suits_every_node && impaired.is_empty() {
                // Any later fault could depose the leader, which the protocol should have to do itself.
                let fault = Fault::Impair { target: Target::Focus, how, lasts: None };
                return self.schedule.faults.push(Timed::new(phase.end - 1, fault));
            }
            impaired = more;
            // A late one meets the states that the other faults have left, and does not suppress those faults.
            let mut at = draw.time(phase).max(draw.time(phase));
            if kind == LastingFault::SlowLinks && search.max_message_delay.is_some() {
                // Until the heal, other delays would add to it.
                at = phase.end - 1;
            }
            let fault = Fault::Impair { target: Target::Node(node), how, lasts: None };
            self.schedule.faults.push(Timed::new(at, fault));
            if !draw.percent(FURTHER_PERCENT) {
                return;
            }
        }
    }
}

/// Scales slowness to the protocol's timeout.
fn scaled(how: Impairment, search: &ProtocolSearch<'_>) -> Impairment {
    let timeout = search.timers.main();
    match how {
        Impairment::DevicesSlow(most) => {
            let times = timeout / SYNCS_PER_TIMEOUT / environment::calm_disk().sync_max;
            Impairment::DevicesSlow(times.clamp(1, most.into()) as u32)
        }
        Impairment::FarAway { throttle, .. } => {
            let latency = timeout / MESSAGES_PER_TIMEOUT;
            match search.max_message_delay {
                // The time in a queue would have no bound.
                Some(longest) => Impairment::FarAway { latency: latency.min(longest / 2), throttle: 0 },
                None => Impairment::FarAway { latency, throttle },
            }
        }
        how => how,
    }
}
