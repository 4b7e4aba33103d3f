//! Listeners for peers and clients.

use crate::cluster::HostPort;
use crate::exit_error::ExitError;
use crate::security::{Audience, SecureListener, SecureRuntime, SecureStream};
use seedfast_boundary::{Duration, Instant};
use seedfast_runtime::runtime::{Error, Membership, Runtime, Stream, accept};
use seedfast_runtime::transport::{Identification, Limits, Mesh, MeshCounters, Refused};
use seedfast_runtime_real::{RealRuntime, RealTask, open_files_limit};
use std::pin::Pin;
use tracing::{debug, warn};

pub use seedfast_runtime::{resident_limits, transport_counters};

/// Maximum time to wait for a resource in use, then the interval between attempts.
const RELEASE: Duration = Duration::from_secs(2);
const GLANCE: Duration = Duration::from_millis(10);
/// Delay before the next accept after a failed one.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Number of file descriptors that clients leave free, so that this replica can always reconnect to its peers and
/// respond to monitoring.
pub const RESERVED: u64 = 64;
/// Minimum interval between two warnings that clients were disconnected for lack of file descriptors.
const WARNINGS: Duration = Duration::from_secs(10);

/// The task of one connection.
pub type Visit = Pin<Box<dyn Future<Output = ()>>>;

/// Listens at `address`. `whom` names the expected clients in error messages.
///
/// # Errors
/// The address cannot be used.
pub async fn listen(
    runtime: &SecureRuntime,
    audience: Audience,
    whom: &str,
    address: &HostPort,
) -> Result<SecureListener, ExitError> {
    let address = address.to_string();
    let listener = retry_while_in_use(&runtime.real, || runtime.listen_for(audience, &address)).await;
    listener.map_err(|why| listen_error(whom, &address, &why))
}

/// Listens for peers at `own`, this node's address in `membership`, and begins to connect to them.
pub async fn open_mesh(
    runtime: &SecureRuntime,
    membership: Membership,
    identification: Identification,
    own: &str,
) -> Result<Mesh<SecureRuntime>, ExitError> {
    let open = || Mesh::open_identified(runtime, membership.clone(), Limits::DEFAULT, identification.clone());
    retry_while_in_use(&runtime.real, open).await.map_err(|why| match why {
        // This error concerns the recorded serials of the peers, not the address.
        Error::Invalid(what) => ExitError::usage(what),
        why => listen_error("the other replicas", own, &why),
    })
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

/// Returns the error for an address at which the process cannot listen.
fn listen_error(whom: &str, address: &str, why: &Error) -> ExitError {
    ExitError::usage(match why {
        Error::InUse(_) => format!(
            "cannot listen for {whom} at {address}: the address is in use by another process; end that one, or name \
             another address"
        ),
        why => format!("cannot listen for {whom} at {address}: {why}"),
    })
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
