//! A client's connection to one node.

use crate::serve::introduction::NodeIntroduction;
use crate::stack::{INTRODUCE, greeting};
use seedfast_boundary::{Buffer, NodeId, SessionId};
use seedfast_node::__private::access::{Access, BlockingStream, send_password, spellings};
use seedfast_runtime::__private::frame::{put_request, take_answer};
use seedfast_typed::__private::MALFORMED_REQUEST;
use std::io::{self, ErrorKind, Read};
use std::time::{Duration, Instant};

/// Maximum idle time of a connection that is reused. A firewall or a reboot ends a connection without notice, and a
/// request that is sent on it would be in doubt.
const MAX_IDLE: Duration = Duration::from_secs(5);
/// Maximum number of bytes per read.
const READ: usize = 8 << 10;

pub(super) struct NodeConnection {
    stream: BlockingStream,
    received: Vec<u8>,
    /// The number of the last request.
    pub(super) sequence: u64,
    last_used: Instant,
}

pub(super) enum ConnectFailure {
    Unreachable(String),
    /// The address, the certificate or the password is wrong.
    Rejected(String),
}

impl From<io::Error> for ConnectFailure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::InvalidData => ConnectFailure::Rejected(format!(
                "TLS failed ({error}): check that the node uses TLS, and its certificate"
            )),
            _ => ConnectFailure::Unreachable(describe(&error)),
        }
    }
}

impl NodeConnection {
    /// Connects, checks the greeting, and sends the password if the node needs one. A node of 0.1.5 has no introduction.
    pub(super) fn open(
        access: &Access,
        address: &str,
        protocol: &str,
        node: NodeId,
        deadline: Instant,
    ) -> Result<(Self, Option<NodeIntroduction>), ConnectFailure> {
        let mut passwords = spellings(access).iter();
        loop {
            let mut stream = access.connect(address, time_left(deadline)?)?;
            let mut bytes = [0; greeting::LENGTH];
            stream.read_exact(&mut bytes).map_err(|error| {
                let why = describe(&error);
                ConnectFailure::Unreachable(format!(
                    "no greeting ({why}): check the port, and whether it needs TLS"
                ))
            })?;
            let needs_password = greeting::check(&bytes, protocol, node).map_err(ConnectFailure::Rejected)?;
            let is_admitted = match passwords.next() {
                _ if !needs_password => true,
                Some(password) => send_password(&mut stream, password)?,
                None => {
                    return Err(ConnectFailure::Rejected("it needs a password: name a password file".into()));
                }
            };
            if is_admitted {
                let mut connection =
                    NodeConnection { stream, received: Vec::new(), sequence: 0, last_used: Instant::now() };
                let introduction = connection.ask_for_introduction(deadline)?;
                return Ok((connection, introduction));
            }
            if passwords.len() == 0 {
                return Err(ConnectFailure::Rejected(
                    "the password was refused: check the password file".into(),
                ));
            }
        }
    }

    fn ask_for_introduction(
        &mut self,
        deadline: Instant,
    ) -> Result<Option<NodeIntroduction>, ConnectFailure> {
        self.send(INTRODUCE, deadline)?;
        let response = self.receive(deadline)?;
        match NodeIntroduction::decode(&response) {
            None if *response != *MALFORMED_REQUEST => Err(ConnectFailure::Rejected(
                "its introduction has an unknown format: use a newer client".into(),
            )),
            introduction => Ok(introduction),
        }
    }

    /// Whether an idle connection is still open. If bytes have arrived, its end may be behind them.
    pub(super) fn is_reusable(&self) -> bool {
        let socket = self.stream.socket();
        self.last_used.elapsed() < MAX_IDLE
            && socket.set_nonblocking(true).is_ok()
            && socket.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            && socket.set_nonblocking(false).is_ok()
    }

    /// Sends a request with the next sequence number.
    pub(super) fn send(&mut self, request: &[u8], deadline: Instant) -> io::Result<()> {
        self.sequence += 1;
        self.last_used = Instant::now();
        let mut frame = Vec::new();
        put_request(&mut frame, SessionId::NONE, self.sequence, request);
        self.stream.socket().set_write_timeout(Some(time_left(deadline)?))?;
        self.stream.send(&frame)
    }

    /// Waits for the next response.
    pub(super) fn receive(&mut self, deadline: Instant) -> io::Result<Buffer> {
        let mut bytes = [0; READ];
        loop {
            let response =
                take_answer(&mut self.received).map_err(|_| io::Error::other("its response is too long"))?;
            if let Some(response) = response {
                return Ok(response);
            }
            self.stream.socket().set_read_timeout(Some(time_left(deadline)?))?;
            match self.stream.read(&mut bytes)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                count => self.received.extend_from_slice(&bytes[..count]),
            }
        }
    }
}

/// Returns the time until `deadline` as a timeout for a socket, which must not be zero.
fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
}

pub(super) fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

pub(super) fn describe(error: &io::Error) -> String {
    match error.kind() {
        _ if is_timeout(error) => "timed out".into(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => "the connection was closed".into(),
        ErrorKind::ConnectionRefused => "connection refused".into(),
        _ => error.to_string(),
    }
}
