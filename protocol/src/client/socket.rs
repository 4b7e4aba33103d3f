//! The I/O of a client. All else is written once, as async code over this trait.

use seedfast_node::__private::access::{Access, BlockingStream};
use std::io::{self, ErrorKind, Read};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::{Duration, Instant};

/// A TCP connection, and the means of its runtime to wait.
pub(crate) trait ClientSocket: Sized + Send + 'static {
    fn connect(address: &str, timeout: Duration) -> impl Future<Output = io::Result<Self>> + Send;

    fn write_all(&mut self, bytes: &[u8], timeout: Duration) -> impl Future<Output = io::Result<()>> + Send;

    fn read(&mut self, into: &mut [u8], timeout: Duration) -> impl Future<Output = io::Result<usize>> + Send;

    /// Reads what the kernel has now, or fails with `WouldBlock`.
    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize>;

    fn sleep(duration: Duration) -> impl Future<Output = ()> + Send;

    /// Runs a task concurrently, or drops it if that is impossible.
    fn spawn(task: impl Future<Output = ()> + Send + 'static);
}

/// These futures block instead of being pending.
impl ClientSocket for BlockingStream {
    async fn connect(address: &str, timeout: Duration) -> io::Result<Self> {
        Access::default().connect(address, timeout)
    }

    async fn write_all(&mut self, bytes: &[u8], timeout: Duration) -> io::Result<()> {
        self.socket().set_write_timeout(Some(timeout))?;
        self.send(bytes)
    }

    async fn read(&mut self, into: &mut [u8], timeout: Duration) -> io::Result<usize> {
        self.socket().set_read_timeout(Some(timeout))?;
        Read::read(self, into)
    }

    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.socket().set_nonblocking(true)?;
        let result = Read::read(self, into);
        self.socket().set_nonblocking(false).and(result)
    }

    async fn sleep(duration: Duration) {
        thread::sleep(duration);
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        let _ = thread::Builder::new().spawn(|| block_on(task));
    }
}

/// Runs a future that uses only blocking sockets.
pub(super) fn block_on<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => unreachable!("a blocking socket is never pending"),
    }
}

/// Returns the time until `deadline` as a timeout for a socket, which must not be zero.
pub(super) fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
}
