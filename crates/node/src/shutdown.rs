//! The end of a running node: on a signal, or at the end of its standard input.

use crate::awaited::AwaitedValue;
use seedfast_boundary::Duration;
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Error, Runtime};
use seedfast_runtime_real::RealRuntime;
use std::future::pending;
use std::io::{self, Read};
use std::sync::Arc;
use tracing::{error, warn};

/// Maximum time to wait until clients have received their pending replies.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which the connected clients are counted meanwhile.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Waits a bounded time until no client is connected and all replies are sent.
pub async fn drain(runtime: &RealRuntime, connected: impl Fn() -> usize) {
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
}

/// Completes once this process is asked to terminate by SIGTERM, SIGINT or SIGHUP, or, `with_parent`, by the end of its
/// standard input.
pub async fn requested(runtime: RealRuntime, with_parent: bool) {
    if let Err(why) = asked(runtime, with_parent).await {
        error!("shutdown signals cannot be handled: {why}");
        pending::<()>().await;
    }
}

async fn asked(runtime: RealRuntime, with_parent: bool) -> Result<(), Error> {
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

/// Completes at the end of standard input, which a separate thread reads. The program never waits for that thread.
async fn input_ended() -> Result<(), Error> {
    let shared = Arc::new(AwaitedValue::<bool>::default());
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
        into.update(|has_ended| *has_ended = true);
    });
    reader.map_err(|why| {
        Error::Exhausted(format!("the thread that reads standard input cannot be started: {why}"))
    })?;
    shared.until(|has_ended| has_ended.then_some(Ok(()))).await
}
