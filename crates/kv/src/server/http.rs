//! Monitoring over HTTP/1.1: `GET` or `HEAD` of `/livez`, `/readyz`, `/ready`, `/stoppable` or `/metrics`.
//!
//! Each connection serves one request. Any other request, and any request longer than 8 KiB, gets an error status.

use super::info;
use super::service::RespService;
use alloc::boxed::Box;
use alloc::string::String;
use seedfast_core::runtime::Stream;
use seedfast_runtime::{MonitoringRoutes, serve_monitoring};

/// Replies to one request and closes the stream.
pub async fn serve<S: Stream>(service: RespService, stream: S) {
    serve_monitoring(&service, stream).await;
}

impl RespService {
    /// Sets the condition under which the cluster can spare a node. Only `/stoppable` checks it, because this node serves
    /// its clients either way.
    pub fn set_spare_check(&self, check: impl Fn() -> Result<(), String> + 'static) {
        *self.0.spare.borrow_mut() = Some(Box::new(check));
    }
}

impl MonitoringRoutes for RespService {
    fn check_ready(&self) -> Result<(), String> {
        self.ready()
    }

    fn metrics_text(&self) -> String {
        info::metrics(self)
    }

    fn check_stoppable(&self) -> Result<(), String> {
        self.ready()?;
        self.0.spare.borrow().as_ref().map_or(Ok(()), |check| check())
    }
}
