//! The end of a running program: on a signal, or at the end of its standard input.

use crate::admin::Admin;
use crate::listeners::Listeners;
use crate::shutdown;
use seedfast_core::Duration;
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::drive::Stop;
use seedfast_core::runtime::race::{Either, race};
use seedfast_kv::server::RespService;
use std::cell::Cell;
use std::rc::Rc;
use tracing::{info, warn};

/// Maximum time for the handover. With a long election timeout, a supervisor would kill the replica before it gives up.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// What follows a run that ended by itself.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum AfterRun {
    #[default]
    Nothing,
    /// The next run begins at once.
    Restart,
}

/// Waits for a request to terminate or for `renewal`. Then it hands the leadership over, closes the listeners, waits a
/// bounded time until pending replies are sent, and stops the driver. Nothing has to be saved: acknowledged writes are
/// durable, and the others were promised to no client.
pub(crate) async fn shut_down(
    admin: Admin,
    with_parent: bool,
    renewal: impl Future<Output = ()>,
    next: Rc<Cell<AfterRun>>,
    service: RespService,
    listeners: Listeners,
    stop: Stop,
) {
    let runtime = admin.runtime.clone();
    let connections = listeners.connections();
    let connected = || service.connected() + connections.connected();
    let terminated = shutdown::requested(runtime.clone(), with_parent);
    match race(&runtime, terminated, renewal).await {
        Either::First(()) => {
            info!(clients = connected(), "shutting down: finishing pending requests");
        }
        // `record::again` checks for signals that arrive from now on before it begins the next run.
        Either::Second(()) => {
            next.set(AfterRun::Restart);
            info!(clients = connected(), "restarting to begin a new recording");
        }
    }
    // Clients are served during the handover, but no more should be sent here.
    service.set_precondition(|| Err("this node is stopping".into()));
    if service.members().len() > 1 {
        let timeout = runtime.sleep(runtime.now().monotonic + HANDOVER_TIMEOUT);
        if let Either::Second(()) = race(&runtime, admin.prepare_shutdown(), timeout).await {
            warn!("no other replica has taken over in time");
        }
    }
    listeners.close();
    service.stop();
    connections.stop();
    shutdown::drain(&runtime, connected).await;
    stop.ask();
}
