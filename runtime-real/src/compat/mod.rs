//! What release 0.1.0 offered under other names or in other forms. Everything here is deprecated and hidden, and
//! nothing else in the crate uses it. `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated)]

pub(crate) mod names;

use crate::transports::TcpOrRdma;
use crate::{Options, RealStream};
use seedfast_boundary::Duration;
use seedfast_runtime::transport::Limits;

impl Options {
    #[doc(hidden)]
    #[deprecated = "keep the default"]
    #[must_use]
    pub fn dead_after(mut self, after: Duration) -> Self {
        (self.network.dead_after, self.network.outgoing_dead_after) = (after, after);
        self
    }

    #[doc(hidden)]
    #[deprecated = "keep the default"]
    #[must_use]
    pub fn linger(mut self, linger: Duration) -> Self {
        self.network.linger = linger;
        self
    }

    #[doc(hidden)]
    #[deprecated = "pass the limits to `Mesh::open`"]
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.network.limits = limits;
        self
    }
}

impl RealStream {
    #[doc(hidden)]
    #[deprecated = "it returns `None` for a stream over RDMA"]
    pub fn peer_address(&self) -> Option<String> {
        match &self.0 {
            TcpOrRdma::Tcp(stream) => stream.peer_address(),
            TcpOrRdma::Rdma(_) => None,
        }
    }
}
