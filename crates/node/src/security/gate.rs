//! Authenticates the clients of all ports of a node, and closes the connections that may not stay.
//!
//! - A connection is closed when its password is revoked, or no longer has the rights with which it was admitted.
//! - When file descriptors run short, the oldest connection that has sent no right password is closed for each new one.
//!   Guessers and silent connections therefore cannot keep out a client that has a password.
//!
//! A connection is closed by dropping the future that serves it, so requests cost no check.

use super::guesses::GuessThrottle;
use super::{Credentials, SecureStream};
use crate::access::LONGEST_PASSWORD;
use crate::listeners::{RESERVED, Visit, usable_descriptors};
use seedfast_boundary::Duration;
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Runtime, Stream, read, remember, write_all};
use seedfast_runtime::{ClientRights, PasswordVerdict, VerdictDelay};
use seedfast_runtime_real::RealRuntime;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::{Poll, Waker};
use tracing::{info, warn};

/// Maximum time until a native client has sent its password.
const PASSWORD_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which the gate checks whether the passwords were reloaded.
const REVOCATION_CHECK: Duration = Duration::from_millis(250);
/// Maximum number of file descriptors that are kept free for new connections. It also has to cover those that are being
/// closed, and those that the node has opened since its first client.
const HEADROOM: usize = 64;
/// Minimum interval between two warnings that unauthenticated connections were closed.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The connections of a node's clients. Clones refer to the same ones.
#[derive(Clone)]
pub struct ClientGate {
    runtime: RealRuntime,
    credentials: Credentials,
    state: Rc<RefCell<GateState>>,
}

/// Connections are numbered in the order of their arrival.
struct GateState {
    unauthenticated: BTreeMap<u64, Rc<CloseSignal>>,
    admitted: BTreeMap<u64, AdmittedClient>,
    arrivals: u64,
    usable_descriptors: usize,
    /// The lowest descriptor that a client has had, which estimates how many the node needs for itself.
    own_descriptors: usize,
    /// Number of unauthenticated connections that were closed since the last warning.
    evictions: u64,
    throttle: GuessThrottle,
}

struct AdmittedClient {
    signal: Rc<CloseSignal>,
    /// The last right password that it has sent.
    password: Vec<u8>,
    rights: ClientRights,
}

#[derive(Default)]
struct CloseSignal {
    is_closed: Cell<bool>,
    task: RefCell<Option<Waker>>,
}

impl CloseSignal {
    fn close(&self) {
        self.is_closed.set(true);
        if let Some(task) = self.task.take() {
            task.wake();
        }
    }
}

/// Checks the passwords of one connection. The gate tracks the connection until this is dropped.
pub struct ClientAuthenticator {
    gate: ClientGate,
    number: u64,
    source: Option<IpAddr>,
}

impl ClientGate {
    /// Creates the gate. If there are passwords, it starts the task that applies their revocations.
    pub fn start(runtime: &RealRuntime, credentials: &Credentials) -> Self {
        let state = GateState {
            unauthenticated: BTreeMap::new(),
            admitted: BTreeMap::new(),
            arrivals: 0,
            usable_descriptors: usable_descriptors(RESERVED).try_into().unwrap_or(usize::MAX),
            own_descriptors: usize::MAX,
            evictions: 0,
            throttle: GuessThrottle::new(runtime.now().monotonic),
        };
        let gate = ClientGate {
            runtime: runtime.clone(),
            credentials: credentials.clone(),
            state: Rc::new(state.into()),
        };
        if credentials.has_password() {
            runtime.spawn(gate.clone().supervise());
        }
        gate
    }

    /// Returns the task of a new connection. `serve` gets no authenticator if the node has no passwords.
    pub fn enter<F: Future<Output = ()> + 'static>(
        &self,
        stream: SecureStream,
        serve: impl FnOnce(SecureStream, Option<ClientAuthenticator>) -> F,
    ) -> Visit {
        if !self.credentials.has_password() {
            return Box::pin(serve(stream, None));
        }
        let ends = stream.ends();
        let signal = Rc::new(CloseSignal::default());
        let number = self.state.borrow_mut().add(signal.clone(), ends.as_ref().map(|ends| ends.descriptor));
        let source = ends.and_then(|ends| ends.peer.parse::<SocketAddr>().ok()).map(|peer| peer.ip());
        let mut served =
            Box::pin(serve(stream, Some(ClientAuthenticator { gate: self.clone(), number, source })));
        Box::pin(poll_fn(move |cx| {
            if signal.is_closed.get() {
                return Poll::Ready(());
            }
            remember(&mut signal.task.borrow_mut(), cx);
            served.as_mut().poll(cx)
        }))
    }

    /// Whether a connection that has got a reserved descriptor may enter, because it will displace another one. The
    /// kernel accepts a whole burst of connections before the gate can close any.
    pub fn may_displace(&self) -> bool {
        let mut state = self.state.borrow_mut();
        if state.is_crowded() {
            return true;
        }
        // The application around the node has taken more descriptors than estimated. This frees one for a retry.
        if state.unauthenticated.len() >= HEADROOM {
            state.evict_oldest();
        }
        false
    }

    async fn supervise(self) {
        let mut applied_reloads = 0;
        let mut next_warning = self.runtime.now().monotonic;
        loop {
            self.runtime.sleep(self.runtime.now().monotonic + REVOCATION_CHECK).await;
            let now = self.runtime.now().monotonic;
            let mut state = self.state.borrow_mut();
            let reloads = self.credentials.reloads();
            if reloads != applied_reloads {
                applied_reloads = reloads;
                state.close_revoked(&self.credentials);
            }
            state.throttle.log(now);
            if state.evictions > 0 && now >= next_warning {
                next_warning = now + WARNING_INTERVAL;
                warn!(
                    count = std::mem::take(&mut state.evictions),
                    "connections without a password were closed to make room for new ones: block their source, or \
                     raise the limit of open files (ulimit -Hn)"
                );
            }
        }
    }
}

impl GateState {
    /// Adds a connection, and returns its number.
    fn add(&mut self, signal: Rc<CloseSignal>, descriptor: Option<i32>) -> u64 {
        if let Some(descriptor) = descriptor {
            self.own_descriptors = self.own_descriptors.min(descriptor as usize);
        }
        if self.is_crowded() {
            self.evict_oldest();
        }
        self.arrivals += 1;
        self.unauthenticated.insert(self.arrivals, signal);
        self.arrivals
    }

    /// Whether a new connection has to displace an unauthenticated one.
    fn is_crowded(&self) -> bool {
        let clients = self.unauthenticated.len() + self.admitted.len();
        let free = self.usable_descriptors.saturating_sub(self.own_descriptors).saturating_sub(clients);
        // On a node that admitted clients have nearly filled, a few new ones must not close each other.
        free < HEADROOM.min(self.unauthenticated.len())
    }

    fn evict_oldest(&mut self) {
        if let Some((_, oldest)) = self.unauthenticated.pop_first() {
            oldest.close();
            self.evictions += 1;
        }
    }

    fn admit(&mut self, number: u64, password: &[u8], rights: ClientRights) {
        let signal = self.unauthenticated.remove(&number);
        if let Some(signal) = signal.or_else(|| self.admitted.remove(&number).map(|client| client.signal)) {
            self.admitted.insert(number, AdmittedClient { signal, password: password.to_vec(), rights });
        }
    }

    fn close_revoked(&mut self, credentials: &Credentials) {
        let before = self.admitted.len();
        self.admitted.retain(|_, client| {
            let is_valid = credentials.rights_of(&client.password) >= Some(client.rights);
            if !is_valid {
                client.signal.close();
            }
            is_valid
        });
        let count = before - self.admitted.len();
        if count > 0 {
            info!(count, "closed the connections whose password was revoked or has lost rights");
        }
    }
}

impl ClientAuthenticator {
    /// Checks a password. After a wrong one, the connection keeps the rights that it had.
    pub fn check(&self, password: &[u8]) -> PasswordVerdict {
        let ClientGate { runtime, credentials, state } = &self.gate;
        let mut state = state.borrow_mut();
        let rights = credentials.rights_of(password);
        // The connection is safe from eviction before its delay, which a flood would otherwise not let it outlast.
        if let Some(rights) = rights {
            state.admit(self.number, password, rights);
        }
        let until = state.throttle.record(self.source, rights.is_some(), runtime.now().monotonic);
        PasswordVerdict { rights, delay: until.map(|until| Box::pin(runtime.sleep(until)) as VerdictDelay) }
    }

    /// Reads the password with which a native client's stream begins, after a length in four bytes. The reply is one
    /// byte: 1 if it is right.
    async fn exchange(&self, stream: &mut impl Stream) -> Option<ClientRights> {
        let mut bytes = Vec::new();
        loop {
            let length = bytes.first_chunk().map_or(0, |length| u32::from_le_bytes(*length) as usize);
            let missing = 4 + length - bytes.len();
            if missing == 0 {
                break;
            }
            if length > LONGEST_PASSWORD || !matches!(read(stream, &mut bytes, missing).await, Ok(1..)) {
                return None;
            }
        }
        let PasswordVerdict { rights, delay } = self.check(&bytes[4..]);
        if let Some(delay) = delay {
            delay.await;
        }
        write_all(stream, &[rights.is_some().into()]).await.ok().and(rights)
    }
}

impl Drop for ClientAuthenticator {
    fn drop(&mut self) {
        let mut state = self.gate.state.borrow_mut();
        state.unauthenticated.remove(&self.number);
        state.admitted.remove(&self.number);
    }
}

/// Returns the rights of a native client, if it needs no password or sends a right one in time. The caller has to keep
/// the authenticator while it serves the client, or a revocation would miss the connection.
pub async fn authenticate_native(
    authenticator: Option<&ClientAuthenticator>,
    stream: &mut SecureStream,
) -> Option<ClientRights> {
    let Some(authenticator) = authenticator else { return Some(ClientRights::All) };
    let runtime = &authenticator.gate.runtime;
    let late = runtime.sleep(runtime.now().monotonic + PASSWORD_TIMEOUT);
    match race(runtime, authenticator.exchange(stream), late).await {
        Either::First(rights) => rights,
        Either::Second(()) => None,
    }
}
