//! Looks for poison in the mapped part of a DAX device, without touching it.
//!
//! When the kernel meets poison there, it sends `SIGBUS` to every process that maps the page (`mf_generic_kill_procs` in
//! `mm/memory-failure.c`). A DAX device has no list of its own. The file `badblocks` of its region has a line `FIRST COUNT`
//! for each known range, in ascending order, in sectors from the region's start (`drivers/nvdimm/badrange.c`).
//!
//! A journal needs none of this: `read` compares a file's blocks with the list of its block device, and fails before it
//! touches them (`__pmem_direct_access` in `drivers/nvdimm/pmem.c`).

use super::sysfs::{malformed, read};
use crate::exit_error::ExitError;
use seedfast_runtime_real::device::{REGION_BYTES, poisoned_dax};
use std::fs;
use std::ops::Range;
use std::path::Path;

/// The unit of the list in bytes, whatever the sector size of a namespace is.
const SECTOR: u64 = 512;
/// The length at which sysfs cuts the list, with pages of 4 KiB and of 64 KiB.
const CUT_LENGTHS: [usize; 2] = [(4 << 10) - 1, (64 << 10) - 1];

/// Checks the DAX device at `path`. `entry` and `region` are its directory in sysfs, and that of its region.
pub(super) fn check(path: &Path, entry: &Path, region: &Path) -> Result<(), ExitError> {
    let list = region.join("badblocks");
    let text = read(&list)?.unwrap_or_default();
    let is_cut = CUT_LENGTHS.contains(&text.len());
    let whole_lines = if is_cut { text.rsplit_once('\n').map_or(&*text, |(whole, _)| whole) } else { &text };
    let mut poisoned = Vec::new();
    for line in whole_lines.trim().lines() {
        poisoned.push(parse(line).ok_or_else(|| malformed(&list, line))?);
    }
    let at = path.display();
    let offset = offset_in_region(entry, region);
    // Without the offset, the device may be anywhere in the region where it fits.
    let latest_offset = || number(&region.join("size"))?.checked_sub(number(&entry.join("size"))?);
    let end = offset.or_else(latest_offset).map_or(u64::MAX, |offset| offset.saturating_add(REGION_BYTES));
    let start = offset.unwrap_or(0);
    let first = poisoned.iter().find(|range| range.start < end && start < range.end);
    match (first, offset) {
        (Some(range), Some(offset)) => {
            Err(ExitError::of_runtime(poisoned_dax(&at.to_string(), range.start.saturating_sub(offset))))
        }
        (Some(_), None) => Err(ExitError::usage(format!(
            "{at} may have a poisoned page, because {} lists some and the device's place in that region is unknown: \
             let this user read {} and {}, as the udev rule of the manual does",
            list.display(),
            entry.join("resource").display(),
            region.join("resource").display()
        ))),
        (None, _) if is_cut && poisoned.last().is_none_or(|last| last.end < end) => {
            Err(ExitError::usage(format!(
                "{at} may have a poisoned page, because its region has more than {} can list: clear those of the \
                 other namespaces with `ndctl clear-errors`, or replace the memory and this replica",
                list.display()
            )))
        }
        (None, _) => Ok(()),
    }
}

/// Returns the bytes of the region that a line names.
fn parse(line: &str) -> Option<Range<u64>> {
    let bytes = |sectors: &str| sectors.parse::<u64>().ok()?.checked_mul(SECTOR);
    let (first, count) = line.split_once(' ')?;
    let start = bytes(first)?;
    Some(start..start.checked_add(bytes(count)?)?)
}

/// Returns the distance of a device from the start of its region, which covers other namespaces and the device's own
/// metadata. By default, only root may read the physical addresses from which it follows.
fn offset_in_region(entry: &Path, region: &Path) -> Option<u64> {
    // The device's parent, such as `dax0.1`, has the same address.
    let own = number(&entry.join("resource")).or_else(|| number(&entry.join("../resource")))?;
    own.checked_sub(number(&region.join("resource"))?)
}

/// Reads a size, which is decimal, or an address, which is hexadecimal.
fn number(path: &Path) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    match text.trim().strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.trim().parse().ok(),
    }
}
