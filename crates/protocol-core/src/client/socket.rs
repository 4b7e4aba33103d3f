//! The clock and the I/O of a client. All else is written once, as async code over these traits.

use super::connection::SurveyQuery;
use seedfast_boundary::{Duration, Instant, NodeId};
use seedfast_runtime::identity::SURVEY_GRACE;
use std::io::{self, ErrorKind};

/// Something that happens within a call, and that its result does not show.
pub enum CallEvent<'a> {
    /// The request is sent to this node.
    Attempt(NodeId),
    /// The attempt with this sequence number was not executed.
    Redirect(u64),
    /// The response to an attempt has arrived after that had timed out.
    OverdueResponse,
    /// A node of another cluster was refused.
    StrangerRefused,
    /// These bytes from this node are no response.
    Undecodable(NodeId, &'a [u8]),
}

/// What a client runs on: threads, Tokio, or the simulated world.
pub trait ClientRuntime: Clone + 'static {
    /// Its connections.
    type Socket: ClientSocket;
    /// What encrypts them.
    type Cipher: ConnectionCipher;

    /// The time for which a new client waits for the nodes beyond a majority of its list.
    const SURVEY_GRACE: Duration = SURVEY_GRACE;

    /// Reads a monotonic clock.
    fn now(&self) -> Instant;

    /// Waits for a duration.
    async fn sleep(&self, duration: Duration);

    /// Waits for the lookup of an address, so that `connect` need not. After `timeout` it fails with `ResourceBusy`, and
    /// the lookup continues.
    async fn look_up(&self, _address: &str, _timeout: Duration) -> io::Result<()> {
        Ok(())
    }

    /// Opens a connection to `host:port`.
    async fn connect(&self, address: &str, timeout: Duration) -> io::Result<Self::Socket>;

    /// Makes the next connection to an address that could not be used look it up again.
    fn discard_lookup(&self, _address: &str) {}

    /// Runs a query concurrently, or drops it if that is impossible.
    fn spawn(&self, query: SurveyQuery<Self>);

    /// Returns the number of a connection's next request. It is above `last`.
    fn next_sequence(&self, last: u64) -> u64 {
        last + 1
    }

    /// Reports an event to the judges of a simulation.
    fn note(&self, _event: CallEvent<'_>) {}

    /// Returns the time until `deadline` as a timeout for a socket, which must not be zero.
    fn time_left(&self, deadline: Instant) -> io::Result<Duration> {
        let left = deadline.since(self.now());
        if left == Duration::ZERO { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
    }
}

/// A TCP connection.
pub trait ClientSocket {
    /// Sends all of the bytes.
    async fn write_all(&mut self, bytes: &[u8], timeout: Duration) -> io::Result<()>;

    /// Waits for bytes, and returns their number. It is 0 once the peer has closed the connection.
    async fn read(&mut self, into: &mut [u8], timeout: Duration) -> io::Result<usize>;

    /// Reads what the kernel has now, or fails with `WouldBlock`.
    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize>;
}

/// The credentials of a client on the runtime `T`.
pub type ClientAccess<T> = <<T as ClientRuntime>::Cipher as ConnectionCipher>::Access;

/// Converts between the bytes of a client and those of its socket. Without TLS they are the same.
pub trait ConnectionCipher: Sized {
    /// The credentials of a client. By default it has none.
    type Access: Clone + Default;

    /// Returns the spellings of the password, in the order in which they are tried.
    fn passwords(access: &Self::Access) -> &[String];

    /// Begins a connection to `host:port`.
    fn new(access: &Self::Access, address: &str) -> io::Result<Self>;

    /// Returns the bytes to send for `plain`.
    fn encrypt(&mut self, plain: Vec<u8>) -> io::Result<Vec<u8>>;

    /// Appends the contents of received bytes to `plain`.
    fn decrypt(&mut self, received: &[u8], plain: &mut Vec<u8>) -> io::Result<()>;
}
