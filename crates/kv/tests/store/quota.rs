//! States that would outgrow their snapshot areas (I48): of stores, and of machines that report nothing about their size.

use crate::common::{Op, apply, ops, snapshot};
use proptest::{prop_assert, proptest};
use seedfast_core::client::{NEAR_QUOTA, OVER_QUOTA, Response, Status, Verb};
use seedfast_core::codec::Malformed;
use seedfast_core::journal::{Layout, Options};
use seedfast_core::machine::{Buffered, Chunk, ChunkedMachine};
use seedfast_core::paxos::{Config, QuotaStatus, founding};
use seedfast_core::{Duration, Geometry, NodeId, SessionId, WallTime};
use seedfast_kv::{Limits, Store};
use seedfast_testkit::cluster::{CLUSTER, GROUP, TestCluster};
use seedfast_testkit::device::MemoryDevice;
use seedfast_testkit::pile::Pile;

const DEVICE: Geometry = Geometry::disk(2 << 20);
const LAYOUT: Options = Options { copy: 512, area: 128 << 10, segment: 64 << 10, segments: 16 };
const FLUSH: &[u8] = &[22];

/// A [`Pile`] with only the required methods of a chunked machine, and `snapshot_len` if it is `SIZED`.
#[derive(Default)]
struct ChunkedPile<const SIZED: bool = false>(Buffered<Pile>);

impl<const SIZED: bool> ChunkedMachine for ChunkedPile<SIZED> {
    fn snapshot_len(&self) -> Option<u64> {
        // The digest of a pile is its length.
        SIZED.then(|| self.digest())
    }
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.0.apply(time, command, reply);
    }
    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.0.query(query, reply);
    }
    fn digest(&self) -> u64 {
        self.0.digest()
    }
    fn freeze(&mut self) {
        self.0.freeze();
    }
    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        self.0.chunk(most, bytes)
    }
    fn thaw(&mut self) {
        self.0.thaw();
    }
    fn restore_begin(&mut self) {
        self.0.restore_begin();
    }
    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0.restore_chunk(bytes)
    }
    fn restore_check(&self) -> Result<(), Malformed> {
        self.0.restore_check()
    }
    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.0.restore_end()
    }
}

struct SmallGroup<M>(TestCluster<M>);

impl<M: ChunkedMachine + Default> SmallGroup<M> {
    fn new() -> Self {
        Self::with_session_bytes(0)
    }

    /// Returns a group whose sessions may keep more replies than the quota reserves for them.
    fn with_long_replies() -> Self {
        Self::with_session_bytes(Config::USUAL_SESSION_BYTES)
    }

    fn with_session_bytes(bytes: u32) -> Self {
        SmallGroup(TestCluster::on(3, DEVICE, &LAYOUT, |config| {
            config.session_bytes = bytes;
            config.batch_bytes = 8 << 10;
            config.window = 4;
            config.piece_bytes = 8 << 10;
            config.least_version = 3;
        }))
    }

    /// Sends a request until it has a final result. Returns the session of the response, or `None` if it is over the quota.
    fn call(&mut self, verb: Verb, session: SessionId, payload: &[u8]) -> Option<SessionId> {
        for _ in 0..400 {
            let leader = self.0.elect();
            self.0.request(leader, verb, session, 1, payload);
            self.0.run(Duration::from_millis(5));
            let frame = self.0.responses.pop().expect("the leader responds");
            let response = Response::decode(&frame).expect("it is valid");
            match (response.status, response.payload) {
                (Status::Done, _) => return Some(response.session),
                (Status::Overloaded, OVER_QUOTA) => return None,
                (Status::Overloaded, NEAR_QUOTA) => {}
                _ => panic!("{response:?}"),
            }
        }
        panic!("a request has no final result after two seconds");
    }

    fn admits(&mut self, command: &[u8]) -> bool {
        self.call(Verb::Once, SessionId::NONE, command).is_some()
    }

    /// Sends commands until one is refused, and returns the number of the others.
    fn fill(&mut self, command: impl Fn(u32) -> Vec<u8>) -> u32 {
        (0..5_000).find(|number| !self.admits(&command(*number))).expect("the quota is reached")
    }

    fn quotas(&mut self) -> Vec<QuotaStatus> {
        self.0.run(Duration::from_secs(3));
        self.0.nodes.iter().map(|node| node.replica.quota().expect("it runs")).collect()
    }

    /// Checks that a full group raises the alarm, elects and reads, and has room again after `shrink`.
    fn recovers(&mut self, is_oversized: bool, grow: &[u8], shrink: &[u8]) {
        for _ in 0..4 {
            let quotas = self.quotas();
            assert!(
                quotas.iter().all(|quota| quota.is_near() && quota.is_oversized == is_oversized),
                "{quotas:?}"
            );
            assert!(!self.admits(grow));
            assert!(self.call(Verb::Query, SessionId::NONE, &[13]).is_some());
            let leader = self.0.elect();
            self.0.restart_with(leader, |_| ());
        }
        let session = self.call(Verb::OpenSession, SessionId::NONE, &[]).expect("a session is opened");
        assert!(self.call(Verb::Command, session, shrink).is_some());
        let quotas = self.quotas();
        assert!(quotas.iter().all(|quota| !quota.is_near() && !quota.is_oversized), "{quotas:?}");
        assert!(self.admits(grow));
    }
}

fn set(key: u32) -> Vec<u8> {
    Op::set(key.to_le_bytes(), [1; 2_000]).encoded()
}

/// I48: the state fits.
#[test]
fn a_store_without_a_cap_stops_at_the_quota_and_goes_on_with_what_adds_nothing() {
    let mut group = SmallGroup::<Store>::new();
    let stored = group.fill(set);
    assert!(u64::from(stored) * 2_000 > LAYOUT.area / 2, "{stored}");
    // These take more than the whole log.
    assert!((0..600).all(|_| group.admits(&set(0))));
    group.recovers(false, &set(stored), FLUSH);
}

#[test]
fn commands_in_flight_count() {
    let mut group = SmallGroup::<Store>::new();
    let stored = group.fill(set);
    assert!(group.admits(&Op::Delete(vec![vec![0; 4]]).encoded()));
    let leader = group.0.elect();
    (0..3).for_each(|more| group.0.request(leader, Verb::Once, SessionId::NONE, 1, &set(stored + more)));
    group.0.run(Duration::from_millis(10));
    assert_eq!(group.0.statuses(), [Status::Overloaded, Status::Overloaded, Status::Done]);
}

#[test]
fn commands_in_flight_count_before_the_first_measurement() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    let leader = group.0.elect();
    (0..5).for_each(|_| group.0.request(leader, Verb::Once, SessionId::NONE, 1, &[b'x'; 8_000]));
    group.0.run(Duration::from_millis(10));
    let refusals = group.0.responses.iter().map(|frame| Response::decode(frame).expect("it is valid"));
    assert_eq!(refusals.filter(|response| response.payload == NEAR_QUOTA).count(), 2);
}

#[test]
fn commands_count_while_a_slow_leader_measures() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    (group.0.slow, group.0.write_time) = (Some(group.0.elect()), Duration::from_millis(30));
    group.fill(|_| vec![b'x'; 4_000]);
    let quotas = group.quotas();
    assert!(quotas.iter().all(|quota| quota.used <= quota.limit + 4_000), "{quotas:?}");
}

#[test]
fn replies_that_sessions_keep_count() {
    let mut group = SmallGroup::<Store>::with_long_replies();
    assert!(group.admits(&set(0)));
    let refused = (0..64).find(|_| {
        let session = group.call(Verb::OpenSession, SessionId::NONE, &[]).expect("a session is opened");
        group.call(Verb::Command, session, &Op::Get(vec![0; 4]).encoded()).is_none()
    });
    assert!(refused > Some(32), "{refused:?}");
}

#[test]
fn new_sessions_do_not_take_a_full_state_beyond_its_area() {
    let mut group = SmallGroup::<Store>::with_long_replies();
    assert!(group.admits(&set(0)));
    let open = |group: &mut SmallGroup<Store>| group.call(Verb::OpenSession, SessionId::NONE, &[]);
    // These replies use up the part of the reserve that would hold all sessions.
    for _ in 0..20 {
        let session = open(&mut group).expect("a session is opened");
        assert!(group.call(Verb::Command, session, &Op::Get(vec![0; 4]).encoded()).is_some());
    }
    group.fill(set);
    assert!((0..1_000).any(|_| open(&mut group).is_none()));
    // These take more than the whole log.
    assert!((0..600).all(|_| group.admits(&set(0))));
    assert!(group.quotas().iter().all(|quota| !quota.is_oversized));
    assert!(group.admits(FLUSH));
    assert!(open(&mut group).is_some());
}

#[test]
fn the_smallest_area_of_the_members_sets_the_quota() {
    for small in 0..3 {
        let mut group = SmallGroup::<Store>::new();
        let layout = Options { area: LAYOUT.area / 4, ..LAYOUT };
        group.0.nodes[small].device =
            MemoryDevice::formatted(&founding(CLUSTER, GROUP, NodeId(small as u8)), DEVICE, &layout);
        // This takes less time than replicas wait for the first comparison of their digests.
        let stored = group.fill(set);
        assert!(u64::from(stored) * 2_000 < layout.area, "{stored}");
        group.recovers(false, &set(stored), FLUSH);
    }
}

#[test]
fn an_absent_small_member_is_not_outgrown_after_the_others_have_restarted() {
    for (small, is_declared) in [(0, false), (1, false), (2, false), (2, true)] {
        let mut group = SmallGroup::<Store>::new();
        let layout = Options { area: LAYOUT.area / 4, ..LAYOUT };
        group.0.nodes[small].device =
            MemoryDevice::formatted(&founding(CLUSTER, GROUP, NodeId(small as u8)), DEVICE, &layout);
        let capacity = Layout::new(&DEVICE, &layout).expect("it fits").area_capacity(8 << 10);
        // Only a member that has never reported needs the declaration.
        group.0.nodes[small].cut = is_declared;
        group.0.run(Duration::from_secs(2));
        group.0.crash(small);
        group.0.nodes[small].cut = false;
        for node in (0..3).filter(|node| *node != small) {
            group.0.restart_with(node, |_| ());
            if is_declared {
                group.0.nodes[node].replica.set_smallest_area(capacity);
            }
        }
        let stored = group.fill(set);
        assert!(u64::from(stored) * 2_000 < layout.area, "{small}: {stored}");
        group.0.start(small);
        group.recovers(false, &set(stored), FLUSH);
    }
}

#[test]
fn a_group_on_equal_disks_keeps_its_quota_while_a_member_has_not_reported() {
    let (device, layout) =
        (Geometry { alignment: 512, atomic: 512, ..DEVICE }, Options { copy: 4_096, ..LAYOUT });
    let mut group = SmallGroup::<Store>(TestCluster::on(3, device, &layout, |config| {
        config.batch_bytes = 8 << 10;
        config.piece_bytes = 1_024;
    }));
    group.0.nodes[2].cut = true;
    let limit = group.quotas()[0].limit;
    group.0.nodes[2].cut = false;
    group.0.run(Duration::from_secs(10));
    assert_eq!(group.quotas()[0].limit, limit);
}

#[test]
fn a_machine_with_five_methods_is_measured_and_its_commands_are_tried() {
    // The second command is shorter than the one that shrinks, and adds twice what it takes in the log.
    for grow in [&[b'x'; 2_000][..], b"90"] {
        let mut group = SmallGroup::<Buffered<Pile>>::new();
        group.fill(|_| grow.to_vec());
        group.recovers(false, grow, b"clear");
    }
}

#[test]
fn a_chunked_machine_that_reports_nothing_is_measured_and_shrinks_by_a_short_command() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    for length in [2_000, 65] {
        group.fill(|_| vec![b'x'; length]);
    }
    group.recovers(false, &[b'x'; 65], b"clear");
}

#[test]
fn a_stored_state_between_its_quota_and_its_area_can_still_shrink() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    group.fill(|_| vec![b'x'; 2_000]);
    assert!(group.admits(b"20000"));
    let quotas = group.quotas();
    let is_between = |quota: &QuotaStatus| quota.used > quota.limit + LAYOUT.area / 16 && !quota.is_oversized;
    assert!(quotas.iter().all(is_between), "{quotas:?}");
    (0..3).for_each(|node| group.0.restart_with(node, |_| ()));
    group.recovers(false, &[b'x'; 2_000], b"clear");
}

#[test]
fn a_state_can_shrink_after_a_smaller_area_has_become_known() {
    let layout = Options { area: 80 << 10, ..LAYOUT };
    // The state is between the new quota and the new area, or beyond both. In the first case the new member leads.
    for percent in [78, 85, 105] {
        let mut group = SmallGroup::<ChunkedPile>::new();
        group.0.nodes[2].device =
            MemoryDevice::formatted(&founding(CLUSTER, GROUP, NodeId(2)), DEVICE, &layout);
        group.0.nodes[2].cut = true;
        assert!((0..layout.area * percent / 100 / 64).all(|_| group.admits(&[b'x'; 64])));
        group.0.nodes[2].cut = false;
        group.quotas();
        if percent == 78 {
            (0..2).for_each(|node| {
                group.0.restart_with(node, |config| config.election_max = config.election_max.times(100))
            });
            assert_eq!(group.0.elect(), 2);
        }
        assert!(!group.admits(&[b'x'; 65]), "{percent}");
        assert!(group.admits(b"clear"), "{percent}");
        // The room that the removal got is gone with the large state.
        group.fill(|_| vec![b'x'; 64]);
        let quotas = group.quotas();
        assert!(quotas.iter().all(|quota| quota.used < layout.area && !quota.is_oversized), "{quotas:?}");
    }
}

#[test]
fn a_state_can_shrink_after_sessions_have_lowered_its_quota() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    let limit = group.quotas()[0].limit;
    assert!((0..limit / 64 - 8).all(|_| group.admits(&[b'x'; 64])));
    assert!((0..1_000).all(|_| group.call(Verb::OpenSession, SessionId::NONE, &[]).is_some()));
    let quota = group.quotas()[0];
    assert!(quota.used > quota.limit + LAYOUT.area / 16, "{quota:?}");
    assert!(group.admits(b"clear"));
}

#[test]
fn idle_sessions_do_not_make_a_state_that_fits_look_too_large() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    let limit = group.quotas()[0].limit;
    assert!((0..(limit + 7_000) / 64).all(|_| group.admits(&[b'x'; 64])));
    assert!((0..950).all(|_| group.call(Verb::OpenSession, SessionId::NONE, &[]).is_some()));
    assert!(group.fill(|_| vec![b'x'; 64]) > 0);
    assert!(group.quotas().iter().all(|quota| !quota.is_oversized));
}

#[test]
fn a_machine_that_reports_only_its_length_can_shrink_from_beyond_its_quota() {
    let mut group = SmallGroup::<ChunkedPile<true>>::new();
    for length in [100_000, 115_000] {
        assert!(group.admits(format!("{length:0100}").as_bytes()));
        assert!(!group.admits(&[b'x'; 65]));
        assert!(group.admits(b"clear"));
    }
}

#[test]
fn followers_forget_a_small_area_that_was_replaced() {
    for small in 0..3 {
        let mut group = SmallGroup::<Store>::new();
        let mut limits = Vec::new();
        for area in [LAYOUT.area / 2, LAYOUT.area] {
            let identity = founding(CLUSTER, GROUP, NodeId(small as u8));
            group.0.crash(small);
            group.0.nodes[small].device =
                MemoryDevice::formatted(&identity, DEVICE, &Options { area, ..LAYOUT });
            group.0.start(small);
            group.0.run(Duration::from_secs(10));
            let quotas = group.quotas();
            assert!(quotas.iter().all(|quota| quota.limit == quotas[0].limit), "{quotas:?}");
            limits.push(quotas[0].limit);
        }
        assert!(limits[0] < limits[1], "{limits:?}");
    }
}

#[test]
fn short_commands_have_room_of_their_own_after_a_long_one_has_passed_the_quota() {
    let mut group = SmallGroup::<ChunkedPile>::new();
    assert!(group.admits(format!("{:08000}", 100_000).as_bytes()));
    let before = group.quotas()[0];
    assert!(before.used > before.limit + LAYOUT.area / 16, "{before:?}");
    // Short commands that add something do not extend their own room.
    assert!(group.fill(|_| vec![b'x'; 64]) > 0);
    let after = group.quotas()[0];
    assert!(after.used - before.used <= (LAYOUT.area - before.used) / 4, "{after:?}");
}

#[test]
fn a_state_that_outgrows_its_area_in_one_step_can_still_shrink() {
    fn outgrow<M: ChunkedMachine + Default>() {
        let mut group = SmallGroup::<M>::new();
        assert!(group.admits(b"200000"));
        group.fill(|_| vec![b'x'; 2_000]);
        // Queries in the log must leave room for the removal.
        while group.call(Verb::QueryInLog, SessionId::NONE, &[0; 8_000]).is_some() {}
        group.recovers(true, &[b'x'; 2_000], b"clear");
    }
    outgrow::<Buffered<Pile>>();
    outgrow::<ChunkedPile>();
}

proptest! {
    #[test]
    fn every_kind_of_store_reports_its_size_and_growth(ops in ops(30), lineage in 0..3) {
        let mut store = if lineage == 0 { Store::new() } else { Store::legacy(Limits::DEFAULT) };
        if lineage == 2 {
            store.migrate();
        }
        for command in ops.iter().map(Op::encoded) {
            let predicted = store.bytes() as u64 + store.growth(&command).expect("it is known");
            apply(&mut store, &command);
            prop_assert!(store.bytes() as u64 <= predicted);
            let length = snapshot(&store).len();
            let reported = store.snapshot_len().expect("it is known") as usize;
            prop_assert!((length..=length + 20 + 3 * store.len()).contains(&reported), "{length} {reported}");
        }
    }
}
