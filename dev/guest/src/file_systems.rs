//! Checks that the crash models of `seedfast-host` leave every state that real file systems do after a power cut.

use crate::disk::{CountedRequests, PowerSupply};
use crate::image::GuestImage;
use crate::machine::{Guest, GuestSetup};
use crate::nbd::ServedDisk;
use crate::packages::install_with;
use crate::{GuestResult, GuestStop, require, text};
use seedfast_sim::draw::KeyedDraws;
use seedfast_torture::TortureResult;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

const SAVED: &str = "booted";
/// Enough for btrfs. XFS accepts so small a disk only for tests.
const CAPACITY: u64 = 112 << 20;

/// Cuts the power `cuts` times on each of ext4, XFS and btrfs. `workloads` is the example `file_workloads`.
///
/// # Errors
/// A model lacks a state, or the guest cannot run.
pub fn run(packages: &Path, directory: &Path, workloads: &Path, cuts: u64) -> TortureResult {
    install_with(packages, &["xfsprogs", "btrfs-progs"])?;
    let setup = GuestSetup {
        packages: packages.into(),
        directory: directory.into(),
        processors: 1,
        model: "Westmere",
        megabytes: 384,
        kernel_arguments: "",
    };
    let mut image = GuestImage::with_program(packages, "/bin/workloads", workloads)?;
    image.modules(&["xfs", "btrfs"])?;
    image.write(&setup.image())?;
    Guest::start(&setup, &Arc::default(), None)?.save(SAVED)?;
    let mut missing = Vec::new();
    for name in ["btrfs", "ext4", "xfs"] {
        let disk = match name {
            "ext4" => ServedDisk::new(directory, true)?,
            "xfs" => ServedDisk::formatted(directory, CAPACITY, name, "-q --unsupported", "rw")?,
            _ => ServedDisk::formatted(directory, CAPACITY, name, "-q", "rw")?,
        };
        // btrfs does not mount with a torn superblock.
        disk.disk().has_atomic_pages = name == "btrfs";
        let states = states_after_cuts(&setup, disk, cuts)?;
        states.iter().for_each(|(state, count)| println!("{name}: {count:3} x {state}"));
        for model in [name, "posix"] {
            let lacking = text(Command::new(workloads).args(["check", model]).args(states.keys()))?;
            println!(
                "{name}: {} states, of which the model {model} lacks {}",
                states.len(),
                lacking.lines().count()
            );
            missing.extend(
                lacking.lines().map(|state| format!("{name} left `{state}`, which the model {model} lacks")),
            );
        }
    }
    Ok(require(missing.is_empty(), || missing.join("\n"))?)
}

/// Counts the states that cuts leave, directly after the workloads or during the write-back of their changes.
fn states_after_cuts(
    setup: &GuestSetup,
    mut disk: ServedDisk,
    cuts: u64,
) -> GuestResult<BTreeMap<String, u32>> {
    let (power, mut states) = (Arc::<PowerSupply>::default(), BTreeMap::new());
    let mut guest = Guest::start(setup, &power, Some(SAVED))?;
    disk.mount(&mut guest, 0)?;
    for cut in 0..cuts {
        let draws = KeyedDraws::of(1, cut);
        guest.run(&format!("workloads run /mnt/0/{cut} {cut}"))?;
        if cut % 3 > 0 {
            power.fail_after(1 + draws.below(0, 2) as u32, CountedRequests::Syncs);
            match guest.run("sync") {
                Ok(_) | Err(GuestStop::PowerOff) => {}
                Err(stop) => return Err(stop),
            }
        }
        power.set_off(true);
        guest.stop();
        disk.disconnect();
        disk.disk().lose_power(draws.part(1));
        power.set_off(false);
        guest = Guest::start(setup, &power, Some(SAVED))?;
        disk.mount(&mut guest, 0)?;
        let described = guest.run(&format!("workloads describe /mnt/0/{cut} && rm -r /mnt/0/{cut}"))?;
        described.lines().for_each(|state| *states.entry(state.to_owned()).or_default() += 1);
    }
    Ok(states)
}
