//! tonic. The bug: a lease expires by the wall clock, so that a step of that clock gives it to a second worker.

use crate::{Fallible, is_fixed, sleep};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

const LEASE: Duration = Duration::from_secs(2);

/// The request and the response of `Acquire`. They are written by hand, so that the build needs no `protoc`.
#[derive(Clone, PartialEq, prost::Message)]
struct Grant {
    #[prost(bool, tag = "1")]
    is_granted: bool,
}

/// When the lease was last granted.
#[derive(Clone, Default)]
struct LeaseService(Arc<Mutex<Option<(SystemTime, Instant)>>>);

impl tonic::server::UnaryService<Grant> for LeaseService {
    type Response = Grant;
    type Future = std::future::Ready<Result<Response<Grant>, Status>>;

    fn call(&mut self, _: Request<Grant>) -> Self::Future {
        let mut granted = self.0.lock().unwrap();
        let age = |(wall, monotonic): (SystemTime, Instant)| match is_fixed() {
            true => monotonic.elapsed(),
            false => wall.elapsed().unwrap_or_default(),
        };
        let is_granted = granted.is_none_or(|granted| age(granted) > LEASE);
        if is_granted {
            *granted = Some((SystemTime::now(), Instant::now()));
        }
        std::future::ready(Ok(Response::new(Grant { is_granted })))
    }
}

impl tonic::server::NamedService for LeaseService {
    const NAME: &'static str = "example.Leases";
}

impl Service<http::Request<Body>> for LeaseService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let service = self.clone();
        Box::pin(async { Ok(tonic::server::Grpc::new(ProstCodec::default()).unary(service, request).await) })
    }
}

/// Runs the server.
#[tokio::main]
pub async fn main() -> Fallible {
    // An earlier process may have granted the lease.
    tokio::time::sleep(LEASE).await;
    let server = tonic::transport::Server::builder().add_service(LeaseService::default());
    Ok(server.serve("[::1]:50051".parse()?).await?)
}

/// Works twice under the lease, for half of its time.
#[tokio::main]
pub async fn worker() -> Fallible {
    let channel =
        tonic::transport::Endpoint::from_static("http://[::1]:50051").timeout(LEASE / 4).connect_lazy();
    let (mut client, mut done) = (tonic::client::Grpc::new(channel), 0);
    while done < 2 {
        client.ready().await?;
        let (asked, path) = (Instant::now(), http::uri::PathAndQuery::from_static("/example.Leases/Acquire"));
        let call = client.unary(Request::new(Grant::default()), path, ProstCodec::<Grant, Grant>::default());
        // The timeout of the endpoint ends with the headers of the response. If the server loses its power right after
        // them, the call waits forever.
        let response = tokio::time::timeout(LEASE / 4, call).await;
        if matches!(response, Ok(Ok(grant)) if grant.get_ref().is_granted) && asked.elapsed() < LEASE / 4 {
            println!("work begins");
            tokio::time::sleep(LEASE / 2).await;
            println!("work ends");
            done += 1;
        }
        sleep(300).await;
    }
    Ok(())
}
