//! Unsafe shutdowns, by the counts and by the flags of DIMMs.

use crate::machine::{NO_FLAGS, NvmMachine, assert_refused, link};
use seedfast_node::history;
use seedfast_node::lineage::IdentityRecord;
use seedfast_node::persistence::{FILE, PersistenceFlags};
use std::fs;

#[test]
fn a_changed_count_refuses_every_start_until_the_flag_names_the_total() {
    let machine = NvmMachine::new();
    assert_eq!([machine.start(None), machine.start(None)], [Ok(()), Ok(())]);
    machine.set("nmem0/nfit/dirty_shutdown", "4");
    for flag in [None, None, Some(4)] {
        assert_refused(machine.start(flag), &["1837-00000000", "from 0 to 4", "--accept-unsafe-shutdowns 5"]);
    }
    assert_eq!([machine.start(Some(5)), machine.start(None)], [Ok(()), Ok(())]);
    machine.set("nmem1/nfit/dirty_shutdown", "2");
    assert_refused(machine.start(Some(5)), &["from 1 to 2", "--accept-unsafe-shutdowns 6"]);
}

#[test]
fn the_stored_file_of_version_1_is_read_and_written() {
    let stored = include_str!("unsafe-shutdowns-1");
    let machine = NvmMachine::new();
    assert_eq!(machine.start(None), Ok(()));
    assert_eq!(fs::read_to_string(machine.data().join(FILE)).unwrap(), stored);

    fs::write(machine.data().join(FILE), stored.replace("format: 1", "format: 3")).unwrap();
    assert_refused(machine.start(Some(1)), &["start a newer program"]);
    for damaged in [&stored.replace(": 0\n", ": 7\n"), ""] {
        fs::write(machine.data().join(FILE), damaged).unwrap();
        assert_refused(machine.start(None), &["is damaged", "--accept-unsafe-shutdowns 1"]);
        assert_eq!([machine.start(Some(1)), machine.start(None)], [Ok(()), Ok(())]);
    }
}

#[test]
fn a_directory_on_other_dimms_begins_anew_and_keeps_the_former_counts() {
    let machine = NvmMachine::new();
    assert_eq!(machine.start(None), Ok(()));
    machine.set("nmem0/nfit/dirty_shutdown", "9");
    machine.attach_journal(&machine.bus("region1/namespace1.0/block/pmem1"));
    assert_eq!(machine.start(None), Ok(()));
    machine.attach_journal(&machine.bus("region0/namespace0.0/block/pmem0"));
    assert_refused(machine.start(None), &["from 0 to 9"]);
}

#[test]
fn counts_are_found_on_power_on_cxl_and_below_the_device_mapper() {
    for driver in ["papr", "cxl"] {
        let machine = NvmMachine::new();
        fs::rename(machine.bus("nmem0/nfit"), machine.bus("nmem0").join(driver)).unwrap();
        if driver == "papr" {
            fs::remove_file(machine.bus("nmem0/papr/id")).unwrap();
            machine.set("region0/set_cookie", "0x5eed");
        }
        let mapped = machine.device("virtual/block/dm-0");
        link(&mapped.join("slaves/pmem0"), &machine.bus("region0/namespace0.0/block/pmem0"));
        machine.attach_journal(&mapped);
        assert_eq!(machine.start(None), Ok(()));
        machine.set(&format!("nmem0/{driver}/dirty_shutdown"), "1");
        assert_refused(machine.start(None), &["from 0 to 1"]);
    }
}

#[test]
fn the_dimms_of_a_dax_device_are_checked_too() {
    let machine = NvmMachine::new();
    assert_eq!(machine.one_sided(NO_FLAGS), Ok(()));
    machine.mark_dax();
    machine.set("nmem2/nfit/dirty_shutdown", "3");
    assert_refused(machine.one_sided(NO_FLAGS), &["from 2 to 3"]);
    assert_eq!(machine.one_sided(PersistenceFlags { accept_unsafe_shutdowns: Some(3), ..NO_FLAGS }), Ok(()));
    machine.set("nmem2/nfit/flags", "save_fail ");
    assert_refused(machine.one_sided(NO_FLAGS), &["`save_fail`", "--accept-unsafe-shutdowns 4"]);
}

#[test]
fn each_failure_in_the_flags_is_an_unsafe_shutdown() {
    for flag in ["save_fail", "restore_fail", "flush_fail", "map_fail"] {
        let machine = NvmMachine::without_counts();
        assert_eq!(machine.start(None), Ok(()));
        machine.set("nmem1/nfit/flags", &format!("{flag} smart_notify "));
        for accepted in [None, None, Some(0)] {
            let parts = ["1837-00000001", &format!("`{flag}`"), "--accept-unsafe-shutdowns 1"];
            assert_refused(machine.start(accepted), &parts);
        }
        // The flag stays for the whole boot.
        assert_eq!([machine.start(Some(1)), machine.start(None)], [Ok(()), Ok(())]);
    }
}

#[test]
fn flags_about_health_or_of_other_dimms_refuse_nothing_and_need_no_file() {
    let machine = NvmMachine::without_counts();
    machine.set("nmem0/nfit/flags", "smart_event smart_notify ");
    machine.set("nmem2/nfit/flags", "save_fail not_armed ");
    assert_eq!(machine.start(None), Ok(()));
    assert!(!machine.data().join(FILE).exists());
}

#[test]
fn the_flags_of_power_are_read_too() {
    let machine = NvmMachine::without_counts();
    fs::remove_dir_all(machine.bus("nmem0/nfit")).unwrap();
    machine.set("region0/set_cookie", "0x5eed");
    machine.set("nmem0/papr/flags", "encrypted ");
    assert_eq!(machine.start(None), Ok(()));
    machine.set("nmem0/papr/flags", "flush_fail encrypted ");
    assert_refused(machine.start(None), &["DIMM 0x5eed/0", "`flush_fail`"]);
}

#[test]
fn the_same_flag_at_a_later_boot_is_another_unsafe_shutdown() {
    let machine = NvmMachine::without_counts();
    machine.set("nmem0/nfit/flags", "flush_fail ");
    assert_eq!(machine.start(Some(1)), Ok(()));
    machine.boot(2);
    assert_refused(machine.start(Some(1)), &["--accept-unsafe-shutdowns 2"]);
    assert_eq!(machine.start(Some(2)), Ok(()));

    machine.boot(3);
    machine.set("nmem0/nfit/flags", "");
    assert_eq!(machine.start(None), Ok(()));
    machine.boot(4);
    machine.set("nmem0/nfit/flags", "flush_fail ");
    assert_refused(machine.start(Some(2)), &["--accept-unsafe-shutdowns 3"]);
}

#[test]
fn neither_a_reboot_nor_a_move_hides_a_failure_that_was_not_accepted() {
    let machine = NvmMachine::without_counts();
    machine.set("nmem0/nfit/flags", "save_fail restore_fail not_armed ");
    assert_refused(machine.start(None), &["`not_armed`"]);
    machine.boot(2);
    machine.set("nmem0/nfit/flags", "");
    assert_refused(machine.start(None), &["`save_fail,restore_fail`", "--accept-unsafe-shutdowns 1"]);
    machine.attach_journal(&machine.device("pci0000:00/0000:00:04.0/nvme/nvme0/nvme0n1"));
    assert_refused(machine.start(None), &["--accept-unsafe-shutdowns 1"]);
    assert_eq!([machine.start(Some(1)), machine.start(None)], [Ok(()), Ok(())]);
}

#[test]
fn a_failure_from_before_the_first_use_loses_nothing() {
    let machine = NvmMachine::without_counts();
    machine.set("nmem0/nfit/flags", "flush_fail ");
    machine.set("nmem2/nfit/flags", "flush_fail ");
    let mut record = IdentityRecord::default();
    history::create(&machine.data(), &record).unwrap();
    assert_eq!([machine.start(None), machine.one_sided(NO_FLAGS)], [Ok(()), Ok(())]);

    record.lineage.is_formed = true;
    record.history.begin_start(1, 0, None);
    history::create(&machine.data(), &record).unwrap();
    machine.mark_dax();
    assert_eq!([machine.start(None), machine.one_sided(NO_FLAGS)], [Ok(()), Ok(())]);
    machine.boot(2);
    assert_refused(machine.start(None), &["`flush_fail`"]);
}

#[test]
fn the_stored_file_of_version_2_is_read_and_written() {
    let stored = include_str!("unsafe-shutdowns-2");
    let machine = NvmMachine::new();
    fs::write(machine.data().join(FILE), include_str!("unsafe-shutdowns-1")).unwrap();
    machine.set("nmem0/nfit/flags", "flush_fail ");
    assert_eq!(machine.start(Some(2)), Ok(()));
    machine.boot(2);
    machine.set("nmem0/nfit/flags", "");
    machine.set("nmem1/nfit/flags", "save_fail restore_fail ");
    for _ in 0..2 {
        assert_refused(machine.start(Some(2)), &["1837-00000001", "--accept-unsafe-shutdowns 3"]);
        assert_eq!(fs::read_to_string(machine.data().join(FILE)).unwrap(), stored);
    }

    fs::write(machine.data().join(FILE), stored.replace("pending", "accepted")).unwrap();
    for _ in 0..2 {
        assert_refused(machine.start(None), &["is damaged"]);
    }
}

#[test]
fn evidence_that_cannot_be_read_refuses_the_start() {
    for name in ["nmem0/nfit/flags", "nmem0/nfit/dirty_shutdown", "region0/mapping1", "region0/devtype"] {
        let machine = NvmMachine::new();
        machine.deny(name);
        assert_refused(machine.start(None), &[name, "cannot be read"]);
    }
    let machine = NvmMachine::new();
    assert_eq!(machine.start(None), Ok(()));
    machine.set("nmem0/nfit/dirty_shutdown", "many");
    assert_refused(machine.start(None), &["dirty_shutdown has the line \"many\""]);
    machine.set("nmem0/nfit/dirty_shutdown", "-1");
    assert_refused(machine.start(None), &["from 0 to 4294967295"]);
}
