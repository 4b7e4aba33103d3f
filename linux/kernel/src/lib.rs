//! The simulated kernel of a node, and the platform that runs its threads. It is a part of `seedfast-linux`.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! An item is `pub` only if `seedfast-linux` needs it, so that the compiler still finds unused code.

mod file_system;
#[cfg(has_model)]
#[allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]
mod kernel;
mod lifecycle;
#[cfg(has_model)]
#[allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]
mod platform;

#[doc(hidden)]
pub mod __private {
    // `seedfast-linux` exports these on every platform, and its paths for them are stable.
    pub use crate::file_system::FileSystem;
    pub use crate::lifecycle::{HealthCheck, RestartPolicy};

    #[cfg(has_model)]
    pub mod kernel {
        pub use crate::kernel::*;
    }

    #[cfg(has_model)]
    pub mod platform {
        pub use crate::platform::*;
    }
}
