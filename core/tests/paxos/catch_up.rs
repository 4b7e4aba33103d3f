//! How a replica that lags behind learns the decided values: with few requests, however many values it lacks, and
//! without copies of what is already on its way.

use crate::common::{elected, sent, tick};
use seedfast_core::client::Verb;
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::wire::kind;
use seedfast_core::{Duration, SessionId};
use seedfast_testkit::cluster::TestCluster;

/// Executes `commands` commands of 16 KiB while one follower is down. Returns the cluster and this follower.
fn lagging(commands: u64) -> (TestCluster, usize) {
    let (mut cluster, leader) = elected(3, |config| config.eager = config.window);
    let away = (leader + 1) % 3;
    cluster.down = Some(away);
    for number in 1..=commands {
        cluster.request(leader, Verb::Once, SessionId(9), number, &[1; 16 << 10]);
        cluster.settle();
    }
    cluster.nodes[away].inbox.clear();
    cluster.down = None;
    (cluster, away)
}

fn decided(cluster: &TestCluster, id: usize) -> Slot {
    cluster.status(id).decided
}

/// Runs the cluster for `time`, or until `done`.
fn run(cluster: &mut TestCluster, time: Duration, done: impl Fn(&TestCluster) -> bool) {
    let until = cluster.now + time.as_nanos();
    while cluster.now < until && !done(cluster) {
        tick(cluster, Duration::from_millis(5));
    }
}

#[test]
fn a_request_brings_more_values_the_longer_responses_arrive_in_time() {
    let (mut cluster, away) = lagging(256);
    let other = (away + 1) % 3;
    let (requests, responses) = (sent(&cluster, kind::CATCH_UP), sent(&cluster, kind::LEARN));
    let has_all = |cluster: &TestCluster| decided(cluster, away) == decided(cluster, other);
    run(&mut cluster, Duration::from_secs(2), has_all);
    assert!(has_all(&cluster));
    let requests = sent(&cluster, kind::CATCH_UP) - requests;
    let responses = sent(&cluster, kind::LEARN) - responses;
    assert!(responses >= 16, "the values take {responses} messages");
    assert!(requests <= 8, "{requests} round trips for {responses} messages");
}

#[test]
fn requests_become_rare_while_no_response_arrives() {
    let (mut cluster, away) = lagging(8);
    cluster.lost = Some(kind::LEARN);
    let before = sent(&cluster, kind::CATCH_UP);
    run(&mut cluster, Duration::from_secs(4), |_| false);
    let requests = sent(&cluster, kind::CATCH_UP) - before;
    assert!(
        (4..=7).contains(&requests.div_ceil(2)),
        "{requests} requests to two peers, and each response may only be late"
    );
    cluster.lost = None;
    run(&mut cluster, Duration::from_secs(4), |cluster| decided(cluster, away) >= Slot(8));
    assert!(decided(&cluster, away) >= Slot(8));
}
