//! Opening a stream.

use crate::files::OpenFile;
use crate::machine::{Machine, Owner};
use crate::runtime::RealRuntime;
use crate::stream::SocketStream;
use crate::sys_ring::{RingCompletion, RingRequest, Token};
use crate::sys_socket;
use seedfast_boundary::time::Duration;
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Error, Runtime, remember};
use std::cell::RefCell;
use std::future::{pending, poll_fn};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Maximum time to connect to an address if the name has further ones. Without it, an address that drops packets would
/// use up the caller's whole timeout.
const NEXT_ADDRESS: Duration = Duration::from_secs(1);

/// Opens a stream to the first of the addresses behind `address` that accepts it.
pub(crate) async fn connect(machine: &Rc<Machine>, address: &str) -> Result<SocketStream, Error> {
    connect_to_first(machine, address, &machine.lookups.resolve(address).await?).await
}

async fn connect_to_first(
    machine: &Rc<Machine>,
    address: &str,
    places: &[SocketAddr],
) -> Result<SocketStream, Error> {
    let runtime = RealRuntime { machine: machine.clone() };
    let mut last = Error::Unreachable(address.to_owned());
    for (index, place) in places.iter().enumerate() {
        let late = async {
            match index + 1 < places.len() {
                true => runtime.sleep(machine.monotonic() + NEXT_ADDRESS).await,
                false => pending().await,
            }
        };
        match race(&runtime, connect_to(machine, *place), late).await {
            Either::First(Ok(tcp)) => return Ok(SocketStream::new(machine.clone(), tcp, None)),
            Either::First(Err(why)) if why.kind() == io::ErrorKind::AddrNotAvailable => {
                last = Error::Other(format!(
                    "this machine has no address or port from which to reach {address}"
                ));
            }
            Either::First(Err(why)) => last = explain(address, &why),
            Either::Second(()) => last = Error::Unreachable(address.to_owned()),
        }
    }
    Err(last)
}

async fn connect_to(machine: &Rc<Machine>, place: SocketAddr) -> io::Result<Rc<OpenFile<TcpStream>>> {
    let tcp = machine.add_socket(sys_socket::unconnected(&place)?)?;
    sys_socket::prepare(&tcp, machine.options.network.outgoing_dead_after)?;
    let request = RingRequest::Connect { socket: tcp.clone(), address: Box::new(place.into()) };
    match OneShot::new(machine, request).result().await {
        0 => {}
        why => return Err(io::Error::from_raw_os_error(-why)),
    }
    // On one machine a socket can connect to itself, if its own port happens to be the one that it connects to
    // (simultaneous open: RFC 9293, section 3.5). No other socket listens there.
    if tcp.local_addr()? == tcp.peer_addr()? {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(tcp)
}

pub(crate) fn explain(address: &str, why: &io::Error) -> Error {
    use io::ErrorKind::{
        AddrInUse, AddrNotAvailable, ConnectionRefused, ConnectionReset, HostUnreachable, InvalidInput,
        NetworkDown, NetworkUnreachable, PermissionDenied, TimedOut,
    };
    let address = address.to_owned();
    match why.kind() {
        ConnectionRefused | ConnectionReset => Error::Refused(address),
        TimedOut | HostUnreachable | NetworkUnreachable => Error::Unreachable(address),
        AddrInUse => Error::InUse(address),
        PermissionDenied => Error::Denied(address),
        // ENODEV is for a link-local address whose interface is absent.
        kind if matches!(kind, AddrNotAvailable | NetworkDown)
            || why.raw_os_error() == Some(libc::ENODEV) =>
        {
            Error::NotFound(format!("the local address {address}"))
        }
        InvalidInput => Error::Invalid(format!("{address}: {why}")),
        _ => Error::Other(format!("{address}: {why}")),
    }
}

/// A request that completes once. Dropping it cancels the request.
pub(crate) struct OneShot {
    machine: Rc<Machine>,
    token: Token,
    once: Rc<Once>,
}

#[derive(Default)]
struct Once(RefCell<(Option<i32>, Option<Waker>)>);

impl OneShot {
    pub(crate) fn new(machine: &Rc<Machine>, request: RingRequest) -> Self {
        let once = Rc::new(Once::default());
        let token = machine.submit(request, once.clone(), 0);
        OneShot { machine: machine.clone(), token, once }
    }

    pub(crate) async fn result(&mut self) -> i32 {
        poll_fn(|cx| self.poll(cx)).await
    }

    pub(crate) fn poll(&self, cx: &Context<'_>) -> Poll<i32> {
        let mut once = self.once.0.borrow_mut();
        if once.0.is_none() {
            remember(&mut once.1, cx);
        }
        once.0.map_or(Poll::Pending, Poll::Ready)
    }
}

impl Owner for Once {
    fn completed(self: Rc<Self>, _: &Rc<Machine>, event: RingCompletion) {
        let mut once = self.0.borrow_mut();
        once.0 = Some(event.result);
        if let Some(waker) = once.1.take() {
            waker.wake();
        }
    }
}

impl Drop for OneShot {
    fn drop(&mut self) {
        if self.once.0.borrow().0.is_none() {
            self.machine.cancel(self.token);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, run};
    use seedfast_runtime::runtime::Stream;
    use std::net::TcpListener;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "relies on how Linux treats a full backlog")]
    fn an_address_that_drops_packets_leaves_time_for_the_next_one() {
        let listen = || TcpListener::bind("127.0.0.1:0").expect("loopback");
        let place = |listener: &TcpListener| listener.local_addr().expect("it is bound");
        let (full, free) = (listen(), listen());
        // The kernel drops packets that would open more streams than may wait to be accepted.
        sys_socket::set_backlog(&full, 0).expect("a listener");
        let _waiting = TcpStream::connect(place(&full)).expect("loopback");
        let places = [place(&full), place(&free)];
        let (peer, took) = run(Options::new(), move |runtime| async move {
            let began = runtime.machine.monotonic();
            let stream =
                connect_to_first(&runtime.machine, "both", &places).await.expect("the second accepts");
            (stream.ends().map(|ends| ends.peer), runtime.machine.monotonic().since(began))
        })
        .expect("a runtime");
        assert_eq!(peer, Some(place(&free).to_string()));
        assert!(took >= NEXT_ADDRESS && took < Duration::from_secs(2), "{took:?}");
    }
}
