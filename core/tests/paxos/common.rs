//! Steps and queries that the tests of several files apply to a [`TestCluster`].

use seedfast_core::client::Verb;
use seedfast_core::paxos::Config;
use seedfast_core::paxos::wire::Message;
use seedfast_core::{Buffer, Duration, Input, Kind, NodeId, SessionId};
use seedfast_testkit::cluster::TestCluster;

/// Creates a cluster that has elected a leader and is idle, and returns its leader, too.
pub(crate) fn elected(count: usize, change: impl Fn(&mut Config)) -> (TestCluster, usize) {
    let mut cluster = TestCluster::new(count, change);
    let leader = cluster.elect();
    (cluster, leader)
}

/// Creates a cluster whose replicas have read their journals. No timer has fired.
pub(crate) fn started(count: usize) -> TestCluster {
    let mut cluster = TestCluster::new(count, |_| {});
    cluster.settle();
    cluster
}

/// Advances time by one step, fires the timers that are due, and runs the cluster until it is idle.
pub(crate) fn tick(cluster: &mut TestCluster, step: Duration) {
    cluster.now += step.as_nanos();
    cluster.fire_timers();
    cluster.settle();
}

/// Like [`tick`], but the cluster runs before time advances, and not after the timers have fired.
pub(crate) fn settle_and_advance(cluster: &mut TestCluster, step: Duration) {
    cluster.settle();
    cluster.now += step.as_nanos();
    cluster.fire_timers();
}

/// Crashes node `id`, and runs its next incarnation until it is idle.
pub(crate) fn restart(cluster: &mut TestCluster, id: usize) {
    cluster.crash(id);
    cluster.start(id);
    cluster.settle_node(id);
}

/// Passes a command outside a session to `leader`, in a burst of its own. No other node runs.
pub(crate) fn propose(
    cluster: &mut TestCluster,
    leader: usize,
    session: SessionId,
    sequence: u64,
    payload: &[u8],
) {
    cluster.request(leader, Verb::Once, session, sequence, payload);
    let request = cluster.nodes[leader].inbox.pop_back().expect("it was just queued");
    cluster.turn(leader, request);
    cluster.turn(leader, Input::EndOfBurst);
}

/// Returns a batch of one command outside every session.
pub(crate) fn batch(payload: &[u8]) -> Buffer {
    let mut bytes = vec![0; 8];
    bytes.extend(1_u32.to_le_bytes());
    bytes.extend([0; 24]);
    bytes.push(Verb::Once as u8);
    bytes.extend((payload.len() as u32).to_le_bytes());
    bytes.extend(payload);
    Buffer::from(bytes)
}

/// Delivers `message` from `from` to `to`, ends the burst and completes the resulting writes.
pub(crate) fn deliver(cluster: &mut TestCluster, to: usize, from: u8, message: &Message) {
    cluster.deliver(to, NodeId(from), message);
    cluster.settle_node(to);
}

/// Whether node `id` runs and is the leader.
pub(crate) fn leads(cluster: &TestCluster, id: usize) -> bool {
    cluster.nodes[id].replica.status().is_some_and(|status| status.leads.is_some())
}

/// Number of messages of this kind that were sent so far.
pub(crate) fn sent(cluster: &TestCluster, kind: Kind) -> usize {
    cluster.sent[usize::from(kind.0)]
}
