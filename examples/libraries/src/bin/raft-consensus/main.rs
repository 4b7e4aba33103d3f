//! raft-consensus, which has a synchronous storage trait, timers with values, and expects TCP.

mod steps;
mod storage;

use adapters::{MapRequest, MapResponse, ReplicatedMap, registers, to_bytes};
use raft_consensus::handler::CollectHandler;
use raft_consensus::message::{
    ClientRequest, ClientResponse, CommandResponse, ConsensusTimeout, PeerMessage,
};
use raft_consensus::state::ConsensusState;
use raft_consensus::{ClientId, Consensus, ServerId, StateMachine, error::Error};
use seedfast::{RaftSpecification, RaftStep, decode, prelude::*};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use storage::{MemLogChange, TrackedMemLog, UnsavedChanges};

#[derive(Debug)]
struct MapMachine {
    store: ReplicatedMap,
    index: u64,
    /// Reports what is applied, because the library does not lend its state machine.
    applied: Sender<(u64, MapRequest)>,
}

impl StateMachine for MapMachine {
    fn apply(&mut self, command: &[u8]) -> Vec<u8> {
        let request = decode(command).expect("it is a request");
        self.index += 1;
        self.applied.send((self.index, request)).expect("the node has the receiver");
        to_bytes(&self.store.apply(request))
    }

    fn query(&self, _: &[u8]) -> Vec<u8> {
        unreachable!("reads go through the log, because a query may be stale")
    }

    fn snapshot(&self) -> Vec<u8> {
        to_bytes(&(self.index, &self.store))
    }

    fn restore_snapshot(&mut self, snapshot: Vec<u8>) {
        (self.index, self.store) = decode(&snapshot).expect("it is a snapshot");
    }
}

#[derive(Default)]
struct ConsensusNode {
    /// `None` until the log is read.
    raft: Option<Consensus<TrackedMemLog, MapMachine>>,
    applied: Option<Receiver<(u64, MapRequest)>>,
    unsaved: UnsavedChanges,
    /// The library never compacts its log, so there are no checkpoints.
    log: TypedLog<Vec<MemLogChange>, ()>,
    timers: ValueTimers<ConsensusTimeout>,
    waiting: BTreeMap<Vec<u8>, ReplyTo>,
}

impl ConsensusNode {
    /// Calls the library, stores its changes, and sends its output once they are durable.
    fn call(
        &mut self,
        cx: &mut Context<Self>,
        call: impl FnOnce(&mut Consensus<TrackedMemLog, MapMachine>, &mut CollectHandler) -> Result<(), Error>,
    ) {
        let mut output = CollectHandler::new();
        let raft = self.raft.as_mut().expect("the log is read");
        if let Err(error) = call(raft, &mut output) {
            cx.log(format_args!("gets the error {error:?}"));
        }
        let is_leader = raft.get_state() == ConsensusState::Leader;
        let changes = self.unsaved.take();
        let election = output.peer_messages.values().flatten().find_map(steps::election);
        for step in election.into_iter().chain(changes.iter().filter_map(steps::appended)) {
            cx.step(|| step);
        }
        for (index, request) in self.applied.iter().flat_map(Receiver::try_iter) {
            cx.step(|| RaftStep::Commits { index });
            cx.log(format_args!("applies {request:?} at index {index}"));
        }
        let own_copy = changes.last().filter(|_| is_leader).and_then(steps::own_copy);
        if !changes.is_empty() {
            self.log.append(changes).expect("the log has room");
        }
        if let Some(step) = own_copy {
            self.log.step_when_durable(|| step, cx);
        }
        for timeout in output.clear_timeouts {
            self.timers.cancel(&timeout, cx);
        }
        for timeout in output.timeouts {
            let millis = if timeout == ConsensusTimeout::Election { 150 + cx.random.below(150) } else { 40 };
            self.timers.set(timeout, Duration::from_millis(millis), cx);
        }
        for (to, messages) in output.peer_messages {
            let to = NodeId(to.0 as u8);
            for message in messages {
                if let Some(step) = steps::announced(cx.node, to, &message) {
                    self.log.step_when_durable(|| step, cx);
                }
                self.log.send_when_durable(to, &message, cx);
            }
        }
        for (client, mut responses) in output.client_messages {
            let response = match responses.pop() {
                Some(ClientResponse::Proposal(CommandResponse::Queued)) => continue,
                Some(ClientResponse::Proposal(CommandResponse::Success(bytes))) => {
                    decode(&bytes).expect("it is a response")
                }
                _ => MapResponse::NotLeader,
            };
            let reply = self.waiting.remove(client.as_bytes()).expect("a request gets one response");
            self.log.respond_when_durable(reply, &response, cx);
        }
    }
}

fn server(node: NodeId) -> ServerId {
    ServerId(node.0.into())
}

impl TypedProcess for ConsensusNode {
    type Message = PeerMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn input(&mut self, input: Input, cx: &mut Context<Self>) {
        let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) else { return };
        let storage = TrackedMemLog::recover(&event.records.concat(), self.unsaved.clone());
        cx.step(|| steps::recovery(&storage).expect("the storage is in memory"));
        let peers = cx.nodes.without(cx.node).iter().map(server).collect();
        let (applied, receiver) = channel();
        self.applied = Some(receiver);
        let machine = MapMachine { store: ReplicatedMap::default(), index: 0, applied };
        let raft = Consensus::new(server(cx.node), peers, storage, machine);
        self.raft = Some(raft.expect("the storage is in memory"));
        self.call(cx, |raft, output| {
            raft.init(output);
            Ok(())
        });
    }

    fn accepts_links(&self) -> bool {
        self.raft.is_some()
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        self.call(cx, |raft, output| raft.peer_connected(output, server(peer)));
    }

    fn receive(&mut self, from: NodeId, message: PeerMessage, cx: &mut Context<Self>) {
        self.call(cx, |raft, output| raft.apply_peer_message(output, server(from), message));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        if let Some(timeout) = self.timers.take(id) {
            self.call(cx, |raft, output| raft.apply_timeout(output, timeout));
        }
    }
}

impl TypedService for ConsensusNode {
    type Request = MapRequest;
    type Response = MapResponse;

    fn request(&mut self, request: MapRequest, reply: ReplyTo, cx: &mut Context<Self>) {
        if self.raft.is_none() {
            return cx.respond(reply, &MapResponse::NotLeader);
        }
        let client = ClientId::new();
        self.waiting.insert(client.as_bytes().to_vec(), reply);
        let proposal = ClientRequest::Proposal(to_bytes(&request));
        self.call(cx, |raft, output| raft.apply_client_message(output, client, proposal));
    }

    fn disposition(response: &MapResponse) -> Disposition {
        response.disposition()
    }
}

fn main() -> ExitCode {
    let plain = Protocol::new("raft-consensus", 3, |_| ConsensusNode::default())
        .ordered_links()
        .sizes([3, 5])
        .tolerates(NodeLimit::Minority, &[LastingFault::Down])
        .safe_with_any_timing()
        .clients(3, registers())
        .agree("one entry at an index", |line| line.after(" at index "))
        .never("one leader in a term", |line| line.contains("AnotherLeader"));
    // A candidate that has lost erases its vote, which no other node has counted.
    let specified =
        plain.clone().specification(RaftSpecification::new()).without_rule("keeps a vote for itself");
    plain.also(specified.named("steps", "the same, under the specification of Raft")).main()
}
