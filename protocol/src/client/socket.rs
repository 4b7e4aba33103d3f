//! The clock and the I/O of a client. All else is written once, as async code over these traits.

use super::connection::SurveyQuery;
use seedfast_boundary::{Duration, Instant};
use std::io::{self, ErrorKind};

/// What a client runs on: threads, Tokio, or the simulated world.
pub(crate) trait ClientRuntime: Clone + 'static {
    type Socket: ClientSocket;

    /// Reads a monotonic clock.
    fn now(&self) -> Instant;

    async fn sleep(&self, duration: Duration);

    async fn connect(&self, address: &str, timeout: Duration) -> io::Result<Self::Socket>;

    /// Runs a query concurrently, or drops it if that is impossible.
    fn spawn(&self, query: SurveyQuery<Self>);

    /// Returns the number of a connection's next request. It is above `last`.
    fn next_sequence(&self, last: u64) -> u64 {
        last + 1
    }

    /// Counts an event for the report of a campaign.
    fn count(&self, _event: &'static str) {}

    /// Returns the time until `deadline` as a timeout for a socket, which must not be zero.
    fn time_left(&self, deadline: Instant) -> io::Result<Duration> {
        let left = deadline.since(self.now());
        if left == Duration::ZERO { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
    }
}

/// A TCP connection.
pub(crate) trait ClientSocket {
    async fn write_all(&mut self, bytes: &[u8], timeout: Duration) -> io::Result<()>;

    async fn read(&mut self, into: &mut [u8], timeout: Duration) -> io::Result<usize>;

    /// Reads what the kernel has now, or fails with `WouldBlock`.
    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize>;
}
