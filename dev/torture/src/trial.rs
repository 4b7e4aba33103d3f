//! A test of the torture itself: it must detect that a cluster loses acknowledged writes, and must find nothing wrong
//! in the same cluster if no write is lost.
//!
//! Two of three replicas are killed and given journals back that they had some seconds ago, as if their disks had
//! ignored every sync since. Their promises and votes since then are lost, and with them acknowledged writes that a
//! majority had stored.

use super::run::{self, Mode};
use super::settings::TortureSettings;
use crate::{TortureResult, failed};
use seedfast_scenarios::replicated::TestedMachine;
use std::path::Path;

/// Checks that the torture detects lost writes, and reports nothing without them. `machine` is the state machine of
/// `binary`, unless that is the store.
///
/// # Errors
/// One of the two runs had the wrong result.
pub fn run(settings: &TortureSettings, binary: &Path, machine: Option<&TestedMachine>) -> TortureResult {
    for loses_writes in [false, true] {
        let name = if loses_writes { "lossy" } else { "correct" };
        let mut own = settings.clone();
        own.out = settings.out.join(name);
        eprintln!("self-test: a {name} cluster");
        let report = run::run(&own, binary, Mode::SelfTest { loses_writes }, machine)?;
        print!("{report}");
        let lost = report
            .findings
            .iter()
            .any(|finding| finding.contains("an acknowledged write was lost") || finding.starts_with("I14"));
        if loses_writes && !lost {
            return failed("a majority lost acknowledged writes, and the torture test did not detect it");
        }
        if let Some(first) = report.findings.first().filter(|_| !loses_writes) {
            return failed(format!("a violation was reported for a cluster that lost no writes: {first}"));
        }
    }
    if !settings.keep {
        // This violation was expected, so its data is not needed.
        let _ = std::fs::remove_dir_all(&settings.out);
    }
    println!("self-test passed: lost writes were detected, and no violation was reported without them");
    Ok(())
}
