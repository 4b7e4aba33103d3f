//! What surrounds the process of a node: its transport and its front end for clients. `serve` runs this code over a
//! machine, and seeds of the full stack run it over the simulated world.

pub(crate) mod greeting;

use seedfast_boundary::__private::QueueRelease;
use seedfast_boundary::{Duration, GroupId, PeerSet};
use seedfast_runtime::__private::frame::{LONGEST_ANSWER, LONGEST_REQUEST};
use seedfast_runtime::__private::{Connections, RequestRoute, protocol_clients, report_queues, serve_client};
use seedfast_runtime::runtime::clients::{self, Clients};
use seedfast_runtime::runtime::{Runtime, Stream};
use seedfast_runtime::transport::{Limits, Mesh};
use seedfast_typed::__private::{MAX_REQUEST, MAX_RESPONSE};
use std::rc::Rc;

// Nodes read these limits from `seedfast-typed`, which does not depend on the runtime that enforces them.
const _: () = {
    assert!(MAX_REQUEST + 2 * size_of::<u64>() == LONGEST_REQUEST && MAX_RESPONSE == LONGEST_ANSWER);
    assert!(Limits::DEFAULT.outgoing == QueueRelease::FRAMES * Limits::DEFAULT.frame as usize);
};

/// The request with which a client asks a node to introduce itself. It has no checksum, so it is no value of any type.
pub(crate) const INTRODUCE: &[u8] = b"introduce yourself";
/// The request for a node's report in JSON.
pub(crate) const STATUS: &[u8] = b"report your status";
/// Maximum time that a node waits for its peers before it starts. Those that run connect at half this interval.
const MAX_START_DELAY: Duration = Limits::DEFAULT.max_delay.times(2);
const START_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Prepares the transport for a process. It waits until all `peers` have accepted this node, or those that run have had
/// time to object: a node that was formatted again must not respond to clients from its empty state meanwhile.
pub(crate) async fn join<R: Runtime>(runtime: &R, mesh: &Mesh<R>, peers: PeerSet) {
    report_queues(mesh);
    let until = runtime.now().monotonic + MAX_START_DELAY;
    while mesh.watch().reached_peers() != peers && runtime.now().monotonic < until {
        runtime.sleep(runtime.now().monotonic + START_CHECK_INTERVAL).await;
    }
}

/// The connections of a node's clients. Clones refer to the same ones.
#[derive(Clone)]
pub(crate) struct ClientFrontEnd {
    pub(crate) clients: Clients,
    pub(crate) connections: Connections,
    introduction: Rc<str>,
    /// Returns the response to [`STATUS`].
    pub(crate) status: Rc<dyn Fn() -> Vec<u8>>,
}

impl ClientFrontEnd {
    pub(crate) fn new(patience: Duration, introduction: &str) -> Self {
        let limits = clients::Limits { patience, ..clients::Limits::SHIPPED };
        ClientFrontEnd {
            clients: protocol_clients(limits),
            connections: Connections::default(),
            introduction: introduction.into(),
            status: Rc::new(Vec::new),
        }
    }

    /// Serves a stream that has been greeted and admitted.
    pub(crate) async fn serve(self, runtime: impl Runtime, stream: impl Stream) {
        let respond = |request: &[u8]| match request {
            INTRODUCE => Some(self.introduction.as_bytes().to_vec()),
            STATUS => Some((self.status)()),
            _ => None,
        };
        let route = RequestRoute {
            group: GroupId(0),
            accepts: &|_| true,
            always_responds: false,
            introduction: Some(&respond),
        };
        serve_client(runtime, stream, self.clients.connect(), route, self.connections).await;
    }
}
