//! The end of a running program: on a signal, or at the end of its standard input.

use crate::admin::Admin;
use crate::listeners::Listeners;
use seedfast_core::Duration;
use seedfast_core::runtime::drive::Stop;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Error, Runtime};
use seedfast_kv::server::RespService;
use seedfast_runtime_real::RealRuntime;
use std::cell::Cell;
use std::future::{Future, pending, poll_fn};
use std::io::{self, Read};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, Waker};
use tracing::{error, info, warn};

/// Maximum time to wait until clients have received their pending replies.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which the connected clients are counted meanwhile.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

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
    let terminated = async {
        if let Err(why) = asked(runtime.clone(), with_parent).await {
            error!("shutdown signals cannot be handled: {why}");
            pending::<()>().await;
        }
    };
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
        admin.prepare_shutdown().await;
    }
    listeners.close();
    service.stop();
    connections.stop();
    let until = runtime.now().monotonic + SHUTDOWN_TIMEOUT;
    // The last replies may still be on their way after the client's connection has ended here.
    let owed = || connected() + runtime.lingering();
    while owed() > 0 {
        if runtime.now().monotonic >= until {
            warn!(clients = owed(), "clients disconnected before they received all responses");
            break;
        }
        runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL).await;
    }
    stop.ask();
}

/// Completes once this process is asked to terminate by SIGTERM, SIGINT or SIGHUP, or, `with_parent`, by the end of its
/// standard input.
///
/// # Errors
/// The signals or the standard input cannot be watched.
pub(crate) async fn asked(runtime: RealRuntime, with_parent: bool) -> Result<(), Error> {
    let orphaned = async {
        match with_parent {
            true => input_ended().await,
            false => pending().await,
        }
    };
    match race(&runtime, runtime.terminated(), orphaned).await {
        Either::First(asked) | Either::Second(asked) => asked,
    }
}

#[derive(Default)]
struct InputEnd {
    ended: bool,
    waker: Option<Waker>,
}

/// Completes at the end of standard input, which a separate thread reads. The program never waits for that thread.
async fn input_ended() -> Result<(), Error> {
    let shared = Arc::new(Mutex::new(InputEnd::default()));
    let into = shared.clone();
    let reader = std::thread::Builder::new().name("standard input".into()).spawn(move || {
        let mut bytes = [0; 64];
        loop {
            match io::stdin().read(&mut bytes) {
                Err(why) if why.kind() == io::ErrorKind::Interrupted => {}
                Ok(1..) => {}
                Ok(0) | Err(_) => break,
            }
        }
        let mut state = into.lock().unwrap_or_else(PoisonError::into_inner);
        state.ended = true;
        if let Some(waker) = state.waker.take() {
            waker.wake();
        }
    });
    reader.map_err(|why| {
        Error::Exhausted(format!("the thread that reads standard input cannot be started: {why}"))
    })?;
    poll_fn(|cx| {
        let mut state = shared.lock().unwrap_or_else(PoisonError::into_inner);
        state.waker = Some(cx.waker().clone());
        if state.ended { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}
