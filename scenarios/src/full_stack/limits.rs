//! The limits of a server's connections: those that it ships with, or small ones that the clients of a run reach.

use super::scripts;
use crate::workload::Workload;
use seedfast_core::runtime::clients;
use seedfast_core::{Duration, transport};
use seedfast_kv::resp::answer::RespValue;
use seedfast_kv::{resp, server};

/// Limits of requests that only [`oversized`](super::oversized) exceeds, if the workload has no large commands.
const SMALL_REQUESTS: resp::Limits =
    resp::Limits { argument: 20_000, arguments: 1_000, line: 2_000, request: 50_000 };
/// The limit of a transaction in the same runs, in bytes.
const SMALL_TRANSACTION: usize = 55_000;
/// The lowest limit of the bytes that all clients of a node hold.
const LITTLE_MEMORY: usize = 256 << 10;
/// The seconds for which a request may stay incomplete in some runs with faults.
const SHORT_PATIENCE: u64 = 2;

/// Whether this is the last reply of a connection on which a request stayed incomplete for [`SHORT_PATIENCE`]. A
/// partition can cause that for any client.
pub(super) fn is_timeout(reply: &RespValue) -> bool {
    matches!(reply, RespValue::Error(text) if text.contains(&format!("not complete within {SHORT_PATIENCE} s")))
}

/// Everything that bounds the connections of one node.
#[derive(Clone, Copy, Debug)]
pub struct ServerLimits {
    /// The limits of the transport between replicas.
    pub peers: transport::Limits,
    /// The limits of all clients, whichever protocol they use.
    pub clients: clients::Limits,
    /// The limits of a RESP connection.
    pub resp: server::Limits,
}

impl ServerLimits {
    /// The limits of a real server.
    pub const SHIPPED: Self = ServerLimits {
        peers: transport::Limits::DEFAULT,
        clients: clients::Limits::SHIPPED,
        resp: server::Limits::DEFAULT,
    };

    /// Draws the limits that depend on the workload or that clients rely on. They hold for all nodes of a run.
    pub fn of_run(workload: &Workload, seed: u64) -> Self {
        let mut limits = Self::SHIPPED;
        // These limits delay requests or close connections, which a run without faults does not allow.
        let is_calm = scripts::is_calm(workload.scripts) || workload.patient + workload.smallest > 0;
        if seed % 4 == 1 && !is_calm {
            // Reads of the longest list must succeed in the end.
            let longest = 2 * workload.commands * (workload.padding + 16);
            limits.clients.total = LITTLE_MEMORY.max(longest as usize);
        }
        if seed % 4 == 2 && !is_calm {
            limits.clients.patience = Duration::from_secs(SHORT_PATIENCE);
            limits.clients.producing = 16 << 10;
        }
        if seed.is_multiple_of(3)
            && workload.large_percent + workload.smallest == 0
            && workload.padding <= 2_000
        {
            (limits.resp.requests, limits.resp.transaction) = (SMALL_REQUESTS, SMALL_TRANSACTION);
        }
        limits
    }

    /// Whether requests are so limited that exceeding the limits costs little time.
    pub(super) fn has_small_requests(&self) -> bool {
        self.resp.requests == SMALL_REQUESTS
    }

    /// Whether a few connections can hold more memory than all clients together may.
    pub(super) fn has_little_memory(&self) -> bool {
        self.clients.total == LITTLE_MEMORY
    }

    /// Draws the other limits for one incarnation of a node. `choose` returns a number below its argument.
    #[must_use]
    pub fn of_incarnation(self, frame_limit: u32, mut choose: impl FnMut(usize) -> usize) -> Self {
        let ServerLimits { mut peers, mut clients, mut resp } = self;
        // Queues hold as many frames as a server's, or only a few.
        let frame = frame_limit.min(peers.frame);
        let frames = |bytes: usize| bytes / peers.frame as usize;
        let (outgoing, incoming) =
            if choose(4) == 0 { (4, 1) } else { (frames(peers.outgoing), frames(peers.incoming)) };
        (peers.frame, peers.outgoing, peers.incoming) =
            (frame, outgoing * frame as usize, incoming * frame as usize);
        if choose(4) == 0 {
            peers.hello = Duration::from_secs(2);
            (peers.min_delay, peers.max_delay) = (Duration::from_millis(5), Duration::from_millis(500));
        }
        if choose(4) == 0 {
            (clients.in_flight, clients.responses) = (3, 8 << 10);
        }
        if choose(4) == 0 {
            clients.requests = 1 + choose(4 << 10);
        }
        if choose(2) == 0 {
            (resp.waiting, resp.output, resp.read) =
                (4 + choose(40), 1 + choose(8 << 10), 64 + choose(1 << 10));
        }
        ServerLimits { peers, clients, resp }
    }
}
