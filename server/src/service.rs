//! What a running replica serves to clients and to its host, and the steps of its shutdown.

use crate::admin::Admin;
use crate::admission::until_exclusion;
use crate::directory::StorageKind;
use crate::exit_error::ExitError;
use crate::identity::journal;
use crate::introduction::Introducer;
use crate::monitor::{GLANCE, Monitor};
use crate::security::{ClientAuthenticator, SecureStream, authenticate_native};
use crate::shared_replica::SharedReplica;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::Replica;
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::{Duration, GroupId, PeerSet};
use seedfast_kv::native::Connections;
use seedfast_kv::server::RespService;
use seedfast_kv::{serve_resp, serve_with_host};
use seedfast_node::MonitoringRoutes;
use seedfast_node::host::NodeService;
use seedfast_node::listeners::Visit;
use std::rc::Rc;
use tracing::warn;

/// Maximum time for the handover. With a long election timeout, a supervisor would kill the replica before it gives up.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct ReplicaService {
    pub(crate) monitor: Rc<Monitor>,
    pub(crate) admin: Admin,
    pub(crate) clients: Clients,
    pub(crate) resp: RespService,
    pub(crate) native: Connections,
    /// For each group that is recorded, whether that still goes on.
    pub(crate) recordings: Vec<Box<dyn Fn() -> bool>>,
    /// Creates a replica of this group that has not read its journal.
    pub(crate) unstarted: Box<dyn Fn(GroupId) -> Replica<BoxedMachine>>,
}

impl ReplicaService {
    /// Serves a native client of the group with this index.
    async fn serve_native(
        self: Rc<Self>,
        index: usize,
        mut stream: SecureStream,
        authenticator: Option<ClientAuthenticator>,
    ) {
        if authenticate_native(authenticator.as_ref(), &mut stream).await.is_none() {
            return;
        }
        let Monitor { host, identity, .. } = &*self.monitor;
        let group = identity.slot_map().iter().nth(index).expect("each native port has a group");
        let introducer = Introducer::new(host.guard.clone());
        let connection = self.clients.connect();
        serve_with_host(
            host.runtime().clone(),
            stream,
            connection,
            group,
            self.native.clone(),
            Some(&introducer),
        )
        .await;
    }
}

impl MonitoringRoutes for ReplicaService {
    fn check_ready(&self) -> Result<(), String> {
        self.resp.check_ready()
    }

    fn check_stoppable(&self) -> Result<(), String> {
        self.resp.check_stoppable()
    }

    fn metrics_text(&self) -> String {
        self.resp.metrics_text()
    }
}

impl NodeService for ReplicaService {
    const CHECK_INTERVAL: Duration = GLANCE;

    /// The first port is for Redis clients, and each further one for the native clients of a group.
    fn serve_client(
        self: Rc<Self>,
        port: usize,
        stream: SecureStream,
        authenticator: Option<ClientAuthenticator>,
    ) -> Visit {
        let guard = self.monitor.host.guard.clone();
        if let Some(index) = port.checked_sub(1) {
            return Box::pin(until_exclusion(guard, self.serve_native(index, stream, authenticator)));
        }
        let check = authenticator.map(|authenticator| move |password: &[u8]| authenticator.check(password));
        Box::pin(until_exclusion(guard, serve_resp(self.resp.clone(), stream, self.clients.connect(), check)))
    }

    fn connected(&self) -> usize {
        self.resp.connected() + self.native.connected()
    }

    fn members(&self) -> PeerSet {
        self.monitor.members()
    }

    /// The groups change their members together, so the first stands for all.
    fn voters(&self) -> PeerSet {
        self.monitor.replicas[0].get().members().map_or(PeerSet::EMPTY, |members| members.voters)
    }

    fn is_recording(&self) -> Option<bool> {
        self.recordings.iter().map(|is_active| is_active()).reduce(|all, next| all && next)
    }

    fn check_accepted(&self) -> Result<(), ExitError> {
        if self.monitor.is_disowned() { Err(self.monitor.disowned(&self.monitor.host.data)) } else { Ok(()) }
    }

    fn exclude(&self) {
        for replica in &self.monitor.replicas {
            replica.withdraw((self.unstarted)(replica.group()));
        }
    }

    async fn withdraw(&self) {
        self.resp.set_precondition(|| Err("this node is stopping".into()));
        if self.resp.members().len() > 1 {
            let runtime = &self.admin.runtime;
            let timeout = runtime.sleep(runtime.now().monotonic + HANDOVER_TIMEOUT);
            if let Either::Second(()) = race(runtime, self.admin.prepare_shutdown(), timeout).await {
                warn!("no other replica has taken over in time");
            }
        }
    }

    fn close(&self) {
        self.resp.stop();
        self.native.stop();
    }

    fn halt_error(&self, why: &str) -> ExitError {
        let Monitor { host, identity, replicas, .. } = &*self.monitor;
        let sentence = format!("{}: {why}", journal(&host.data).display());
        // A disk may succeed at the next start, while poison of NVM stays.
        let has_disk_failed =
            identity.media == StorageKind::Disk && replicas.iter().any(SharedReplica::has_device_failed);
        if self.monitor.has_begun() || has_disk_failed {
            ExitError::halted(sentence)
        } else {
            // The replica did not start: the error concerns its data directory, of which nothing was changed.
            ExitError::usage(sentence)
        }
    }
}
