//! A client over any runtime. It only does the I/O; [`ClientState`] decides what is sent and when to retry.

use super::client::{ClientAction, ClientState, Failed, Patience};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::future::poll_fn;
use seedfast_core::client::Verb;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Runtime, Stream};
use seedfast_core::{Instant, NodeId, SessionId};

/// The maximum number of bytes per read.
const READ: usize = 16 << 10;

/// A client with its own session and a stream to one replica at a time.
pub struct Client<R: Runtime> {
    runtime: R,
    addresses: Vec<(NodeId, String)>,
    state: ClientState,
    stream: Option<(NodeId, R::Stream)>,
    received: Vec<u8>,
}

impl<R: Runtime> Client<R> {
    /// Creates a client of the replicas that listen for native clients at these addresses. It connects on first use.
    ///
    /// # Panics
    /// If there is no address.
    pub fn new(runtime: R, addresses: Vec<(NodeId, String)>, patience: Patience) -> Self {
        let nodes = addresses.iter().map(|(node, _)| *node).collect();
        let state = ClientState::new(nodes, patience, &runtime.entropy());
        Client { runtime, addresses, state, stream: None, received: Vec::new() }
    }

    /// Sends a request and returns the state machine's reply. `sent` is called before each attempt, including those to
    /// open a session, with the verb, the session and the sequence number of the attempt.
    ///
    /// # Errors
    /// The request was refused, or no response arrived before `until`.
    pub async fn call(
        &mut self,
        verb: Verb,
        payload: &[u8],
        until: Instant,
        mut sent: impl FnMut(Verb, SessionId, u64),
    ) -> Result<Vec<u8>, Failed> {
        self.state.begin(verb, payload, until);
        loop {
            match self.state.next(self.runtime.now().monotonic) {
                ClientAction::Ended(result) => return result,
                ClientAction::Pause { until } => self.runtime.sleep(until).await,
                ClientAction::Ask { node, mut bytes, until } => {
                    let (asked, session, number) = self.state.name();
                    sent(asked, session, number);
                    let late = self.runtime.sleep(until);
                    let runtime = self.runtime.clone();
                    match race(&runtime, self.attempt(node, &mut bytes), late).await {
                        Either::First(Ok(())) => {}
                        Either::First(Err(why)) => self.fail(bytes.is_empty(), &why),
                        Either::Second(()) => self.fail(bytes.is_empty(), "no answer in time"),
                    }
                }
            }
        }
    }

    /// Returns the current time of the clock that `until` refers to.
    pub fn now(&self) -> Instant {
        self.runtime.now().monotonic
    }

    /// Returns the replica that the next attempt is sent to.
    pub fn node(&self) -> NodeId {
        self.state.node()
    }

    /// Returns the number of times that a replica violated the protocol.
    pub fn invalid_frames(&self) -> u64 {
        self.state.invalid_frames()
    }

    fn fail(&mut self, sent: bool, why: &str) {
        self.stream = None;
        self.state.unanswered(sent, why);
    }

    /// Sends `bytes` and waits for the response. `bytes` is empty once any part of it may have been sent.
    async fn attempt(&mut self, node: NodeId, bytes: &mut Vec<u8>) -> Result<(), String> {
        if self.stream.as_ref().is_none_or(|(to, _)| *to != node) {
            self.stream = None;
            self.received.clear();
            let address = self.addresses.iter().find(|(known, _)| *known == node);
            let (_, address) = address.expect("the state machine selects from the given nodes");
            let stream = self.runtime.connect(address).await.map_err(|why| why.to_string())?;
            self.stream = Some((node, stream));
        }
        let Client { stream, received, state, .. } = self;
        let Some((_, stream)) = stream else { return Ok(()) };
        stream.write(bytes);
        bytes.clear();
        loop {
            match state.receive(received) {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(_) => return Err("the received bytes are not a valid response".into()),
            }
            let read = poll_fn(|cx| {
                // Continue to flush the request while waiting for the response.
                let _ = stream.poll_flush(cx);
                stream.poll_read(cx, received, READ)
            });
            match read.await {
                Ok(0) => return Err("the stream was closed".into()),
                Ok(_) => {}
                Err(why) => return Err(why.to_string()),
            }
        }
    }
}
