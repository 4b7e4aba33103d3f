//! A scenario for any register store of three nodes: default faults, three clients and the judges.

use crate::subjects::SubjectNodes;
use seedfast_boundary::{Duration, Geometry, Instant, NodeId, Process, SessionId};
use seedfast_harness::history::{Function, History, Key, OperationEnd, OperationIndex, ReadValue};
use seedfast_harness::sampler::generic::{FaultFamily, FaultMix};
use seedfast_harness::sampler::{Draw, Draws, MILLI, SECOND};
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Formatted, Plan, Progress, Scenario, Scene, Seen, Violation,
};
use seedfast_typed::PendingRequests;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const FAULTS_END: u64 = 3 * SECOND;
/// The time after the faults within which a write must succeed.
pub const SETTLE: u64 = 10 * SECOND;

#[derive(Debug, Serialize, Deserialize)]
pub enum BenchRequest {
    Put(u16, u64),
    Get(u16),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum BenchResponse {
    Written,
    Value(Option<u64>),
    /// Not executed. It names the leader, if one is known.
    Refused(Option<u8>),
    InDoubt,
}

pub struct WithClients(pub SubjectNodes);

impl Scenario for WithClients {
    fn name(&self) -> &'static str {
        "clients"
    }

    fn about(&self) -> &'static str {
        "a register store with three clients"
    }

    fn plan(&self, seed: u64) -> Plan {
        let draws = Draws::new(self.name(), seed);
        let mix = FaultMix {
            nodes: 3,
            targets: &[0, 1, 2],
            families: &FaultFamily::DEFAULT,
            window: MILLI..FAULTS_END,
            settle: SETTLE,
        };
        let workload = [("batch".to_owned(), draws.of("workload").between(1, 8))];
        let mut schedule = mix.schedule_with_clients(&draws, 3);
        schedule.restart_halted_after = Some(100 * MILLI);
        Plan { workload: workload.into(), schedule }
    }

    fn scene(&self, plan: &Plan, _: u64) -> Result<Box<dyn Scene>, String> {
        let batch = plan.workload["batch"].max(1) as usize;
        Ok(Box::new(StoreScene::new(self.0.clone(), batch, plan.schedule.nodes, plan.schedule.end)))
    }
}

struct Client {
    draw: Draw,
    pending: PendingRequests<OperationIndex>,
    leader: Option<NodeId>,
}

pub struct StoreScene {
    factory: SubjectNodes,
    batch: usize,
    nodes: u8,
    end: u64,
    clients: BTreeMap<ClientId, Client>,
    history: History,
    /// The first line about each term and each index.
    lines: BTreeMap<(&'static str, u64), String>,
    leader: Option<NodeId>,
    /// The first operation after the heal, if the run goes on long enough to demand a write.
    healed: Option<OperationIndex>,
    has_recovered: bool,
}

impl StoreScene {
    pub fn new(factory: SubjectNodes, batch: usize, nodes: u8, end: u64) -> Self {
        StoreScene {
            factory,
            batch,
            nodes,
            end,
            clients: BTreeMap::new(),
            history: History::default(),
            lines: BTreeMap::new(),
            leader: None,
            healed: None,
            has_recovered: false,
        }
    }

    /// Checks that a term has one leader, and an index one entry.
    pub fn judge_line(&mut self, node: NodeId, bytes: &[u8]) -> Result<(), Violation> {
        let line = std::str::from_utf8(bytes).expect("nodes only log");
        let (invariant, key) = match line.split_once("leads term ") {
            Some((_, term)) => {
                self.leader = Some(node);
                ("one-leader", term)
            }
            None => ("one-entry", line.rsplit(' ').next().expect("an index")),
        };
        let first =
            self.lines.entry((invariant, key.parse().expect("a number"))).or_insert_with(|| line.to_owned());
        if first == line {
            return Ok(());
        }
        Err(Violation {
            invariant: invariant.into(),
            what: format!("{} logged {line:?} after {first:?}", node),
        })
    }
}

impl Scene for StoreScene {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        (self.factory)(self.batch)
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(Geometry::disk(16 << 20), Vec::new())]
    }

    fn reuses_operation_numbers(&self) -> bool {
        true
    }

    fn client(&mut self, id: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        if let ClientInput::Start { entropy } = &input {
            self.clients.insert(
                id,
                Client { draw: Draw::new(entropy), pending: PendingRequests::default(), leader: None },
            );
        }
        let client = self.clients.get_mut(&id).expect("it has started");
        match input {
            ClientInput::Timer { .. } => {
                client.pending.abandon();
                let (number, key) =
                    (self.history.operations().len() as u64, client.draw.between(0, 1) as u16);
                let any = NodeId(client.draw.node(self.nodes));
                let (to, function, request) = match client.draw.percent(40) {
                    true => (
                        client.leader.take().unwrap_or(any),
                        Function::Write { value: number },
                        BenchRequest::Put(key, number),
                    ),
                    false => (any, Function::Read, BenchRequest::Get(key)),
                };
                let operation = self.history.invoke(now.as_nanos(), number, Key::Register(key), function);
                let (sequence, bytes) = client.pending.begin(&request, operation, out.buffer());
                out.request(to, SessionId::NONE, sequence, bytes);
                return out.timer(0, Some(now + Duration::from_millis(client.draw.one_of(&[50, 200, 1000]))));
            }
            ClientInput::Response { node, bytes, .. } => {
                let Some((operation, response)) = client.pending.finish(&bytes) else {
                    return;
                };
                let end = match response {
                    BenchResponse::Written => {
                        client.leader = Some(node);
                        self.has_recovered |= self.healed.is_some_and(|first| first <= operation);
                        OperationEnd::Written
                    }
                    BenchResponse::Value(value) => OperationEnd::Read(ReadValue::Register(value)),
                    BenchResponse::Refused(leader) => {
                        client.leader = leader.map(NodeId);
                        OperationEnd::Fail
                    }
                    BenchResponse::InDoubt => OperationEnd::Info,
                };
                self.history.explain(operation, node, None);
                self.history.end(now.as_nanos(), operation, end);
            }
            _ => {}
        }
        out.timer(0, Some(now + Duration::from_millis(client.draw.between(1, 60))));
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        self.judge_line(seen.node, seen.bytes)
    }

    fn focus(&self) -> Option<NodeId> {
        self.leader
    }

    fn healed(&mut self, at: Instant) {
        self.healed = (at.as_nanos() + SETTLE <= self.end)
            .then(|| OperationIndex(self.history.operations().len() as u32));
    }

    fn progress(&self) -> Progress {
        if self.has_recovered { Progress::Done } else { Progress::Continue }
    }

    fn finish(&mut self, _: Instant) -> Result<(), Violation> {
        seedfast_harness::linearizable::judge(&self.history, |_| true)?;
        if self.healed.is_some() && !self.has_recovered {
            return Err(Violation {
                invariant: "commits".into(),
                what: "no write succeeded after the heal".into(),
            });
        }
        Ok(())
    }

    fn history(&self) -> String {
        self.history.json_lines()
    }
}
