//! A blocking client of the native protocol: one command at a time, each executed exactly once.
//!
//! [`ClientState`] manages sessions, retries and redirects; this module does the I/O. It is meant for tests and tools:
//! a service that needs throughput keeps many commands in progress.

use crate::access::{Access, BlockingStream};
use crate::introduction::{self, INTRODUCE};
use seedfast_core::client::Verb;
use seedfast_core::{Instant, NodeId, SessionId};
use seedfast_kv::native::client::{ClientAction, ClientState};
pub use seedfast_kv::native::client::{Failed, FailureReason, Patience};
use seedfast_kv::native::frame::{put_request, take_answer};
use seedfast_node::access::{NameLookup, send_password, spellings};
use seedfast_node::lineage::{
    ClusterLineage, FollowedLineage, LineageAdmission, SURVEY_GRACE, SurveyedNode, choose_cluster, is_settled,
};
use std::io::{self, Read};
use std::sync::mpsc;
use std::thread;
use std::time::{self, Duration};

/// A client with its own session.
pub struct Client {
    addresses: Vec<(NodeId, String)>,
    state: ClientState,
    access: Access,
    lineage: FollowedLineage,
    attempt_time: Duration,
    stream: Option<(NodeId, BlockingStream)>,
    came: Vec<u8>,
    began: time::Instant,
}

impl Client {
    /// Creates a client of the replicas that listen for native clients at these addresses. It connects on first use.
    /// If the addresses span several clusters, it uses the one that has a majority of them, or else none.
    ///
    /// # Panics
    /// If there is no address.
    pub fn new(addresses: Vec<(NodeId, String)>) -> Self {
        Client::with_patience(addresses, Patience::default())
    }

    /// Creates a client with other timeouts and retry delays than the default.
    ///
    /// # Panics
    /// If there is no address.
    pub fn with_patience(addresses: Vec<(NodeId, String)>, patience: Patience) -> Self {
        let nodes = addresses.iter().map(|(node, _)| *node).collect();
        let state = ClientState::new(nodes, patience, &seedfast_runtime_real::entropy());
        Client {
            addresses,
            state,
            access: Access::default(),
            lineage: FollowedLineage::default(),
            attempt_time: patience.attempt.into(),
            stream: None,
            came: Vec::new(),
            began: time::Instant::now(),
        }
    }

    /// Uses TLS and a password for the next connections, as far as `access` has them.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        Client { access, ..self }
    }

    /// Executes a command exactly once and returns the state machine's reply.
    ///
    /// # Errors
    /// The command was refused, or its outcome is unknown, as after a timeout. The timeout is `within`.
    pub fn command(&mut self, payload: &[u8], within: Duration) -> Result<Vec<u8>, Failed> {
        self.call(Verb::Command, payload, within)
    }

    /// Executes a linearizable query and returns the state machine's reply.
    ///
    /// # Errors
    /// The query failed, or no response arrived `within` that time.
    pub fn query(&mut self, payload: &[u8], within: Duration) -> Result<Vec<u8>, Failed> {
        self.call(Verb::Query, payload, within)
    }

    /// Sends any request; [`Verb`] documents how often each kind is executed.
    ///
    /// # Errors
    /// The request was refused, or its outcome is unknown, as after a timeout. The timeout is `within`.
    pub fn call(&mut self, verb: Verb, payload: &[u8], within: Duration) -> Result<Vec<u8>, Failed> {
        let deadline = self.now() + seedfast_core::Duration::from_nanos(within.as_nanos() as u64);
        self.state.begin(verb, payload, deadline);
        let survey_time = self.attempt_time.min(within) / 4;
        loop {
            match self.state.next(self.now()) {
                ClientAction::Ended(result) => return result.inspect(|_| self.lineage.note_served()),
                ClientAction::Pause { until } => thread::sleep(self.left(until)),
                ClientAction::Ask { node, bytes, until } => {
                    let mut sent = false;
                    let attempted = self.look_up(node, until).and_then(|waited| {
                        self.attempt(node, &bytes, deadline.min(until + waited), survey_time, &mut sent)
                    });
                    if let Err(why) = attempted {
                        self.state.unanswered(sent, why.to_string());
                    }
                }
            }
        }
    }

    /// Abandons the session, so that the next command opens a new one.
    pub fn discard_session(&mut self) {
        self.state.discard_session();
    }

    /// Returns the number of times that a replica violated the protocol.
    pub fn invalid_frames(&self) -> u64 {
        self.state.invalid_frames()
    }

    fn now(&self) -> Instant {
        Instant::from_nanos(self.began.elapsed().as_nanos() as u64)
    }

    fn left(&self, until: Instant) -> Duration {
        Duration::from_nanos(until.since(self.now()).as_nanos())
    }

    /// Returns the time left until `until` as a socket timeout, which must not be zero, or an error if none is left.
    fn timeout(&self, until: Instant) -> io::Result<Option<Duration>> {
        time_left(self.real_time(until)).map(Some)
    }

    fn real_time(&self, instant: Instant) -> time::Instant {
        self.began + Duration::from_nanos(instant.as_nanos())
    }

    fn address(&self, node: NodeId) -> &str {
        let found = self.addresses.iter().find(|(known, _)| *known == node);
        &found.expect("the state machine selects from the given nodes").1
    }

    /// Waits for the lookup that a connection to `node` needs, and returns the time that this took.
    fn look_up(&self, node: NodeId, until: Instant) -> io::Result<seedfast_core::Duration> {
        let began = self.now();
        if self.stream.as_ref().is_none_or(|(to, _)| *to != node) {
            // A survey or a redirect needs the others next, so all lookups run at once.
            self.addresses.iter().for_each(|(_, address)| _ = NameLookup::of(address));
            NameLookup::of(self.address(node)).wait(self.left(until))?;
        }
        Ok(self.now().since(began))
    }

    /// Sends a request and waits for its response. `sent` is set before any part of the request is written.
    fn attempt(
        &mut self,
        node: NodeId,
        request: &[u8],
        until: Instant,
        survey_time: Duration,
        sent: &mut bool,
    ) -> io::Result<()> {
        // The stream is put back only after a response.
        let mut stream = match self.stream.take() {
            Some((to, stream)) if to == node => stream,
            _ => self.connect(node, until, survey_time)?,
        };
        stream.socket().set_write_timeout(self.timeout(until)?)?;
        *sent = true;
        stream.send(request)?;
        let mut bytes = vec![0; 16 << 10];
        loop {
            let invalid = |_| io::Error::other("the received bytes are not a valid response");
            if self.state.receive(&mut self.came).map_err(invalid)? {
                self.stream = Some((node, stream));
                return Ok(());
            }
            stream.socket().set_read_timeout(self.timeout(until)?)?;
            match stream.read(&mut bytes)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => self.came.extend_from_slice(&bytes[..count]),
            }
        }
    }

    fn connect(&mut self, node: NodeId, until: Instant, survey_time: Duration) -> io::Result<BlockingStream> {
        self.came.clear();
        let (stream, lineage) = introduce(&self.access, self.address(node), self.real_time(until))?;
        let restores = self.lineage.restores();
        if self.lineage.needs_choice(&lineage) {
            let found = self.survey(node, &lineage, until, survey_time)?;
            let chosen =
                choose_cluster(&self.surveyed(&found), self.addresses.len()).map_err(io::Error::other)?;
            self.lineage.choose(&found[chosen].1);
        } else if self.lineage.admit(&lineage) == LineageAdmission::Successor {
            let found = self.survey(node, &lineage, until, survey_time)?;
            let lineages: Vec<_> = found.iter().map(|(_, lineage)| lineage).collect();
            self.lineage.follow(&lineages).map_err(io::Error::other)?;
        }
        if self.lineage.restores() != restores {
            // The request of this attempt has the former session.
            self.state.lose_session();
            return Err(io::Error::other("its cluster has been restored"));
        }
        match self.lineage.admit(&lineage) {
            LineageAdmission::Admitted => Ok(stream),
            LineageAdmission::Successor => Err(io::Error::other("its cluster has been restored again")),
            LineageAdmission::Unformed(why) | LineageAdmission::Refused(why) => Err(io::Error::other(why)),
        }
    }

    fn surveyed<'a>(&'a self, found: &'a [(NodeId, ClusterLineage)]) -> Vec<SurveyedNode<'a>> {
        found
            .iter()
            .map(|(node, lineage)| SurveyedNode::listed(*node, self.address(*node), lineage))
            .collect()
    }

    /// Returns the lineage that `node` has shown, and those of the others that respond within `survey_time`. It asks all
    /// at once, so that one which hangs delays no other.
    fn survey(
        &self,
        node: NodeId,
        shown: &ClusterLineage,
        until: Instant,
        survey_time: Duration,
    ) -> io::Result<Vec<(NodeId, ClusterLineage)>> {
        let deadline = time::Instant::now() + survey_time.min(self.left(until));
        let (sender, receiver) = mpsc::channel();
        for (other, address) in self.addresses.iter().filter(|(other, _)| *other != node).cloned() {
            let (access, sender) = (self.access.clone(), sender.clone());
            // Without a thread, the replica counts as one that has not responded.
            let _ = thread::Builder::new().spawn(move || {
                if let Ok((_, lineage)) = introduce(&access, &address, deadline) {
                    let _ = sender.send((other, lineage));
                }
            });
        }
        drop(sender);
        let mut found = vec![(node, shown.clone())];
        let mut end = deadline;
        while let Ok(reply) = receiver.recv_timeout(end.saturating_duration_since(time::Instant::now())) {
            found.push(reply);
            end = if is_settled(&self.surveyed(&found), self.addresses.len()) {
                end.min(time::Instant::now() + Duration::from(SURVEY_GRACE))
            } else {
                deadline
            };
        }
        // The end of an attempt has cut the survey short, which must not hide a replica that responds as usual.
        self.timeout(until)?;
        Ok(found)
    }
}

/// Returns the time left until `deadline`, or an error if there is none.
fn time_left(deadline: time::Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(time::Instant::now());
    if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// Connects to a replica, and returns its lineage.
fn introduce(
    access: &Access,
    address: &str,
    deadline: time::Instant,
) -> io::Result<(BlockingStream, ClusterLineage)> {
    let mut stream = log_in(access, address, deadline)?;
    let mut request = Vec::new();
    put_request(&mut request, SessionId::NONE, 0, INTRODUCE);
    stream.socket().set_write_timeout(Some(time_left(deadline)?))?;
    stream.send(&request)?;
    let mut received = Vec::new();
    let mut bytes = [0; 4096];
    loop {
        if let Some(response) =
            take_answer(&mut received).map_err(|_| io::Error::other("its response is too long"))?
        {
            return Ok((stream, introduction::decode(&response).unwrap_or_else(ClusterLineage::unstated)));
        }
        stream.socket().set_read_timeout(Some(time_left(deadline)?))?;
        match stream.read(&mut bytes)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => received.extend_from_slice(&bytes[..count]),
        }
    }
}

fn log_in(access: &Access, address: &str, deadline: time::Instant) -> io::Result<BlockingStream> {
    NameLookup::of(address).wait(deadline.saturating_duration_since(time::Instant::now()))?;
    let open = || access.connect(address, time_left(deadline)?);
    if spellings(access).is_empty() {
        return open();
    }
    for password in spellings(access) {
        let mut stream = open()?;
        if send_password(&mut stream, password)? {
            return Ok(stream);
        }
    }
    Err(io::Error::other("the password was refused"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::SessionId;
    use seedfast_core::client::{Response, Status};
    use seedfast_kv::native::frame::put_answer;
    use std::io::Write;
    use std::net::TcpStream;
    use std::net::{Shutdown, TcpListener};

    /// Reads the next request and returns its session and sequence number. Accepts the client again if it has
    /// reconnected.
    fn request(stream: &mut TcpStream, listener: &TcpListener) -> (SessionId, u64) {
        let mut head = [0; 20];
        while stream.read_exact(&mut head).is_err() {
            *stream = listener.accept().expect("the client again").0;
        }
        let word = |at: usize| u64::from_le_bytes(head[at..at + 8].try_into().expect("eight bytes"));
        let length = u32::from_le_bytes(head[..4].try_into().expect("four bytes")) as usize;
        let mut body = vec![0; length - 16];
        stream.read_exact(&mut body).expect("the rest of it");
        if body == INTRODUCE {
            answer(stream, Status::Malformed, SessionId::NONE, 0);
            return request(stream, listener);
        }
        (SessionId(word(4)), word(12))
    }

    fn answer(stream: &mut TcpStream, status: Status, session: SessionId, sequence: u64) {
        let (mut bytes, mut frame) = (Vec::new(), Vec::new());
        Response { status, leader: None, session, sequence, payload: b"" }.encode(&mut bytes);
        put_answer(&mut frame, &bytes);
        stream.write_all(&frame).expect("it listens");
    }

    /// Returns the outcome of a command whose attempts get these responses. `None` closes the stream instead.
    fn outcome(attempts: &'static [Option<Status>]) -> Result<Vec<u8>, Failed> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let place = listener.local_addr().expect("it has one").to_string();
        let server = thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a client");
            let (_, sequence) = request(&mut stream, &listener);
            answer(&mut stream, Status::Done, SessionId(7), sequence);
            for attempt in attempts {
                let (session, sequence) = request(&mut stream, &listener);
                match attempt {
                    Some(status) => answer(&mut stream, *status, session, sequence),
                    None => stream.shutdown(Shutdown::Both).expect("it is open"),
                }
            }
        });
        let outcome = Client::new(vec![(NodeId(1), place)]).command(b"add one", Duration::from_secs(60));
        server.join().expect("it was asked as it should be");
        outcome
    }

    #[test]
    fn a_command_that_may_have_been_executed_is_not_reported_as_refused() {
        assert_eq!(outcome(&[Some(Status::Done)]), Ok(Vec::new()));
        assert_eq!(outcome(&[None, Some(Status::Done)]), Ok(Vec::new()));
        assert!(matches!(outcome(&[Some(Status::Stale)]), Err(Failed::Refused(_))));
        assert!(matches!(outcome(&[None, Some(Status::Stale)]), Err(Failed::Unknown(_))));
        let attempts = &[Some(Status::InDoubt), Some(Status::Overloaded), Some(Status::Stale)];
        assert!(matches!(outcome(attempts), Err(Failed::Unknown(_))));
        assert!(matches!(outcome(&[None, Some(Status::SessionUnknown)]), Err(Failed::Unknown(_))));
    }
}
