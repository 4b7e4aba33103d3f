//! A machine with the five required methods, in the journal of the smallest server, whose short commands add much.

use seedfast_core::client::{Status, Verb};
use seedfast_core::machine::Buffered;
use seedfast_core::{Duration, Geometry, PeerSet, SessionId};
use seedfast_kv::shipped::{self, SMALLEST};
use seedfast_testkit::cluster::{GROUP, TestCluster};
use seedfast_testkit::pile::Pile;

type Group = TestCluster<Buffered<Pile>>;

fn group() -> Group {
    let geometry = Geometry::disk(SMALLEST);
    TestCluster::on(3, geometry, &shipped::layout(&geometry), |config| {
        *config = shipped::config(SMALLEST, GROUP, PeerSet::first(3));
        config.least_version = 3;
    })
}

/// Sends `count` copies of a command at once, and returns whether any was executed.
fn executes(group: &mut Group, count: usize, command: &[u8]) -> bool {
    let leader = group.elect();
    (0..count).for_each(|_| group.request(leader, Verb::Once, SessionId::NONE, 1, command));
    group.run(Duration::from_millis(150));
    group.statuses().contains(&Status::Done)
}

#[test]
fn the_alarm_comes_before_the_quota_and_the_state_fits() {
    for record in [300, 6_000] {
        let (group, open) = (&mut group(), format!("{record:018}"));
        let mut first_alarm = None;
        while executes(group, 50, open.as_bytes()) {
            let replica = &group.nodes[0].replica;
            let quota = replica.quota().expect("it runs");
            let len = replica.machine().get().0 as u64;
            assert!(len <= quota.limit + record, "{len} {quota:?}");
            first_alarm = first_alarm.or(quota.is_near().then_some(quota.limit.saturating_sub(len)));
        }
        assert!(first_alarm > Some(record), "{first_alarm:?}");
        group.run(Duration::from_secs(1));
        assert!(executes(group, 1, b"clear"));
    }
}

/// I53.
#[test]
fn updates_leave_room_for_the_removal_that_makes_a_state_fit() {
    for restarts in [0, 3] {
        let group = &mut group();
        assert!(executes(group, 1, b"7000000"));
        for len in [200_000, 20_000, 2_000, 8] {
            assert!((0..100).any(|_| !executes(group, 1, &vec![b'0'; len])), "updates of {len} bytes go on");
        }
        (0..restarts).for_each(|node| group.restart_with(node, |_| ()));
        group.run(Duration::from_secs(3));
        assert!(executes(group, 1, b"clear"));
        group.run(Duration::from_secs(3));
        assert!(executes(group, 1, b"1000"));
    }
}
