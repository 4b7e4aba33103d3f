//! The script as a client, and as a reader of what nodes report.

use super::cluster::{DirectedCluster, IntoNodeId, step};
use super::messages::TEXT_WIDTH;
use crate::retry::{ATTEMPT_TIMEOUT, AttemptFailure, RequestAttempts};
use crate::simulation::run::nodes::TYPED_EVENT;
use crate::simulation::run::upgrade::refused_sequence;
use seedfast_boundary::{Buffer, BufferMut, NodeId, ObservationKind};
use seedfast_harness::reporting::clipped;
use seedfast_sim::{BTreeMap, ClientId, ClientInput, DirectedStep, Nanos, Seen};
use seedfast_typed::{
    Disposition, MALFORMED_REQUEST, MAX_REQUEST, TypedService, decode, encode, sequence_of,
};
use serde::de::DeserializeOwned;
use std::any::type_name;
use std::cell::Ref;
use std::time::Duration;

/// The sequence number of the script's first request. A workload has the lower ones.
const FIRST_SEQUENCE: u64 = 1_000_000_000;

/// A request that [`DirectedCluster::send`] has sent.
#[derive(Clone, Copy, Debug)]
pub struct ScriptedRequest(usize);

impl ScriptedRequest {
    fn sequence(self) -> u64 {
        FIRST_SEQUENCE + self.0 as u64
    }
}

/// What the scene receives for a script.
#[derive(Default)]
pub(crate) struct ScriptInbox {
    pub(crate) client: ClientId,
    /// The receivers of the requests that may still get a response, by their sequence numbers.
    pending: BTreeMap<u64, NodeId>,
    responses: BTreeMap<u64, Buffer>,
    observations: Vec<(NodeId, ObservationKind, Vec<u8>)>,
}

impl ScriptInbox {
    pub(crate) fn new(client: ClientId) -> Self {
        ScriptInbox { client, ..Self::default() }
    }

    pub(crate) fn receive(&mut self, input: ClientInput) {
        match input {
            ClientInput::Response { node, bytes, .. } => {
                // The refusal of a malformed request has no sequence number.
                let latest =
                    || self.pending.iter().rfind(|(_, to)| **to == node).map(|(sequence, _)| *sequence);
                if let Some(sequence) =
                    sequence_of(&bytes).or_else(|| refused_sequence(&bytes)).or_else(latest)
                    && self.pending.remove(&sequence).is_some()
                {
                    self.responses.insert(sequence, bytes);
                }
            }
            ClientInput::Closed { node, .. } => self.pending.retain(|_, to| *to != node),
            ClientInput::Start { .. } | ClientInput::Timer { .. } => {}
        }
    }

    pub(crate) fn observe(&mut self, seen: Seen<'_>) {
        self.observations.push((seen.node, seen.kind, seen.bytes.to_vec()));
    }
}

impl<S: TypedService> DirectedCluster<S> {
    /// Runs until the cluster has completed a request, and returns the response. It begins at the node that completed the
    /// last call, and follows redirects and retries as a real client does.
    #[track_caller]
    pub fn call(&mut self, request: S::Request) -> S::Response {
        let servers = self.definition.servers(self.nodes.decided.borrow().ever);
        let first = self.server.or(servers.iter().next()).unwrap_or_default();
        let is_idempotent = S::is_idempotent(&request);
        let mut attempts = RequestAttempts::new(servers, first, is_idempotent);
        let deadline = self.deadline();
        let mut earlier = Vec::new();
        loop {
            let node = attempts.target();
            let sent = self.send_to(node, &request);
            let patience = if is_idempotent { ATTEMPT_TIMEOUT.as_nanos() } else { self.timeout };
            self.await_end(sent, self.deadline().min(self.now().as_nanos() + patience));

            // A real client also accepts the late response to an earlier attempt.
            earlier.push(sent);
            for &attempt in &earlier {
                if let Some(response) = self.response(attempt)
                    && S::disposition(&response) == Disposition::Completed
                {
                    self.server = Some(self.requests[attempt.0].0);
                    return response;
                }
            }
            earlier.retain(|attempt| self.is_pending(*attempt));

            let response = self.response(sent);
            let is_refused = !self.is_pending(sent) && !self.nodes.arrivals.may_have_arrived(sent.sequence());
            let failure = match response.as_ref().map(S::disposition) {
                Some(Disposition::Redirect(to)) => AttemptFailure::NotExecuted(to),
                None if is_refused => AttemptFailure::NotExecuted(None),
                _ => AttemptFailure::InDoubt,
            };
            let last =
                response.map_or("did not respond".to_owned(), |response| format!("responded {response:?}"));
            let text = &self.requests[sent.0].1;
            let Some(pause) = attempts.fail(failure) else {
                panic!("{text} is in doubt, because {node} {last}: if that is expected, use `send`");
            };
            let retry = self.now().as_nanos() + pause.as_nanos();
            let timeout = Duration::from_nanos(self.timeout);
            assert!(retry < deadline, "{text} did not complete within {timeout:?}; at last, {node} {last}");
            self.poll(retry, &mut |_| false);
        }
    }

    /// Sends a request to one node, and runs until it responds, even with a redirect.
    #[track_caller]
    pub fn call_at(&mut self, node: impl IntoNodeId, request: S::Request) -> S::Response {
        let sent = self.send(node, request);
        self.wait(sent)
    }

    /// Sends a request to one node, once and without waiting.
    #[track_caller]
    pub fn send(&mut self, node: impl IntoNodeId, request: S::Request) -> ScriptedRequest {
        self.send_to(self.existing(node), &request)
    }

    /// Runs until a request has its response.
    #[track_caller]
    pub fn wait(&mut self, sent: ScriptedRequest) -> S::Response {
        self.await_end(sent, self.deadline());
        let (node, text) = &self.requests[sent.0];
        match self.response(sent) {
            Some(response) => response,
            None if self.is_pending(sent) => {
                panic!("{node} did not respond to {text} within {:?}", Duration::from_nanos(self.timeout))
            }
            None => panic!("{node} was down before it responded to {text}"),
        }
    }

    /// Returns the response to a request, if it has arrived.
    #[track_caller]
    pub fn response(&self, sent: ScriptedRequest) -> Option<S::Response> {
        let inbox = self.inbox();
        let bytes = inbox.responses.get(&sent.sequence())?;
        let (node, text) = &self.requests[sent.0];
        match decode::<(u64, S::Response)>(bytes) {
            Ok((_, response)) => Some(response),
            Err(_) if refused_sequence(bytes).is_some() => {
                panic!("the old build of {node} cannot decode {text}")
            }
            Err(_) if **bytes == *MALFORMED_REQUEST => {
                panic!("{node} could not decode a request: use no serde attribute that skips fields or tags")
            }
            Err(_) => {
                panic!("the response of {node} to {text} does not decode as `Response`: use `cx.respond`")
            }
        }
    }

    /// Returns all lines of `cx.log` so far, each after its node.
    pub fn lines(&self) -> Vec<(NodeId, String)> {
        let inbox = self.inbox();
        let lines = inbox.observations.iter().filter(|(_, kind, _)| *kind == ObservationKind::LOG);
        lines.map(|(node, _, bytes)| (*node, String::from_utf8_lossy(bytes).into_owned())).collect()
    }

    /// Returns all values of `cx.observe` so far, each after its node.
    #[track_caller]
    pub fn events<T: DeserializeOwned>(&self) -> Vec<(NodeId, T)> {
        let mut events = Vec::new();
        for (node, _, bytes) in self.inbox().observations.iter().filter(|(_, kind, _)| *kind == TYPED_EVENT) {
            let Ok(event) = decode(bytes) else {
                self.refuse(format!(
                    "an event of {node} is no `{}`: name the type of all events",
                    type_name::<T>()
                ));
            };
            events.push((*node, event));
        }
        events
    }

    fn inbox(&self) -> Ref<'_, ScriptInbox> {
        self.nodes.script.get().expect("the plan is directed").borrow()
    }

    fn is_pending(&self, sent: ScriptedRequest) -> bool {
        self.inbox().pending.contains_key(&sent.sequence())
    }

    fn await_end(&mut self, sent: ScriptedRequest, end: Nanos) {
        self.poll(end, &mut |cluster| !cluster.is_pending(sent));
    }

    #[track_caller]
    fn send_to(&mut self, node: NodeId, request: &S::Request) -> ScriptedRequest {
        if !self.definition.group_of(node).serves_clients {
            self.refuse(format!("{node} serves no clients: send the request to a `TypedService`"));
        }
        let bytes = encode(request, BufferMut::new());
        if bytes.len() > MAX_REQUEST {
            self.refuse(format!("the request has {} bytes: keep it within {MAX_REQUEST}", bytes.len()));
        }
        let sent = ScriptedRequest(self.requests.len());
        let text = clipped(&format!("{request:?}"), TEXT_WIDTH);
        self.requests.push((node, text.clone()));
        let client = self.inbox().client;
        // Otherwise a request right after a restart would be lost with the connection to the former incarnation.
        self.poll(self.deadline(), &mut |cluster| !cluster.run.has_broken_connection(client, node));
        self.nodes
            .script
            .get()
            .expect("the plan is directed")
            .borrow_mut()
            .pending
            .insert(sent.sequence(), node);
        self.act(vec![step(node, DirectedStep::request(client.0, sent.sequence(), &bytes, text))]);
        sent
    }
}
