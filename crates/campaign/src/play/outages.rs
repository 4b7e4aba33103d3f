//! The periods in which a node or a link does not work, read from a trace; and the rule that spares a majority.

use crate::model::faults::{FaultWording, NodeStop, RunPeriods};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Fault, Impairment, Nanos, Schedule, Target};
use serde::Serialize;

/// What does not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum OutageKind {
    Down {
        node: u8,
    },
    Paused {
        node: u8,
    },
    Slow {
        node: u8,
    },
    /// At least one direction between two endpoints passes no messages. `node` is the lower endpoint.
    Cut {
        node: u8,
        peer: u8,
    },
}

impl OutageKind {
    pub(super) fn cut(a: u8, b: u8) -> Self {
        OutageKind::Cut { node: a.min(b), peer: a.max(b) }
    }
}

/// A period in which something does not work.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Outage {
    #[serde(flatten)]
    pub(super) kind: OutageKind,
    pub(super) from: Nanos,
    /// `None` if it lasts to the end of the run.
    until: Option<Nanos>,
    /// The index in the schedule of the lasting fault that causes it.
    #[serde(skip)]
    pub(super) fault: Option<usize>,
}

impl Outage {
    pub(super) fn is_active(&self, at: Nanos) -> bool {
        self.from <= at && self.until.is_none_or(|until| at < until)
    }
}

/// Returns all outages of a run.
pub(super) fn of(trace: &[u8], schedule: &Schedule, wording: &FaultWording<'_>) -> Vec<Outage> {
    let RunPeriods { faults, stops, .. } = RunPeriods::of(schedule, trace, wording);
    let down = |NodeStop { node, at, until, .. }| Outage {
        kind: OutageKind::Down { node },
        from: at,
        until,
        fault: None,
    };
    let mut outages: Vec<Outage> = stops.into_iter().map(down).collect();
    for fault in faults {
        let mut parts = fault.parts();
        if let (Some(&StrikeEffect::Stall { lasts, is_isolated: true }), Some(node)) =
            (fault.what.effect(), fault.target)
        {
            parts.push((node, Fault::Isolate { target: Target::Node(node), clients_too: false, lasts }));
        }
        for (node, part) in parts {
            let end = fault.end.min(fault.at.saturating_add(part.lasts().unwrap_or(Nanos::MAX)));
            let until = (end < Nanos::MAX).then_some(end);
            let outage = |kind| Outage { kind, from: fault.at, until, fault: Some(fault.index) };
            outages.extend(caused_by(&part, node, schedule).into_iter().map(outage));
        }
    }
    outages
}

/// Returns what does not work while `fault` lasts. `node` is its target, if it has one.
fn caused_by(fault: &Fault, node: u8, schedule: &Schedule) -> Vec<OutageKind> {
    let endpoints = schedule.nodes + schedule.clients;
    let isolated =
        |peers: u8| (0..peers).filter(|peer| *peer != node).map(|peer| OutageKind::cut(node, peer)).collect();
    match *fault {
        Fault::Pause { .. } => vec![OutageKind::Paused { node }],
        Fault::Slow { .. } => vec![OutageKind::Slow { node }],
        Fault::Sever { from, to, .. } | Fault::Flap { from, to, .. } | Fault::Clog { from, to, .. } => {
            vec![OutageKind::cut(from, to)]
        }
        Fault::Isolate { clients_too, .. } => isolated(if clients_too { endpoints } else { schedule.nodes }),
        Fault::Partition { ref groups, .. } => (0..schedule.nodes)
            .flat_map(|a| (a + 1..endpoints).map(move |b| (a, b)))
            .filter(|(a, b)| !groups.iter().any(|group| group.contains(a) && group.contains(b)))
            .map(|(a, b)| OutageKind::cut(a, b))
            .collect(),
        Fault::Impair { how, .. } => match how {
            Impairment::Down => vec![OutageKind::Down { node }],
            Impairment::CannotSend | Impairment::CannotReceive => isolated(schedule.nodes),
            Impairment::CannotReceiveFrom(peer) | Impairment::CutOffFrom(peer) => {
                vec![OutageKind::cut(node, peer)]
            }
            Impairment::DevicesHang | Impairment::DevicesSlow(_) | Impairment::FarAway { .. } => {
                vec![OutageKind::Slow { node }]
            }
        },
        _ => Vec::new(),
    }
}

/// Whether some majority of the nodes runs at full speed, with working links to each other.
///
/// It tries every set of nodes, of which a level has few.
pub(super) fn spares_a_majority(active: &[OutageKind], nodes: u8) -> bool {
    (0..1_u64 << nodes).filter(|set| 2 * set.count_ones() > nodes.into()).any(|majority| {
        let is_needed = |endpoint: u8| majority >> endpoint & 1 == 1;
        !active.iter().any(|outage| match *outage {
            OutageKind::Down { node } | OutageKind::Paused { node } | OutageKind::Slow { node } => {
                is_needed(node)
            }
            OutageKind::Cut { node, peer } => is_needed(node) && is_needed(peer),
        })
    })
}
