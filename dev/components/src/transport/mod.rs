//! Tests the transport between nodes alone ([`Mesh`](seedfast_core::transport::Mesh)): each node sends numbered frames
//! to all others, and `ledger` judges the frames that arrive.
//!
//! A replica needs few frames and retransmits lost ones, so a cluster hides most defects of its transport. Here every
//! frame counts. `node` goes through four phases:
//!
//! 1. faults: links are cut, nodes crash, and the first node reopens its transport again and again
//! 2. recovery: after some seconds without faults, every node receives from every other one
//! 3. a flood: one node reads nothing for a while, and the amount that the others may send to it is limited
//! 4. reconnections: the first node closes its transport again and again, sometimes for a while, and has to be
//!    connected as soon as it has opened it again
//!
//! In some runs one node belongs to another cluster, or returns with a newly formatted journal. None of its frames may
//! be delivered, unless the journal was formatted as a replacement. In other runs streams that send no hello occupy a
//! node's transport until the faults end.

mod ledger;
mod node;

use ledger::FrameLedger;
use seedfast_core::transport::REGISTRY;
use seedfast_core::{Geometry, Instant, NodeId, Process};
use seedfast_runtime_sim::AsyncNode;
use seedfast_scenarios::sampler::{Draw, Draws, MICRO, MILLI, SECOND};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{
    Cut, Disk, Fault, Formatted, Loss, Nanos, Network, Plan, PlanNumbers, Progress, Scenario, Scene,
    Schedule, Target, Timed, Violation,
};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The type of [`TRANSPORT`].
pub struct Transport;

/// The transport between nodes alone.
pub const TRANSPORT: Transport = Transport;

/// The time from the end of the faults until every stream works. It is long because a stream that was cut retransmits
/// at increasing intervals.
const RECOVERY: Nanos = 6 * SECOND;
/// The duration of the flood.
const FLOOD: Nanos = 600 * MILLI;
/// The time between two reconnections. The transport stays open for longer than its longest delay before it connects.
const RECONNECT: Nanos = 450 * MILLI + CLOSED;
/// The time for which the transport stays closed before every other reconnection. Meanwhile the other nodes reach the
/// longest delay between their attempts to connect.
const CLOSED: Nanos = 300 * MILLI;

/// The numbers of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TransportWorkload {
    /// Number of times that the first node reconnects in phase 4.
    reconnections: u64,
    /// The node that belongs to another cluster, or 0 for none.
    stranger: u64,
    /// The node whose journal is newly formatted during the run, or 0 for none.
    reformatted: u64,
    /// The node whose journal is formatted as a replacement during the run, or 0 for none.
    replaced: u64,
    /// The number of streams to the second node that send no hello.
    silent: u64,
}

impl TransportWorkload {
    fn to_plan(self) -> PlanNumbers {
        let TransportWorkload { reconnections, stranger, reformatted, replaced, silent } = self;
        let numbers = [
            ("reconnections", reconnections),
            ("reformatted", reformatted),
            ("replaced", replaced),
            ("silent", silent),
            ("stranger", stranger),
        ];
        numbers.map(|(name, number)| (name.into(), number)).into()
    }

    fn from_plan(plan: &PlanNumbers) -> Result<Self, String> {
        let get = |name: &str| {
            plan.get(&name.into()).copied().ok_or_else(|| format!("the workload lacks `{name}`"))
        };
        if plan.len() > 5 {
            return Err("the workload has numbers that the transport does not use".into());
        }
        Ok(TransportWorkload {
            reconnections: get("reconnections")?,
            stranger: get("stranger")?,
            reformatted: get("reformatted")?,
            replaced: get("replaced")?,
            silent: get("silent")?,
        })
    }
}

/// The beginning of each phase.
#[derive(Clone, Copy, Debug)]
struct Phases {
    heal: Nanos,
    flood: Nanos,
    reconnect: Nanos,
    end: Nanos,
}

impl Phases {
    fn new(heal: Nanos, reconnections: u64) -> Self {
        let flood = heal + RECOVERY;
        let reconnect = flood + FLOOD + SECOND;
        Phases { heal, flood, reconnect, end: reconnect + (reconnections + 1) * RECONNECT }
    }
}

/// Cuts the power of all nodes but the last one shortly before that one returns with a newly formatted journal. Only
/// what they had made durable shows them then that it had another one.
fn outage(faults: &mut Vec<Timed>, nodes: u8) {
    let at = node::REFORMATTED - 10 * MILLI;
    for node in 0..nodes - 1 {
        // The first node starts last: it has persisted its record by opening its transport again, and the last node
        // retires as soon as one of the others reports the former journal.
        let restart = if node == 0 { 100 * MILLI } else { 20 * MILLI };
        let (target, restart_after) = (Target::Node(node), Some(restart));
        let fault = Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after };
        faults.push(Timed { at, fault });
    }
}

fn faults(draw: &mut Draw, nodes: u8, heal: Nanos, reformatted: u64) -> Vec<Timed> {
    let mut faults = Vec::new();
    for _ in 0..draw.between(0, 5) {
        let at = draw.between(100 * MILLI, heal - 1);
        let (node, lasts) = (draw.node(nodes), draw.between(10, 1_200) * MILLI);
        let other = (node + 1 + draw.node(nodes - 1)) % nodes;
        let target = Target::Node(node);
        let fault = match draw.between(0, 5) {
            0 => Fault::Crash { target, loss: Loss::Process, cut: Cut::Drawn, restart_after: Some(lasts) },
            1 => Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after: Some(lasts) },
            2 => Fault::Sever { from: node, to: other, lasts },
            3 => Fault::Flap { from: node, to: other, period: draw.between(5, 300) * MILLI, lasts },
            4 => Fault::Isolate { target, clients_too: false, lasts },
            _ => Fault::Pause { target, lasts, sampled: false },
        };
        faults.push(Timed { at, fault });
    }
    if reformatted > 0 && draw.percent(50) {
        outage(&mut faults, nodes);
    }
    faults.push(Timed { at: heal, fault: Fault::Heal });
    faults.shared_sort_by_key(|timed| timed.at);
    faults
}

impl Scenario for Transport {
    fn name(&self) -> &'static str {
        "transport"
    }

    fn about(&self) -> &'static str {
        "the streams between nodes alone: every frame arrives once and in time, queues are bounded"
    }

    fn relative_cost(&self) -> u8 {
        4
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut draw = Draws::new("transport", seed).of("plan");
        let nodes = draw.one_of(&[2, 3, 3, 4]);
        let heal = draw.between(1_200, 2_500) * MILLI;
        let last = u64::from(nodes) - 1;
        let odd = if nodes > 2 { draw.between(0, 5) } else { 0 };
        let numbers = TransportWorkload {
            reconnections: if draw.percent(40) { 24 } else { draw.between(0, 2) },
            stranger: if odd == 1 { last } else { 0 },
            reformatted: if odd == 2 { last } else { 0 },
            replaced: if odd == 3 { last } else { 0 },
            silent: if odd == 4 { 30 } else { 0 },
        };
        let phases = Phases::new(heal, numbers.reconnections);
        let latency_min = draw.one_of(&[50 * MICRO, 500 * MICRO]);
        let rate =
            |draw: &mut Draw, most: u64| if draw.percent(40) { draw.between(1, most) as u32 } else { 0 };
        let network = Network {
            loss: rate(&mut draw, 10_000),
            duplication: rate(&mut draw, 20_000),
            reordering: rate(&mut draw, 20_000),
            ..Network::between(latency_min, 4 * latency_min)
        };
        let disk = Disk { write_max: 300 * MICRO, sync_max: 2 * MILLI, ..Disk::default() };
        let schedule = Schedule {
            nodes,
            end: phases.end + 2 * SECOND,
            network,
            disk,
            faults: faults(&mut draw, nodes, heal, numbers.reformatted),
            ..Schedule::default()
        };
        Plan { workload: numbers.to_plan(), schedule }
    }

    fn scene(&self, plan: &Plan, _: u64) -> Result<Box<dyn Scene>, String> {
        let numbers = TransportWorkload::from_plan(&plan.workload)?;
        let nodes = plan.schedule.nodes;
        if !(2..=8).contains(&nodes) || plan.schedule.clients > 0 {
            return Err("the transport has 2 to 8 nodes and no clients".into());
        }
        let is_heal = |timed: &&Timed| timed.fault == Fault::Heal;
        let Some(heal) = plan.schedule.faults.iter().find(is_heal).map(|timed| timed.at) else {
            return Err("the faults of the transport have to end: add a `heal`".into());
        };
        let setup = node::TransportSetup { nodes, numbers, phases: Phases::new(heal, numbers.reconnections) };
        Ok(Box::new(Frames { setup: Rc::new(setup), ledger: Rc::new(RefCell::new(FrameLedger::new(nodes))) }))
    }
}

struct Frames {
    setup: Rc<node::TransportSetup>,
    ledger: Rc<RefCell<FrameLedger>>,
}

impl Scene for Frames {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        let (setup, ledger) = (self.setup.clone(), self.ledger.clone());
        let node = AsyncNode::new(move |runtime, start| node::run(runtime, start, setup, ledger));
        Box::new(node.detecting_missed_wakes())
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(Geometry::disk(REGISTRY), Vec::new())]
    }

    fn progress(&self) -> Progress {
        if self.ledger.borrow().is_done() { Progress::Done } else { Progress::Continue }
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        if self.ledger.borrow().is_done() {
            return Ok(());
        }
        let what = format!("at {at:?} not every node had finished");
        Err(Violation { invariant: "transport".into(), what })
    }

    fn effects(&self) -> BTreeMap<&'static str, u64> {
        self.ledger.borrow().effects()
    }
}
