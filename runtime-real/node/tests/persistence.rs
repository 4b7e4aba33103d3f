//! The checks of persistent memory, on a tree that imitates sysfs.

use seedfast_node::directory::{StorageKind, journal};
use seedfast_node::persistence::{FILE, PersistenceFlags};
use seedfast_runtime_real::device::sysfs_entry;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const BUS: &str = "sys/devices/ACPI0012:00/ndbus0";
/// A character device that stands for a DAX device.
const DAX: &str = "/dev/null";

/// A data directory on `region0`, which has two DIMMs, and a DAX device on `region1`, which has a third.
struct NvmMachine(TempDir);

impl NvmMachine {
    fn new() -> Self {
        let machine = NvmMachine(tempfile::tempdir().unwrap());
        fs::create_dir(machine.data()).unwrap();
        fs::write(journal(&machine.data()), "").unwrap();
        for (dimm, (region, index)) in [(0, 0), (0, 1), (1, 0)].into_iter().enumerate() {
            machine
                .set(&format!("region{region}/mapping{index}"), &format!("nmem{dimm},0,1073741824,{index}"));
            machine.set(&format!("region{region}/persistence_domain"), "cpu_cache");
            machine.set(&format!("nmem{dimm}/nfit/id"), &format!("8089-a2-1837-0000000{dimm}"));
            machine.set(&format!("nmem{dimm}/nfit/dirty_shutdown"), &dimm.to_string());
        }
        machine.attach(&journal(&machine.data()), &machine.bus("region0/namespace0.0/block/pmem0/pmem0p1"));
        machine.attach(DAX.as_ref(), &machine.bus("region1/dax1.1/dax1.0"));
        machine
    }

    fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    fn bus(&self, name: &str) -> PathBuf {
        self.0.path().join(BUS).join(name)
    }

    fn set(&self, name: &str, value: &str) {
        fs::create_dir_all(self.bus(name).parent().unwrap()).unwrap();
        fs::write(self.bus(name), format!("{value}\n")).unwrap();
    }

    fn attach(&self, file: &Path, device: &Path) {
        link(&self.0.path().join("sys").join(sysfs_entry(&fs::metadata(file).unwrap())), device);
    }

    fn check(&self, flags: PersistenceFlags, media: StorageKind, dax: Option<&str>) -> Result<(), String> {
        let checked = flags.check(&self.0.path().join("sys"), &self.data(), media, dax.map(Path::new));
        checked.map_err(|why| why.to_string())
    }

    fn start(&self, accept_unsafe_shutdowns: Option<u64>) -> Result<(), String> {
        self.check(PersistenceFlags { accept_unsafe_shutdowns, ..Default::default() }, StorageKind::Nvm, None)
    }
}

fn link(name: &Path, target: &Path) {
    fs::create_dir_all(target).unwrap();
    fs::create_dir_all(name.parent().unwrap()).unwrap();
    let _ = fs::remove_file(name);
    symlink(target, name).unwrap();
}

#[track_caller]
fn assert_refused(result: Result<(), String>, parts: &[&str]) {
    let sentence = result.expect_err("the start is refused");
    assert!(parts.iter().all(|part| sentence.contains(part)), "{sentence}");
}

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

    fs::write(machine.data().join(FILE), stored.replace("format: 1", "format: 2")).unwrap();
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
    machine.attach(&journal(&machine.data()), &machine.bus("region1/namespace1.0/block/pmem1"));
    assert_eq!(machine.start(None), Ok(()));
    machine.attach(&journal(&machine.data()), &machine.bus("region0/namespace0.0/block/pmem0"));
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
        let mapped = machine.0.path().join("sys/devices/virtual/block/dm-0");
        link(&mapped.join("slaves/pmem0"), &machine.bus("region0/namespace0.0/block/pmem0"));
        machine.attach(&journal(&machine.data()), &mapped);
        assert_eq!(machine.start(None), Ok(()));
        machine.set(&format!("nmem0/{driver}/dirty_shutdown"), "1");
        assert_refused(machine.start(None), &["from 0 to 1"]);
    }
}

#[test]
fn the_journal_needs_the_memory_controller_and_one_sided_writes_need_the_cache() {
    let machine = NvmMachine::new();
    let accepting = PersistenceFlags { accept_persistence_domain: true, ..Default::default() };
    let one_sided = |flags| machine.check(flags, StorageKind::Disk, Some(DAX));
    machine.set("region0/persistence_domain", "memory_controller");
    assert_eq!(machine.start(None), Ok(()));
    machine.set("region0/persistence_domain", "");
    assert_refused(machine.start(None), &["`none` and needs `memory_controller`"]);

    assert_eq!(one_sided(PersistenceFlags::default()), Ok(()));
    machine.set("region1/persistence_domain", "memory_controller");
    assert_refused(
        one_sided(PersistenceFlags::default()),
        &["needs `cpu_cache`", "--accept-persistence-domain"],
    );
    assert_eq!(one_sided(accepting), Ok(()));
    machine.set("nmem2/nfit/dirty_shutdown", "3");
    assert_refused(one_sided(accepting), &["from 2 to 3"]);
}

#[test]
fn memory_that_reports_nothing_is_used_without_a_file() {
    let machine = NvmMachine::new();
    for name in ["region0/persistence_domain", "nmem0/nfit/dirty_shutdown", "nmem1/nfit/dirty_shutdown"] {
        fs::remove_file(machine.bus(name)).unwrap();
    }
    assert_eq!(machine.start(None), Ok(()));
    fs::remove_dir_all(machine.0.path().join("sys")).unwrap();
    assert_eq!(machine.start(None), Ok(()));
    assert!(!machine.data().join(FILE).exists());
}
