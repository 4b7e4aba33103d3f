//! The blocking client of the Redis protocol.

use super::BlockingStream;
use seedfast_kv::resp::answer::{InvalidReply, RespValue, take};
use seedfast_kv::resp::ask;
use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// A connection, with the received bytes that have not been decoded yet. Methods without a deadline use the timeouts of
/// its socket.
pub struct RespConnection {
    stream: BlockingStream,
    received: Vec<u8>,
}

impl RespConnection {
    /// Uses a stream that [`Access::connect`](super::Access::connect) has opened.
    pub fn new(stream: BlockingStream) -> Self {
        RespConnection { stream, received: Vec::new() }
    }

    /// Connects to a port of the loopback interface.
    ///
    /// # Errors
    /// No process listens there, or the time is over.
    pub fn open(port: u16, deadline: Instant) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&([127, 0, 0, 1], port).into(), left(deadline)?)?;
        stream.set_nodelay(true)?;
        Ok(RespConnection::new(BlockingStream::Plain(stream)))
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// `InvalidData` if the response is invalid; otherwise the connection is lost, or the time is over.
    pub fn ask(&mut self, request: &[u8], deadline: Instant) -> io::Result<RespValue> {
        self.stream.socket().set_write_timeout(Some(left(deadline)?))?;
        self.stream.send(request)?;
        self.read_until(Some(deadline), take)
    }

    /// Sends a request that consists of these words, and waits for its response.
    ///
    /// # Errors
    /// As [`RespConnection::ask`].
    pub fn words(&mut self, words: &[&[u8]], deadline: Instant) -> io::Result<RespValue> {
        self.ask(&encode(words), deadline)
    }

    /// Sends a request that consists of these words, without waiting for its response.
    ///
    /// # Errors
    /// The connection is lost, or the timeout has passed.
    pub fn send(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<()> {
        self.stream.send(&encode(words))
    }

    /// Waits for the next response.
    ///
    /// # Errors
    /// As [`RespConnection::ask`].
    pub fn receive(&mut self) -> io::Result<RespValue> {
        self.read_until(None, take)
    }

    /// Waits for the next response, and returns its bytes as they were received.
    ///
    /// # Errors
    /// As [`RespConnection::ask`].
    pub fn receive_encoded(&mut self) -> io::Result<Vec<u8>> {
        self.read_until(None, |received| {
            let before = received.clone();
            Ok(take(received)?.map(|_| before[..before.len() - received.len()].to_vec()))
        })
    }

    /// Reads until `parse` finds a complete response.
    fn read_until<T>(
        &mut self,
        deadline: Option<Instant>,
        parse: impl Fn(&mut Vec<u8>) -> Result<Option<T>, InvalidReply>,
    ) -> io::Result<T> {
        let invalid = |_| io::Error::new(io::ErrorKind::InvalidData, "the response is invalid");
        let mut bytes = [0; 16 << 10];
        loop {
            if let Some(response) = parse(&mut self.received).map_err(invalid)? {
                return Ok(response);
            }
            if let Some(deadline) = deadline {
                self.stream.socket().set_read_timeout(Some(left(deadline)?))?;
            }
            match self.stream.read(&mut bytes)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => self.received.extend_from_slice(&bytes[..count]),
            }
        }
    }
}

fn encode(words: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut request = Vec::new();
    ask::words(&words.iter().map(AsRef::as_ref).collect::<Vec<_>>(), &mut request);
    request
}

/// The time left until `deadline`, or the error `TimedOut` if it has passed.
fn left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
}
