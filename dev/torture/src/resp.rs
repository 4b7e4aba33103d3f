//! Clients of the Redis protocol. It has no sessions, so a command that was sent and has no response is in doubt and
//! never sent again. A command that was refused (`MOVED`, `CLUSTERDOWN`, `BUSY`) is sent again.

use super::client::{OperationOutcome, encode};
use super::cluster::ReplicaPorts;
use seedfast_core::random::Random;
use seedfast_kv::resp::answer::RespValue;
use seedfast_kv::resp::ask;
use seedfast_kv::{Command, Reply, reply};
use seedfast_scenarios::client::operations::{PlannedOperation, ReadMode};
use seedfast_server::access::RespConnection;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

/// Minimum and maximum timeout of a response.
const ATTEMPT_MILLIS: (u64, u64) = (200, 2_000);
/// Maximum pause before a request is sent again.
const PAUSE_MILLIS: u64 = 40;

/// Sends a subcommand of `SEEDFAST`, and waits for at most `within`, whatever the outcome.
pub(crate) fn trigger(replica: &ReplicaPorts, subcommand: &[u8], within: Duration) {
    let soon = Instant::now() + within;
    let _ = RespConnection::open(replica.resp, soon)
        .and_then(|mut to| to.words(&[b"SEEDFAST", subcommand], soon));
}

/// A client of the Redis protocol.
pub(crate) struct Resp {
    ports: Vec<u16>,
    random: Random,
    /// The replica that it uses: an index of `ports`.
    at: usize,
    connection: Option<RespConnection>,
}

impl Resp {
    /// Creates a client of these replicas.
    pub(crate) fn new(replicas: &[ReplicaPorts], mut random: Random) -> Self {
        let at = random.below(replicas.len() as u64) as usize;
        Resp { ports: replicas.iter().map(|replica| replica.resp).collect(), random, at, connection: None }
    }

    /// Sends the operation until there is a response, until it must not be sent again, or until the time is over.
    pub(crate) fn ask(&mut self, operation: &PlannedOperation, until: Instant) -> OperationOutcome {
        let (mut payload, mut request) = (Vec::new(), Vec::new());
        encode(operation, &mut payload);
        let Ok(command) = Command::decode(&payload) else {
            return OperationOutcome::InvalidResponse("the encoded command cannot be decoded".into());
        };
        ask::request(&command, &mut request);
        let changes = operation.read_mode == ReadMode::NotARead;
        let is_set = matches!(command, Command::Set { .. });
        loop {
            let (least, most) = ATTEMPT_MILLIS;
            let most = Duration::from_millis(least + self.random.below(most - least));
            let deadline = until.min(Instant::now() + most);
            if let Ok(connection) = self.connect(deadline) {
                match connection.ask(&request, deadline) {
                    Ok(RespValue::Error(text)) => match self.refused(&text) {
                        Some(outcome) if changes || !matches!(outcome, OperationOutcome::Doubt) => {
                            return outcome;
                        }
                        _ => {}
                    },
                    Ok(answer) => return convert(answer, is_set),
                    Err(why) if why.kind() == io::ErrorKind::InvalidData => {
                        return OperationOutcome::InvalidResponse(why.to_string());
                    }
                    Err(_) => {
                        self.next_replica();
                        if changes {
                            return OperationOutcome::Doubt;
                        }
                    }
                }
            } else {
                self.next_replica();
            }
            if Instant::now() >= until {
                return if changes { OperationOutcome::Refused } else { OperationOutcome::Doubt };
            }
            thread::sleep(Duration::from_millis(self.random.below(PAUSE_MILLIS)));
        }
    }

    /// Switches to the next replica, on a new connection.
    fn next_replica(&mut self) {
        self.connection = None;
        self.at = (self.at + 1) % self.ports.len();
    }

    /// Connects, in half of all cases with version 3 of the protocol.
    fn connect(&mut self, deadline: Instant) -> io::Result<&mut RespConnection> {
        if self.connection.is_none() {
            let mut connection = RespConnection::open(self.ports[self.at], deadline)?;
            if self.random.below(2) == 0 {
                connection.words(&[b"HELLO", b"3"], deadline)?;
            }
            self.connection = Some(connection);
        }
        Ok(self.connection.as_mut().expect("it is open now"))
    }

    /// Returns the outcome that an error means; `None` if the request may be sent again.
    fn refused(&mut self, text: &str) -> Option<OperationOutcome> {
        match text.split(' ').next().unwrap_or_default() {
            "MOVED" => {
                let port = text.rsplit(':').next().and_then(|port| port.parse::<u16>().ok());
                let Some(to) = self.ports.iter().position(|known| Some(*known) == port) else {
                    return Some(OperationOutcome::InvalidResponse(format!("{text:?} names no replica")));
                };
                if to != self.at {
                    (self.at, self.connection) = (to, None);
                }
                None
            }
            "CLUSTERDOWN" => {
                self.next_replica();
                None
            }
            "BUSY" => None,
            "UNKNOWN" => Some(OperationOutcome::Doubt),
            "OOM" => {
                let mut payload = Vec::new();
                Reply::Error(reply::Error::Full).encode(&mut payload);
                Some(OperationOutcome::Reply(payload))
            }
            _ => Some(OperationOutcome::InvalidResponse(format!("{text:?} was not expected"))),
        }
    }
}

/// Converts a response to the store's own encoding.
fn convert(answer: RespValue, is_set: bool) -> OperationOutcome {
    let mut payload = Vec::new();
    let mut put = |reply: Reply<'_>| reply.encode(&mut payload);
    match answer {
        RespValue::Line(text) if text == "OK" => put(Reply::Ok),
        RespValue::Integer(number) => put(Reply::Integer(number)),
        RespValue::Bytes(bytes) => put(Reply::Bytes(&bytes)),
        RespValue::Null if is_set => put(Reply::NotSwapped),
        RespValue::Null => put(Reply::Nil),
        RespValue::Row(items) => {
            let item = |item: &RespValue| match item {
                RespValue::Bytes(bytes) => Some(bytes.clone()),
                _ => None,
            };
            let items: Vec<_> = items.iter().map(item).collect();
            put(Reply::List(items.iter().map(Option::as_deref).collect()));
        }
        other => return OperationOutcome::InvalidResponse(format!("{other:?} is not a valid reply")),
    }
    OperationOutcome::Reply(payload)
}
