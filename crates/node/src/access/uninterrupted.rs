//! Blocking reads and writes of a socket that continue after an interruption.
//!
//! Linux does not restart a call on a socket that has a timeout, even with `SA_RESTART` (`signal(7)`). No handler is
//! needed for that: SIGSTOP followed by SIGCONT interrupts the call, and so does the teardown of an `io_uring` that the
//! thread has used.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// The shortest timeout of a socket; zero would mean none.
const SHORTEST: Duration = Duration::from_micros(1);

/// A socket whose calls never fail with [`io::ErrorKind::Interrupted`], and last no longer than its timeouts.
pub(super) struct Uninterrupted<'a>(pub(super) &'a TcpStream);

impl Read for Uninterrupted<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        retry(self.0, TcpStream::read_timeout, TcpStream::set_read_timeout, |mut socket| socket.read(into))
    }
}

impl Write for Uninterrupted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry(self.0, TcpStream::write_timeout, TcpStream::set_write_timeout, |mut socket| {
            socket.write(bytes)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Repeats `call` while it is interrupted, each time with what is left of the socket's timeout.
fn retry(
    socket: &TcpStream,
    timeout: fn(&TcpStream) -> io::Result<Option<Duration>>,
    set_timeout: fn(&TcpStream, Option<Duration>) -> io::Result<()>,
    mut call: impl FnMut(&TcpStream) -> io::Result<usize>,
) -> io::Result<usize> {
    let is_interrupted =
        |result: &io::Result<usize>| matches!(result, Err(why) if why.kind() == io::ErrorKind::Interrupted);
    let (began, mut result) = (Instant::now(), call(socket));
    if !is_interrupted(&result) {
        return result;
    }
    let whole = timeout(socket)?;
    while is_interrupted(&result) {
        let left = whole.map(|whole| whole.saturating_sub(began.elapsed()));
        // There is one attempt after the deadline too, because the reply may have arrived while the process was stopped.
        set_timeout(socket, left.map(|left| left.max(SHORTEST)))?;
        result = call(socket);
        if left == Some(Duration::ZERO) && is_interrupted(&result) {
            result = Err(io::ErrorKind::WouldBlock.into());
        }
    }
    set_timeout(socket, whole).and(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use std::thread::sleep;

    const TIMEOUT: Duration = Duration::from_millis(40);

    /// Retries `call` on a socket with [`TIMEOUT`], and checks that the socket has that timeout again afterwards.
    fn retried(call: impl FnMut(&TcpStream) -> io::Result<usize>) -> Result<usize, io::ErrorKind> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let before = socket.read_timeout().unwrap();
        let result = retry(&socket, TcpStream::read_timeout, TcpStream::set_read_timeout, call);
        assert_eq!(socket.read_timeout().unwrap(), before);
        result.map_err(|why| why.kind())
    }

    #[test]
    fn endless_interruptions_do_not_extend_the_timeout() {
        let mut timeouts = Vec::new();
        let result = retried(|socket| {
            timeouts.push(socket.read_timeout()?.unwrap());
            assert!(timeouts.len() <= 6, "the call is repeated after its deadline: {timeouts:?}");
            sleep(TIMEOUT / 4);
            Err(io::ErrorKind::Interrupted.into())
        });
        assert_eq!(result, Err(io::ErrorKind::WouldBlock));
        assert!(timeouts.is_sorted_by(|a, b| a >= b) && timeouts.last() < timeouts.first(), "{timeouts:?}");
    }

    #[test]
    fn a_reply_that_arrived_during_a_stop_beyond_the_deadline_is_read() {
        let mut results = [Err(io::ErrorKind::Interrupted.into()), Ok(7)].into_iter();
        let result = retried(|_| {
            sleep(TIMEOUT * 2);
            results.next().unwrap()
        });
        assert_eq!(result, Ok(7));
    }
}
