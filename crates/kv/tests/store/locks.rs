//! Deadlines in a group whose wall clocks are wrong (I50, I57), and the admission of costly commands (I58).

use seedfast_core::client::{Response, Status, TIME_UNKNOWN, TOO_COSTLY, Verb, WORK_UNKNOWN};
use seedfast_core::journal::Options;
use seedfast_core::{Duration, SessionId};
use seedfast_kv::{Command, Condition, Expiry, Reply, Store};
use seedfast_testkit::cluster::{OPTIONS, TestCluster};

const SECOND: i64 = 1_000_000_000;
/// The right wall time at the start.
const EPOCH: i64 = 1_000_000 * SECOND;

fn encoded(command: Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

struct LockGroup(TestCluster<Store>);

impl LockGroup {
    fn new(version: u8) -> Self {
        let mut group = LockGroup(TestCluster::of(3, &Options { area: 256 << 10, ..OPTIONS }, |config| {
            config.least_version = version;
            config.snapshot_slots = 8;
            config.piece_bytes = 1_024;
        }));
        group.set_clocks([0; 3]);
        group.0.elect();
        group
    }

    fn set_clocks(&mut self, seconds: [i64; 3]) {
        for (node, offset) in self.0.nodes.iter_mut().zip(seconds) {
            node.wall_offset = EPOCH + offset * SECOND;
        }
    }

    fn wait(&mut self, seconds: u64) {
        self.0.run(Duration::from_secs(seconds));
    }

    /// Sends commands in one burst, and returns the payload of the first response.
    fn call(&mut self, commands: &[Command<'_>]) -> Result<Vec<u8>, Vec<u8>> {
        let leader = self.0.elect();
        self.0.responses.clear();
        for command in commands {
            self.0.request(leader, Verb::Once, SessionId::NONE, 1, &encoded(*command));
        }
        self.0.run(Duration::from_millis(5));
        let Response { status, payload, .. } = Response::decode(&self.0.responses[0]).unwrap();
        if status == Status::Done { Ok(payload.into()) } else { Err(payload.into()) }
    }

    fn lock(&mut self, expiry: Expiry) -> Result<bool, Vec<u8>> {
        let condition = Condition::IfAbsent;
        let reply =
            self.call(&[Command::Set { key: b"lock", value: b"", condition, return_old: false, expiry }])?;
        Ok(Reply::decode(&reply) == Ok(Reply::Ok))
    }

    /// Takes a lock of 20 s, and returns after how many milliseconds the leader has freed it without any request.
    fn lifetime(&mut self, mut disturb: impl FnMut(&mut Self, i64)) -> u64 {
        let sent = self.0.now;
        assert_eq!(self.lock(Expiry::After(20_000)), Ok(true));
        for round in 0..600 {
            disturb(self, round);
            let leader = self.0.elect();
            self.0.run(Duration::from_millis(100));
            if self.0.nodes[leader].replica.machine().is_empty() {
                return (self.0.now - sent) / 1_000_000;
            }
        }
        panic!("the lock does not expire");
    }
}

/// I57.
#[test]
fn a_lock_lasts_its_time_while_all_clocks_step_together() {
    let lifetime = LockGroup::new(5).lifetime(|group, round| {
        group.set_clocks([[3_600, -3_600, 0][round as usize / 40 % 3]; 3]);
    });
    assert!((20_000..20_300).contains(&lifetime), "{lifetime}");
}

#[test]
fn a_lock_expires_however_often_the_leader_or_all_replicas_restart() {
    for restarted in [1, 3] {
        let lifetime = LockGroup::new(5).lifetime(|group, round| {
            if round % 35 == 34 {
                let leader = group.0.elect();
                (0..restarted).for_each(|next| group.0.restart_with((leader + next) % 3, |_| ()));
                group.set_clocks([round * 60; 3]);
            }
        });
        assert!((20_000..27_000).contains(&lifetime), "{restarted}: {lifetime}");
    }
}

#[test]
fn a_lock_from_before_the_upgrade_no_longer_follows_the_wall_clocks() {
    let lifetime = LockGroup::new(4).lifetime(|group, round| match round {
        30 => (0..3).for_each(|id| group.0.restart_with(id, |config| config.least_version = 5)),
        32 => group.set_clocks([3_600; 3]),
        _ => {}
    });
    assert!((20_000..20_500).contains(&lifetime), "{lifetime}");
}

#[test]
fn two_clocks_that_differ_prevent_only_the_deadlines_that_depend_on_them() {
    for version in [4, 5] {
        let mut group = LockGroup::new(version);
        group.0.crash(2);
        group.set_clocks([0, -90, 0]);
        group.wait(6);
        let at = Expiry::At(EPOCH / 1_000_000 + 60_000);
        assert_eq!(group.lock(at), Err(TIME_UNKNOWN.into()));
        assert_eq!(group.lock(Expiry::After(1_000)).is_ok(), version == 5);
        assert!(group.call(&[Command::set(b"key", b"")]).is_ok());
        group.0.start(2);
        group.wait(2);
        assert_eq!(group.lock(at), Ok(true));

        // An absolute deadline also counts the time in which no replica runs.
        (0..3).for_each(|id| group.0.crash(id));
        group.0.now += 60 * SECOND.cast_unsigned();
        (0..3).for_each(|id| group.0.start(id));
        group.wait(1);
        assert_eq!(group.lock(Expiry::Never), Ok(true));
    }
}

#[test]
fn a_leader_whose_clock_races_hands_over() {
    let mut group = LockGroup::new(5);
    let racing = group.0.elect();
    for _ in 0..400 {
        group.0.nodes[racing].wall_offset += 5 * SECOND;
        let _ = group.lock(Expiry::At(0));
    }
    assert_ne!(group.0.elect(), racing);
    assert_eq!(group.lock(Expiry::At(0)), Ok(true));
}

/// I58.
#[test]
fn a_costly_transaction_is_refused_even_if_its_value_is_still_in_flight() {
    let mut group = LockGroup::new(5);
    let digest = encoded(Command::Digest { key: b"key" });
    let parts = vec![&digest[..]; 3_000];
    let digests = Command::Transaction { watched: parts[..0].into(), commands: parts[..].into() };
    assert!(group.call(&[digests]).is_ok());
    assert_eq!(group.call(&[Command::set(b"key", &vec![0; 100_000]), digests]), Err(WORK_UNKNOWN.into()));
    assert_eq!(group.call(&[digests]), Err(TOO_COSTLY.into()));
}

#[test]
fn after_an_outage_a_date_passes_by_the_earlier_of_two_clocks_and_a_lock_by_neither() {
    let date = Expiry::At(EPOCH / 1_000_000 + 3_600_000);
    for (expiry, clocks, is_free) in [
        (date, [7_200, 7_202, 0], true),
        (date, [90_000, 7_200, 0], true),
        (date, [7_200, 60, 0], false),
        (date, [-90_000, 7_200, 0], false),
        (Expiry::After(60_000), [7_200, 7_202, 0], false),
    ] {
        // Timestamps that are far ahead must not matter, nor an agreement that replica 0 has carried forward.
        for (earlier_error, first_down) in [(0, 0), (0, 1), (900_000, 0)] {
            let mut group = LockGroup::new(5);
            for (error, expiry) in [(earlier_error, Expiry::After(1)), (0, expiry)] {
                group.set_clocks([error; 3]);
                group.wait(6);
                assert_eq!(group.lock(expiry), Ok(true));
            }
            (first_down..3).for_each(|id| group.0.crash(id));
            group.wait(6);
            group.set_clocks(clocks);
            (first_down..2).for_each(|id| group.0.start(id));
            group.wait(3);
            assert_eq!(group.lock(Expiry::Never), Ok(is_free), "{clocks:?} {earlier_error} {first_down}");
        }
    }
}

#[test]
fn one_of_two_clocks_that_is_set_back_does_not_delay_a_date() {
    let mut group = LockGroup::new(5);
    assert_eq!(group.lock(Expiry::At(EPOCH / 1_000_000 + 20_000)), Ok(true));
    group.0.crash(2);
    group.set_clocks([0, -3_600, 0]);
    for (seconds, is_free) in [(15, false), (7, true)] {
        group.wait(seconds);
        assert_eq!(group.lock(Expiry::Never), Ok(is_free));
    }
}

#[test]
fn a_clock_that_is_set_back_does_not_delay_a_date_after_a_restart_from_a_snapshot() {
    let mut group = LockGroup::new(5);
    assert_eq!(group.lock(Expiry::At(EPOCH / 1_000_000 + 60_000)), Ok(true));
    group.0.crash(2);
    group.set_clocks([0, -3_600, 0]);
    group.wait(10);
    for _ in 0..30 {
        assert_eq!(group.lock(Expiry::Never), Ok(false));
    }
    (0..2).for_each(|id| group.0.restart_with(id, |_| ()));
    group.wait(60);
    assert_eq!(group.lock(Expiry::Never), Ok(true));
}
