//! Checks what Linux reports about the persistent memory of a node, before the node reads or writes it.
//!
//! - The *persistence domain* of a region states what the platform saves when its power fails. The journal needs the
//!   memory controller. One-sided writes may stay in the CPU's cache, so they need that too.
//! - A DIMM counts the *unsafe shutdowns* at which this saving has failed, after which acknowledged writes may be missing
//!   without a trace (`libpmem2_unsafe_shutdown(7)`). [`FILE`] stores the counts of the last start under the ids of their
//!   DIMMs, so that a directory on other DIMMs begins anew. Backups and restores leave it out.
//!
//! Emulated memory and some firmware report neither, and are used without the check.

use crate::directory::{self, StorageKind};
use crate::exit_error::ExitError;
use crate::identity::{IdentityFormat, UnusableIdentity, with_checksum};
use seedfast_runtime_real::device::sysfs_entry;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::warn;

/// The name of the file with the counts. After its title and version, it has a line `dimm ID: COUNT` for each DIMM.
pub const FILE: &str = "unsafe-shutdowns";
/// The mount point of sysfs.
pub const SYSFS: &str = "/sys";

const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast unsafe shutdowns", owner: "this program", newest: 1 };
/// The directories in which the drivers for ACPI, POWER and CXL describe a DIMM.
const DRIVERS: [&str; 3] = ["nfit", "papr", "cxl"];

/// The number of unsafe shutdowns for the id of each DIMM.
type ShutdownCounts = BTreeMap<String, u64>;

// A doc comment here could replace the description of the command.
#[derive(clap::Args, Clone, Copy, Default)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct PersistenceFlags {
    /// Start although the persistent memory now counts N unsafe shutdowns, which may have lost acknowledged writes
    #[arg(long, value_name = "N")]
    pub accept_unsafe_shutdowns: Option<u64>,
    /// Start although the persistence domain does not cover all writes, as for one-sided accepts with DDIO turned off
    #[arg(long)]
    pub accept_persistence_domain: bool,
}

impl PersistenceFlags {
    /// Checks the journal in `data`, which this process has locked, and the DAX device for one-sided accepts, by the tree
    /// at `sysfs`. Stores the counts if the node may start.
    ///
    /// # Errors
    /// A risk that no flag accepts, or the counts cannot be read or stored.
    pub fn check(
        self,
        sysfs: &Path,
        data: &Path,
        media: StorageKind,
        dax: Option<&Path>,
    ) -> Result<(), ExitError> {
        let journal = (media == StorageKind::Nvm).then(|| directory::journal(data));
        let devices = [(journal.as_deref(), "memory_controller"), (dax, "cpu_cache")];
        let mut counts = ShutdownCounts::new();
        for (path, needed) in devices {
            // Opening a missing device reports that.
            let Some((path, found)) = path.and_then(|path| Some((path, fs::metadata(path).ok()?))) else {
                continue;
            };
            for region in regions_of(&sysfs.join(sysfs_entry(&found))) {
                self.check_domain(path, &region, needed)?;
                counts.extend(counts_of(&region));
            }
        }
        if counts.is_empty() { Ok(()) } else { self.check_counts(data, counts) }
    }

    fn check_domain(self, path: &Path, region: &Path, needed: &str) -> Result<(), ExitError> {
        let at = path.display();
        let Some(domain) = attribute(&region.join("persistence_domain")) else {
            warn!("Linux reports no persistence domain for {at}: check that the platform saves its writes");
            return Ok(());
        };
        let is_covered = domain.split_whitespace().any(|part| part == needed || part == "cpu_cache");
        if is_covered || self.accept_persistence_domain {
            return Ok(());
        }
        let domain = if domain.is_empty() { "none" } else { &domain };
        Err(ExitError::usage(format!(
            "{at} has the persistence domain `{domain}` and needs `{needed}`, so a power loss could take acknowledged \
             writes: use other memory, or add --accept-persistence-domain if the platform saves them otherwise"
        )))
    }

    fn check_counts(self, data: &Path, counts: ShutdownCounts) -> Result<(), ExitError> {
        let path = data.join(FILE);
        let at = path.display();
        let stored = match fs::read(&path) {
            Ok(bytes) => decode(&bytes),
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(ShutdownCounts::new()),
            Err(why) => return Err(ExitError::unreadable(&path, &why)),
        };
        let suspicion = match &stored {
            Ok(stored) => counts.iter().find_map(|(dimm, now)| {
                let before = stored.get(dimm).filter(|before| *before != now)?;
                Some(format!(
                    "the count of unsafe shutdowns of the DIMM {dimm} has changed from {before} to {now}"
                ))
            }),
            Err(why @ UnusableIdentity::Newer(..)) => return Err(ExitError::usage(format!("{at} {why}"))),
            Err(_) => Some(format!("its file `{FILE}` is damaged")),
        };
        if let Some(why) = &suspicion {
            // The flag names the total, so that it accepts no later shutdown if it stays on the command line.
            let total = counts.values().fold(0, |sum: u64, count| sum.wrapping_add(*count));
            if self.accept_unsafe_shutdowns != Some(total) {
                let flag = format!("--accept-unsafe-shutdowns {total}");
                return Err(ExitError::usage(format!(
                    "{} may have lost acknowledged writes, because {why}: replace this node if you can, or add {flag}",
                    data.display()
                )));
            }
            warn!("acknowledged writes may be lost, because {why}");
        }
        // The counts of absent DIMMs stay: a start with a wrong device must not hide a change on the right one.
        let mut all = stored.clone().unwrap_or_default();
        all.extend(counts);
        if stored.is_ok_and(|stored| stored == all) {
            return Ok(());
        }
        directory::replace_file(data, FILE, &encode(&all))
            .map_err(|why| ExitError::halted(format!("{at} cannot be written ({why}): check the disk")))
    }
}

fn encode(counts: &ShutdownCounts) -> String {
    let lines: String = counts.iter().map(|(dimm, count)| format!("dimm {dimm}: {count}\n")).collect();
    with_checksum(format!("{}\nformat: {}\n{lines}", FORMAT.title, FORMAT.newest))
}

fn decode(bytes: &[u8]) -> Result<ShutdownCounts, UnusableIdentity> {
    let entry = |line: &str| {
        let (dimm, count) = line.strip_prefix("dimm ")?.rsplit_once(": ")?;
        Some((dimm.to_owned(), count.parse().ok()?))
    };
    // Collecting would sort, and users' sorts of such pairs would link to the unoptimised code of this crate.
    let mut counts = ShutdownCounts::new();
    for line in FORMAT.verify(bytes)?.lines().skip(2) {
        let (dimm, count) = entry(line).ok_or(UnusableIdentity::Unknown)?;
        counts.insert(dimm, count);
    }
    Ok(counts)
}

fn attribute(path: &Path) -> Option<String> {
    Some(fs::read_to_string(path).ok()?.trim().to_owned())
}

/// Returns the regions of persistent memory that hold a device. Its directory lies within that of its region, as in
/// `ndbus0/region0/namespace0.0/block/pmem0`, unless the device mapper has composed it of others.
fn regions_of(device: &Path) -> Vec<PathBuf> {
    let Ok(device) = fs::canonicalize(device) else { return Vec::new() };
    let is_bus =
        |path: &Path| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"ndbus"));
    if let Some(region) = device.ancestors().find(|path| path.parent().is_some_and(is_bus)) {
        return vec![region.to_owned()];
    }
    let parts = fs::read_dir(device.join("slaves")).into_iter().flatten().flatten();
    parts.flat_map(|part| regions_of(&part.path())).collect()
}

/// Returns the counts of those DIMMs of a region that have one.
fn counts_of(region: &Path) -> Vec<(String, u64)> {
    // Each mapping is `nmem0,OFFSET,LENGTH,POSITION`.
    let mappings =
        (0..).map_while(|index| Some((index, attribute(&region.join(format!("mapping{index}")))?)));
    let count = |(index, mapping): (u32, String)| {
        let dimm = region.with_file_name(mapping.split(',').next()?);
        DRIVERS.iter().map(|driver| dimm.join(driver)).find_map(|driver| {
            let count = attribute(&driver.join("dirty_shutdown"))?.parse().ok()?;
            // The driver for POWER has no id. The name `nmem0` can change at a boot, but the region's cookie cannot.
            let by_region = || Some(format!("{}/{index}", attribute(&region.join("set_cookie"))?));
            Some((attribute(&driver.join("id")).or_else(by_region)?, count))
        })
    };
    mappings.filter_map(count).collect()
}
