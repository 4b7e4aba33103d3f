//! A node's side of one native client's stream.

use super::Connections;
use crate::slot_map::GroupSlots;
use seedfast_core::client::REQUEST_HEADER;
use seedfast_core::runtime::clients::Connection;
use seedfast_core::runtime::{Runtime, Stream};
use seedfast_runtime::{HostResponder, RequestRoute, serve_client};

/// Forwards the requests of one stream to `group` and returns the responses, until either end closes the stream. When
/// the node [stops](Connections::stop), it accepts no further request and returns once all pending responses are sent.
/// If the memory held for its client exceeds [`Limits`](seedfast_core::runtime::clients::Limits), the connection is
/// evicted.
pub async fn serve<R: Runtime>(
    runtime: R,
    stream: impl Stream,
    connection: Connection,
    group: impl Into<GroupSlots>,
    connections: Connections,
) {
    serve_with_host(runtime, stream, connection, group.into(), connections, None).await;
}

/// Like [`serve`], but `host` gets each request first.
pub async fn serve_with_host<R: Runtime>(
    runtime: R,
    mut stream: impl Stream,
    connection: Connection,
    group: GroupSlots,
    connections: Connections,
    host: Option<&dyn HostResponder>,
) {
    // No other client would find a key in the wrong group. The replica refuses an empty request.
    let accepts = |request: &[u8]| group.serves(request.get(REQUEST_HEADER..).unwrap_or_default());
    let route =
        RequestRoute { group: group.id, accepts: &accepts, always_responds: true, introduction: None, host };
    serve_client(runtime, &mut stream, connection, route, connections).await;
}
