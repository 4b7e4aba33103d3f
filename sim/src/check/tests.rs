//! Tests of the validation of schedules.

use super::*;
use crate::schedule::{Cut, Loss, Schedule, Timed};

fn sound() -> Schedule {
    Schedule { nodes: 3, clients: 2, end: 1_000_000_000, ..Schedule::default() }
}

/// Returns what is wrong with a valid schedule after a change.
fn wrong(change: impl FnOnce(&mut Schedule)) -> String {
    let mut schedule = sound();
    assert_eq!(schedule.check(), Ok(()));
    change(&mut schedule);
    schedule.check().expect_err("it makes no sense")
}

/// Returns what is wrong with a fault that follows a valid one.
fn wrong_fault(fault: Fault) -> String {
    let text = fault.to_string();
    let what = wrong(|schedule| {
        schedule.faults = vec![Timed { at: 0, fault: Fault::Heal }, Timed { at: 1_500_000_000, fault }];
    });
    let (place, what) = what.split_at(what.rfind("`: ").expect("it quotes the fault"));
    assert_eq!(place, format!("fault 1 at 1.500s, `{text}"));
    what[3..].to_string()
}

#[test]
fn invalid_endpoints_end_times_and_clocks_are_refused() {
    assert_eq!(wrong(|s| s.nodes = 0), "`nodes` is 0: there must be at least one");
    assert_eq!(
        wrong(|s| (s.nodes, s.clients) = (60, 5)),
        "60 nodes and 5 clients are more than 64 endpoints"
    );
    assert_eq!(
        wrong(|s| (s.nodes, s.clients) = (255, 255)),
        "255 nodes and 255 clients are more than 64 endpoints"
    );
    assert_eq!(wrong(|s| s.end = 0), "`end` is 0: nothing would happen");
    assert!(wrong(|s| s.end = u64::MAX).contains("longer than a year"));
    assert_eq!(wrong(|s| s.clocks = vec![Clock::default(); 4]), "there are 4 clocks for 3 nodes");
    assert_eq!(
        wrong(|s| s.clocks = vec![Clock::default(), Clock { drift: -1_000_000_000, ..Clock::default() }]),
        "the clock of n1: a drift of -1000000000 parts per billion is outside -999999999..=999000000000"
    );
    let most = Schedule { nodes: 60, clients: 4, clocks: vec![Clock::default(); 60], ..sound() };
    assert_eq!(most.check(), Ok(()));
}

type Field = fn(&mut Schedule) -> &mut Ppm;

#[test]
fn no_probability_is_above_one() {
    let above = |field: Field| {
        let mut certain = sound();
        *field(&mut certain) = ALWAYS;
        assert_eq!(certain.check(), Ok(()));
        wrong(|schedule| *field(schedule) = ALWAYS + 1)
    };
    let fields: [(&str, Field); 13] = [
        ("`network`: `tail`", |s| &mut s.network.tail),
        ("`network`: `loss`", |s| &mut s.network.loss),
        ("`network`: `duplication`", |s| &mut s.network.duplication),
        ("`network`: `reordering`", |s| &mut s.network.reordering),
        ("`network`: `corruption`", |s| &mut s.network.corruption),
        ("`disk`: `stall`", |s| &mut s.disk.stall),
        ("`disk`: `sync_failure`", |s| &mut s.disk.sync_failure),
        ("`disk`: `write_error`", |s| &mut s.disk.write_error),
        ("`disk`: `no_space`", |s| &mut s.disk.no_space),
        ("`disk`: `read_error`", |s| &mut s.disk.read_error),
        ("`disk`: `lost_write`", |s| &mut s.disk.lost_write),
        ("`disk`: `misdirected`", |s| &mut s.disk.misdirected),
        ("`turns`: `burst`", |s| &mut s.turns.burst),
    ];
    for (name, field) in fields {
        assert_eq!(
            above(field),
            format!("{name} is 1000001 parts per million, more than 1000000, which is always")
        );
    }
    let network = Network { loss: ALWAYS + 1, ..Network::default() };
    assert!(wrong_fault(Fault::Degrade { from: None, to: None, network, lasts: 1 }).starts_with("`loss` is"));
    let disk = Disk { stall: ALWAYS + 1, ..Disk::default() };
    let target = Target::Focus;
    assert!(wrong_fault(Fault::DiskDegrade { target, disk, lasts: 1 }).starts_with("`stall` is"));
}

#[test]
fn a_shortest_time_is_not_above_the_longest() {
    assert_eq!(
        wrong(|s| s.network.latency_min = 1_000_000),
        "`network`: `latency_min` (1000000 ns) is above `latency_max` (0 ns)"
    );
    assert!(wrong(|s| s.disk.write_min = 1).starts_with("`disk`: `write_min`"));
    assert!(wrong(|s| s.disk.sync_min = 1).starts_with("`disk`: `sync_min`"));
}

#[test]
fn a_partition_names_endpoints_that_exist_and_each_once() {
    let partition = |groups: Vec<Vec<u8>>| wrong_fault(Fault::Partition { groups, lasts: None });
    assert_eq!(partition(vec![vec![0], vec![5]]), "there is no endpoint 5, the last one is 4");
    assert_eq!(partition(vec![vec![0, 1], vec![200]]), "there is no endpoint 200, the last one is 4");
    assert_eq!(partition(vec![vec![0, 1], vec![2, 1]]), "endpoint 1 is in the groups twice");
    assert_eq!(partition(vec![vec![3, 3]]), "endpoint 3 is in the groups twice");
    let mut schedule = sound();
    let groups = vec![vec![0, 4], vec![], vec![1]];
    schedule.faults.push(Timed { at: 0, fault: Fault::Partition { groups, lasts: None } });
    assert_eq!(schedule.check(), Ok(()));
}

#[test]
fn a_link_needs_two_existing_endpoints() {
    let network = Network::default();
    let faults = |from, to| {
        [
            Fault::Sever { from, to, lasts: 1 },
            Fault::Flap { from, to, period: 1, lasts: 1 },
            Fault::Clog { from, to, lasts: 1 },
            Fault::Degrade { from: Some(from), to: Some(to), network, lasts: 1 },
        ]
    };
    for fault in faults(1, 1) {
        assert_eq!(wrong_fault(fault), "no link leads from endpoint 1 to itself");
    }
    for fault in faults(1, 5).into_iter().chain(faults(5, 1)) {
        assert_eq!(wrong_fault(fault), "there is no endpoint 5, the last one is 4");
    }
    let half = Fault::Degrade { from: None, to: Some(9), network, lasts: 1 };
    assert_eq!(wrong_fault(half), "there is no endpoint 9, the last one is 4");
    assert_eq!(wrong_fault(Fault::Flap { from: 0, to: 1, period: 0, lasts: 1 }), "a flap's period is zero");
}

#[test]
fn damage_without_blocks_or_bits_is_refused() {
    let (target, device) = (Target::Node(0), 0);
    let rot = |place, bits| wrong_fault(Fault::Rot { target, device, place, bits });
    assert_eq!(rot(Place::Drawn(0), 1), "`place` is empty");
    assert_eq!(rot(Place::Range { at: 5, length: 0 }, 1), "`place` is empty");
    assert_eq!(rot(Place::Range { at: u64::MAX, length: 1 }, 1), "`place` reaches beyond any device");
    assert_eq!(rot(Place::Drawn(1), 0), "`bits` is 0, outside 1..=64");
    assert_eq!(rot(Place::Drawn(1), 65), "`bits` is 65, outside 1..=64");
    let place = Place::Drawn(0);
    assert_eq!(wrong_fault(Fault::Unreadable { target, device, place, lasts: None }), "`place` is empty");
}

#[test]
fn a_target_must_exist() {
    let target = Target::Node(3);
    let faults = [
        Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after: None },
        Fault::Restart { node: 3 },
        Fault::Pause { target, lasts: 1, sampled: false },
        Fault::Slow { target, turn: 1, lasts: 1 },
        Fault::Isolate { target, clients_too: true, lasts: 1 },
        Fault::Starve { message: 1, to: Some(3), lasts: 1 },
        Fault::Drift { target, drift: 0 },
        Fault::Step { target, by: 0 },
        Fault::Freeze { target, lasts: 1 },
        Fault::DiskDegrade { target, disk: Disk::default(), lasts: 1 },
        Fault::FailSync { target, device: 0 },
        Fault::FailWrite { target, device: 0 },
        Fault::LoseWrite { target, device: 0 },
        Fault::Misdirect { target, device: 0 },
        Fault::DiskFull { target, device: 0, lasts: 1 },
        Fault::Unreadable { target, device: 0, place: Place::Drawn(1), lasts: None },
        Fault::Rot { target, device: 0, place: Place::Drawn(1), bits: 1 },
        Fault::LoseDevices { target, restart_after: None },
        Fault::Impair { target, how: Impairment::Down, lasts: None },
    ];
    for fault in faults {
        assert_eq!(wrong_fault(fault), "there is no node 3, the last one is 2");
    }
    let how = Impairment::DevicesSlow(0);
    let slow = wrong_fault(Fault::Impair { target: Target::Focus, how, lasts: None });
    assert_eq!(slow, "its devices take 0 times as long: the factor must be at least 1");
    let drift = Fault::Drift { target: Target::Focus, drift: -1_000_000_000 };
    assert!(wrong_fault(drift).starts_with("a drift of -1000000000"));
}
