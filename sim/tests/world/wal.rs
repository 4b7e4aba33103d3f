//! The write-ahead log of the core under crashes, torn writes and failing devices.

use crate::common::{MS, calm, count, crash, with};
use seedfast_boundary::random::Random;
use seedfast_boundary::wal::{Wal, WalEvent};
use seedfast_boundary::{
    Completion, DeviceId, Geometry, Incarnation, Input, NodeId, Now, ObservationKind, OperationId, Outbox,
    Process, Start,
};
use seedfast_sim::*;

const RECOVERED: ObservationKind = ObservationKind(1);
const DURABLE: ObservationKind = ObservationKind(2);

/// The record at an index. Every incarnation writes the same one, so that torn writes can complete each other.
fn record(index: u64) -> Vec<u8> {
    vec![index as u8 | 1; [0, 5, 700, 20, 9_000][index as usize % 5]]
}

/// Appends two records whenever the log makes progress, and reports how many it holds.
#[derive(Default)]
struct Appender {
    wal: Option<Wal>,
    recovered: u64,
    next: u64,
}

impl Process for Appender {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &input {
            self.wal = Wal::open(start, DeviceId(0), out).ok();
        }
        let wal = self.wal.as_mut().expect("the node has a device");
        let event = match input {
            Input::Completed { op, result } => wal.completed(op, &result, out),
            Input::EndOfBurst => wal.flush(out).map(|()| None),
            _ => return,
        };
        let (kind, count) = match event {
            Ok(Some(WalEvent::Recovered(records))) => {
                assert!(records.iter().zip(0..).all(|(bytes, index)| bytes[..] == record(index)));
                (self.recovered, self.next) = (records.len() as u64, records.len() as u64);
                (RECOVERED, self.recovered)
            }
            Ok(Some(WalEvent::Durable(number))) => (DURABLE, self.recovered + number),
            Ok(None) => return,
            Err(error) => return out.halt(&error.to_string()),
        };
        out.observe(kind, |bytes| bytes.extend(count.to_le_bytes()));
        for _ in 0..2 {
            wal.append(&record(self.next));
            self.next += 1;
        }
    }
}

struct WalScene {
    geometry: Geometry,
    durable: u64,
    recoveries: u64,
}

impl Scene for WalScene {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        Box::<Appender>::default()
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(self.geometry, Vec::new())]
    }

    fn reuses_operation_numbers(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        let count = u64::from_le_bytes(seen.bytes.try_into().expect("a number"));
        assert!(count >= self.durable, "{count} records after {} were durable", self.durable);
        assert!(count.is_multiple_of(2), "a part of a write was recovered");
        self.durable = count;
        self.recoveries += u64::from(seen.kind == RECOVERED);
        Ok(())
    }
}

fn run_wal(seed: u64, schedule: &Schedule, geometry: Geometry) -> (Outcome, WalScene) {
    let mut scene = WalScene { geometry, durable: 0, recoveries: 0 };
    let outcome = World::new().run(seed, schedule, &mut scene, &mut NoTrace);
    assert_eq!(outcome.broken, None, "seed {seed} on {:?}", geometry.media);
    (outcome, scene)
}

#[test]
fn durable_records_survive_crashes_and_torn_writes() {
    for geometry in [Geometry::disk(1 << 20), Geometry::nvm(1 << 20)] {
        let (mut torn, mut recoveries, mut most) = (0, 0, 0);
        for seed in 0..60 {
            let mut random = Random::from_seed(seed);
            let mut schedule = Schedule { end: 200 * MS, restart_halted_after: Some(MS), ..calm(1) };
            schedule.disk.write_error = 20_000;
            let mut at = 0;
            for _ in 0..12 {
                at += random.below(25 * MS);
                let loss = [Loss::Process, Loss::Power, Loss::Power][random.below(3) as usize];
                let cut = [Cut::Now, Cut::Drawn, Cut::AfterWrite, Cut::Tear][random.below(4) as usize];
                schedule = with(schedule, at, crash(0, loss, cut, Some(MS / 10)));
            }
            let (outcome, scene) = run_wal(seed, &schedule, geometry);
            torn += count(&outcome, Effect::Torn);
            recoveries += scene.recoveries;
            most = most.max(scene.durable);
        }
        // Forty records are longer than one read of recovery.
        assert!(torn > 30 && recoveries > 200 && most > 40, "{torn} {recoveries} {most}");
    }
}

#[test]
fn each_sync_of_a_log_fails_by_itself() {
    let mut schedule = calm(1);
    schedule.disk.sync_failure = 200_000;
    let records = |seed| run_wal(seed, &schedule, Geometry::disk(1 << 20)).1.durable;
    // The log stops at its first failure. With one draw for all syncs, that is the first sync or none.
    let counts = std::collections::BTreeSet::from_iter((0..40).map(records));
    assert!([0, 2, 4, 6].iter().all(|count| counts.contains(count)), "{counts:?}");
}

#[test]
fn a_full_log_stops_and_is_recovered() {
    // The writes of the first four records take one sector and two; the next write needs 18.
    for capacity in [3 * 512, 20 * 512] {
        let schedule = Schedule { restart_halted_after: Some(100 * MS), ..calm(1) };
        let (outcome, scene) = run_wal(1, &schedule, Geometry::disk(capacity));
        assert_eq!(scene.durable, 4);
        assert!(scene.recoveries > 1 && count(&outcome, Effect::Halted) > 1);
    }
}

#[test]
fn a_barrier_separates_writes() {
    let mut out = Outbox::new(false);
    let (incarnation, node, devices) = (Incarnation(1), NodeId(0), vec![Geometry::disk(4096)]);
    let start = Start {
        incarnation,
        entropy: [0; 32],
        cluster: CLUSTER,
        node,
        devices,
        queue_depth: 1,
        frame_limit: 0,
    };
    let mut wal = Wal::open(&start, DeviceId(0), &mut out).expect("the device exists");
    wal.append(b"first");
    wal.barrier();
    wal.append(b"second");
    wal.append(b"third");
    let op = OperationId { incarnation, number: u32::MAX };
    let results =
        [Completion::Done, Completion::Data(vec![0; 4096].into()), Completion::Done, Completion::Done];
    let events = results.map(|result| {
        wal.flush(&mut out).expect("it fits");
        wal.completed(op, &result, &mut out).expect("nothing failed")
    });
    let recovered = WalEvent::Recovered(Vec::new());
    assert_eq!(events, [None, Some(recovered), Some(WalEvent::Durable(1)), Some(WalEvent::Durable(3))]);
}
