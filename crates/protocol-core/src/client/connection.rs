//! A client's connection to one node.

use super::budget::{AuxiliaryUse, ConnectionBudget, ConnectionSlot};
use super::socket::{ClientAccess, ClientRuntime, ClientSocket, ConnectionCipher};
use crate::stack::introduction::NodeIntroduction;
use crate::stack::{INTRODUCE, greeting};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::{Duration, Instant, NodeId, SessionId};
use seedfast_runtime::frame::{put_request, take_answer};
use seedfast_typed::MALFORMED_REQUEST;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::mpsc::{self, TryRecvError};

/// Maximum idle time of a connection that is reused. A firewall or a reboot ends a connection without notice, and a
/// request that is sent on it would be in doubt.
const MAX_IDLE: Duration = Duration::from_secs(5);
/// Maximum number of bytes per read.
const READ: usize = 8 << 10;

/// The interval at which a survey checks for replies.
const SURVEY_INTERVAL: Duration = Duration::from_millis(1);

/// What a client needs to open connections.
#[derive(Clone)]
pub struct NodeDialer<T: ClientRuntime> {
    pub(super) runtime: T,
    /// The name that a greeting must have.
    pub protocol: String,
    /// The credentials.
    pub access: ClientAccess<T>,
    /// Whether it also uses the nodes that serve no clients, as `backup` does.
    pub uses_admin_ports: bool,
    pub(super) budget: Arc<ConnectionBudget>,
}

/// A connection to a node that has greeted the client.
pub struct NodeConnection<T: ClientRuntime> {
    runtime: T,
    socket: T::Socket,
    /// It is declared after the socket, so that it is returned after that is closed.
    pub(super) slot: Option<ConnectionSlot>,
    cipher: T::Cipher,
    /// The node that the greeting named.
    pub node: NodeId,
    /// The number of restores that the client had followed when it admitted the node.
    pub(super) restores: usize,
    /// The latest introduction, until the client takes it.
    pub(super) introduction: Option<NodeIntroduction>,
    /// Why the node has stopped running its protocol since it was admitted.
    pub(super) obstacle: Option<String>,
    received: Vec<u8>,
    /// The number of the last request.
    pub(super) sequence: u64,
    last_used: Instant,
}

const TOO_OLD: &str = "it was built with a release before Seedfast 0.1.7: upgrade all nodes to 0.1.7 first";

/// Why no connection was opened.
pub enum ConnectFailure {
    /// The node has not responded, so another attempt may succeed.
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

impl<T: ClientRuntime> NodeDialer<T> {
    /// Creates a dialer for the nodes of the protocol with this name.
    pub fn new(runtime: T, protocol: &str, access: ClientAccess<T>) -> Self {
        NodeDialer {
            runtime,
            protocol: protocol.to_owned(),
            access,
            uses_admin_ports: false,
            budget: Arc::default(),
        }
    }

    /// Connects, checks the greeting, sends the password if the node needs one, and asks for its introduction.
    pub async fn open(
        &self,
        address: &str,
        deadline: Instant,
    ) -> Result<(NodeConnection<T>, NodeIntroduction), ConnectFailure> {
        let rejected = |why: &str| ConnectFailure::Rejected(why.to_owned());
        let mut passwords = T::Cipher::passwords(&self.access).iter();
        let mut connection = loop {
            let (mut connection, needs_password) = self.connect(address, deadline).await?;
            if !needs_password {
                break connection;
            }
            let password = passwords.next().ok_or_else(|| {
                rejected("it needs a password: pass --password-file, or call `with_credentials`")
            })?;
            connection
                .write([&(password.len() as u32).to_le_bytes(), password.as_bytes()].concat(), deadline)
                .await?;
            if connection.read_exactly(deadline).await? == [1] {
                break connection;
            }
            if passwords.len() == 0 {
                return Err(rejected("the password was refused: check the password file"));
            }
        };
        connection.send(INTRODUCE, deadline).await?;
        let response = connection.receive_frame(deadline).await?;
        if response == MALFORMED_REQUEST || NodeIntroduction::lacks_lineage(&response) {
            return Err(rejected(TOO_OLD));
        }
        let introduction = NodeIntroduction::decode(&response)
            .ok_or_else(|| rejected("its introduction has an unknown format: use a newer client"))?;
        Ok((connection, introduction))
    }

    /// Returns a connection after its greeting, and whether it needs a password.
    async fn connect(
        &self,
        address: &str,
        deadline: Instant,
    ) -> Result<(NodeConnection<T>, bool), ConnectFailure> {
        let mut connection = NodeConnection {
            runtime: self.runtime.clone(),
            socket: self.runtime.connect(address, self.runtime.time_left(deadline)?).await?,
            slot: None,
            cipher: T::Cipher::new(&self.access, address)?,
            node: NodeId(0),
            restores: 0,
            introduction: None,
            obstacle: None,
            received: Vec::new(),
            sequence: 0,
            last_used: self.runtime.now(),
        };
        let mut bytes = connection.read_exactly(deadline).await.map_err(|error| match error.into() {
            ConnectFailure::Unreachable(why) => ConnectFailure::Unreachable(format!(
                "no greeting ({why}): check the port, and whether it needs TLS"
            )),
            rejected => rejected,
        })?;
        if self.uses_admin_ports {
            greeting::accept_admin_port(&mut bytes);
        }
        let (node, needs_password) =
            greeting::check(&bytes, &self.protocol).map_err(ConnectFailure::Rejected)?;
        Ok((NodeConnection { node, ..connection }, needs_password))
    }

    /// Asks nodes for their introductions until `is_enough` holds for a reply, and then for `grace` longer. It asks all at
    /// once, so that one which hangs delays no other.
    pub(super) async fn survey(
        &self,
        addresses: Vec<String>,
        deadline: Instant,
        grace: Duration,
        mut is_enough: impl FnMut(SurveyReply) -> bool,
    ) {
        let (sender, receiver) = mpsc::channel();
        for address in addresses {
            let slot = loop {
                if let Some(slot) = self.budget.for_auxiliary(AuxiliaryUse::Survey) {
                    break slot;
                }
                if receiver.try_iter().any(&mut is_enough) || self.runtime.now() >= deadline {
                    return;
                }
                self.runtime.sleep(SURVEY_INTERVAL).await;
            };
            let replies = sender.clone();
            self.runtime.spawn(SurveyQuery { dialer: self.clone(), address, deadline, replies, _slot: slot });
        }
        drop(sender);
        let mut end = deadline;
        loop {
            match receiver.try_recv().map(&mut is_enough) {
                Ok(true) if grace == Duration::ZERO => return,
                Ok(true) => end = end.min(self.runtime.now() + grace),
                Ok(false) => end = deadline,
                Err(TryRecvError::Empty) if self.runtime.now() < end => {
                    self.runtime.sleep(SURVEY_INTERVAL).await
                }
                Err(_) => return,
            }
        }
    }
}

/// The part of a survey that asks one address. It is a type, and no future, because only some runtimes need it to be `Send`.
pub struct SurveyQuery<T: ClientRuntime> {
    dialer: NodeDialer<T>,
    address: String,
    deadline: Instant,
    replies: mpsc::Sender<SurveyReply>,
    _slot: ConnectionSlot,
}

impl<T: ClientRuntime> SurveyQuery<T> {
    /// Asks the address, and passes any reply to the survey.
    pub async fn run(self) {
        let opened = self.dialer.open(&self.address, self.deadline).await;
        if let Ok((NodeConnection { node, .. }, found)) = opened {
            let _ = self.replies.send(SurveyReply { address: self.address, node, found });
        }
    }
}

/// The introduction that `node` sent from `address`.
#[derive(Clone)]
pub struct SurveyReply {
    /// The address that was asked.
    pub address: String,
    /// The node that the greeting named.
    pub node: NodeId,
    /// What that node has stated about itself.
    pub found: NodeIntroduction,
}

impl<T: ClientRuntime> NodeConnection<T> {
    /// Whether the connection has been idle for too long to take another request.
    pub(super) fn has_expired(&self) -> bool {
        self.runtime.now().since(self.last_used) >= MAX_IDLE
    }

    /// Reads what has arrived on an idle connection, and returns whether it can take another request.
    pub(super) fn check_idle(&mut self) -> bool {
        let mut bytes = [0; READ];
        loop {
            loop {
                match self.take_frame() {
                    Ok(Some(frame)) => _ = self.note_introduction(&frame),
                    Ok(None) => break,
                    Err(_) => return false,
                }
            }
            if let Err(error) =
                self.socket.read_now(&mut bytes).and_then(|count| self.accept(&bytes[..count]))
            {
                return error.kind() == ErrorKind::WouldBlock && !self.has_expired();
            }
        }
    }

    /// Sends a request with the next sequence number.
    pub async fn send(&mut self, request: &[u8], deadline: Instant) -> io::Result<()> {
        self.sequence = self.runtime.next_sequence(self.sequence);
        self.last_used = self.runtime.now();
        let mut frame = Vec::new();
        put_request(&mut frame, SessionId::NONE, self.sequence, request);
        self.write(frame, deadline).await
    }

    /// Waits for the next frame that is no introduction.
    pub async fn receive(&mut self, deadline: Instant) -> io::Result<Vec<u8>> {
        loop {
            let frame = self.receive_frame(deadline).await?;
            if !self.note_introduction(&frame) {
                return Ok(frame);
            }
        }
    }

    /// Keeps a frame that is an introduction. A response could begin like one, but it has a checksum.
    fn note_introduction(&mut self, frame: &[u8]) -> bool {
        let has_checksum =
            || frame.split_last_chunk().is_some_and(|(body, sum)| xxh3_64(body).to_le_bytes() == *sum);
        let Some(found) = NodeIntroduction::decode(frame).filter(|_| !has_checksum()) else { return false };
        self.obstacle = found.obstacle.clone();
        self.introduction = Some(found);
        true
    }

    async fn receive_frame(&mut self, deadline: Instant) -> io::Result<Vec<u8>> {
        loop {
            if let Some(frame) = self.take_frame()? {
                return Ok(frame);
            }
            self.read_more(deadline).await?;
        }
    }

    fn take_frame(&mut self) -> io::Result<Option<Vec<u8>>> {
        let frame =
            take_answer(&mut self.received).map_err(|_| io::Error::other("its response is too long"))?;
        Ok(frame.map(|frame| frame.to_vec()))
    }

    async fn read_exactly<const N: usize>(&mut self, deadline: Instant) -> io::Result<[u8; N]> {
        loop {
            if let Some(&bytes) = self.received.first_chunk() {
                self.received.drain(..N);
                return Ok(bytes);
            }
            // This continues the handshake of TLS.
            self.write(Vec::new(), deadline).await?;
            self.read_more(deadline).await?;
        }
    }

    async fn read_more(&mut self, deadline: Instant) -> io::Result<()> {
        let mut bytes = vec![0; READ];
        let count = self.socket.read(&mut bytes, self.runtime.time_left(deadline)?).await?;
        self.accept(&bytes[..count])
    }

    fn accept(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.cipher.decrypt(bytes, &mut self.received)
    }

    async fn write(&mut self, plain: Vec<u8>, deadline: Instant) -> io::Result<()> {
        let bytes = self.cipher.encrypt(plain)?;
        self.socket.write_all(&bytes, self.runtime.time_left(deadline)?).await
    }
}

pub(super) fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// Returns the error of a socket in the words of a client's messages.
pub fn describe(error: &io::Error) -> String {
    match error.kind() {
        _ if is_timeout(error) => "timed out".into(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => "the connection was closed".into(),
        ErrorKind::ConnectionRefused => "connection refused".into(),
        _ => error.to_string(),
    }
}
