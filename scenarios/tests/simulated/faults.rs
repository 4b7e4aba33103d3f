//! The plans of `everything` and `partial-failure` contain every kind of fault and impairment. A new kind does not
//! compile here until it is listed, and fails the test until it is drawn.

use seedfast_scenarios::library::{EVERYTHING, PARTIAL_FAILURE};
use seedfast_sim::{Fault, Impairment, Scenario};
use std::collections::BTreeSet;

/// Defines a function that returns the name of a variant, and the list of all names.
macro_rules! names {
    ($function:ident, $all:ident, $kind:ident: $($variant:ident)*) => {
        const $all: &[&str] = &[$(stringify!($variant)),*];

        // `Fault` is non-exhaustive, so this lint takes the place of the compiler's demand for each name.
        #[deny(clippy::wildcard_enum_match_arm)]
        #[allow(unreachable_patterns, reason = "`Impairment` is exhaustive")]
        fn $function(value: &$kind) -> &'static str {
            match value {
                $($kind::$variant { .. } => stringify!($variant),)*
                _ => panic!("{value:?} is not listed"),
            }
        }
    };
}

names!(fault_name, FAULTS, Fault:
    Crash Restart Pause Slow Partition Isolate Sever Flap Clog Degrade Starve Drift Step Freeze DiskDegrade FailSync
    FailWrite LoseWrite Misdirect DiskFull Unreadable Rot LoseDevices Impair Control Heal Strike Deviation Program);
names!(impairment_name, IMPAIRMENTS, Impairment:
    Down CannotSend CannotReceive CannotReceiveFrom CutOffFrom DevicesHang DevicesSlow FarAway);

#[test]
fn every_kind_of_fault_is_drawn() {
    let (mut faults, mut impairments) = (BTreeSet::new(), BTreeSet::new());
    let scenarios: [&dyn Scenario; 2] = [&EVERYTHING, &PARTIAL_FAILURE];
    for plan in scenarios.iter().flat_map(|scenario| (0..500).map(|seed| scenario.plan(seed))) {
        for timed in &plan.schedule.faults {
            faults.insert(fault_name(&timed.fault));
            if let Fault::Impair { how, .. } = &timed.fault {
                impairments.insert(impairment_name(how));
            }
        }
    }
    // Crashed nodes restart by themselves; stories and tests restart them explicitly. Replicas are no programs, and `shared.rs` covers deviations.
    let missing: Vec<_> = FAULTS
        .iter()
        .filter(|name| !faults.contains(*name) && !["Restart", "Deviation", "Program"].contains(name))
        .collect();
    assert!(missing.is_empty(), "no plan contains {missing:?}");
    let missing: Vec<_> = IMPAIRMENTS.iter().filter(|name| !impairments.contains(*name)).collect();
    assert!(missing.is_empty(), "no plan contains {missing:?}");
}
