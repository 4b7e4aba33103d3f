//! A machine with the five required methods, in the journal of the smallest server, whose short commands add much.

use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{Buffered, StateMachine};
use seedfast_core::{Duration, SessionId, WallTime};
use seedfast_kv::shipped::SMALLEST;
use seedfast_testkit::cluster::TestCluster;
use seedfast_testkit::pile::Pile;

type Group<M> = TestCluster<Buffered<M>>;

/// A [`Pile`] whose commands are signed numbers. If it `REPORTS`, it says which of them add nothing.
#[derive(Default)]
struct SignedPile<const REPORTS: bool>(Pile);

fn change_of(command: &[u8]) -> isize {
    String::from_utf8_lossy(command).parse().expect("a command is a number")
}

impl<const REPORTS: bool> StateMachine for SignedPile<REPORTS> {
    fn apply(&mut self, _: WallTime, command: &[u8], _: &mut Vec<u8>) {
        self.0.0 = self.0.0.saturating_add_signed(change_of(command));
    }
    fn growth(&self, command: &[u8]) -> Option<u64> {
        (REPORTS && change_of(command) <= 0).then_some(0)
    }
    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.0.query(query, reply);
    }
    fn snapshot(&self, bytes: &mut Vec<u8>) {
        self.0.snapshot(bytes);
    }
    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        Pile::restore(bytes).map(SignedPile)
    }
    fn digest(&self) -> u64 {
        self.0.digest()
    }
}

fn group<M: StateMachine + Default>() -> Group<M> {
    crate::space::cluster(SMALLEST)
}

/// Sends `count` copies of a command at once, and returns whether any was executed.
fn executes(group: &mut Group<impl StateMachine + Default>, count: usize, command: &[u8]) -> bool {
    let leader = group.elect();
    (0..count).for_each(|_| group.request(leader, Verb::Once, SessionId::NONE, 1, command));
    group.run(Duration::from_millis(150));
    group.statuses().contains(&Status::Done)
}

#[test]
fn the_alarm_comes_before_the_quota_and_the_state_fits() {
    for record in [300, 6_000] {
        let (group, open) = (&mut group::<Pile>(), format!("{record:018}"));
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
        let group = &mut group::<Pile>();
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

/// Returns a group whose state has passed its area with more than a quarter of the log in use.
fn oversized<const REPORTS: bool>() -> Group<SignedPile<REPORTS>> {
    let mut group = group();
    assert!(executes(&mut group, 1, b"7000000"));
    let leader = group.elect();
    let removal = format!("{:060000}", -1).into_bytes();
    while group.status(leader).log_used <= group.status(leader).log_bytes / 4 {
        assert!(executes(&mut group, 1, &removal));
    }
    group.run(Duration::from_secs(3));
    assert!(is_oversized(&group));
    group
}

fn is_oversized(group: &Group<impl StateMachine + Default>) -> bool {
    group.nodes.iter().any(|node| node.replica.quota().expect("it runs").is_oversized)
}

fn open_session(group: &mut Group<impl StateMachine + Default>) -> Option<SessionId> {
    let leader = group.elect();
    group.request(leader, Verb::OpenSession, SessionId::NONE, 1, &[]);
    group.run(Duration::from_millis(5));
    let frame = group.responses.pop().expect("the leader responds");
    let response = Response::decode(&frame).expect("it is valid");
    (response.status == Status::Done).then_some(response.session)
}

#[test]
fn growth_that_returns_after_many_updates_stays_within_the_area() {
    let group = &mut group::<SignedPile<false>>();
    assert!((0..20).all(|_| executes(group, 100, b"600")));
    assert!((0..200).all(|_| executes(group, 1, &[b'0'; 20_000])));
    for _ in 0..20 {
        executes(group, 1_000, b"600");
    }
    group.run(Duration::from_secs(3));
    let replica = &group.nodes[0].replica;
    let (len, quota) = (replica.machine().get().0.0 as u64, replica.quota().expect("it runs"));
    assert!(quota.is_near() && len <= quota.limit + quota.limit / 16, "{len} {quota:?}");
    assert!(executes(group, 1, b"-600"));
}

#[test]
fn small_removals_that_report_no_growth_are_batched_even_in_the_last_quarter() {
    let group = &mut oversized::<true>();
    let leader = group.elect();
    while group.status(leader).log_used < group.status(leader).log_bytes / 4 * 3 {
        assert!(executes(group, 1, &[b'0'; 20_000]));
    }
    assert!((0..10).all(|_| executes(group, 500, b"-300")));
    group.run(Duration::from_secs(3));
    assert!(!is_oversized(group));
}

#[test]
fn updates_that_report_no_growth_leave_room_for_a_removal() {
    let group = &mut oversized::<true>();
    for len in [20_000, 8] {
        assert!((0..300).any(|_| !executes(group, 1, &vec![b'0'; len])));
    }
    assert!(executes(group, 1, b"-7000000"));
}

#[test]
fn a_flood_of_short_commands_leaves_a_trial_for_another_connection() {
    let group = &mut oversized::<false>();
    let (leader, session) = (group.elect(), open_session(group).expect("it is the first"));
    (0..20).for_each(|_| group.request(leader, Verb::Once, SessionId::NONE, 1, b"1"));
    group.request(leader, Verb::Command, session, 1, b"-1");
    group.run(Duration::from_millis(10));
    assert_eq!(group.statuses().pop(), Some(Status::Done));
}

#[test]
fn sessions_leave_room_for_an_update_and_a_small_removal() {
    let group = &mut oversized::<false>();
    assert!((0..2_000).any(|_| open_session(group).is_none()));
    assert!(executes(group, 1, b"0"));
    assert!(executes(group, 1, b"-1"));
}

#[test]
fn thousands_of_small_removals_need_no_reported_growth() {
    let group = &mut oversized::<false>();
    assert!((0..20).all(|_| executes(group, 250, b"-300")));
    group.run(Duration::from_secs(3));
    assert!(!is_oversized(group));
}
