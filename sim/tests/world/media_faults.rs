//! Failing devices and silent damage, as a process observes them.

use crate::common::*;
use seedfast_boundary::{Completion, DeviceId, Durability, Failure, Input, Now, Outbox, Range, Step};
use seedfast_sim::*;
use std::collections::BTreeSet;

/// An action of a process, which takes one every ten milliseconds.
#[derive(Clone, Copy, Debug)]
enum Act {
    /// Durably writes sectors filled with a byte: the first sector, their number, and the byte.
    Write(u64, usize, u8),
    /// The same, but the write need not be durable.
    Visible(u64, usize, u8),
    /// Three writes of one sector each, in one chain.
    Three(u8),
    /// Two writes of one sector each, in one chain, each followed by a barrier.
    Ordered(u8),
    Sync,
    Persist(u64),
    /// Reads this many sectors and reports the first byte of each.
    Read(u64),
    /// Reads one sector and reports how many of its bits differ from those of a byte.
    Bits(u64, u8),
}
use Act::*;

/// The actions of each incarnation.
type Scripts = &'static [&'static [Act]];

/// Executes `scripts[incarnation - 1]`, one action per tick, and reports how each operation failed.
fn perform(scripts: Scripts, toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    let script = scripts.get(toy.incarnation.0 as usize - 1).copied().unwrap_or_default();
    let act = |number: u32| script[number as usize];
    match input {
        Input::Start(_) => toy.wake(out, now, 10 * MS),
        Input::Timer { .. } => {
            let number = toy.count as u32;
            let Some(act) = script.get(toy.count as usize) else { return };
            toy.count += 1;
            toy.wake(out, now, 10 * MS);
            match *act {
                Write(at, sectors, byte) => toy.write(out, number, at, sectors, byte, Durability::Durable),
                Visible(at, sectors, byte) => toy.write(out, number, at, sectors, byte, Durability::Visible),
                Three(byte) => {
                    let steps = [0, 512, 1024].map(|at| filled(at, 512, byte));
                    toy.submit(out, number, &steps, Durability::Visible);
                }
                Ordered(byte) => {
                    let steps = [filled(0, 512, byte), Step::Barrier, filled(512, 512, byte), Step::Barrier];
                    toy.submit(out, number, &steps, Durability::Visible);
                }
                Sync => toy.submit(out, number, &[], Durability::Durable),
                Persist(sectors) => {
                    let range = Range { at: 0, length: sectors * 512 };
                    toy.submit(out, number, &[Step::Persist(range)], Durability::Visible);
                }
                Read(sectors) => toy.read(out, number, 0, sectors * 512),
                Bits(at, _) => toy.read(out, number, at * 512, 512),
            }
        }
        Input::Completed { op, result: Completion::Data(bytes) } if op.incarnation == toy.incarnation => {
            match act(op.number) {
                Bits(_, byte) => {
                    let bits: u32 = bytes.iter().map(|other| (other ^ byte).count_ones()).sum();
                    toy.report(out, &[bits as u8]);
                }
                _ => toy.report(out, &unit_bytes(&bytes, 512)),
            }
        }
        Input::Completed { result: Completion::Failed(why), .. } => toy.report(
            out,
            match why {
                Failure::Device => b"device",
                Failure::NoSpace => b"no space",
                Failure::Media => b"media",
            },
        ),
        _ => {}
    }
}

fn scripted(scripts: Scripts) -> Stage {
    Stage::with_disk(move |toy, now, input, out| perform(scripts, toy, now, input, out))
}

/// A stage that decides which damage may strike.
fn guarded(scripts: Scripts, may_damage: fn(&Damage<'_>) -> bool) -> Stage {
    Stage { may_damage, ..scripted(scripts) }
}

/// Runs a seed, which must cause no violation, and returns the reports of node 0.
fn reported(seed: u64, schedule: &Schedule, mut stage: Stage) -> (Vec<Vec<u8>>, Outcome) {
    let outcome = run(seed, schedule, &mut stage);
    assert_eq!(outcome.broken, None);
    (stage.bytes_of(0), outcome)
}

const NODE: Target = Target::Node(0);

/// Three nodes with the same behaviour. The faults strike node 0 between two ticks, and only its reports are checked.
fn struck(faults: &[(u64, Fault)]) -> Schedule {
    faults
        .iter()
        .cloned()
        .fold(calm(3), |schedule, (tick, fault)| with(schedule, (tick * 10 + 5) * MS, fault))
}

/// The reports of node 0 over many seeds, and how often an effect was counted.
fn all(schedule: &Schedule, scripts: Scripts, effect: Effect) -> (BTreeSet<Vec<Vec<u8>>>, u64) {
    let (mut reports, mut sum) = (BTreeSet::new(), 0);
    for seed in 0..300 {
        let (seen, outcome) = reported(seed, schedule, scripted(scripts));
        sum += count(&outcome, effect);
        reports.insert(seen);
    }
    (reports, sum)
}

fn once(schedule: &Schedule, scripts: Scripts) -> (Vec<Vec<u8>>, Outcome) {
    reported(1, schedule, scripted(scripts))
}

/// A sync fails, a later one succeeds, and then power is lost. Each sector is durable, lost at once, or readable until
/// the power loss.
#[test]
fn data_lost_by_a_failed_sync_are_not_made_durable_by_a_later_one() {
    let schedule = struck(&[(0, Fault::FailSync { target: NODE, device: 0 }), (5, restart(Loss::Power))]);
    let scripts: Scripts = &[&[Write(0, 2, 1), Sync, Read(2)], &[Read(2)]];
    let (reports, failed) = all(&schedule, scripts, Effect::FailedSync);
    assert_eq!(failed, 300);
    let mut fates = BTreeSet::new();
    for reports in &reports {
        assert_eq!((reports.len(), &reports[0][..]), (3, &b"device"[..]));
        fates.extend((0..2).map(|sector| (reports[1][sector], reports[2][sector])));
    }
    assert_eq!(fates, BTreeSet::from([(1, 1), (1, 0), (0, 0)]), "before and after the power loss");
    assert_eq!(reports.len(), 9, "each sector independently");
}

/// Data that stay readable after a failed sync are lost in a power loss unless they are persisted.
#[test]
fn data_that_stay_readable_after_a_failed_sync_can_be_persisted() {
    let faults = [
        (0, Fault::FailSync { target: NODE, device: 0 }),
        (2, restart(Loss::Process)),
        (6, restart(Loss::Power)),
    ];
    let persisted: Scripts = &[&[Write(0, 1, 1)], &[Persist(1), Read(1)], &[Read(1)]];
    let (reports, _) = all(&struck(&faults), persisted, Effect::FailedSync);
    assert!(reports.iter().all(|reports| reports[1] == reports[2]), "{reports:?}");
    let synced: Scripts = &[&[Write(0, 1, 1)], &[Sync, Read(1)], &[Read(1)]];
    let (reports, _) = all(&struck(&faults), synced, Effect::FailedSync);
    assert!(reports.iter().any(|reports| reports[1] == [1] && reports[2] == [0]), "{reports:?}");
}

#[test]
fn any_part_of_a_failed_write_may_land() {
    let schedule = struck(&[(0, Fault::FailWrite { target: NODE, device: 0 })]);
    let scripts: Scripts = &[&[Write(0, 2, 1), Read(2), Write(0, 2, 2), Read(2)]];
    let (reports, failed) = all(&schedule, scripts, Effect::WriteError);
    assert_eq!(failed, 300);
    let parts = [[0, 0], [0, 1], [1, 0], [1, 1]];
    let expected = parts.map(|part| vec![b"media".to_vec(), part.to_vec(), vec![2, 2]]);
    assert_eq!(reports, BTreeSet::from(expected), "and the next write succeeds");
}

/// From some write of the chain on all writes fail; the last one always does.
#[test]
fn a_full_disk_accepts_at_most_the_beginning_of_a_chain() {
    let full = Fault::DiskFull { target: NODE, device: 0, lasts: 15 * MS };
    let scripts: Scripts = &[&[Three(1), Read(3), Three(2), Read(3)]];
    let (reports, counted) = all(&struck(&[(0, full)]), scripts, Effect::DiskFull);
    assert!(counted >= 300);
    let mut parts = BTreeSet::new();
    for reports in reports {
        assert_eq!((&reports[0][..], &reports[2][..]), (&b"no space"[..], &[2, 2, 2][..]), "the fault ends");
        parts.insert(reports[1].clone());
    }
    assert!(parts.contains(&vec![0, 0, 0]) && parts.contains(&vec![1, 1, 0]), "{parts:?}");
    assert!(parts.iter().all(|part| part.is_sorted_by(|a, b| a >= b)), "{parts:?}");
    // Of a single write, any prefix may land.
    let full = Fault::DiskFull { target: NODE, device: 0, lasts: 15 * MS };
    let one: Scripts = &[&[Write(0, 3, 1), Read(3)]];
    let (reports, _) = all(&struck(&[(0, full)]), one, Effect::DiskFull);
    let parts: BTreeSet<Vec<u8>> = reports.into_iter().map(|reports| reports[1].clone()).collect();
    assert_eq!(parts, [[0, 0, 0], [1, 0, 0], [1, 1, 0], [1, 1, 1]].map(Vec::from).into());
}

/// No step begins after one that failed.
#[test]
fn a_failure_ends_its_chain() {
    let scripts: Scripts = &[&[Ordered(1), Read(2)]];
    for (fault, failure) in [
        (Fault::FailWrite { target: NODE, device: 0 }, &b"media"[..]),
        (Fault::FailSync { target: NODE, device: 0 }, b"device"),
    ] {
        let (reports, _) = all(&struck(&[(0, fault)]), scripts, Effect::FailedSync);
        assert!(reports.iter().all(|reports| reports[0] == failure && reports[1][1] == 0), "{reports:?}");
        assert!(reports.iter().any(|reports| reports[1][0] == 1), "{reports:?}");
    }
}

#[test]
fn reads_of_unreadable_sectors_fail_until_a_rewrite_or_the_end_of_the_fault() {
    let place = Place::Range { at: 512, length: 1 };
    let scripts: Scripts = &[&[Write(0, 3, 1), Read(1), Read(3), Read(2), Write(1, 1, 2), Read(3)]];
    let lasting = Fault::Unreadable { target: NODE, device: 0, place, lasts: None };
    let (reports, outcome) = once(&struck(&[(1, lasting)]), scripts);
    assert_eq!(reports, [vec![1], b"media".to_vec(), b"media".to_vec(), vec![1, 2, 1]]);
    assert_eq!((count(&outcome, Effect::ReadError), count(&outcome, Effect::Damaged)), (2, 1));
    let transient = Fault::Unreadable { target: NODE, device: 0, place, lasts: Some(20 * MS) };
    let (reports, outcome) = once(&struck(&[(1, transient)]), scripts);
    assert_eq!(reports, [vec![1], b"media".to_vec(), vec![1, 1], vec![1, 2, 1]]);
    assert_eq!((count(&outcome, Effect::ReadError), count(&outcome, Effect::Damaged)), (1, 0));
}

#[test]
fn rot_flips_bits_of_data_at_rest_and_survives_a_power_loss() {
    let scripts: Scripts =
        &[&[Write(0, 3, 1), Bits(0, 1), Bits(1, 1), Bits(2, 1)], &[Bits(1, 1), Write(1, 1, 1), Bits(1, 1)]];
    let rot = |place| Fault::Rot { target: NODE, device: 0, place, bits: 5 };
    let one = rot(Place::Range { at: 600, length: 8 });
    let (reports, outcome) = once(&struck(&[(1, one.clone()), (6, restart(Loss::Power))]), scripts);
    assert_eq!(reports, [[0], [5], [0], [5], [0]], "a rewrite repairs it");
    assert_eq!((count(&outcome, Effect::RotRead), count(&outcome, Effect::Damaged)), (2, 1));
    // A drawn block is one of the three, and each of them is drawn for some seed.
    let mut places = BTreeSet::new();
    for seed in 0..60 {
        let bits = reported(seed, &struck(&[(1, rot(Place::Drawn(1)))]), scripted(scripts)).0.concat();
        assert_eq!(bits.iter().map(|bits| u32::from(*bits)).sum::<u32>(), 5);
        places.insert(bits);
    }
    assert_eq!(places.len(), 3);
    // Data that are not durable yet are not at rest.
    let visible: Scripts = &[&[Visible(0, 3, 1), Bits(1, 1)]];
    let (reports, outcome) = once(&struck(&[(1, one)]), visible);
    assert_eq!((reports, count(&outcome, Effect::Damaged)), (vec![vec![0]], 0));
}

const SUSPECT: [Act; 6] = [Write(0, 1, 1), Write(0, 1, 2), Read(3), Write(2, 1, 7), Read(3), Write(0, 1, 5)];

/// The second write is lost: its range holds the old contents again, also after a power loss.
#[test]
fn a_lost_write_leaves_the_old_contents() {
    let scripts: Scripts = &[&SUSPECT, &[Read(3)]];
    let lost = (1, Fault::LoseWrite { target: NODE, device: 0 });
    let schedule = struck(&[lost.clone(), (5, restart(Loss::Power))]);
    let (reports, outcome) = once(&schedule, scripts);
    assert_eq!(reports, [vec![1, 0, 0], vec![1, 0, 7], vec![1, 0, 7]]);
    assert_eq!((count(&outcome, Effect::StaleRead), count(&outcome, Effect::Damaged)), (3, 1));
    // If the scene requires later data elsewhere, the damage strikes only when the third write is durable.
    let stage = guarded(scripts, |damage| damage.kind == DamageKind::Lost && damage.later);
    assert_eq!(reported(1, &schedule, stage).0, [vec![2, 0, 0], vec![1, 0, 7], vec![1, 0, 7]]);
    // If the scene refuses the damage, nothing happens, and the refusal is counted once.
    let (reports, outcome) = reported(1, &schedule, guarded(scripts, |_| false));
    assert_eq!(reports, [vec![2, 0, 0], vec![2, 0, 7], vec![2, 0, 7]]);
    assert_eq!((count(&outcome, Effect::DamageSpared), count(&outcome, Effect::Damaged)), (1, 0));
    // A rewrite before the damage strikes prevents it.
    let rewritten: Scripts = &[&[Write(0, 1, 1), Visible(0, 1, 2), Write(0, 1, 3), Read(1)]];
    assert_eq!(once(&struck(&[lost]), rewritten).0, [[3]]);
}

/// The second write goes to another sector, and its own sector keeps the old contents.
#[test]
fn a_misdirected_write_lands_in_another_sector() {
    let scripts: Scripts = &[&[Write(0, 4, 1), Write(1, 1, 2), Read(4)]];
    let schedule = struck(&[(1, Fault::Misdirect { target: NODE, device: 0 })]);
    let (reports, read) = all(&schedule, scripts, Effect::MisdirectedRead);
    let expected = [vec![2, 1, 1, 1], vec![1, 1, 2, 1], vec![1, 1, 1, 2]].map(|image| vec![image]);
    assert_eq!((reports, read), (BTreeSet::from(expected), 300));
    // `may_damage` is called for both ranges.
    let stage = guarded(scripts, |damage| damage.range.at != 512 || damage.bytes[0] != 2);
    assert_eq!(reported(1, &schedule, stage).0, [[1, 2, 1, 1]]);
    let stage = guarded(scripts, |damage| damage.range.at == 512);
    assert_eq!(reported(1, &schedule, stage).0, [[1, 2, 1, 1]]);
}

#[test]
fn lost_devices_are_replaced_by_those_that_the_scene_provides() {
    let scripts: Scripts = &[&[Write(0, 2, 1), Read(2)], &[Read(2)]];
    let lose = Fault::LoseDevices { target: NODE, restart_after: Some(MS) };
    let (reports, outcome) = once(&struck(&[(3, lose.clone())]), scripts);
    assert_eq!(reports, [[1, 1], [0, 0]]);
    assert_eq!((count(&outcome, Effect::DeviceLost), count(&outcome, Effect::PowerLoss)), (1, 1));
    let stage = Stage { replacement: vec![(512, vec![9; 512])], ..scripted(scripts) };
    assert_eq!(reported(1, &struck(&[(3, lose)]), stage).0, [[1, 1], [0, 9]]);
}

#[test]
fn damage_is_limited_to_a_minority_and_to_what_the_scene_allows() {
    let scripts: Scripts = &[&[Write(0, 3, 1)]];
    let rot = |node: u8| {
        let place = Place::Range { at: 512, length: 512 };
        (u64::from(node) + 3, Fault::Rot { target: Target::Node(node), device: 0, place, bits: 1 })
    };
    let counts = |nodes: u8, atlas: Atlas, may: fn(&Damage<'_>) -> bool| {
        let faults: Vec<_> = (0..nodes).chain(0..nodes).map(rot).collect();
        let mut schedule = Schedule { nodes, ..struck(&faults) };
        schedule.disk.atlas = atlas;
        let (_, outcome) = reported(1, &schedule, guarded(scripts, may));
        (count(&outcome, Effect::Damaged), count(&outcome, Effect::DamageSpared))
    };
    let anything: fn(&Damage<'_>) -> bool = |_| true;
    assert_eq!(counts(3, Atlas::Minority, anything), (2, 4), "one of three nodes, any number of times");
    assert_eq!(counts(5, Atlas::Minority, anything), (4, 6));
    assert_eq!(counts(2, Atlas::Minority, anything), (0, 4));
    assert_eq!(counts(1, Atlas::Minority, anything), (0, 2));
    assert_eq!(counts(3, Atlas::Everybody, anything), (6, 0), "all nodes are damaged");
    assert_eq!(counts(3, Atlas::Everybody, |_| false), (0, 6), "the scene refuses all damage");
    assert_eq!(counts(3, Atlas::Off, anything), (6, 0));
    assert_eq!(counts(3, Atlas::Off, |_| false), (6, 0), "`may_damage` is not called");
    assert_eq!(counts(3, Atlas::Minority, |_| false), (0, 6));
    assert_eq!(
        counts(3, Atlas::Minority, |damage| {
            assert_eq!((damage.range, damage.later), (Range { at: 512, length: 512 }, false));
            assert_eq!((damage.kind, damage.device), (DamageKind::Rotten, DeviceId(0)));
            damage.bytes[0] == 1
        })
        .0,
        2
    );
}

#[test]
fn later_is_true_if_other_data_became_durable_after_the_damaged_range() {
    let rot = |at| {
        let place = Place::Range { at, length: 1 };
        (5, Fault::Rot { target: NODE, device: 0, place, bits: 1 })
    };
    let scripts: Scripts = &[&[Write(0, 1, 1), Write(1, 1, 2)]];
    let damaged = |at| {
        let stage = guarded(scripts, |damage| damage.later);
        count(&reported(1, &struck(&[rot(at)]), stage).1, Effect::Damaged)
    };
    assert_eq!((damaged(0), damaged(512)), (1, 0));
}

type Change = fn(&mut Disk);

/// Each probability has an effect at one million, and none at zero or after `heal`.
#[test]
fn devices_fail_with_the_probabilities_of_the_schedule() {
    let scripts: Scripts = &[&[Write(0, 2, 1), Read(1), Write(2, 1, 2), Write(3, 1, 2), Read(4)]];
    let cases: [(Effect, Change); 6] = [
        (Effect::FailedSync, |disk| disk.sync_failure = 1_000_000),
        (Effect::WriteError, |disk| disk.write_error = 1_000_000),
        (Effect::DiskFull, |disk| disk.no_space = 1_000_000),
        (Effect::ReadError, |disk| disk.read_error = 1_000_000),
        (Effect::StaleRead, |disk| disk.lost_write = 1_000_000),
        (Effect::MisdirectedRead, |disk| disk.misdirected = 1_000_000),
    ];
    for (effect, change) in cases {
        let mut schedule = calm(1);
        schedule.disk.atlas = Atlas::Off;
        change(&mut schedule.disk);
        assert!(count(&once(&schedule, scripts).1, effect) > 0, "{effect:?}");
        let healed = once(&with(schedule, 0, Fault::Heal), scripts).1;
        assert_eq!(count(&healed, effect), 0, "{effect:?}");
        assert_eq!(count(&once(&calm(1), scripts).1, effect), 0, "{effect:?}");
    }
}

#[test]
fn heal_ends_temporary_faults_and_leaves_damage() {
    let place = Place::Range { at: 0, length: 1 };
    let scripts: Scripts = &[&[Write(0, 1, 1), Write(1, 1, 1), Read(2)]];
    let long = 900 * MS;
    let transient = [
        Fault::DiskFull { target: NODE, device: 0, lasts: long },
        Fault::FailSync { target: NODE, device: 0 },
        Fault::FailWrite { target: NODE, device: 0 },
        Fault::Unreadable { target: NODE, device: 0, place, lasts: Some(long) },
    ];
    for fault in transient {
        let (reports, _) = once(&struck(&[(1, fault.clone()), (1, Fault::Heal)]), scripts);
        assert_eq!(reports, [[1, 1]], "{fault}");
    }
    let lasting = Fault::Unreadable { target: NODE, device: 0, place, lasts: None };
    assert_eq!(once(&struck(&[(1, lasting), (1, Fault::Heal)]), scripts).0, [b"media"]);
}
