//! The state of one RESP connection that its task shares with the service.

use crate::resp::RespVersion;
use alloc::rc::Rc;
use alloc::string::String;
use core::cell::{Cell, RefCell};
use core::task::{Context, Poll, Waker, ready};
use seedfast_core::Instant;
use seedfast_core::runtime::{Ends, remember};
use seedfast_runtime::{ClientRights, PasswordVerdict, VerdictDelay};

pub(super) type PasswordCheck = Rc<dyn Fn(&[u8]) -> PasswordVerdict>;

/// State of one connection for `CLIENT` commands and for authentication.
pub(super) struct ClientInfo {
    pub(super) id: u64,
    pub(super) since: Instant,
    /// The time at which the client last sent data.
    pub(super) active: Cell<Instant>,
    pub(super) ends: RefCell<Option<Ends>>,
    pub(super) version: Cell<RespVersion>,
    pub(super) name: RefCell<String>,
    pub(super) library: RefCell<[String; 2]>,
    pub(super) last: Cell<&'static str>,
    /// It is `None` if the client needs no password.
    pub(super) password: Option<PasswordCheck>,
    /// They are `None` until the client has sent the password that it needs.
    pub(super) rights: Cell<Option<ClientRights>>,
    /// The delay of the verdict on its last password.
    pub(super) delay: RefCell<Option<VerdictDelay>>,
    pub(super) task: RefCell<Option<Waker>>,
}

impl ClientInfo {
    pub(super) fn new(id: u64, now: Instant, password: Option<PasswordCheck>) -> Self {
        let client = ClientInfo {
            id,
            since: now,
            active: Cell::new(now),
            ends: RefCell::default(),
            version: Cell::default(),
            name: RefCell::default(),
            library: RefCell::default(),
            last: Cell::new("NULL"),
            password,
            rights: Cell::default(),
            delay: RefCell::default(),
            task: RefCell::default(),
        };
        client.reset_rights();
        client
    }

    pub(super) fn needs_password(&self) -> bool {
        self.password.is_some()
    }

    #[inline]
    pub(super) fn is_admitted(&self) -> bool {
        self.rights.get().is_some()
    }

    /// Returns to the rights of a new connection.
    pub(super) fn reset_rights(&self) {
        self.rights.set((!self.needs_password()).then_some(ClientRights::All));
    }

    /// Whether the verdict on a password has a delay that [`poll_delay`](Self::poll_delay) has not completed.
    #[inline]
    pub(super) fn is_delayed(&self) -> bool {
        self.delay.borrow().is_some()
    }

    #[inline]
    pub(super) fn poll_delay(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut delay = self.delay.borrow_mut();
        if let Some(pending) = &mut *delay {
            ready!(pending.as_mut().poll(cx));
            *delay = None;
        }
        Poll::Ready(())
    }

    /// Stores the task to wake when the node stops serving.
    #[inline]
    pub(super) fn remember(&self, cx: &Context<'_>) {
        remember(&mut self.task.borrow_mut(), cx);
    }
}
