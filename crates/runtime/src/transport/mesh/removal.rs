//! Reports to a removed node that it was removed. Founders that are formatted again have only each other's addresses,
//! and would otherwise elect a leader of an empty state there.

use super::link::{before, encode_hello, read_hello};
use super::{SharedMesh, claims};
use crate::id::NodeId;
use crate::runtime::{Runtime, Stream};
use crate::time::Duration;
use alloc::rc::Rc;
use alloc::string::String;

/// Delay before the next report after another program has accepted the stream.
const OCCUPIED: Duration = Duration::from_secs(30);

/// Reports the removal at `address` again and again, for the lifetime of the mesh.
pub(super) async fn keep<R: Runtime>(shared: Rc<SharedMesh<R>>, node: NodeId, address: String) {
    let mut delay = shared.limits.max_delay;
    loop {
        shared.runtime.sleep(shared.runtime.now().monotonic + delay).await;
        // The link to a peer that took the address over finds out by itself which node runs there.
        let is_taken = !shared.state.borrow().peers_with(|peer| peer.current_address() == address).is_empty();
        let is_occupied = !is_taken && report(&shared, node, &address).await == Some(false);
        delay = if is_occupied { OCCUPIED } else { shared.limits.max_delay };
    }
}

/// Sends a hello that states the removal of `node`. Returns whether it was that node that replied, or `None` without a
/// reply.
pub(super) async fn report<R: Runtime>(shared: &SharedMesh<R>, node: NodeId, address: &str) -> Option<bool> {
    let deadline = shared.runtime.now().monotonic + shared.limits.hello;
    let mut stream = before(shared, deadline, shared.runtime.connect(address)).await?.ok()?;
    let (mine, mut bytes) = encode_hello(shared, node);
    stream.write(&mut bytes);
    let reply = before(shared, deadline, read_hello(&mut stream)).await??;
    if let Ok((theirs, _)) = &reply {
        // The receiver acts on the report only after the claim of this node.
        let _ = before(shared, deadline, claims::trade(shared, &mut stream, theirs)).await;
    }
    Some(reply.is_ok_and(|(theirs, _)| mine.agree(&theirs).is_ok()))
}
