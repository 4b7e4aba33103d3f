//! The result of checking a client's password, for the front ends of all client protocols.

use alloc::boxed::Box;
use core::pin::Pin;

/// The requests that an admitted client may send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientRights {
    /// All but the administrative ones.
    Ordinary,
    /// Also the administrative ones.
    All,
}

/// A wait that slows the guessing of passwords.
pub type VerdictDelay = Pin<Box<dyn Future<Output = ()>>>;

/// The result of checking a password.
pub struct PasswordVerdict {
    /// The rights of the password, or `None` if it is wrong.
    pub rights: Option<ClientRights>,
    /// Until it completes, the connection must neither send anything nor process a further request.
    pub delay: Option<VerdictDelay>,
}
