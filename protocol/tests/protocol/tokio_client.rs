//! The client for Tokio. The runtime has one thread, so a call that blocked it would hang these tests.

use crate::members::{ClubSite, club, number, set_members};
use crate::monitoring::{METRICS, metric, when_ready};
use crate::processes::{Request, Response, Site, wait_for};
use seedfast_boundary::NodeId;
use seedfast_node::launcher::{PATIENCE, POLL_INTERVAL};
use seedfast_protocol::CallError;
use tokio::runtime::Builder;

fn run(test: impl Future<Output = ()>) {
    Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
}

#[test]
fn concurrent_calls_with_credentials_follow_the_members() {
    let club = ClubSite::new("club");
    let (flags, tls) = club.secure();
    let founder = club.serve(0, &flags);
    let authority = (!tls.is_empty()).then(|| club.site.path("pem"));
    let [user, admin] = ["user", "admin"].map(|file| {
        club.client("CLUSTER")
            .with_credentials(authority.as_deref(), Some(&club.site.path(file)))
            .unwrap()
            .into_tokio()
    });
    run(async {
        let spawn = |request| {
            let client = user.clone();
            tokio::spawn(async move { client.call(&request).await })
        };
        let pending = spawn(club::Request::Ping(NodeId(3)));
        let calls: Vec<_> = (0..20).map(|value| (value, spawn(club::Request::Echo(value)))).collect();
        for (value, call) in calls {
            assert_eq!(call.await.unwrap(), number(value));
        }
        club.format(3, &format!("--join @0 --address @3 {tls} --password-file user"));
        let spare = club.serve(3, &flags);
        assert_eq!(pending.await.unwrap(), number(3));
        assert!(matches!(user.call(&set_members(9, &[0])).await, Err(CallError::Forbidden(_))));
        assert_eq!(admin.call(&set_members(1, &[3])).await, number(1));
        spare.prints("the members are [3]");
        drop(founder);
        assert_eq!((user.call(&club::Request::Echo(7)).await, user.node()), (number(7), NodeId(3)));
    });
}

#[test]
fn a_cancelled_call_is_not_repeated_and_its_response_reaches_no_other() {
    let site = Site::new();
    let _node = site.serve(0, "");
    let client = site.client().into_tokio();
    run(async {
        let other = client.clone();
        let held = tokio::spawn(async move { other.call(&Request::Hold).await });
        while client.call(&Request::Holds).await.unwrap() == Response::Number(0) {}
        held.abort();
        assert!(held.await.unwrap_err().is_cancelled());
        assert_eq!(client.call(&Request::Release).await, Ok(Response::Number(1)));
        assert_eq!(
            client.call(&Request::Length("x".repeat(2_000_000))).await,
            Ok(Response::Number(2_000_000))
        );
        assert!(matches!(client.call(&Request::Halt).await, Err(CallError::InDoubt(_))));
    });
}

#[test]
fn all_calls_run_at_once_and_their_connections_to_all_nodes_have_one_limit() {
    let club = ClubSite::new("club");
    let nodes = [0, 1, 2].map(|node| club.serve(node, METRICS));
    let addresses = nodes.each_ref().map(when_ready);
    let connections =
        || addresses.iter().map(|address| metric(address, "seedfast_connected_clients")).sum::<f64>();
    assert_eq!(club.client("CLUSTER").call(&set_members(1, &[0, 1, 2])), number(1));
    let client = club.client("CLUSTER").with_attempt_timeout(PATIENCE).into_tokio();
    run(async {
        let spawn = |request: fn() -> club::Request| {
            let client = client.clone();
            tokio::spawn(async move { client.call(&request()).await })
        };
        // Each of these connects to node 0, and is redirected.
        let calls: Vec<_> = (0..256).map(|_| spawn(|| club::Request::Lead)).collect();
        for call in calls {
            assert_eq!(call.await.unwrap(), number(2));
        }
        wait_for("at most 384 connections", || (connections() <= 384.0).then_some(()));
        // These get no response, because there is no such node.
        let _pending: Vec<_> = (0..256).map(|_| spawn(|| club::Request::Ping(NodeId(9)))).collect();
        let deadline = tokio::time::Instant::now() + PATIENCE;
        while metric(&addresses[2], "seedfast_connected_clients") < 256.0 {
            assert!(tokio::time::Instant::now() < deadline, "fewer than 256 calls run at once");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        wait_for("at most 384 connections", || (connections() <= 384.0).then_some(()));
    });
}
