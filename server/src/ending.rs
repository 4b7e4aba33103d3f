//! The steps of a replica's shutdown.

use crate::admin::Admin;
use seedfast_core::Duration;
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::race::{Either, race};
use seedfast_kv::native::Connections;
use seedfast_kv::server::RespService;
use seedfast_node::assembly::ServedClients;
use tracing::warn;

/// Maximum time for the handover. With a long election timeout, a supervisor would kill the replica before it gives up.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct ReplicaShutdown {
    pub(crate) admin: Admin,
    pub(crate) service: RespService,
    pub(crate) connections: Connections,
}

impl ServedClients for ReplicaShutdown {
    fn connected(&self) -> usize {
        self.service.connected() + self.connections.connected()
    }

    async fn withdraw(&self) {
        self.service.set_precondition(|| Err("this node is stopping".into()));
        if self.service.members().len() > 1 {
            let runtime = &self.admin.runtime;
            let timeout = runtime.sleep(runtime.now().monotonic + HANDOVER_TIMEOUT);
            if let Either::Second(()) = race(runtime, self.admin.prepare_shutdown(), timeout).await {
                warn!("no other replica has taken over in time");
            }
        }
    }

    fn close(&self) {
        self.service.stop();
        self.connections.stop();
    }
}
