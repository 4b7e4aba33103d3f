//! The clients and the judges of a register store, for the baselines on turmoil and moonpool.

use crate::clients::{BenchRequest, BenchResponse};
use crate::subjects::SubjectNodes;
use seedfast_boundary::{Duration, Instant, NodeId, Process, SessionId};
use seedfast_harness::checkers::{
    ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource, check,
};
use seedfast_harness::sampler::{Draw, SECOND};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, Violation};
use seedfast_typed::PendingRequests;
use std::collections::BTreeMap;

pub const FAULTS_END: u64 = 3 * SECOND;
/// The time after the faults within which a write must succeed.
pub const SETTLE: u64 = 10 * SECOND;

struct Client {
    draw: Draw,
    /// The number of each request's operation in the history.
    pending: PendingRequests<u32>,
    leader: Option<NodeId>,
}

pub struct StoreScene {
    factory: SubjectNodes,
    batch: usize,
    clients: BTreeMap<ClientId, Client>,
    history: ClientHistory,
    /// The first line about each term and each index.
    lines: BTreeMap<(&'static str, u64), String>,
    pub leader: Option<NodeId>,
    /// The first operation after the heal.
    healed: Option<u32>,
    pub has_recovered: bool,
}

impl StoreScene {
    pub fn new(factory: SubjectNodes, batch: usize) -> Self {
        StoreScene {
            factory,
            batch,
            clients: BTreeMap::new(),
            history: ClientHistory::default(),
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

    pub fn process(&self) -> Box<dyn Process> {
        (self.factory)(self.batch)
    }

    pub fn client(&mut self, id: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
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
                let any = NodeId(client.draw.node(3));
                let (to, function, argument, request) = match client.draw.percent(40) {
                    true => (
                        client.leader.take().unwrap_or(any),
                        "write",
                        Datum::from(number),
                        BenchRequest::Put(key, number),
                    ),
                    false => (any, "read", Datum::Null, BenchRequest::Get(key)),
                };
                let operation = self.history.invoke(
                    now.as_nanos(),
                    EntrySource::Unknown,
                    number,
                    function,
                    u64::from(key).into(),
                    argument,
                );
                let (sequence, bytes) = client.pending.begin(&request, operation, out.buffer());
                out.request(to, SessionId::NONE, sequence, bytes);
                return out.timer(0, Some(now + Duration::from_millis(client.draw.one_of(&[50, 200, 1000]))));
            }
            ClientInput::Response { node, bytes, .. } => {
                let Some((operation, response)) = client.pending.finish(&bytes) else {
                    return;
                };
                let (outcome, result) = match response {
                    BenchResponse::Written => {
                        client.leader = Some(node);
                        self.has_recovered |= self.healed.is_some_and(|first| first <= operation);
                        (CompletionType::Ok, Datum::Null)
                    }
                    BenchResponse::Value(value) => (CompletionType::Ok, value.into()),
                    BenchResponse::Refused(leader) => {
                        client.leader = leader.map(NodeId);
                        (CompletionType::Fail, Datum::Null)
                    }
                    BenchResponse::InDoubt => (CompletionType::Info, Datum::Null),
                };
                self.history.complete(now.as_nanos(), EntrySource::Unknown, operation, outcome, result);
            }
            _ => {}
        }
        out.timer(0, Some(now + Duration::from_millis(client.draw.between(1, 60))));
    }

    pub fn heal(&mut self) {
        self.healed = Some(self.history.operations().len() as u32);
    }

    pub fn finish(&self) -> Result<(), Violation> {
        let analysis =
            check(&self.history, ConsistencyModel::Linearizable).expect("it has only reads and writes");
        if let Some(violation) = analysis.violation() {
            return Err(violation);
        }
        if !self.has_recovered {
            return Err(Violation {
                invariant: "commits".into(),
                what: "no write succeeded after the heal".into(),
            });
        }
        Ok(())
    }
}
