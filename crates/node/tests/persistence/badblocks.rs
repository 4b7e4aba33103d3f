//! Known poison in the part of a DAX device that a replica maps.

use crate::machine::{ACCEPT_DOMAIN, NvmMachine, assert_refused, write};
use seedfast_runtime_real::device::REGION_BYTES;

const REGION_ADDRESS: u64 = 0x18_8000_0000;
const REGION_SIZE: u64 = 1 << 30;
/// The metadata of the namespace precedes the device.
const OFFSET: u64 = 18 << 20;
/// The sectors of the region at which the mapped part begins and ends.
const START: u64 = OFFSET / 512;
const END: u64 = (OFFSET + REGION_BYTES) / 512;
const ADDRESSES: [&str; 3] =
    ["region1/resource", "region1/dax1.1/resource", "region1/dax1.1/dax1.0/resource"];

fn machine() -> NvmMachine {
    let machine = NvmMachine::new();
    for (name, offset) in ADDRESSES.into_iter().zip([0, OFFSET, OFFSET]) {
        machine.set(name, &format!("{:#x}", REGION_ADDRESS + offset));
    }
    machine.set("region1/size", &REGION_SIZE.to_string());
    machine.set("region1/dax1.1/dax1.0/size", &(REGION_SIZE - OFFSET).to_string());
    machine
}

/// Starts with a list of these ranges, which `badblocks_show` and sysfs cut at the end of a page.
fn start(machine: &NvmMachine, ranges: &[(u64, u64)]) -> Result<(), String> {
    let mut list: String = ranges.iter().map(|(first, count)| format!("{first} {count}\n")).collect();
    list.truncate(4095);
    write(&machine.bus("region1/badblocks"), &list);
    machine.one_sided(ACCEPT_DOMAIN)
}

#[test]
fn only_poison_that_overlaps_the_mapped_part_is_refused() {
    let machine = machine();
    assert_eq!(start(&machine, &[(0, 1), (START - 8, 8), (END, 512)]), Ok(()));
    for (range, at) in
        [((START - 7, 8), 0), ((START, 1), 0), ((START + 8, 1), 4096), ((END - 1, 512), REGION_BYTES - 512)]
    {
        let sentence = format!("has a poisoned page at byte {at}:");
        assert_refused(start(&machine, &[(0, 1), range]), &[&sentence, "replace the replica"]);
    }
}

#[test]
fn a_user_that_may_not_read_addresses_is_refused_only_if_the_sizes_leave_a_doubt() {
    let machine = machine();
    ADDRESSES.into_iter().for_each(|name| machine.deny(name));
    assert_eq!([start(&machine, &[]), start(&machine, &[(END, 1)])], [Ok(()), Ok(())]);
    for first in [0, START, END - 1] {
        let parts = ["may have a poisoned page", "let this user read", "region1/resource"];
        assert_refused(start(&machine, &[(first, 1)]), &parts);
    }
    machine.hide("region1/size");
    assert_refused(start(&machine, &[(END, 1)]), &["may have a poisoned page"]);
}

#[test]
fn a_list_that_sysfs_has_cut_before_the_mapped_part_proves_nothing() {
    let machine = machine();
    let many = |from: u64| (0..512).map(|index| (from + 32 * index, 16)).collect::<Vec<_>>();
    assert_refused(start(&machine, &many(10_000)), &["more than", "ndctl clear-errors"]);
    assert_eq!(start(&machine, &many(1_000_000)), Ok(()));
}

#[test]
fn a_list_that_cannot_be_read_or_parsed_is_refused() {
    let machine = machine();
    for line in ["12", "12 x", "-1 8", "1 2 3", "18446744073709551615 1"] {
        machine.set("region1/badblocks", line);
        assert_refused(machine.one_sided(ACCEPT_DOMAIN), &["badblocks has the line", line]);
    }
    machine.deny("region1/badblocks");
    assert_refused(machine.one_sided(ACCEPT_DOMAIN), &["badblocks cannot be read"]);
}
