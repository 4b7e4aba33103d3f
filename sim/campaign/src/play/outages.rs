//! The periods in which a node or a link does not work, read from a trace; and the rule that spares a majority.

use crate::run::events;
use seedfast_sim::trace::{Actor, EventKind, TurnCause};
use seedfast_sim::{Fault, Impairment, Nanos, Schedule};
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
    from: Nanos,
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
pub(super) fn of(trace: &[u8], schedule: &Schedule) -> Vec<Outage> {
    let mut outages: Vec<Outage> = Vec::new();
    let plain = |index: usize| Some(&schedule.faults[index].fault).filter(|fault| fault.is_plain());
    let cause = |outage: &Outage| outage.fault.and_then(plain);
    let indices = schedule.indices_by_number();
    let index_of = |number: u32| *indices.get(number as usize)?;
    for event in events::read(trace) {
        let at = event.at.as_nanos();
        let begin = |kind, fault| Outage { kind, from: at, until: None, fault };
        let mut end = |ends: &dyn Fn(&Outage) -> bool| {
            for outage in outages.iter_mut().filter(|outage| ends(outage)) {
                outage.until.get_or_insert(at);
            }
        };
        match (event.what, event.who) {
            (EventKind::Down { .. }, Actor::Node(node)) => {
                outages.push(begin(OutageKind::Down { node }, None))
            }
            (EventKind::Turn { reason: TurnCause::Start { .. }, .. }, Actor::Node(node)) => {
                end(&|outage| outage.kind == OutageKind::Down { node });
            }
            (EventKind::FaultEnded { number }, _) if let Some(index) = index_of(number) => {
                end(&|outage| outage.fault == Some(index))
            }
            (EventKind::Fault { number, target, .. }, _) => {
                let Some(fault) = index_of(number).and_then(plain) else {
                    continue;
                };
                // The trace has no record for the end of a fault that is healed or replaced.
                match fault {
                    Fault::Heal => end(&|outage| !matches!(cause(outage), None | Some(Fault::Impair { .. }))),
                    Fault::Partition { .. } => {
                        end(&|outage| matches!(cause(outage), Some(Fault::Partition { .. })))
                    }
                    _ => {}
                }
                let kinds = caused_by(fault, target.unwrap_or_default(), schedule);
                outages.extend(kinds.into_iter().map(|kind| begin(kind, index_of(number))));
            }
            _ => {}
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
