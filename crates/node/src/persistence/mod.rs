//! Checks what Linux reports about the persistent memory of a node, before the node relies on it.
//!
//! Memory counts as durable only with evidence:
//!
//! - Linux also offers ordinary memory as a DAX device or as a block device. No flag makes that durable.
//! - The *persistence domain* of a region states what the platform saves when its power fails. The journal needs the
//!   memory controller. One-sided writes may stay in the CPU's cache, so they need that too. Emulated memory and some
//!   firmware report no domain, and then the operator has to vouch for the platform.
//! - After an *unsafe shutdown*, at which this saving has failed, acknowledged writes may be missing (`shutdowns`).
//! - A load from a poisoned page of a DAX device ends the process, so the list of such pages is read first (`badblocks`).
//!
//! `sysfs` finds the regions and the DIMMs of a device.

mod badblocks;
mod shutdowns;
mod sysfs;

pub use shutdowns::FILE;

use crate::directory::{self, StorageKind};
use crate::exit_error::ExitError;
use crate::history::RecordFile;
use seedfast_runtime_real::device::{dax_entry, sysfs_entry};
use shutdowns::ShutdownRecord;
use std::fs;
use std::path::Path;
use sysfs::{Dimm, NvmRegion};

/// The mount point of sysfs.
pub const SYSFS: &str = "/sys";
/// The name of the file whose existence records that a replica has served with a DAX device, which may hold votes.
pub const DAX_MARKER: &str = "one-sided";

// A doc comment here could replace the description of the command.
#[derive(clap::Args, Clone, Copy, Default)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct PersistenceFlags {
    /// Start although the persistent memory now counts N unsafe shutdowns, which may have lost acknowledged writes
    #[arg(long, value_name = "N")]
    pub accept_unsafe_shutdowns: Option<u64>,
    /// Start although Linux reports no persistence domain that covers all writes, as for one-sided accepts with DDIO turned off
    #[arg(long)]
    pub accept_persistence_domain: bool,
}

/// The journal or the DAX device of a node.
struct MappedDevice<'a> {
    path: &'a Path,
    regions: Vec<NvmRegion>,
    /// The smallest persistence domain that covers its writes.
    needed_domain: &'static str,
    /// Whether it may hold acknowledged writes.
    has_served: bool,
    /// The next step if its memory does not qualify.
    remedy: &'static str,
}

impl<'a> MappedDevice<'a> {
    fn journal(sysfs: &Path, path: &'a Path, data: &Path) -> Result<Self, ExitError> {
        let found = fs::metadata(path).map_err(|why| ExitError::unreadable(path, &why))?;
        // Only an earlier release leaves a directory without a record. A restored one has starts, and forms anew.
        let (_, record) = RecordFile::read(data)?;
        let has_served =
            record.is_none_or(|record| record.lineage.is_formed && record.history.mark(0).is_some());
        Ok(MappedDevice {
            path,
            regions: NvmRegion::holding(&sysfs.join(sysfs_entry(&found)))?,
            needed_domain: "memory_controller",
            has_served,
            remedy: "move the data directory to a disk or to other persistent memory",
        })
    }

    /// `entry` is the device's directory in sysfs.
    fn dax(entry: &Path, path: &'a Path, data: &Path) -> Result<Self, ExitError> {
        let has_served = data.join(DAX_MARKER).exists();
        let remedy = match has_served {
            // Without the device, the replica could forget votes that a leader has counted.
            true => {
                "the device may hold votes, so replace this replica by one without it (if the other replicas \
                 are no majority, restore backups of all replicas instead)"
            }
            false => "name another device, or pass --one-sided without one",
        };
        let regions = NvmRegion::holding(entry)?;
        Ok(MappedDevice { path, regions, needed_domain: "cpu_cache", has_served, remedy })
    }

    fn dimms(&self) -> impl Iterator<Item = &Dimm> {
        self.regions.iter().flat_map(|region| &region.dimms)
    }

    fn volatile(&self) -> ExitError {
        let (at, remedy) = (self.path.display(), self.remedy);
        ExitError::usage(format!("{at} is in volatile memory, which a power loss erases: {remedy}"))
    }

    /// Checks that the writes to this device survive the next loss of power.
    fn check_durability(&self, accepts_domain: bool) -> Result<(), ExitError> {
        let (at, needed, remedy) = (self.path.display(), self.needed_domain, self.remedy);
        // ACPI states one domain for the platform, which Linux also shows for its volatile regions.
        if self.regions.iter().any(|region| region.is_volatile) {
            return Err(self.volatile());
        }
        if let Some(Dimm { id, .. }) = self.dimms().find(|dimm| !dimm.is_armed) {
            return Err(ExitError::usage(format!(
                "{at} is on the DIMM {id}, which reports `not_armed`, so a power loss erases it: repair its energy \
                 source and reboot; otherwise {remedy}"
            )));
        }
        let is_covered = |domain: &str| domain.split(' ').any(|part| part == needed || part == "cpu_cache");
        let uncovered = self.regions.iter().find(|region| !region.domain.as_deref().is_some_and(is_covered));
        let Some(region) = uncovered.filter(|_| !accepts_domain) else { return Ok(()) };
        let found = match &region.domain {
            Some(domain) => format!("the persistence domain `{domain}`"),
            None => "no persistence domain".to_owned(),
        };
        Err(ExitError::usage(format!(
            "{at} has {found} and needs `{needed}`, so a power loss could take acknowledged writes: add \
             --accept-persistence-domain if the platform saves them nevertheless; otherwise {remedy}"
        )))
    }
}

impl PersistenceFlags {
    /// Checks the journal in `data`, which this process has locked, and the DAX device for one-sided accepts, by the tree
    /// at `sysfs` and the directory `proc` beside it. Call it before the DAX device is mapped, and before the start is
    /// stored in the directory's history.
    ///
    /// # Errors
    /// A risk that no flag accepts, or the evidence cannot be read or stored.
    pub fn check(
        self,
        sysfs: &Path,
        data: &Path,
        media: StorageKind,
        dax: Option<&Path>,
    ) -> Result<(), ExitError> {
        let journal = directory::journal(data);
        let mut devices = Vec::new();
        if media == StorageKind::Nvm {
            devices.push(MappedDevice::journal(sysfs, &journal, data)?);
        }
        let mut dax_place = None;
        if let Some(path) = dax {
            let entry = dax_entry(sysfs, path).map_err(ExitError::of_runtime)?;
            let device = MappedDevice::dax(&entry, path, data)?;
            // The DAX devices of CXL's RAM and of soft-reserved memory have no region (`drivers/dax/cxl.c`, `hmem/`).
            let region = device.regions.first().ok_or_else(|| device.volatile())?;
            dax_place = Some((path, entry, region.directory.clone()));
            devices.push(device);
        }
        if devices.is_empty() {
            return Ok(());
        }
        // The failures are stored before any refusal, because the reboot that repairs its cause also clears them.
        let mut shutdowns = ShutdownRecord::read(data)?;
        shutdowns.observe(&devices, sysfs)?;
        for device in &devices {
            device.check_durability(self.accept_persistence_domain)?;
        }
        if let Some((path, entry, region)) = dax_place {
            badblocks::check(path, &entry, &region)?;
        }
        shutdowns.accept(&devices, self.accept_unsafe_shutdowns)
    }
}
