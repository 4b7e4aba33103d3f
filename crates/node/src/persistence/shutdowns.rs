//! `DIR/unsafe-shutdowns`: notices shutdowns at which persistent memory may have lost writes (`libpmem2_unsafe_shutdown(7)`).
//!
//! Some DIMMs count them. The file has the counts of the last start under the ids of their DIMMs, so that a directory on
//! other DIMMs begins anew. Other DIMMs only have flags, which describe the last shutdown and stay for the whole boot. The
//! file therefore counts the boots with such a failure, and keeps a failure until the operator has accepted it.
//! Backups and restores leave the file out.
//!
//! After its title and version, the file has these lines:
//!
//! | line | since version |
//! |---|---|
//! | `dimm ID: COUNT` | 1 |
//! | `failures ID: COUNT FLAGS BOOT VERDICT`, where `BOOT` is `-` once the flags are clear, and `VERDICT` is `accepted` or `pending` | 2 |

use super::MappedDevice;
use super::sysfs::Dimm;
use crate::directory;
use crate::exit_error::ExitError;
use crate::identity::{IdentityFormat, UnusableIdentity, with_checksum};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};
use tracing::warn;

/// The name of the file with the unsafe shutdowns.
pub const FILE: &str = "unsafe-shutdowns";
const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast unsafe shutdowns", owner: "this program", newest: 2 };
/// The random id that Linux draws at each boot, from the parent of sysfs.
const BOOT_ID: &str = "proc/sys/kernel/random/boot_id";

/// The failures that one DIMM has reported in its flags.
#[derive(Clone, Default, PartialEq, Eq)]
struct FlaggedFailures {
    count: u64,
    /// The flags of the latest one.
    flags: String,
    /// The boot of the latest one, until the flags are found clear.
    boot: Option<String>,
    /// Whether one may have taken acknowledged writes, and the operator has not accepted that.
    is_pending: bool,
}

/// The contents of the file, by the ids of DIMMs.
#[derive(Clone, Default, PartialEq, Eq)]
struct DimmShutdowns {
    counts: BTreeMap<String, u64>,
    failures: BTreeMap<String, FlaggedFailures>,
}

/// The file of one directory.
pub(super) struct ShutdownRecord<'a> {
    data: &'a Path,
    /// What the file has, or `None` if it is damaged.
    stored: Option<DimmShutdowns>,
    current: DimmShutdowns,
}

impl<'a> ShutdownRecord<'a> {
    pub(super) fn read(data: &'a Path) -> Result<Self, ExitError> {
        let path = data.join(FILE);
        let decoded = match fs::read(&path) {
            Ok(bytes) => DimmShutdowns::decode(&bytes),
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(DimmShutdowns::default()),
            Err(why) => return Err(ExitError::unreadable(&path, &why)),
        };
        if let Err(why @ UnusableIdentity::Newer(..)) = decoded {
            return Err(ExitError::usage(format!("{} {why}", path.display())));
        }
        let stored = decoded.ok();
        Ok(ShutdownRecord { data, current: stored.clone().unwrap_or_default(), stored })
    }

    /// Stores the failures that the flags of the devices' DIMMs report.
    pub(super) fn observe(&mut self, devices: &[MappedDevice<'_>], sysfs: &Path) -> Result<(), ExitError> {
        for Dimm { id, failures, .. } in devices.iter().flat_map(MappedDevice::dimms) {
            let Some(flags) = failures else {
                if let Some(known) = self.current.failures.get_mut(id) {
                    known.boot = None;
                }
                continue;
            };
            let boot = Some(boot_id(sysfs)?);
            let known = self.current.failures.entry(id.clone()).or_default();
            if known.boot == boot && known.flags == *flags {
                continue;
            }
            // A replacement on the same machine finds the flags still set, and has nothing to lose.
            let is_affected =
                |device: &MappedDevice<'_>| device.has_served && device.dimms().any(|dimm| dimm.id == *id);
            let is_pending = known.is_pending || devices.iter().any(is_affected);
            let count = known.count.wrapping_add(1);
            *known = FlaggedFailures { count, flags: flags.clone(), boot, is_pending };
        }
        // Damage has to stay visible until the operator accepts it.
        if self.stored.is_some() { self.store() } else { Ok(()) }
    }

    /// Stores the present state as accepted, if no write may be lost or `accepted_total` accepts that.
    pub(super) fn accept(
        mut self,
        devices: &[MappedDevice<'_>],
        accepted_total: Option<u64>,
    ) -> Result<(), ExitError> {
        let mut counts = BTreeMap::new();
        for dimm in devices.iter().flat_map(MappedDevice::dimms) {
            counts.extend(dimm.unsafe_shutdowns.map(|count| (dimm.id.clone(), count)));
        }
        if let Some(why) = self.suspicion(&counts) {
            // The flag names the total, so that it accepts no later shutdown if it stays on the command line.
            let flagged = self.current.failures.values().map(|failures| failures.count);
            let total = counts.values().copied().chain(flagged).fold(0, u64::wrapping_add);
            if accepted_total != Some(total) {
                let flag = format!("--accept-unsafe-shutdowns {total}");
                return Err(ExitError::usage(format!(
                    "{} may have lost acknowledged writes, because {why}: replace this node if you can, or add {flag}",
                    self.data.display()
                )));
            }
            warn!("acknowledged writes may be lost, because {why}");
        }
        // The counts of absent DIMMs stay: a start with a wrong device must not hide a change on the right one.
        self.current.counts.extend(counts);
        for failures in self.current.failures.values_mut() {
            failures.is_pending = false;
        }
        self.store()
    }

    /// Returns the reason why writes may be lost, given the present counts.
    fn suspicion(&self, counts: &BTreeMap<String, u64>) -> Option<String> {
        if self.stored.is_none() {
            return Some(format!("its file `{FILE}` is damaged"));
        }
        for (dimm, now) in counts {
            if let Some(before) = self.current.counts.get(dimm).filter(|before| *before != now) {
                return Some(format!(
                    "the count of unsafe shutdowns of the DIMM {dimm} has changed from {before} to {now}"
                ));
            }
        }
        let (dimm, failures) = self.current.failures.iter().find(|(_, failures)| failures.is_pending)?;
        Some(format!("the DIMM {dimm} has reported an unsafe shutdown with `{}`", failures.flags))
    }

    fn store(&mut self) -> Result<(), ExitError> {
        if self.stored.as_ref() == Some(&self.current) {
            return Ok(());
        }
        directory::replace_file(self.data, FILE, &self.current.encode()).map_err(|why| {
            let path = self.data.join(FILE);
            ExitError::halted(format!("{} cannot be written ({why}): check the disk", path.display()))
        })?;
        self.stored = Some(self.current.clone());
        Ok(())
    }
}

fn boot_id(sysfs: &Path) -> Result<String, ExitError> {
    let path = sysfs.with_file_name(BOOT_ID);
    let id = fs::read_to_string(&path).map_err(|why| ExitError::unreadable(&path, &why))?;
    Ok(id.trim().to_owned())
}

impl DimmShutdowns {
    fn encode(&self) -> String {
        // An operator may go back to the earlier release, which must not overlook a failure.
        let version = if self.failures.is_empty() { 1 } else { 2 };
        let mut text = format!("{}\nformat: {version}\n", FORMAT.title);
        for (dimm, count) in &self.counts {
            text += &format!("dimm {dimm}: {count}\n");
        }
        for (dimm, FlaggedFailures { count, flags, boot, is_pending }) in &self.failures {
            let boot = boot.as_deref().unwrap_or("-");
            let verdict = if *is_pending { "pending" } else { "accepted" };
            text += &format!("failures {dimm}: {count} {flags} {boot} {verdict}\n");
        }
        with_checksum(text)
    }

    fn decode(bytes: &[u8]) -> Result<Self, UnusableIdentity> {
        // Collecting would sort, and users' sorts of such pairs would link to the unoptimised code of this crate.
        let mut decoded = DimmShutdowns::default();
        for line in FORMAT.verify(bytes)?.lines().skip(2) {
            decoded.add_line(line).ok_or(UnusableIdentity::Unknown)?;
        }
        Ok(decoded)
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let (kind, rest) = line.split_once(' ')?;
        let (dimm, values) = rest.rsplit_once(": ")?;
        match (kind, &values.split(' ').collect::<Vec<_>>()[..]) {
            ("dimm", [count]) => {
                self.counts.insert(dimm.to_owned(), count.parse().ok()?);
            }
            ("failures", &[count, flags, boot, verdict @ ("accepted" | "pending")]) => {
                let failures = FlaggedFailures {
                    count: count.parse().ok()?,
                    flags: flags.to_owned(),
                    boot: (boot != "-").then(|| boot.to_owned()),
                    is_pending: verdict == "pending",
                };
                self.failures.insert(dimm.to_owned(), failures);
            }
            _ => return None,
        }
        Some(())
    }
}
