//! The connections of a node's clients, and what the host sends on them without its process.

use super::backup::wire::BACK_UP;
use super::{FORBIDDEN_REQUEST, INTRODUCE, STATUS, SUBSCRIBE};
use seedfast_boundary::{Duration, GroupId};
use seedfast_runtime::frame::FramedRequest;
use seedfast_runtime::runtime::clients::{Clients, Limits};
use seedfast_runtime::runtime::{Runtime, Stream};
use seedfast_runtime::{Connections, HostResponder, RequestRoute, protocol_clients, serve_client};
use seedfast_typed::MALFORMED_REQUEST;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

/// The connections of a node's clients. Clones refer to the same ones.
#[derive(Clone)]
pub struct ClientFrontEnd {
    /// The queues between the connections and the process.
    pub clients: Clients,
    /// The open connections.
    pub connections: Connections,
    introduction: Rc<RefCell<Rc<str>>>,
    /// Whether later introductions are sent only after `SUBSCRIBE`.
    pub needs_subscription: bool,
    /// Whether the node takes no part, so that no request reaches its process.
    pub is_excluded: Rc<Cell<bool>>,
    /// Returns the response to [`STATUS`].
    pub status: Rc<dyn Fn() -> Vec<u8>>,
}

/// The host's side of one connection.
struct ConnectionHost<'a> {
    front_end: &'a ClientFrontEnd,
    /// The last introduction that was sent.
    introduced: RefCell<Option<Rc<str>>>,
    is_subscribed: Cell<bool>,
    permissions: ClientPermissions,
    wants_backup: Cell<bool>,
}

/// What the client of one connection may ask for.
#[derive(Clone, Copy)]
pub struct ClientPermissions {
    /// Whether a request must not reach the process.
    pub is_forbidden: fn(&[u8]) -> bool,
    /// Whether the client may take a backup.
    pub may_back_up: bool,
}

impl ClientFrontEnd {
    /// Creates a front end without connections, which waits this long for a slow client.
    pub fn new(patience: Duration) -> Self {
        ClientFrontEnd {
            clients: protocol_clients(Limits { patience, ..Limits::SHIPPED }),
            connections: Connections::default(),
            introduction: Rc::default(),
            needs_subscription: false,
            is_excluded: Rc::default(),
            status: Rc::new(Vec::new),
        }
    }

    /// Sets the introduction, and sends it to the clients that have asked for an earlier one. They would otherwise miss
    /// a change of members while their calls succeed, or while they are idle.
    pub fn introduce(&self, introduction: &str) {
        self.introduction.replace(introduction.into());
        self.connections.wake_all();
    }

    /// Serves a stream that has been greeted and admitted. Forbidden requests reach neither the process nor a recording.
    /// Returns the stream if its client has asked for a backup, and may do so.
    pub async fn serve<T: Stream>(
        self,
        runtime: impl Runtime,
        mut stream: T,
        permissions: ClientPermissions,
    ) -> Option<T> {
        let host = ConnectionHost {
            front_end: &self,
            introduced: RefCell::default(),
            is_subscribed: Cell::new(!self.needs_subscription),
            permissions,
            wants_backup: Cell::new(false),
        };
        let route = RequestRoute {
            group: GroupId(0),
            accepts: &|_| true,
            always_responds: false,
            introduction: None,
            host: Some(&host),
        };
        {
            let mut served = pin!(serve_client(
                runtime,
                &mut stream,
                self.clients.connect(),
                route,
                self.connections.clone()
            ));
            poll_fn(|cx| match served.as_mut().poll(cx) {
                Poll::Pending if !host.wants_backup.get() => Poll::Pending,
                _ => Poll::Ready(()),
            })
            .await;
        }
        host.wants_backup.get().then_some(stream)
    }
}

impl HostResponder for ConnectionHost<'_> {
    fn respond(&self, request: &FramedRequest) -> Option<Vec<u8>> {
        let forbidden = || Some([FORBIDDEN_REQUEST, &request.sequence.to_le_bytes()].concat());
        match &*request.bytes {
            INTRODUCE => Some(self.take_notice()),
            SUBSCRIBE => {
                self.is_subscribed.set(true);
                Some(self.take_notice())
            }
            STATUS => Some((self.front_end.status)()),
            BACK_UP if self.permissions.may_back_up => {
                self.wants_backup.set(true);
                Some(BACK_UP.to_vec())
            }
            BACK_UP => forbidden(),
            // Every client knows this response as that of a request which was not executed. The introduction has the cause.
            _ if self.front_end.is_excluded.get() => Some(MALFORMED_REQUEST.to_vec()),
            bytes if (self.permissions.is_forbidden)(bytes) => forbidden(),
            _ => None,
        }
    }

    fn has_notice(&self) -> bool {
        self.is_subscribed.get()
            && self
                .introduced
                .borrow()
                .as_ref()
                .is_some_and(|sent| !Rc::ptr_eq(sent, &self.front_end.introduction.borrow()))
    }

    fn take_notice(&self) -> Vec<u8> {
        self.introduced.borrow_mut().insert(self.front_end.introduction.borrow().clone()).as_bytes().to_vec()
    }
}
