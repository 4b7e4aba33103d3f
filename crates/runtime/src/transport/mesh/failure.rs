//! Why the last attempt to connect to a peer has failed. It is kept only for operators, and affects no connection.

use super::{MeshView, SharedMesh};
use crate::id::NodeId;
use crate::runtime::{Error, Runtime};
use crate::transport::Refused;
use alloc::string::String;

/// The step at which an attempt has ended.
#[derive(Clone, Debug)]
pub enum DialFailure {
    /// No stream was opened.
    Connect(Error),
    /// No stream was opened in time.
    ConnectTimeout,
    /// The handshake of TLS has failed, for this reason.
    Tls(String),
    /// One end has not proven the secret.
    Secret,
    /// The stream ended before the peer's hello.
    Closed,
    /// The peer's hello did not arrive in time.
    HelloTimeout,
    /// The peer's hello was refused.
    Refused(Refused),
}

/// Records the failure of an attempt, and returns its result.
pub(super) fn fail<R: Runtime, T>(shared: &SharedMesh<R>, node: NodeId, failure: DialFailure) -> Option<T> {
    shared.state.borrow_mut().peer_mut(node)?.contact.failure = Some(failure);
    None
}

/// Returns the address at which a peer is dialed, and the last failure if no attempt has succeeded since.
pub fn last_dial<R: Runtime>(mesh: &MeshView<R>, node: NodeId) -> Option<(String, Option<DialFailure>)> {
    let state = mesh.0.state.borrow();
    let peer = state.peer(node)?;
    Some((peer.current_address().into(), peer.contact.failure.clone()))
}
