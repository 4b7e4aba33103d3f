//! One call: its attempts, and the nodes to which they go. All clients run this code.

use super::budget::AuxiliaryUse;
use super::connection::{self, ConnectFailure, NodeConnection, SurveyReply};
use super::socket::{CallEvent, ClientRuntime};
use super::{CallError, ClientCore};
use crate::retry::AttemptFailure::{self, InDoubt, NotExecuted};
use crate::retry::RequestAttempts;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::{FORBIDDEN_REQUEST, SUBSCRIBE};
use crate::types::ADVICE;
use seedfast_boundary::{BufferMut, Duration, Instant, NodeId, PeerSet};
use seedfast_runtime::identity::LineageAdmission;
use seedfast_typed::{Disposition, MALFORMED_REQUEST, MAX_REQUEST, TypedService, decode, encode};
use std::collections::BTreeMap;
use std::io;
use std::marker::PhantomData;

/// Maximum number of attempts of one call that have timed out, and whose responses are still accepted. The oldest stay.
const MAX_OVERDUE: usize = 8;
/// The time for which the client waits on each connection in turn, while it has several.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The time after which the lookup of a name counts as slow.
const SLOW_LOOKUP: Duration = Duration::from_millis(50);

struct FailedAttempt {
    failure: AttemptFailure,
    why: String,
    /// Whether the node would fail further attempts in the same way.
    is_permanent: bool,
}

impl FailedAttempt {
    fn transient(failure: AttemptFailure, why: String) -> Self {
        FailedAttempt { failure, why, is_permanent: false }
    }

    fn broken(error: io::Error) -> Self {
        FailedAttempt::transient(InDoubt, connection::describe(&error))
    }

    fn permanent(failure: AttemptFailure, why: impl Into<String>) -> Self {
        FailedAttempt { failure, why: why.into(), is_permanent: true }
    }
}

/// A call owns the connections of its pending requests. Dropping it closes them, which releases what their nodes hold.
pub struct RetryingCall<'a, S, T: ClientRuntime> {
    core: &'a ClientCore<T>,
    request: Vec<u8>,
    is_idempotent: bool,
    /// The nodes that redirects have named. A new leader may be no member yet in any book.
    named: PeerSet,
    /// The attempts that have timed out. A request may simply take that long at every node.
    overdue: Vec<NodeConnection<T>>,
    /// How often the time of an attempt has passed without a response.
    timeouts: usize,
    /// Whether an attempt of this round has sent the request.
    has_sent: bool,
    is_forbidden: bool,
    service: PhantomData<fn() -> S>,
}

impl<'a, S: TypedService, T: ClientRuntime> RetryingCall<'a, S, T> {
    /// Prepares a call. Nothing is sent before [`run`](Self::run).
    pub fn new(core: &'a ClientCore<T>, request: &S::Request) -> Self {
        RetryingCall {
            core,
            request: encode(request, BufferMut::new()).to_vec(),
            is_idempotent: S::is_idempotent(request),
            named: PeerSet::EMPTY,
            overdue: Vec::new(),
            timeouts: 0,
            has_sent: false,
            is_forbidden: false,
            service: PhantomData,
        }
    }

    /// Returns the first byte of the request, which is the variant of an enum.
    pub fn kind(&self) -> u8 {
        self.request.first().copied().unwrap_or(0)
    }

    /// Returns a call of the same request that has not begun, if that may be sent again.
    pub fn repetition(&self) -> Option<Self> {
        self.is_idempotent.then(|| RetryingCall {
            request: self.request.clone(),
            overdue: Vec::new(),
            ..*self
        })
    }

    /// Makes attempts until one has a result, none may follow, or the deadline has passed.
    pub async fn run(mut self, deadline: Instant) -> Result<S::Response, CallError> {
        let (core, length) = (self.core, self.request.len());
        if length > MAX_REQUEST {
            return Err(CallError::NotExecuted(format!(
                "it has {length} bytes, and the limit is {MAX_REQUEST}"
            )));
        }
        let last_retry = deadline - core.min_attempt_time();
        let (candidates, next) = (self.candidates(), core.node());
        let first = candidates.iter().min_by_key(|node| *node != next).unwrap_or(next);
        let mut attempts = RequestAttempts::new(candidates, first, self.is_idempotent);
        let mut reasons = BTreeMap::new();
        let mut tried = PeerSet::EMPTY;
        let mut unusable = PeerSet::EMPTY;
        loop {
            let node = attempts.target();
            let restores = core.routes().lineage.restores();
            let addresses = core.routes().addresses(node);
            let address = addresses.first().map_or("no address", String::as_str);
            let failed = match self.attempt(node, address, deadline).await {
                Ok(response) => return Ok(response),
                Err(failed) => failed,
            };
            if let Some(response) = self.poll_overdue().await {
                return Ok(response);
            }
            let reason = format!("node {} at {address}: {}", node.0, failed.why);
            if self.is_forbidden && !attempts.is_in_doubt() {
                return Err(CallError::Forbidden(reason));
            }
            // A node with two addresses gets a second attempt.
            let is_repeated = tried.contains(node);
            tried = tried.with(node);
            reasons.insert(node, reason);
            if failed.is_permanent && (is_repeated || core.routes().addresses(node).len() == 1) {
                unusable = unusable.with(node);
            }
            if core.routes().lineage.restores() > restores {
                // The ids may now stand for other nodes.
                unusable = PeerSet::EMPTY;
                tried = PeerSet::EMPTY;
            }
            let candidates = self.candidates();
            attempts.set_servers(candidates);
            let pause = attempts.fail(failed.failure);
            core.routes().next = attempts.target();
            let has_hope = !candidates.and_not(unusable).is_empty();
            let Some(pause) = pause.filter(|pause| has_hope && self.now() + *pause < last_retry) else {
                break;
            };
            if pause > Duration::ZERO {
                core.dialer.runtime.sleep(pause).await;
                if !std::mem::take(&mut self.has_sent) {
                    self.ask_other_nodes(last_retry.min(self.now() + core.attempt_timeout)).await;
                }
            }
        }
        while !self.overdue.is_empty() && self.now() < deadline {
            if let Some(response) = self.poll_overdue().await {
                return Ok(response);
            }
        }
        let why = reasons.into_values().collect::<Vec<_>>().join("; ");
        Err(if attempts.is_in_doubt() { CallError::InDoubt(why) } else { CallError::NotExecuted(why) })
    }

    fn now(&self) -> Instant {
        self.core.dialer.runtime.now()
    }

    /// Returns the nodes to connect to. A client of one node needs the others until it has that node's present address.
    fn candidates(&self) -> PeerSet {
        let routes = self.core.routes();
        match self.core.only {
            Some(only) if routes.known().contains(only) => PeerSet::EMPTY.with(only),
            _ => routes.servers().or(self.named.and(routes.known())),
        }
    }

    /// Asks the remaining nodes for their books, after no candidate was reached. A spare may be a member by now.
    async fn ask_other_nodes(&mut self, deadline: Instant) {
        let (core, candidates) = (self.core, self.candidates());
        let known = core.routes().known();
        let others = core.routes().all_addresses(known.and_not(candidates));
        let mut undecided = None;
        let has_news = |reply: SurveyReply| {
            let mut routes = core.routes();
            let is_own = routes.cluster == Some(reply.found.cluster);
            let needs_choice = routes.needs_choice(&reply.found);
            if !is_own && !needs_choice {
                return false;
            }
            if needs_choice || routes.admit(&reply.found.lineage) == LineageAdmission::Successor {
                undecided = Some(reply);
                return true;
            }
            routes.learn(&reply.found)
        };
        core.dialer.survey(others, deadline, Duration::ZERO, has_news).await;
        if let Some(reply) = undecided {
            let _ = self.admit(&reply, deadline).await;
        }
    }

    /// Follows the successor of which `found` is a node, unless another node is of a later one, or of a rival.
    async fn follow_successor(&self, found: &NodeIntroduction, deadline: Instant) -> Result<(), String> {
        let core = self.core;
        // The request needs the other half.
        let deadline = deadline - deadline.since(self.now()).over(2);
        let known = core.routes().known();
        let nodes = core.routes().all_addresses(known);
        let mut replies = vec![found.clone()];
        let collect = |reply: SurveyReply| {
            if reply.found.cluster == found.cluster {
                replies.push(reply.found);
            }
            false
        };
        core.dialer.survey(nodes, deadline, Duration::ZERO, collect).await;
        core.routes().follow(&replies)
    }

    async fn attempt(
        &mut self,
        node: NodeId,
        address: &str,
        deadline: Instant,
    ) -> Result<S::Response, FailedAttempt> {
        let core = self.core;
        let idle = core.routes().take_idle(node);
        if idle.is_none() {
            self.look_up(address, deadline).await.map_err(|error| {
                core.routes().avoid(node, address);
                FailedAttempt::transient(NotExecuted(None), error.to_string())
            })?;
        }
        let attempt_deadline = deadline.min(self.now() + core.attempt_timeout);
        let call_deadline = deadline;
        let mut deadline = if self.is_idempotent { attempt_deadline } else { deadline };
        let connected = match idle {
            Some(connection) => Ok(connection),
            None => self.connect(node, address, attempt_deadline).await,
        };
        let mut connection = connected.map_err(|failure| {
            core.routes().avoid(node, address);
            core.dialer.runtime.discard_lookup(address);
            match failure {
                ConnectFailure::Unreachable(why) => FailedAttempt::transient(NotExecuted(None), why),
                ConnectFailure::Rejected(why) => {
                    core.dialer.runtime.note(CallEvent::StrangerRefused);
                    FailedAttempt::permanent(NotExecuted(None), why)
                }
            }
        })?;
        if !core.routes().is_current(&connection) {
            return Err(FailedAttempt::transient(
                NotExecuted(None),
                "its cluster has been restored since".into(),
            ));
        }
        if let Some(only) = core.only.filter(|only| *only != node) {
            let verb = if core.routes().known().contains(only) { "supplied the" } else { "has no" };
            return Err(FailedAttempt::transient(
                NotExecuted(None),
                format!("it {verb} address of node {}", only.0),
            ));
        }
        // A spare or a removed node might leave the request in doubt, or respond from an outdated state.
        if !self.candidates().contains(node) {
            return Err(FailedAttempt::transient(NotExecuted(None), "it is no member".to_owned()));
        }
        self.has_sent = true;
        core.dialer.runtime.note(CallEvent::Attempt(node));
        connection.send(&self.request, deadline).await.map_err(FailedAttempt::broken)?;
        let response = loop {
            let is_polling = !self.overdue.is_empty() || self.now() >= deadline;
            let until = if is_polling { self.now() + POLL_INTERVAL } else { deadline };
            if let Some(response) = self.receive(&mut connection, until).await? {
                break response;
            }
            if let Some(response) = self.poll_overdue().await {
                return Ok(response);
            }
            if self.now() < deadline {
                continue;
            }
            self.timeouts += 1;
            self.overdue.truncate(MAX_OVERDUE - 1);
            let purpose =
                if self.timeouts == 1 { AuxiliaryUse::FirstOverdue } else { AuxiliaryUse::LaterOverdue };
            if let Some(slot) = core.dialer.budget.for_auxiliary(purpose) {
                connection.slot = Some(slot);
                self.overdue.push(connection);
            } else if self.timeouts >= self.candidates().len() && self.now() < call_deadline {
                // Without a slot, a call closes its attempts until it has tried every node, so none that hangs holds it.
                // By now the request is merely slow. It keeps its oldest attempt, and leaves its slots to other calls.
                if let Some(mut oldest) = std::mem::take(&mut self.overdue).into_iter().next() {
                    oldest.slot = connection.slot.take();
                    connection = oldest;
                }
                deadline = call_deadline.min(self.now() + core.attempt_timeout);
                continue;
            }
            return Err(FailedAttempt::broken(io::ErrorKind::TimedOut.into()));
        };
        let (node, sequence) = (connection.node, connection.sequence);
        core.routes().keep_idle(connection);
        let failure = match S::disposition(&response) {
            Disposition::Completed => {
                core.routes().note_served(node);
                return Ok(response);
            }
            Disposition::Redirect(named) => {
                core.dialer.runtime.note(CallEvent::Redirect(sequence));
                if let Some(named) = named.filter(|named| core.routes().known().contains(*named)) {
                    self.named = self.named.with(named);
                }
                NotExecuted(named)
            }
            _ => InDoubt,
        };
        Err(FailedAttempt::transient(failure, format!("it responded {response:?}")))
    }

    /// Waits for the response to the last request of a connection. Returns `None` if it has not arrived in time.
    async fn receive(
        &mut self,
        connection: &mut NodeConnection<T>,
        until: Instant,
    ) -> Result<Option<S::Response>, FailedAttempt> {
        loop {
            let received = connection.receive(until).await;
            self.core.routes().learn_from(connection);
            if !self.core.routes().is_current(connection) {
                return Err(FailedAttempt::transient(InDoubt, "its cluster has been restored since".into()));
            }
            let bytes = match received {
                Err(error) if connection::is_timeout(&error) => return Ok(None),
                received => received.map_err(FailedAttempt::broken)?,
            };
            let (failure, why) = match decode::<(u64, S::Response)>(&bytes) {
                Ok((number, response)) if number == connection.sequence => return Ok(Some(response)),
                // This is a second response to an earlier request.
                Ok(_) => continue,
                Err(_)
                    if bytes == MALFORMED_REQUEST
                        && let Some(why) = connection.obstacle.take() =>
                {
                    return Err(FailedAttempt::transient(NotExecuted(None), why));
                }
                Err(_) if bytes == MALFORMED_REQUEST => (
                    NotExecuted(None),
                    "it cannot decode the request: build both programs with the same types",
                ),
                Err(_) if bytes.starts_with(FORBIDDEN_REQUEST) => {
                    self.is_forbidden = true;
                    (
                        NotExecuted(None),
                        "this request needs an administrator's password, from the node's --admin-password-file",
                    )
                }
                Err(_) => {
                    (InDoubt, "its response cannot be decoded: build both programs with the same types")
                }
            };
            self.core.dialer.runtime.note(CallEvent::Undecodable(connection.node, &bytes));
            return Err(FailedAttempt::permanent(failure, why));
        }
    }

    /// Returns the result of an attempt that has timed out, if one has arrived. Attempts that have failed are dropped.
    async fn poll_overdue(&mut self) -> Option<S::Response> {
        for mut connection in std::mem::take(&mut self.overdue) {
            match self.receive(&mut connection, self.now() + POLL_INTERVAL).await {
                Ok(None) => self.overdue.push(connection),
                Ok(Some(response)) if S::disposition(&response) == Disposition::Completed => {
                    self.core.dialer.runtime.note(CallEvent::OverdueResponse);
                    self.core.routes().note_served(connection.node);
                    return Some(response);
                }
                Ok(Some(_)) | Err(_) => {}
            }
        }
        None
    }

    /// Waits for the lookup of an address for the time of an attempt. Then another node is tried, whose name may resolve
    /// sooner, and the next attempt here joins the same lookup.
    async fn look_up(&self, address: &str, deadline: Instant) -> io::Result<()> {
        let (core, runtime) = (self.core, &self.core.dialer.runtime);
        let deadline = deadline.min(self.now() + core.attempt_timeout);
        match runtime.look_up(address, SLOW_LOOKUP.min(deadline.since(self.now()))).await {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
            outcome => return outcome,
        }
        // A survey or a redirect needs the other names next, so their lookups run meanwhile.
        let known = core.routes().known();
        let others = core.routes().all_addresses(known);
        for other in others.iter().filter(|other| *other != address) {
            let _ = runtime.look_up(other, Duration::ZERO).await;
        }
        runtime.look_up(address, deadline.since(self.now())).await
    }

    async fn connect(
        &mut self,
        expected: NodeId,
        address: &str,
        deadline: Instant,
    ) -> Result<NodeConnection<T>, ConnectFailure> {
        let slot = self.core.routes().make_room(&self.core.dialer.budget);
        let (mut connection, found) = self.core.dialer.open(address, deadline).await?;
        connection.slot = slot;
        let node = connection.node;
        // A node that has taken over the address still leads to the members.
        if node == expected || found.client_book().is_some() {
            let needs_subscription = found.book.is_none();
            let reply = SurveyReply { address: address.to_owned(), node, found };
            connection.restores = self.admit(&reply, deadline).await?;
            if needs_subscription {
                // The response is an introduction, which is taken whenever it arrives.
                connection.send(SUBSCRIBE, deadline).await?;
            }
        }
        if node != expected {
            return Err(ConnectFailure::Rejected(format!(
                "it is node {}: check the ids of the cluster",
                node.0
            )));
        }
        Ok(connection)
    }

    /// Checks the cluster and the types of a node, and takes its book. Returns the number of restores that were followed.
    async fn admit(&mut self, reply: &SurveyReply, deadline: Instant) -> Result<usize, ConnectFailure> {
        let (core, found) = (self.core, &reply.found);
        if core.routes().needs_choice(found) {
            let expected = core.routes().expected.clone();
            let chosen = expected.identify(reply, &core.dialer, deadline).await;
            // More nodes may respond at the next attempt.
            core.routes().choose(&chosen.map_err(|why| ConnectFailure::Unreachable(why.to_string()))?);
        }
        if core.routes().cluster != Some(found.cluster) {
            return Err(ConnectFailure::Rejected(format!("it belongs to {found}: check the address")));
        }
        if core.routes().admit(&found.lineage) == LineageAdmission::Successor {
            self.follow_successor(found, deadline).await.map_err(ConnectFailure::Unreachable)?;
        }
        let mut routes = core.routes();
        check_admission(routes.admit(&found.lineage))?;
        routes.learn(found);
        if let Some(why) = &found.obstacle {
            // Its cluster may form, or its successor may appear at another address.
            return Err(ConnectFailure::Unreachable(why.clone()));
        }
        match core.shapes.compare(&found.shapes) {
            Ok(_) => Ok(routes.lineage.restores()),
            Err(difference) => {
                Err(ConnectFailure::Rejected(format!("it has other types ({difference}): {ADVICE}")))
            }
        }
    }
}

fn check_admission(admission: LineageAdmission) -> Result<(), ConnectFailure> {
    match admission {
        LineageAdmission::Admitted => Ok(()),
        LineageAdmission::Successor => {
            Err(ConnectFailure::Unreachable("its cluster has been restored again".into()))
        }
        LineageAdmission::Unformed(why) => Err(ConnectFailure::Unreachable(why)),
        LineageAdmission::Refused(why) => Err(ConnectFailure::Rejected(why)),
    }
}
