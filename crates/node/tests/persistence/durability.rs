//! Which memory counts as durable.

use crate::machine::{ACCEPT_DOMAIN, NO_FLAGS, NvmMachine, assert_refused, link, write};
use seedfast_node::persistence::FILE;
use std::fs;

#[test]
fn the_journal_needs_the_memory_controller_and_one_sided_writes_need_the_cache() {
    let machine = NvmMachine::new();
    assert_eq!([machine.nvm(NO_FLAGS), machine.one_sided(NO_FLAGS)], [Ok(()), Ok(())]);
    machine.set("region0/persistence_domain", "memory_controller");
    machine.set("region1/persistence_domain", "memory_controller");
    assert_eq!(machine.nvm(NO_FLAGS), Ok(()));
    let parts = ["`memory_controller` and needs `cpu_cache`", "--accept-persistence-domain"];
    assert_refused(machine.one_sided(NO_FLAGS), &parts);
    assert_eq!(machine.one_sided(ACCEPT_DOMAIN), Ok(()));
}

/// `region_visible` hides the attribute, for which `persistence_domain_show` would print an empty line.
#[test]
fn a_region_without_a_domain_needs_the_flag_at_every_start() {
    let machine = NvmMachine::new();
    for remove in [NvmMachine::hide, |machine: &NvmMachine, name: &str| machine.set(name, "")] {
        remove(&machine, "region0/persistence_domain");
        remove(&machine, "region1/persistence_domain");
        assert_refused(machine.nvm(NO_FLAGS), &["no persistence domain and needs `memory_controller`"]);
        assert_refused(machine.one_sided(NO_FLAGS), &["no persistence domain and needs `cpu_cache`"]);
        assert_eq!([machine.nvm(ACCEPT_DOMAIN), machine.one_sided(ACCEPT_DOMAIN)], [Ok(()), Ok(())]);
    }
}

/// `drivers/nvdimm/e820.c` creates such regions for `memmap=`, and for NVDIMMs from before ACPI 6.
#[test]
fn memory_of_the_e820_table_needs_the_flag_and_no_file() {
    let machine = NvmMachine::new();
    let region = machine.device("platform/e820_pmem/ndbus1/region2");
    write(&region.join("devtype"), "nd_pmem\n");
    machine.attach_journal(&region.join("namespace2.0/block/pmem2"));
    machine.attach_dax(&region.join("dax2.0/dax2.0"));
    assert_refused(machine.nvm(NO_FLAGS), &["no persistence domain"]);
    assert_refused(machine.one_sided(NO_FLAGS), &["no persistence domain"]);
    assert_eq!([machine.nvm(ACCEPT_DOMAIN), machine.one_sided(ACCEPT_DOMAIN)], [Ok(()), Ok(())]);
    assert!(!machine.data().join(FILE).exists());
}

#[test]
fn no_flag_makes_a_dax_device_of_ordinary_memory_durable() {
    for place in
        ["platform/ACPI0017:00/root0/decoder0.0/region0/dax_region0/dax0.0", "platform/hmem.0/dax0.0"]
    {
        let machine = NvmMachine::new();
        machine.attach_dax(&machine.device(place));
        for flags in [NO_FLAGS, ACCEPT_DOMAIN] {
            assert_refused(machine.one_sided(flags), &["volatile memory", "--one-sided without one"]);
        }
        machine.mark_dax();
        assert_refused(machine.one_sided(ACCEPT_DOMAIN), &["volatile memory", "replace this replica"]);
    }
}

/// `drivers/cxl/pmem.c` gives persistent memory a bus of its own, with the domain of the memory controller.
#[test]
fn the_persistent_memory_of_cxl_is_accepted_by_the_flag() {
    let machine = NvmMachine::new();
    let bus = machine.device("platform/ACPI0017:00/root0/nvdimm-bridge0/ndbus1");
    write(&bus.join("region2/devtype"), "nd_pmem\n");
    write(&bus.join("region2/persistence_domain"), "memory_controller\n");
    write(&bus.join("region2/mapping0"), "nmem3,0,268435456,0\n");
    write(&bus.join("nmem3/cxl/id"), "7\n");
    machine.attach_dax(&bus.join("region2/dax2.1/dax2.0"));
    assert_refused(machine.one_sided(NO_FLAGS), &["needs `cpu_cache`"]);
    assert_eq!(machine.one_sided(ACCEPT_DOMAIN), Ok(()));
}

/// `acpi_nfit_register_region` gives the platform's domain to regions of every type.
#[test]
fn a_volatile_region_is_refused_although_it_shows_a_domain() {
    let machine = NvmMachine::new();
    machine.set("region0/devtype", "nd_volatile");
    machine.set("region1/devtype", "nd_volatile");
    for flags in [NO_FLAGS, ACCEPT_DOMAIN] {
        assert_refused(machine.nvm(flags), &["volatile memory", "move the data directory"]);
        assert_refused(machine.one_sided(flags), &["volatile memory"]);
    }
    assert!(!machine.data().join(FILE).exists());
    machine.attach_journal(&machine.device("pci0000:00/0000:00:04.0/nvme/nvme0/nvme0n1"));
    assert_eq!(machine.nvm(NO_FLAGS), Ok(()));
}

#[test]
fn a_dimm_that_is_not_armed_is_refused_until_it_is() {
    let machine = NvmMachine::new();
    machine.set("nmem1/nfit/flags", "not_armed smart_event ");
    machine.set("nmem2/nfit/flags", "not_armed ");
    assert_refused(machine.nvm(ACCEPT_DOMAIN), &["1837-00000001", "`not_armed`"]);
    assert_refused(machine.one_sided(ACCEPT_DOMAIN), &["1837-00000002", "`not_armed`"]);
    machine.set("nmem1/nfit/flags", "");
    assert_eq!(machine.nvm(NO_FLAGS), Ok(()));
}

#[test]
fn every_region_below_a_partition_of_a_raid_is_checked() {
    let machine = NvmMachine::new();
    let raid = machine.device("virtual/block/md0");
    link(&raid.join("slaves/pmem0"), &machine.bus("region0/namespace0.0/block/pmem0"));
    link(&raid.join("slaves/pmem1"), &machine.bus("region1/namespace1.0/block/pmem1"));
    write(&raid.join("md0p1/partition"), "1\n");
    machine.attach_journal(&raid.join("md0p1"));
    assert_eq!(machine.nvm(NO_FLAGS), Ok(()));
    machine.hide("region1/persistence_domain");
    assert_refused(machine.nvm(NO_FLAGS), &["no persistence domain"]);
}

#[test]
fn without_sysfs_a_journal_is_an_ordinary_file_and_no_dax_device_is_trusted() {
    let machine = NvmMachine::new();
    fs::remove_dir_all(machine.data().with_file_name("sys")).unwrap();
    assert_eq!(machine.nvm(NO_FLAGS), Ok(()));
    assert_refused(machine.one_sided(ACCEPT_DOMAIN), &["is not a DAX device"]);
    assert!(!machine.data().join(FILE).exists());
}
