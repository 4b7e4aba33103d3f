//! What surrounds the process of a node: its transport and its front end for clients. `serve` runs this code over a
//! machine, and seeds of the full stack run it over the simulated world.

pub mod backup;
pub mod book;
mod front_end;
pub mod greeting;
pub mod introduction;
pub mod members;
pub mod readiness;
mod roster;
mod screen;

pub use front_end::{ClientFrontEnd, ClientPermissions};
pub use roster::NodeRoster;
pub use screen::{NodeScreen, ScreenedNode};

use seedfast_boundary::{Duration, PeerSet, QueueRelease};
use seedfast_runtime::frame::{LONGEST_ANSWER, LONGEST_REQUEST};
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::{Limits, MeshView};
use seedfast_typed::{MAX_REQUEST, MAX_RESPONSE};

// Nodes read these limits from `seedfast-typed`, which does not depend on the runtime that enforces them.
const _: () = {
    assert!(MAX_REQUEST + 2 * size_of::<u64>() == LONGEST_REQUEST && MAX_RESPONSE == LONGEST_ANSWER);
    assert!(Limits::DEFAULT.outgoing == QueueRelease::FRAMES * Limits::DEFAULT.frame as usize);
};

/// The request with which a client asks a node to introduce itself. It has no checksum, so it is no value of any type.
pub(crate) const INTRODUCE: &[u8] = b"introduce yourself";
/// Like [`INTRODUCE`], but a node with fixed members then also sends each later introduction.
pub(crate) const SUBSCRIBE: &[u8] = b"report each change";
/// The request for a node's report in JSON.
pub const STATUS: &[u8] = b"report your status";
/// The response to an administrative request of an ordinary client. The request's sequence number follows.
pub(crate) const FORBIDDEN_REQUEST: &[u8] = b"forbidden request";
/// Maximum time that a node waits for its peers before it starts. Those that run connect at half this interval.
pub(crate) const MAX_START_DELAY: Duration = Limits::DEFAULT.max_delay.times(2);
const START_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Waits until all `peers` have accepted this node, or those that run have had
/// time to object: a node that was formatted again must not respond to clients from its empty state meanwhile.
pub async fn await_peers<R: Runtime>(runtime: &R, mesh: &MeshView<R>, peers: PeerSet) {
    let until = runtime.now().monotonic + MAX_START_DELAY;
    while !peers.and_not(mesh.reached_peers()).is_empty() && runtime.now().monotonic < until {
        runtime.sleep(runtime.now().monotonic + START_CHECK_INTERVAL).await;
    }
}
