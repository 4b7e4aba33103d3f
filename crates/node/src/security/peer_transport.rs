//! Selects TCP or RDMA for the connections between replicas (`docs/operating/rdma.md`).

use crate::exit_error::ExitError;
use seedfast_boundary::Duration;
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Error, Runtime};
use seedfast_runtime_real::{
    RDMA_PREFIX, RealListener, RealRuntime, RealStream, check_rdma, has_rdma_library,
};
use tracing::{info, warn};

/// Maximum time to connect over RDMA to a peer that is known to run. One without an RDMA device never responds.
const RDMA_ATTEMPT: Duration = Duration::from_secs(1);

/// When replicas use RDMA.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum RdmaUse {
    /// Use TCP
    #[default]
    Never,
    /// Use RDMA with each peer that has it, and TCP with the others
    Prefer,
    /// Use only RDMA, and do not start without it
    Require,
}

impl RdmaUse {
    /// Returns what this machine allows of it.
    ///
    /// # Errors
    /// RDMA is required, and its library is missing.
    pub fn available(self) -> Result<Self, ExitError> {
        match (self, (self != RdmaUse::Never).then(check_rdma)) {
            // The listener waits for the device, whose driver may still be loading.
            (RdmaUse::Require, _) if has_rdma_library() => Ok(self),
            (RdmaUse::Require, Some(Err(why))) => {
                Err(ExitError::usage(format!("{why}: set RDMA up, or allow TCP with --rdma prefer")))
            }
            (_, Some(Err(why))) => {
                warn!("{why}, so this replica uses TCP");
                Ok(RdmaUse::Never)
            }
            _ => Ok(self),
        }
    }

    /// Returns the listeners for peers, at least one.
    pub(super) async fn listen(
        self,
        runtime: &RealRuntime,
        address: &str,
    ) -> Result<Vec<RealListener>, Error> {
        let mut listeners = Vec::new();
        let mut unsupported = None;
        // RDMA comes first, because peers take a response over TCP to mean that this replica listens completely.
        if self != RdmaUse::Never {
            match runtime.listen(&[RDMA_PREFIX, address].concat()).await {
                Err(why @ Error::Unsupported(_)) if self == RdmaUse::Prefer => unsupported = Some(why),
                listener => listeners.push(listener?),
            }
        }
        if self != RdmaUse::Require {
            listeners.push(runtime.listen(address).await?);
        }
        // While the address itself is missing, the next attempt may still find its device.
        if let Some(why) = unsupported {
            warn!("{why}, so peers connect over TCP");
        }
        Ok(listeners)
    }

    pub(super) async fn connect(self, runtime: &RealRuntime, address: &str) -> Result<RealStream, Error> {
        if self == RdmaUse::Never {
            return runtime.connect(address).await;
        }
        // TCP comes first. If it were only tried after RDMA has failed, a peer that starts in between would get TCP
        // for as long as the connection lasts.
        let tcp = if self == RdmaUse::Prefer { Some(runtime.connect(address).await?) } else { None };
        let (rdma, late) = ([RDMA_PREFIX, address].concat(), runtime.now().monotonic + RDMA_ATTEMPT);
        let why = match race(runtime, runtime.connect(&rdma), runtime.sleep(late)).await {
            Either::First(Ok(stream)) => return Ok(stream),
            Either::First(Err(why)) => why,
            Either::Second(()) => Error::Unreachable(rdma),
        };
        tcp.inspect(|_| info!("the connection to {address} uses TCP, because RDMA failed ({why})")).ok_or(why)
    }
}
