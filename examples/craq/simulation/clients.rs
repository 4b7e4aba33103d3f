//! The clients and their history. They ignore the chain table, so that members receive requests in every state.

use example_craq::messages::{CraqRequest, CraqResponse};
use seedfast_core::{Duration, Instant, NodeId, SessionId};
use seedfast_harness::history::{Function, History, Key, OperationEnd, OperationIndex, ReadValue};
use seedfast_harness::sampler::{Draw, MILLI};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, Nanos, Plan};
use seedfast_typed::PendingRequests;
use std::collections::{BTreeMap, BTreeSet};

/// Clients work in bursts at this interval, all at once: few operations keep a seed cheap, and they still overlap.
const BURST_INTERVAL: Nanos = 170 * MILLI;
/// A client's only timer. It gives up the current operation, if there is one, and begins the next.
const NEXT: u16 = 0;

/// A client, which has one operation at a time.
struct Client {
    draw: Draw,
    requests: PendingRequests<OperationIndex>,
    /// The member that accepted the last write.
    head: Option<NodeId>,
}

pub(crate) struct Clients {
    members: Vec<NodeId>,
    keys: Vec<Key>,
    write_percent: u64,
    clients: BTreeMap<ClientId, Client>,
    pub(crate) history: History,
    /// Whether clients begin no operation for now.
    pub(crate) is_suspended: bool,
    /// The first operation after the heal.
    first_healed: Option<OperationIndex>,
    /// Once a write has succeeded after the heal, clients only read, every key at every member. These reads are done.
    final_reads: Option<BTreeSet<(NodeId, Key)>>,
}

impl Clients {
    pub(crate) fn new(members: Vec<NodeId>, plan: &Plan) -> Self {
        Clients {
            members,
            keys: (0..plan.workload["keys"] as u16).map(Key::Register).collect(),
            write_percent: plan.workload["write_percent"],
            clients: BTreeMap::new(),
            history: History::default(),
            is_suspended: false,
            first_healed: None,
            final_reads: None,
        }
    }

    pub(crate) fn turn(
        &mut self,
        id: ClientId,
        now: Instant,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) {
        let mut client = match input {
            ClientInput::Start { entropy } => Client::new(&entropy),
            _ => self.clients.remove(&id).expect("the client has started"),
        };
        match input {
            ClientInput::Start { .. } | ClientInput::Closed { .. } => client.pause(now, out),
            ClientInput::Timer { .. } if self.is_suspended => client.pause(now, out),
            ClientInput::Timer { .. } => self.invoke(&mut client, now, out),
            ClientInput::Response { node, bytes, .. } => {
                if let Some((operation, response)) = client.requests.finish(&bytes) {
                    if response == CraqResponse::Written {
                        client.head = Some(node);
                    }
                    self.complete(operation, node, response, now);
                    client.pause(now, out);
                }
            }
        }
        self.clients.insert(id, client);
    }

    fn invoke(&mut self, client: &mut Client, now: Instant, out: &mut dyn ClientOutbox) {
        // An operation that never ends is in doubt.
        client.requests.abandon();
        let write_percent = match (self.first_healed, &self.final_reads) {
            (None, _) => self.write_percent,
            (Some(_), None) => 100,
            (Some(_), Some(_)) => 0,
        };
        let any_member = client.draw.one_of(&self.members);
        let key = self.unread_key(any_member).unwrap_or_else(|| client.draw.one_of(&self.keys));
        // The number of the operation is its process in the history, and a value that no other write has.
        let number = self.history.operations().len() as u64;
        let (member, function, request) = if client.draw.percent(write_percent) {
            let request = CraqRequest::Write(key.to_string(), number.to_string());
            (client.head.take().unwrap_or(any_member), Function::Write { value: number }, request)
        } else {
            (any_member, Function::Read, CraqRequest::Read(key.to_string()))
        };
        let operation = self.history.invoke(now.as_nanos(), number, key, function);
        let (sequence, bytes) = client.requests.begin(&request, operation, out.buffer());
        out.request(member, SessionId::NONE, sequence, bytes);
        // Short timeouts keep clients busy during an outage, and long ones let late responses be judged.
        let timeout = Duration::from_millis(client.draw.one_of(&[30, 200, 200, 1500]));
        out.timer(NEXT, Some(now + timeout));
    }

    fn complete(&mut self, operation: OperationIndex, member: NodeId, response: CraqResponse, now: Instant) {
        let end = match response {
            CraqResponse::Value(value) => {
                if let Some(reads) = &mut self.final_reads {
                    reads.insert((member, self.history.operations()[operation.0 as usize].key));
                }
                let value = value.map(|text| text.parse().expect("clients write only numbers"));
                OperationEnd::Read(ReadValue::Register(value))
            }
            CraqResponse::Written => {
                if self.first_healed.is_some_and(|first| first <= operation) {
                    self.final_reads.get_or_insert_default();
                }
                OperationEnd::Written
            }
            CraqResponse::Refused => OperationEnd::Fail,
            CraqResponse::InDoubt => OperationEnd::Info,
            CraqResponse::Status(_) | CraqResponse::Invalid => panic!("{member} responded with {response:?}"),
        };
        self.history.explain(operation, member, None);
        self.history.end(now.as_nanos(), operation, end);
    }

    pub(crate) fn healed(&mut self) {
        self.first_healed = Some(OperationIndex(self.history.operations().len() as u32));
    }

    pub(crate) fn has_written_since_heal(&self) -> bool {
        self.final_reads.is_some()
    }

    /// Returns a key whose final read at this member is still to come.
    pub(crate) fn unread_key(&self, member: NodeId) -> Option<Key> {
        let reads = self.final_reads.as_ref()?;
        self.keys.iter().copied().find(|key| !reads.contains(&(member, *key)))
    }
}

impl Client {
    fn new(entropy: &[u8; 32]) -> Self {
        Client { draw: Draw::new(entropy), requests: PendingRequests::default(), head: None }
    }

    /// Schedules the next operation, in this burst or in the next.
    fn pause(&mut self, now: Instant, out: &mut dyn ClientOutbox) {
        let now = now.as_nanos();
        let from = if self.draw.percent(65) { now } else { now.next_multiple_of(BURST_INTERVAL) };
        out.timer(NEXT, Some(Instant::from_nanos(from + self.draw.between(1, 2 * MILLI))));
    }
}
