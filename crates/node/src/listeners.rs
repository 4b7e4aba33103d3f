//! Listeners for peers and clients.

use crate::exit_error::ExitError;
use crate::security::{SecureListener, SecureStream};
use seedfast_boundary::{Duration, Instant};
use seedfast_runtime::runtime::{Error, Runtime, Stream, accept};
use seedfast_runtime::transport::{MeshCounters, Refused};
use seedfast_runtime_real::{RealRuntime, RealTask, open_files_limit};
use std::pin::Pin;
use tracing::{debug, warn};

pub use seedfast_runtime::{resident_limits, transport_counters};

/// Maximum time to wait for a resource in use, then the interval between attempts.
const RELEASE: Duration = Duration::from_secs(2);
const GLANCE: Duration = Duration::from_millis(10);
/// Delay before the next attempt to use an address or a credential that is not there yet.
pub(crate) const BOOT_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Delay before the next accept after a failed one.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Number of file descriptors that clients leave free, so that this replica can always reconnect to its peers and
/// respond to monitoring.
pub const RESERVED: u64 = 64;
/// Minimum interval between two warnings that an address, a credential or file descriptors are missing.
pub(crate) const WARNINGS: Duration = Duration::from_secs(10);

/// The task of one connection.
pub type Visit = Pin<Box<dyn Future<Output = ()>>>;

/// Calls `open` until it listens at `address`, and logs why it has to wait. At boot, a name may not resolve yet, and the
/// address or its RDMA device may not be there yet. `whom` names the expected clients.
///
/// # Errors
/// The address cannot be used, or is still missing after `patience`.
pub(crate) async fn listen_when_possible<T, F: Future<Output = Result<T, Error>>>(
    runtime: &RealRuntime,
    whom: &str,
    address: &str,
    patience: Option<Duration>,
    mut open: impl FnMut() -> F,
) -> Result<T, ExitError> {
    let began = runtime.now().monotonic;
    let mut next_warning = began + BOOT_RETRY_DELAY.times(2);
    let failure = format!("cannot listen for {whom} at {address}");
    loop {
        let cause = match retry_while_in_use(runtime, &mut open).await {
            Ok(listener) => return Ok(listener),
            Err(Error::Unreachable(what)) => {
                format!("this machine cannot resolve {what}: check the name, DNS and /etc/hosts")
            }
            Err(why @ (Error::NotFound(_) | Error::Unsupported(_))) => {
                format!("{why}: check the address, and the interfaces of this machine")
            }
            Err(Error::InUse(_)) => {
                return Err(ExitError::transient(format!(
                    "{failure}: the address is in use by another process; end that one, or name another address"
                )));
            }
            // Its sentence names what is invalid, which may also be the recorded serials of the peers.
            Err(Error::Invalid(what)) => return Err(ExitError::usage(what)),
            Err(why @ Error::Denied(_)) => return Err(ExitError::usage(format!("{failure}: {why}"))),
            Err(why) => return Err(ExitError::transient(format!("{failure}: {why}"))),
        };
        let now = runtime.now().monotonic;
        if patience.is_some_and(|patience| now >= began + patience) {
            return Err(ExitError::transient(format!("{failure}: {cause}")));
        }
        if now >= next_warning {
            next_warning = now + WARNINGS;
            warn!("{failure} yet, and keeps trying: {cause}");
        }
        runtime.sleep(now + BOOT_RETRY_DELAY).await;
    }
}

/// Retries `attempt` while its resource is in use. A killed process holds its addresses and files until the kernel has
/// released its io_uring requests, and a restart right after that must not fail.
pub async fn retry_while_in_use<T, F: Future<Output = Result<T, Error>>>(
    runtime: &RealRuntime,
    mut attempt: impl FnMut() -> F,
) -> Result<T, Error> {
    let until = runtime.now().monotonic + RELEASE;
    loop {
        match attempt().await {
            Err(Error::InUse(_)) if runtime.now().monotonic < until => {
                runtime.sleep(runtime.now().monotonic + GLANCE).await;
            }
            had => return had,
        }
    }
}

/// Checks that a child process will be able to listen at an address. It blocks as long as [`retry_while_in_use`] waits.
pub fn probe(address: &str) -> std::io::Result<()> {
    for _ in 0..RELEASE.as_nanos() / GLANCE.as_nanos() {
        if std::net::TcpListener::bind(address).is_ok() {
            return Ok(());
        }
        std::thread::sleep(std::time::Duration::from_nanos(GLANCE.as_nanos()));
    }
    std::net::TcpListener::bind(address).map(drop)
}

/// Returns the number of file descriptors below the `reserved` ones.
pub(crate) fn usable_descriptors(reserved: u64) -> u64 {
    open_files_limit().map_or(u64::MAX, |files| files - reserved.min(files / 2))
}

/// Accepts streams and serves each in its own task, until the returned task is cancelled. Streams that would use one of
/// the last `reserved` file descriptors are closed, unless `may_displace` returns true.
pub fn accept_all(
    runtime: &RealRuntime,
    whom: &'static str,
    mut listener: SecureListener,
    reserved: u64,
    may_displace: impl Fn() -> bool + 'static,
    mut serve_stream: impl FnMut(SecureStream) -> Visit + 'static,
) -> RealTask {
    let host = runtime.clone();
    let usable = usable_descriptors(reserved);
    runtime.spawn(async move {
        let mut number = 0_u64;
        let mut next_warning = host.now().monotonic;
        loop {
            match accept(&mut listener).await {
                // The kernel assigns the lowest free descriptor, so all lower ones are in use.
                Ok(stream) if stream.ends().is_some_and(|ends| ends.descriptor as u64 >= usable) && !may_displace() => {
                    let now = host.now().monotonic;
                    if now >= next_warning {
                        next_warning = now + WARNINGS;
                        warn!(
                            "{whom} was disconnected, because the last {reserved} file descriptors are reserved for \
                             other replicas: raise the limit of open files (ulimit -Hn)"
                        );
                    }
                }
                Ok(stream) => {
                    number += 1;
                    debug!(number, "{whom} connected");
                    let visit = serve_stream(stream);
                    // Hundreds of clients with much to parse would otherwise delay heartbeats beyond an election timeout.
                    host.spawn_background(async move {
                        visit.await;
                        debug!(number, "{whom} disconnected");
                    });
                }
                // Most likely no descriptor is free. Clients that disconnect release theirs.
                Err(why) => {
                    warn!("{whom} could not be accepted: {why}");
                    host.sleep(host.now().monotonic + ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    })
}

/// Minimum interval between two warnings with the same reason. A refused peer connects several times a second.
const REPEAT: Duration = Duration::from_secs(10);

/// The refusals that were logged.
#[derive(Default)]
pub struct LoggedRefusals {
    count: u64,
    recent: Vec<(Refused, Instant)>,
}

impl LoggedRefusals {
    /// Returns the last refusal of a peer if it is new, worth a warning, and was not returned recently.
    pub fn next(
        &mut self,
        counts: &MeshCounters,
        now: Instant,
        is_notable: impl Fn(Refused) -> bool,
    ) -> Option<Refused> {
        let is_new = std::mem::replace(&mut self.count, counts.refused) < counts.refused;
        // A conflict has a warning of its own, which names both sides.
        let is_notable = |why| !matches!(why, Refused::Conflict(_)) && is_notable(why);
        let why = counts.last_refused.filter(|why| is_new && is_notable(*why))?;
        self.recent.retain(|(_, at)| now < *at + REPEAT);
        if self.recent.iter().any(|(known, _)| *known == why) {
            return None;
        }
        self.recent.push((why, now));
        Some(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_runtime_real::{Options, run};
    use std::future::ready;
    use std::process::ExitCode;

    /// Returns the exit code of a node whose first attempt to listen fails, and whose second one would succeed.
    fn exit_code(first: Error, patience: Option<Duration>) -> ExitCode {
        let listened = run(Options::new(), move |runtime| async move {
            let mut failure = Some(first);
            let open = || ready(failure.take().map_or(Ok(()), Err));
            listen_when_possible(&runtime, "clients", "host:1", patience, open).await
        });
        listened.unwrap().map_or_else(|error| error.for_serve().code(), |()| ExitCode::SUCCESS)
    }

    #[test]
    fn only_what_no_restart_cures_has_code_2() {
        for missing in [Error::Unreachable, Error::NotFound, Error::Unsupported] {
            assert_eq!(exit_code(missing(String::new()), None), ExitCode::SUCCESS);
            assert_eq!(exit_code(missing(String::new()), Some(Duration::ZERO)), 3.into());
        }
        assert_eq!(exit_code(Error::Exhausted(String::new()), None), 3.into());
        assert_eq!(exit_code(Error::Denied(String::new()), None), 2.into());
    }
}
