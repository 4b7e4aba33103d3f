//! Heartbeats, which show that a peer's thread runs. The kernel keeps the streams of a process open while it hangs, and
//! a protocol may have nothing to send. They only inform operators, and affect no connection.

use super::MeshView;
use crate::id::{GroupId, Kind, PeerSet};
use crate::runtime::Runtime;
use crate::time::Duration;
use crate::transport::Hello;

/// The kind and the group of a heartbeat, which is an empty frame that no process receives.
pub(super) const HEARTBEAT: (Kind, GroupId) = (Kind(u8::MAX), GroupId(u32::MAX));
/// The first version of the transport that has heartbeats.
const FIRST_VERSION: u16 = 5;

/// Whether the sender of a hello sends heartbeats, and accepts them.
pub(super) fn is_supported(hello: &Hello) -> bool {
    hello.versions.0 >= FIRST_VERSION
}

/// Sends a heartbeat on each open stream that has no other frame waiting.
pub fn send_heartbeats<R: Runtime>(mesh: &MeshView<R>) {
    let header = mesh.0.seal.header(HEARTBEAT.0, HEARTBEAT.1, &[]);
    let mut state = mesh.0.state.borrow_mut();
    if state.reformatted.is_some() || state.is_muted() {
        return;
    }
    for peer in state.peers.iter_mut().flatten() {
        if peer.contact.is_reached && peer.contact.has_heartbeats && peer.outgoing.held() == 0 {
            peer.outgoing.offer(&header, &[]);
            if let Some(sender) = peer.sender.take() {
                sender.wake();
            }
        }
    }
}

/// Returns the peers that have heartbeats, and from which nothing has arrived for longer than `limit`.
pub fn silent_peers<R: Runtime>(mesh: &MeshView<R>, limit: Duration) -> PeerSet {
    let now = mesh.0.runtime.now().monotonic;
    let state = mesh.0.state.borrow();
    state.peers_with(|peer| peer.contact.has_heartbeats && now > peer.contact.last_received + limit)
}
