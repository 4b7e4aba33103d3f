//! Real processes of two releases write a log that cannot be interpreted, and the advice of the error is followed.

use super::client::encoded;
use seedfast_core::NodeId;
use seedfast_kv::{Command, Reply};
use seedfast_server::client::Client;
use seedfast_server::launcher::{LoopbackCluster, PortPool, loopback};
use std::io;
use std::path::Path;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

/// Stops a replica if it runs, and starts `program` on its directory.
fn start(cluster: &mut LoopbackCluster, index: usize, program: &Path) -> io::Result<()> {
    cluster.nodes[index].child = None;
    cluster.program = program.into();
    cluster.serve(index, &["--native", &loopback(cluster.nodes[index].native)])
}

fn wait_for_log(cluster: &LoopbackCluster, index: usize, text: &str) -> io::Result<()> {
    cluster.wait(text, || cluster.log(index).contains(text).then_some(()))
}

fn expect(client: &mut Client, command: Command<'_>, expected: &Reply<'_>) -> io::Result<()> {
    let reply = client.command(&encoded(command), PATIENCE).map_err(io::Error::other)?;
    match Reply::decode(&reply) {
        Ok(found) if found == *expected => Ok(()),
        found => {
            Err(io::Error::other(format!("the reply to {command:?} is {found:?} instead of {expected:?}")))
        }
    }
}

/// Lets `refusing` log a flush, and `executing` serve from its effect, before `current` starts.
pub(super) fn check(refusing: &Path, executing: &Path, current: &Path) -> io::Result<()> {
    let programs = [refusing, executing, current];
    check_one(programs, false)?;
    check_one(programs, true)?;
    check_followers(programs)
}

/// Followers execute the flush without a restart, while the leader that refuses it is the last one to be upgraded.
fn check_followers([refusing, executing, current]: [&Path; 3]) -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let cluster = &mut LoopbackCluster::new(refusing, directory.path(), PortPool::TOOLS, [1, 2, 3, 4])?;
    let client =
        &mut Client::new(cluster.nodes.iter().map(|node| (NodeId(node.id), loopback(node.native))).collect());
    let increment = Command::IncrementBy { key: b"k", by: 1 };
    cluster.format_all("16MiB", &[])?;
    (0..4).try_for_each(|index| start(cluster, index, refusing))?;
    expect(client, increment, &Reply::Integer(1))?;
    let leader = cluster.leader()?;
    let [absent, first, second] = [1, 2, 3].map(|distance| (leader + distance) % 4);
    for follower in [first, second] {
        start(cluster, follower, executing)?;
        wait_for_log(cluster, follower, "another replica leads")?;
    }
    cluster.nodes[absent].child = None;
    expect(client, Command::Flush, &Reply::Error(seedfast_kv::Error::Malformed))?;
    cluster.request(leader, &["SEEDFAST", "TRANSFER", &cluster.nodes[first].id.to_string()])?;
    wait_for_log(cluster, first, "this replica leads")?;
    start(cluster, leader, executing)?;
    expect(client, increment, &Reply::Integer(1))?;

    // This journal lacks the flush, so only the peers show that it was executed.
    start(cluster, absent, current)?;
    wait_for_log(cluster, absent, "executes because it runs release 0.1.2")?;
    // Without a running peer, the journal has to show it.
    cluster.nodes.iter_mut().for_each(|node| node.child = None);
    start(cluster, first, current)?;
    wait_for_log(cluster, first, "does not show whether it took effect")?;

    (0..4).try_for_each(|index| start(cluster, index, executing))?;
    expect(client, increment, &Reply::Integer(2))?;
    for index in 0..4 {
        cluster.request(index, &["SEEDFAST", "SNAPSHOT"])?;
    }
    (0..4).try_for_each(|index| start(cluster, index, current))?;
    expect(client, increment, &Reply::Integer(3))
}

fn check_one([refusing, executing, current]: [&Path; 3], upgrades: bool) -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let cluster = &mut LoopbackCluster::new(refusing, directory.path(), PortPool::TOOLS, [1])?;
    let client = &mut Client::new(vec![(NodeId(1), loopback(cluster.nodes[0].native))]);
    let increment = Command::IncrementBy { key: b"k", by: 1 };
    cluster.format(0, "16MiB", &[])?;
    start(cluster, 0, refusing)?;
    expect(client, increment, &Reply::Integer(1))?;
    expect(client, Command::Flush, &Reply::Error(seedfast_kv::Error::Malformed))?;

    start(cluster, 0, executing)?;
    expect(client, increment, &Reply::Integer(1))?;
    if upgrades {
        cluster.request(0, &["SEEDFAST", "UPGRADE"])?;
    }
    expect(client, increment, &Reply::Integer(2))?;

    start(cluster, 0, current)?;
    wait_for_log(cluster, 0, "take a snapshot")?;

    start(cluster, 0, executing)?;
    expect(client, increment, &Reply::Integer(3))?;
    cluster.request(0, &["SEEDFAST", "SNAPSHOT"])?;
    start(cluster, 0, current)?;
    expect(client, increment, &Reply::Integer(4))
}
