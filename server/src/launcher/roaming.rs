//! The client of write loads, which finds the leader again while replicas fail.

use crate::access::RespConnection;
use seedfast_kv::resp::answer::RespValue;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Why a command has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unanswered {
    /// It was not executed and never will be.
    Refused,
    /// It may have been executed, or may be later.
    InDoubt,
}

/// A connection that follows redirections, and moves on to the next replica after a failure. It never repeats a command.
#[non_exhaustive]
pub struct RoamingClient {
    /// The index of the port that is used next.
    pub at: usize,
    /// The delay after a failure. Client libraries wait as well: with less than the default, fifty clients that repeat
    /// large values would take the processors that the replicas need to start.
    pub pause: Duration,
    /// Whether a new connection begins with `PING`. Where a forwarder accepts connections for a replica that is down,
    /// each of them would otherwise leave a command in doubt.
    pub pings: bool,
    ports: Vec<u16>,
    timeout: Duration,
    connection: Option<RespConnection>,
    last_reply: Instant,
}

impl RoamingClient {
    /// Creates a client of the replicas at these ports of loopback, with a `timeout` for each command.
    pub fn new(ports: Vec<u16>, timeout: Duration) -> Self {
        let (pause, last_reply) = (Duration::from_millis(25), Instant::now());
        RoamingClient { at: 0, pause, pings: false, ports, timeout, connection: None, last_reply }
    }

    /// Sends a command once. An error reply is returned as a value unless it depends on the state of the cluster.
    pub fn ask(&mut self, words: &[&[u8]]) -> Result<RespValue, Unanswered> {
        let deadline = Instant::now() + self.timeout;
        let Some(mut connection) = self.connection.take().or_else(|| self.open(deadline)) else {
            return self.move_on(Unanswered::Refused);
        };
        let Ok(reply) = connection.words(words, deadline) else { return self.move_on(Unanswered::InDoubt) };
        self.connection = Some(connection);
        let error = if let RespValue::Error(text) = &reply { text } else { "" };
        match error.split(' ').next().unwrap_or_default() {
            "MOVED" => self.follow(error),
            "CLUSTERDOWN" => self.move_on(Unanswered::Refused),
            "UNKNOWN" => self.move_on(Unanswered::InDoubt),
            "BUSY" | "OOM" => {
                sleep(self.pause);
                Err(Unanswered::Refused)
            }
            _ => {
                self.last_reply = Instant::now();
                Ok(reply)
            }
        }
    }

    /// Switches to the next replica after a pause, and returns `why` as the error.
    pub fn move_on(&mut self, why: Unanswered) -> Result<RespValue, Unanswered> {
        (self.at, self.connection) = ((self.at + 1) % self.ports.len(), None);
        sleep(self.pause);
        Err(why)
    }

    fn open(&self, deadline: Instant) -> Option<RespConnection> {
        let mut connection = RespConnection::open(self.ports[self.at], deadline).ok()?;
        (!self.pings || connection.words(&[b"PING"], deadline).is_ok()).then_some(connection)
    }

    fn follow(&mut self, redirection: &str) -> Result<RespValue, Unanswered> {
        let port = redirection.rsplit(':').next().and_then(|port| port.parse().ok());
        // Behind a forwarder, replicas name ports that this client cannot reach.
        let Some(to) = self.ports.iter().position(|known| Some(*known) == port) else {
            return self.move_on(Unanswered::Refused);
        };
        if to != self.at {
            (self.at, self.connection) = (to, None);
        }
        // A redirection is followed at once, unless replicas have been naming a leader that does not serve.
        if self.last_reply.elapsed() > self.pause {
            sleep(self.pause);
        }
        Err(Unanswered::Refused)
    }
}
