//! The one client. It writes each key once, so a read shows whether that write has survived.

use raft::{Raft, StoreRequest, StoreResponse};
use seedfast::simulation::__private::GuardedHost;
use seedfast_boundary::{BufferMut, Duration, NodeId, SessionId};
use seedfast_runtime::frame::{put_request, take_answer};
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Runtime, Stream, read};
use seedfast_runtime_sim::{SimRuntime, SimStream, keep_chunks_whole};
use seedfast_typed::{decode, encode};
use std::cell::RefCell;
use std::rc::Rc;

const TIMEOUT: Duration = Duration::from_millis(300);
/// The pause after each request except a read that has its result.
const PAUSE: Duration = Duration::from_millis(40);

/// What the operator asks of the client, and what that has observed.
#[derive(Default)]
pub(super) struct ClientLedger {
    pub(super) is_writing: bool,
    /// The keys that have to be read, which goes before any write.
    pub(super) unread: Vec<u64>,
    /// The keys of the acknowledged writes that must not be lost.
    pub(super) acknowledged: Vec<u64>,
    /// The node that has to become the leader, which goes before any read.
    pub(super) successor: Option<NodeId>,
    /// The node that has completed the latest request.
    pub(super) leader: NodeId,
}

struct NodeConnection {
    node: NodeId,
    stream: Option<SimStream>,
}

pub(super) async fn run(runtime: SimRuntime, nodes: usize, ledger: Rc<RefCell<ClientLedger>>) {
    keep_chunks_whole(&runtime);
    let any_node = || NodeId(runtime.choose(nodes) as u8);
    let mut connection = NodeConnection { node: any_node(), stream: None };
    for sequence in 1.. {
        let unread = ledger.borrow().unread.last().copied();
        let write = ledger.borrow().is_writing.then_some(StoreRequest::Put(sequence, 1));
        let handover = ledger.borrow().successor.map(StoreRequest::HandOver);
        let Some(request) = handover.or(unread.map(StoreRequest::Get)).or(write) else {
            runtime.sleep(runtime.now().monotonic + PAUSE).await;
            continue;
        };
        let late = runtime.sleep(runtime.now().monotonic + TIMEOUT);
        let response = match race(&runtime, connection.call(&runtime, sequence, request), late).await {
            Either::First(response) => response,
            Either::Second(()) => None,
        };
        let node = connection.node;
        match response {
            Some(StoreResponse::Value(value)) => {
                assert!(value.is_some(), "{request:?} at {node}: the acknowledged write is lost");
                let mut ledger = ledger.borrow_mut();
                ledger.unread.retain(|key| Some(*key) != unread);
                ledger.leader = node;
                continue;
            }
            Some(StoreResponse::Written) => {
                let mut ledger = ledger.borrow_mut();
                ledger.acknowledged.push(sequence);
                ledger.leader = node;
            }
            Some(StoreResponse::Done) => ledger.borrow_mut().successor = None,
            Some(StoreResponse::Refused(Some(leader))) => {
                connection = NodeConnection { node: NodeId(leader), stream: None }
            }
            _ => connection = NodeConnection { node: any_node(), stream: None },
        }
        runtime.sleep(runtime.now().monotonic + PAUSE).await;
    }
}

impl NodeConnection {
    /// Returns `None` if the connection fails, or the host refuses the request.
    async fn call(
        &mut self,
        runtime: &SimRuntime,
        sequence: u64,
        request: StoreRequest,
    ) -> Option<StoreResponse> {
        if self.stream.is_none() {
            let address = format!("{}:{}", self.node, GuardedHost::<Raft>::CLIENT_PORT);
            self.stream = runtime.connect(&address).await.ok();
        }
        let stream = self.stream.as_mut()?;
        let mut bytes = Vec::new();
        put_request(&mut bytes, SessionId::NONE, sequence, &encode(&request, BufferMut::new()));
        stream.write(&mut bytes);
        loop {
            if let Some(response) = take_answer(&mut bytes).ok()? {
                return decode::<(u64, StoreResponse)>(&response).ok().map(|(_, response)| response);
            }
            read(stream, &mut bytes, usize::MAX).await.ok().filter(|count| *count > 0)?;
        }
    }
}
