//! Reads the regions and the DIMMs of Linux's subsystem for persistent memory, libnvdimm.
//!
//! Linux hides an attribute that has no value (`region_visible` in `drivers/nvdimm/region_devs.c`). So a missing file is an
//! answer, while one that cannot be read or parsed is an error.

use crate::exit_error::ExitError;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The directories in which the drivers for ACPI, POWER and CXL describe a DIMM.
const DRIVERS: [&str; 3] = ["nfit", "papr", "cxl"];
/// The flags by which firmware reports that a DIMM's contents have not come through the last shutdown whole: the platform
/// has not flushed its writes, the DIMM has not saved or restored them, or a part of the DIMM is not mapped
/// (`Documentation/ABI/testing/sysfs-bus-nfit`). `smart_event` and `smart_notify` concern only its health.
const FAILURES: [&str; 4] = ["save_fail", "restore_fail", "flush_fail", "map_fail"];

/// A range of physical addresses, which is interleaved over DIMMs.
pub(super) struct NvmRegion {
    pub(super) directory: PathBuf,
    /// Whether firmware describes it as ordinary memory, such as a RAM disk.
    pub(super) is_volatile: bool,
    /// The persistence domain.
    pub(super) domain: Option<String>,
    /// It is empty for emulated memory.
    pub(super) dimms: Vec<Dimm>,
}

/// The state of one module of persistent memory.
pub(super) struct Dimm {
    /// A name that stays across boots.
    pub(super) id: String,
    /// The number of unsafe shutdowns, which only some makes count.
    pub(super) unsafe_shutdowns: Option<u64>,
    /// Its flags among [`FAILURES`], separated by commas.
    pub(super) failures: Option<String>,
    /// Whether it is able to save its contents at the next loss of power.
    pub(super) is_armed: bool,
}

/// Returns the contents of a file, or `None` if Linux hides it.
pub(super) fn read(path: &Path) -> Result<Option<String>, ExitError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(why) => Err(ExitError::unreadable(path, &why)),
    }
}

/// Returns the value of an attribute, or `None` if it is hidden or empty.
fn attribute(path: &Path) -> Result<Option<String>, ExitError> {
    Ok(read(path)?.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty()))
}

/// Creates the error for a file of sysfs that has this unexpected line.
pub(super) fn malformed(path: &Path, line: &str) -> ExitError {
    ExitError::usage(format!(
        "{} has the line {line:?}, which this program cannot interpret: check the kernel's driver, or use other memory",
        path.display()
    ))
}

impl NvmRegion {
    /// Returns the regions that hold the device with this entry. Its directory lies within that of its region, as in
    /// `ndbus0/region0/namespace0.0/block/pmem0`, unless the device mapper or RAID has composed it of others.
    pub(super) fn holding(entry: &Path) -> Result<Vec<Self>, ExitError> {
        // A file system such as tmpfs has no device.
        let Ok(mut device) = fs::canonicalize(entry) else { return Ok(Vec::new()) };
        let is_bus =
            |path: &Path| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"ndbus"));
        if let Some(region) = device.ancestors().find(|path| path.parent().is_some_and(is_bus)) {
            return Ok(vec![Self::read(region)?]);
        }
        if device.join("partition").exists() {
            device.pop();
        }
        let mut regions = Vec::new();
        for part in fs::read_dir(device.join("slaves")).into_iter().flatten().flatten() {
            regions.extend(Self::holding(&part.path())?);
        }
        Ok(regions)
    }

    fn read(directory: &Path) -> Result<Self, ExitError> {
        let mut dimms = Vec::new();
        // Each mapping is `nmem0,OFFSET,LENGTH,POSITION`.
        while let Some(mapping) = attribute(&directory.join(format!("mapping{}", dimms.len())))? {
            let name = mapping.split(',').next().unwrap_or_default();
            dimms.push(Dimm::read(directory, dimms.len(), name)?);
        }
        Ok(NvmRegion {
            directory: directory.to_owned(),
            is_volatile: attribute(&directory.join("devtype"))?.is_some_and(|kind| kind == "nd_volatile"),
            domain: attribute(&directory.join("persistence_domain"))?,
            dimms,
        })
    }
}

impl Dimm {
    /// Reads the DIMM `name` of the mapping `index` of a region.
    fn read(region: &Path, index: usize, name: &str) -> Result<Self, ExitError> {
        let directory = region.with_file_name(name);
        let driver = DRIVERS.into_iter().find(|driver| directory.join(driver).exists()).unwrap_or(DRIVERS[0]);
        let driver = directory.join(driver);
        // The driver for POWER has no id. The name `nmem0` can change at a boot, but the region's cookie cannot.
        let id = match attribute(&driver.join("id"))? {
            Some(id) => id,
            None => attribute(&region.join("set_cookie"))?
                .map_or_else(|| name.to_owned(), |cookie| format!("{cookie}/{index}")),
        };
        let counter = driver.join("dirty_shutdown");
        let count = |text: String| {
            // The driver for ACPI prints its 32 bits with a sign.
            let signed = || text.parse::<i32>().map(|count| count.cast_unsigned().into());
            text.parse().or_else(|_| signed()).map_err(|_| malformed(&counter, &text))
        };
        let flags = attribute(&driver.join("flags"))?.unwrap_or_default();
        let failures: Vec<_> = flags.split_whitespace().filter(|flag| FAILURES.contains(flag)).collect();
        Ok(Dimm {
            id,
            unsafe_shutdowns: attribute(&counter)?.map(count).transpose()?,
            failures: (!failures.is_empty()).then(|| failures.join(",")),
            is_armed: !flags.split_whitespace().any(|flag| flag == "not_armed"),
        })
    }
}
