//! An application that sends the requests of one simulated client through the real one.

use super::addresses;
use super::links::{ClientLinks, SharedLinks};
use super::sockets::{CallRecord, WorldRuntime};
use crate::client::{CallError, ClientCore};
use crate::retry::ATTEMPT_TIMEOUT;
use seedfast_boundary::{Duration, NodeId, PeerSet};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureRecord, Nanos};
use seedfast_typed::{TypeShapes, TypedService};
use std::cell::Cell;
use std::rc::Rc;

/// The timeout of a call that cannot be repeated, in timeouts of an attempt. It would otherwise keep its client idle
/// throughout an outage.
const ATTEMPTS_PER_CALL: u64 = 4;

pub(crate) struct SimulatedApplication {
    protocol: &'static str,
    links: Rc<SharedLinks>,
    record: Rc<CallRecord>,
    client: Option<Rc<ClientCore<WorldRuntime>>>,
    /// Whether a call has completed. Until then, a list of addresses does not distinguish the cluster from a stranger.
    knows_cluster: bool,
    has_last_call_failed: bool,
}

/// Where the result of a call appears.
pub(crate) type PendingCallResult<R> = Rc<Cell<Option<Result<R, CallError>>>>;

/// How a call is made.
pub(crate) struct CallSetup {
    /// The servers that are not permanently cut off, and the one of them at which the call should begin.
    pub(crate) servers: PeerSet,
    pub(crate) first: NodeId,
    /// All servers that are members.
    pub(crate) members: PeerSet,
    pub(crate) timeout: Duration,
    pub(crate) attempt_timeout: Duration,
    /// The time that is added to both, beyond their usual limits.
    pub(crate) patience: Duration,
    pub(crate) is_healed: bool,
}

impl SimulatedApplication {
    pub(crate) fn new(protocol: &'static str, id: u8, links: &ClientLinks) -> Self {
        let record = Rc::new(CallRecord { last_sequence: Cell::new(id.into()), ..CallRecord::default() });
        SimulatedApplication {
            protocol,
            links: links.shared.clone(),
            record,
            client: None,
            knows_cluster: false,
            has_last_call_failed: false,
        }
    }

    pub(crate) fn call<S: TypedService>(
        &mut self,
        request: Rc<S::Request>,
        setup: CallSetup,
    ) -> PendingCallResult<S::Response> {
        // No protocol can help a client whose servers have all been replaced. Its application needs a new list.
        self.client.take_if(|client| client.servers().and(setup.servers).is_empty());
        let client = self.client.get_or_insert_with(|| {
            self.knows_cluster = false;
            let runtime = WorldRuntime { world: self.links.runtime().clone(), record: self.record.clone() };
            let list = addresses::list(setup.servers);
            Rc::new(ClientCore::new(runtime, self.protocol, TypeShapes::default(), list.clone(), Some(list)))
        });
        let core = Rc::get_mut(client).expect("the former call has ended");
        let timeout = match S::is_idempotent(&request) {
            true => setup.timeout,
            false => setup.timeout.min(setup.attempt_timeout.times(ATTEMPTS_PER_CALL)),
        };
        core.timeout = timeout + setup.patience;
        core.attempt_timeout = setup.attempt_timeout.min(ATTEMPT_TIMEOUT) + setup.patience;
        let usable = core.servers().and(setup.servers);
        let first = if usable.contains(setup.first) { Some(setup.first) } else { usable.iter().next() };
        // After the faults, the client itself has to leave a node that is permanently down. A removed one may still
        // respond, but with a state that stays behind.
        if !(setup.is_healed && self.has_last_call_failed && setup.members.contains(core.node())) {
            core.begin_at(first.expect("the client has one of the servers"));
        }
        self.record.has_strangers.set(self.knows_cluster && !setup.is_healed);

        let result = PendingCallResult::default();
        let place = result.clone();
        let client = client.clone();
        self.links.spawn_call(async move { place.set(Some(client.call::<S>(&request).await)) });
        result
    }

    /// Returns the sequence numbers of the present call, once.
    pub(crate) fn take_sequences(&self) -> Vec<u64> {
        self.record.sequences.take()
    }

    /// Returns the node to which the present call has last sent its request, once.
    pub(crate) fn take_last_node(&self) -> Option<NodeId> {
        self.record.last_node.take()
    }

    /// Returns the mistake of a node that the present call has met, once.
    pub(crate) fn take_failure(&self) -> Option<FailureRecord> {
        self.record.failure.take()
    }

    /// Counts a call that has ended. Returns the node at which the next one begins, and the time of the last attempt.
    pub(crate) fn end_call<R>(
        &mut self,
        result: &Result<R, CallError>,
        evidence: &mut Evidence,
    ) -> (NodeId, Nanos) {
        self.knows_cluster |= result.is_ok();
        self.has_last_call_failed = result.is_err();
        let subject = evidence.of("real client").count("calls", 1);
        for event in self.record.events.take() {
            subject.count(event, 1);
        }
        let client = self.client.as_ref().expect("it has made a call");
        (client.node(), self.record.last_sent.get().as_nanos())
    }
}
