//! The flag that selects the runtime's back end, and the line that reports it.

use clap::Args;
use seedfast_runtime_real::{IoBackend, Options, RealRuntime};
use tracing::{info, warn};

// A doc comment here could replace the description of a command.
#[derive(Args, Clone, Copy)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct BackendOptions {
    /// Insist on `io_uring` or `portable` [default: $SEEDFAST_RUNTIME, or io_uring where it is allowed]
    #[arg(long, value_name = "NAME")]
    runtime: Option<IoBackend>,
}

impl BackendOptions {
    /// Returns the default options of a runtime, with this choice.
    pub fn runtime_options(self) -> Options {
        self.runtime.map_or_else(Options::new, |backend| Options::new().backend(backend))
    }

    /// Returns the flag for the children of a process that runs on `runtime`. They do not report its fallback again.
    pub(crate) fn for_child(self, runtime: &RealRuntime) -> Option<String> {
        let is_decided = self.runtime.is_some() || runtime.fallback_reason().is_some();
        is_decided.then(|| format!("--runtime={}", runtime.backend()))
    }
}

/// Logs the back end, as a warning if a faster one could be allowed.
pub fn log_backend(runtime: &RealRuntime) {
    match runtime.fallback_reason().filter(|_| cfg!(target_os = "linux")) {
        Some(why) => warn!("using the portable runtime, because {why}"),
        None => info!("using the {} runtime", runtime.backend()),
    }
}
