//! Listening for streams.

use crate::machine::{Machine, Owner};
use crate::stream::SocketStream;
use crate::sys_ring::{RingCompletion, RingRequest, Token};
use crate::{platform, sys_socket};
use seedfast_runtime::runtime::{Error, Listener, remember};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Maximum number of streams that are accepted before the listener is polled.
const MOST_WAITING: usize = 256;
/// Maximum number of streams that the kernel keeps until they are accepted. After a failover all clients connect at the
/// same time, and those for which there is no room try again only after a second.
const BACKLOG: i32 = 4096;
/// How long the other end of an accepted stream may read nothing while a send waits for it, in multiples of the time
/// after which it counts as dead. A client may be stopped for a while, in a debugger for example.
const UNREAD: u64 = 20;

/// A listener on a TCP port.
pub(crate) struct SocketListener {
    machine: Rc<Machine>,
    port: Rc<ListenSocket>,
    address: String,
}

struct ListenSocket {
    tcp: Rc<TcpListener>,
    state: RefCell<AcceptState>,
}

#[derive(Default)]
struct AcceptState {
    accepted: VecDeque<OwnedFd>,
    failed: Option<Error>,
    request: Option<Token>,
    waker: Option<Waker>,
}

impl SocketListener {
    pub(crate) fn new(machine: Rc<Machine>, tcp: TcpListener) -> Result<Self, Error> {
        let address = sys_socket::set_backlog(&tcp, BACKLOG).and_then(|()| tcp.local_addr());
        let address = address.map_err(|why| Error::Other(format!("a listener cannot be used: {why}")))?;
        let port = Rc::new(ListenSocket { tcp: Rc::new(tcp), state: RefCell::default() });
        port.accept(&machine, &mut port.state.borrow_mut());
        Ok(SocketListener { machine, port, address: address.to_string() })
    }
}

impl ListenSocket {
    fn accept(self: &Rc<Self>, machine: &Machine, state: &mut AcceptState) {
        if state.request.is_none() && !machine.is_over() {
            let multishot = machine.abilities().multishot;
            let request = RingRequest::Accept { listener: self.tcp.clone(), multishot };
            state.request = Some(machine.submit(request, self.clone(), 0));
        }
    }
}

impl Owner for ListenSocket {
    fn completed(self: Rc<Self>, machine: &Rc<Machine>, event: RingCompletion) {
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        if !event.more {
            state.request = None;
        }
        match event.accepted {
            Some(accepted) => {
                state.accepted.push_back(accepted);
                let enough = state.accepted.len() >= MOST_WAITING;
                match state.request {
                    Some(request) if enough => machine.cancel(request),
                    None if !enough => self.accept(machine, state),
                    _ => {}
                }
            }
            None => match -event.result {
                libc::ECANCELED => {}
                // The other end gave up before its stream was accepted: `accept(2)` recommends to retry.
                libc::ECONNABORTED | libc::EINTR | libc::EAGAIN | libc::EPROTO => self.accept(machine, state),
                libc::EINVAL if machine.abilities().multishot => {
                    machine.ring.borrow_mut().disable_multishot();
                    self.accept(machine, state);
                }
                why => {
                    let why = io::Error::from_raw_os_error(why);
                    state.failed = Some(Error::Exhausted(format!("no stream can be accepted now: {why}")));
                }
            },
        }
        if let Some(waker) = &state.waker {
            waker.wake_by_ref();
        }
    }
}

impl Listener for SocketListener {
    type Stream = SocketStream;

    fn address(&self) -> String {
        self.address.clone()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<Result<SocketStream, Error>> {
        loop {
            let mut state = self.port.state.borrow_mut();
            if let Some(accepted) = state.accepted.pop_front() {
                let tcp = TcpStream::from(accepted);
                let dead_after = self.machine.options.network.dead_after;
                // A stream that has broken meanwhile cannot be prepared, and is dropped.
                if sys_socket::prepare(&tcp, dead_after).is_ok()
                    && let Ok(tcp) = self.machine.add_socket(tcp)
                {
                    let unread_after = Some(dead_after.times(UNREAD));
                    return Poll::Ready(Ok(SocketStream::new(self.machine.clone(), tcp, unread_after)));
                }
                continue;
            }
            if let Some(why) = state.failed.take() {
                return Poll::Ready(Err(why));
            }
            self.port.accept(&self.machine, &mut state);
            remember(&mut state.waker, cx);
            return Poll::Pending;
        }
    }
}

impl Drop for SocketListener {
    fn drop(&mut self) {
        let request = self.port.state.borrow().request;
        if let Some(request) = request {
            self.machine.cancel(request);
        }
        // The request holds the socket until it has ended. Meanwhile no stream may be accepted, and the address must
        // be free for the next listener.
        platform::stop_listening(&self.port.tcp);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, run};
    use seedfast_runtime::runtime::Runtime;
    use std::net::SocketAddr;
    use std::time::Duration;

    #[test]
    #[cfg_attr(target_os = "macos", ignore = "kern.ipc.somaxconn is 128")]
    fn many_streams_can_be_opened_before_the_first_is_accepted() {
        run(Options::new(), |runtime| async move {
            let listener = runtime.listen("127.0.0.1:0").await.expect("loopback");
            let address: SocketAddr = listener.address().parse().expect("it is bound");
            // This thread accepts none meanwhile. The standard library leaves room for 128.
            let open = |_| TcpStream::connect_timeout(&address, Duration::from_secs(10));
            let streams: Result<Vec<TcpStream>, _> = (0..200).map(open).collect();
            streams.expect("there is room for all of them");
        })
        .expect("a runtime");
    }
}
