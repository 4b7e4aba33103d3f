//! A directed link between two replicas: every stream that one opens to the other passes through a proxy, which can cut
//! it, stall it and slow it down. Each replica sends messages only on the streams that it opened itself, so a cut
//! affects one direction.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

/// What happens to the bytes on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyRule {
    /// They are forwarded.
    Pass,
    /// Each chunk is delayed by this time, and so are all chunks behind it.
    Slow(Duration),
    /// Bytes arrive this much later, but chunks are delayed in parallel, as by the latency of a long-distance link.
    Far(Duration),
    /// They are held back until the rule changes.
    Stall,
    /// Streams are broken, and no new one can be opened.
    Cut,
}

/// Timeout for connecting to the replica behind the link.
const CONNECT: Duration = Duration::from_millis(500);

struct ProxyState {
    rule: ProxyRule,
    /// Both sockets of every stream that passes through the proxy.
    streams: Vec<(u64, TcpStream)>,
    opened: u64,
    over: bool,
}

type SharedProxy = Arc<(Mutex<ProxyState>, Condvar)>;

fn lock(shared: &SharedProxy) -> MutexGuard<'_, ProxyState> {
    shared.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// One directed link.
pub(crate) struct Proxy {
    port: u16,
    shared: SharedProxy,
}

impl Proxy {
    /// Accepts connections at `listener` and forwards them to `target`, a port of the loopback interface.
    ///
    /// # Errors
    /// The address of the listener cannot be read.
    pub(crate) fn open(listener: TcpListener, target: u16) -> io::Result<Proxy> {
        let port = listener.local_addr()?.port();
        let state = ProxyState { rule: ProxyRule::Pass, streams: Vec::new(), opened: 0, over: false };
        let shared: SharedProxy = Arc::new((Mutex::new(state), Condvar::new()));
        let own = shared.clone();
        thread::spawn(move || accept_streams(&listener, target, &own));
        Ok(Proxy { port, shared })
    }

    /// Returns the port at which the proxy listens.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Sets the rule that applies from now on.
    pub(crate) fn set(&self, rule: ProxyRule) {
        let mut state = lock(&self.shared);
        state.rule = rule;
        if rule == ProxyRule::Cut {
            shut(&mut state);
        }
        self.shared.1.notify_all();
    }

    /// Breaks every stream.
    pub(crate) fn sever(&self) {
        shut(&mut lock(&self.shared));
        self.shared.1.notify_all();
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let mut state = lock(&self.shared);
        state.over = true;
        shut(&mut state);
        drop(state);
        self.shared.1.notify_all();
        // A connection wakes the listener's thread.
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

fn shut(state: &mut ProxyState) {
    for (_, stream) in state.streams.drain(..) {
        // An error means that the stream is closed already.
        let _ = stream.shutdown(Shutdown::Both);
    }
}

fn accept_streams(listener: &TcpListener, target: u16, shared: &SharedProxy) {
    for near in listener.incoming() {
        let rule = {
            let state = lock(shared);
            if state.over {
                return;
            }
            state.rule
        };
        let Ok(near) = near else {
            // The process has probably run out of file descriptors.
            thread::sleep(Duration::from_millis(50));
            continue;
        };
        if rule != ProxyRule::Cut {
            // If the replica cannot be reached, the connection is closed, as a kernel does if no process listens on the
            // port.
            let _ = join(near, target, shared);
        }
    }
}

fn join(near: TcpStream, target: u16, shared: &SharedProxy) -> io::Result<()> {
    let far = TcpStream::connect_timeout(&([127, 0, 0, 1], target).into(), CONNECT)?;
    for stream in [&near, &far] {
        stream.set_nodelay(true)?;
    }
    let number = {
        let mut state = lock(shared);
        state.opened += 1;
        let number = state.opened;
        state.streams.push((number, near.try_clone()?));
        state.streams.push((number, far.try_clone()?));
        if state.rule == ProxyRule::Cut || state.over {
            shut(&mut state);
        }
        number
    };
    let back = (far.try_clone()?, near.try_clone()?);
    for (from, to) in [(near, far), back] {
        let shared = shared.clone();
        thread::spawn(move || {
            // However one direction ends, both sockets are closed.
            let _ = forward(&from, &to, &shared);
            let _ = from.shutdown(Shutdown::Both);
            let _ = to.shutdown(Shutdown::Both);
            lock(&shared).streams.retain(|(known, _)| *known != number);
        });
    }
    Ok(())
}

/// Maximum number of bytes in flight on a link with latency ([`ProxyRule::Far`]).
const IN_FLIGHT: usize = 16 << 20;

fn forward(mut from: &TcpStream, mut to: &TcpStream, shared: &SharedProxy) -> io::Result<()> {
    let mut bytes = vec![0; 64 << 10];
    // Chunks in flight, each with the time at which it is due.
    let mut in_flight: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut length = 0;
    let mut ended = false;
    loop {
        while let Some((due, _)) = in_flight.front() {
            let left = due.saturating_duration_since(Instant::now());
            if !left.is_zero() {
                if !ended && length < IN_FLIGHT {
                    // Read further chunks until the first one is due.
                    from.set_read_timeout(Some(left))?;
                    break;
                }
                thread::sleep(left);
            }
            if let Some((_, piece)) = in_flight.pop_front() {
                length -= piece.len();
                to.write_all(&piece)?;
            }
        }
        if in_flight.is_empty() {
            if ended {
                return Ok(());
            }
            from.set_read_timeout(None)?;
        }
        let count = match from.read(&mut bytes) {
            Ok(count) => count,
            Err(why) if matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => continue,
            Err(why) if why.kind() == io::ErrorKind::Interrupted => continue,
            Err(why) => return Err(why),
        };
        if count == 0 {
            ended = true;
            continue;
        }
        let mut state = lock(shared);
        while state.rule == ProxyRule::Stall && !state.over {
            state = shared.1.wait(state).unwrap_or_else(|poisoned| poisoned.into_inner());
        }
        let rule = state.rule;
        drop(state);
        let latency = match rule {
            ProxyRule::Far(time) => time,
            _ => Duration::ZERO,
        };
        if let ProxyRule::Slow(time) = rule {
            thread::sleep(time);
        }
        if latency.is_zero() && in_flight.is_empty() {
            to.write_all(&bytes[..count])?;
        } else {
            // Chunks that were sent earlier must arrive first, even if the rule has changed since.
            length += count;
            in_flight.push_back((Instant::now() + latency, bytes[..count].to_vec()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener() -> TcpListener {
        TcpListener::bind(("127.0.0.1", 0)).expect("loopback has ports")
    }

    fn pair(link: &Proxy, target: &TcpListener) -> (TcpStream, TcpStream) {
        let near = TcpStream::connect(("127.0.0.1", link.port())).expect("the proxy listens");
        let (far, _) = target.accept().expect("the proxy connects");
        for stream in [&near, &far] {
            stream.set_read_timeout(Some(Duration::from_secs(20))).expect("it is a socket");
        }
        (near, far)
    }

    #[test]
    fn a_link_forwards_delays_and_cuts_streams() {
        let target = listener();
        let link =
            Proxy::open(listener(), target.local_addr().expect("it has one").port()).expect("it opens");
        let (mut near, mut far) = pair(&link, &target);
        let mut byte = [0];
        near.write_all(b"a").expect("it is open");
        far.read_exact(&mut byte).expect("it arrives");
        far.write_all(b"b").expect("it is open");
        near.read_exact(&mut byte).expect("it arrives");
        assert_eq!(&byte, b"b");

        link.set(ProxyRule::Far(Duration::from_millis(60)));
        let begin = Instant::now();
        for _ in 0..3 {
            near.write_all(b"x").expect("it is open");
            thread::sleep(Duration::from_millis(10));
        }
        for _ in 0..3 {
            far.read_exact(&mut byte).expect("it arrives");
        }
        let took = begin.elapsed();
        assert!(
            took >= Duration::from_millis(60),
            "the link has a latency of 60 ms, but the bytes took {took:?}"
        );
        link.set(ProxyRule::Pass);

        link.set(ProxyRule::Stall);
        near.write_all(b"c").expect("it is open");
        far.set_read_timeout(Some(Duration::from_millis(50))).expect("it is a socket");
        assert!(far.read_exact(&mut byte).is_err(), "the link is stalled");
        far.set_read_timeout(Some(Duration::from_secs(20))).expect("it is a socket");
        link.set(ProxyRule::Pass);
        far.read_exact(&mut byte).expect("it arrives");
        assert_eq!(&byte, b"c");

        link.set(ProxyRule::Cut);
        assert!(!matches!(near.read(&mut byte), Ok(1..)), "the stream is cut");
        assert!(!matches!(far.read(&mut byte), Ok(1..)), "the stream is cut");
        let mut refused = TcpStream::connect(("127.0.0.1", link.port())).expect("the proxy listens");
        refused.set_read_timeout(Some(Duration::from_secs(20))).expect("it is a socket");
        assert!(!matches!(refused.read(&mut byte), Ok(1..)), "none can be opened");
        link.set(ProxyRule::Pass);
        let (mut near, mut far) = pair(&link, &target);
        near.write_all(b"d").expect("it is open");
        far.read_exact(&mut byte).expect("it arrives");
        link.sever();
        assert!(!matches!(far.read(&mut byte), Ok(1..)), "the stream is cut");
    }
}
