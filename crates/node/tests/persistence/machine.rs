//! A machine with persistent memory. The names and the contents of its files are those that the kernel's drivers print.

use seedfast_node::directory::{StorageKind, journal};
use seedfast_node::persistence::{DAX_MARKER, PersistenceFlags};
use seedfast_runtime_real::device::sysfs_entry;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const BUS: &str = "LNXSYSTM:00/LNXSYBUS:00/ACPI0012:00/ndbus0";
/// A character device that stands for a DAX device.
const DAX: &str = "/dev/null";

pub(crate) const NO_FLAGS: PersistenceFlags =
    PersistenceFlags { accept_unsafe_shutdowns: None, accept_persistence_domain: false };
pub(crate) const ACCEPT_DOMAIN: PersistenceFlags =
    PersistenceFlags { accept_persistence_domain: true, ..NO_FLAGS };

/// A data directory on `region0`, which has two DIMMs, and a DAX device on `region1`, which has a third.
pub(crate) struct NvmMachine(TempDir);

impl NvmMachine {
    /// Creates a machine with Intel's DIMMs, which count their unsafe shutdowns.
    pub(crate) fn new() -> Self {
        let machine = NvmMachine::without_counts();
        for dimm in 0..3 {
            machine.set(&format!("nmem{dimm}/nfit/dirty_shutdown"), &dimm.to_string());
        }
        machine
    }

    /// Creates a machine with DIMMs of another make.
    pub(crate) fn without_counts() -> Self {
        let machine = NvmMachine(tempfile::tempdir().unwrap());
        fs::create_dir(machine.data()).unwrap();
        fs::write(journal(&machine.data()), "").unwrap();
        machine.boot(1);
        for (dimm, (region, index)) in [(0, 0), (0, 1), (1, 0)].into_iter().enumerate() {
            machine
                .set(&format!("region{region}/mapping{index}"), &format!("nmem{dimm},0,1073741824,{index}"));
            machine.set(&format!("region{region}/devtype"), "nd_pmem");
            machine.set(&format!("region{region}/persistence_domain"), "cpu_cache");
            write(&machine.bus(&format!("region{region}/badblocks")), "");
            machine.set(&format!("nmem{dimm}/nfit/id"), &format!("8089-a2-1837-0000000{dimm}"));
            machine.set(&format!("nmem{dimm}/nfit/flags"), "");
        }
        machine.attach_journal(&machine.bus("region0/namespace0.0/block/pmem0/pmem0p1"));
        machine.attach_dax(&machine.bus("region1/dax1.1/dax1.0"));
        machine
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    fn sysfs(&self) -> PathBuf {
        self.0.path().join("sys")
    }

    pub(crate) fn device(&self, name: &str) -> PathBuf {
        self.sysfs().join("devices").join(name)
    }

    pub(crate) fn bus(&self, name: &str) -> PathBuf {
        self.device(BUS).join(name)
    }

    pub(crate) fn set(&self, name: &str, value: &str) {
        write(&self.bus(name), &format!("{value}\n"));
    }

    pub(crate) fn hide(&self, name: &str) {
        fs::remove_file(self.bus(name)).unwrap();
    }

    /// Makes reads of an attribute fail, also for root.
    pub(crate) fn deny(&self, name: &str) {
        self.hide(name);
        fs::create_dir(self.bus(name)).unwrap();
    }

    pub(crate) fn boot(&self, number: u8) {
        let id = format!("6f1d2c3b-0a4e-4b7d-9c58-{number:012}\n");
        write(&self.0.path().join("proc/sys/kernel/random/boot_id"), &id);
    }

    pub(crate) fn attach_journal(&self, device: &Path) {
        link(&self.sysfs().join(sysfs_entry(&fs::metadata(journal(&self.data())).unwrap())), device);
    }

    pub(crate) fn attach_dax(&self, device: &Path) {
        link(&device.join("subsystem"), &self.sysfs().join("bus/dax"));
        link(&self.sysfs().join(sysfs_entry(&fs::metadata(DAX).unwrap())), device);
    }

    /// Records that the replica has served with its DAX device.
    pub(crate) fn mark_dax(&self) {
        write(&self.data().join(DAX_MARKER), "\0");
    }

    /// Starts with the journal on persistent memory.
    pub(crate) fn nvm(&self, flags: PersistenceFlags) -> Result<(), String> {
        flags.check(&self.sysfs(), &self.data(), StorageKind::Nvm, None).map_err(|why| why.to_string())
    }

    pub(crate) fn start(&self, accept_unsafe_shutdowns: Option<u64>) -> Result<(), String> {
        self.nvm(PersistenceFlags { accept_unsafe_shutdowns, ..NO_FLAGS })
    }

    /// Starts with the journal on a disk, and with the DAX device.
    pub(crate) fn one_sided(&self, flags: PersistenceFlags) -> Result<(), String> {
        let checked = flags.check(&self.sysfs(), &self.data(), StorageKind::Disk, Some(DAX.as_ref()));
        checked.map_err(|why| why.to_string())
    }
}

pub(crate) fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

pub(crate) fn link(name: &Path, target: &Path) {
    fs::create_dir_all(target).unwrap();
    fs::create_dir_all(name.parent().unwrap()).unwrap();
    let _ = fs::remove_file(name);
    symlink(target, name).unwrap();
}

#[track_caller]
pub(crate) fn assert_refused(result: Result<(), String>, parts: &[&str]) {
    let sentence = result.expect_err("the start is refused");
    assert!(parts.iter().all(|part| sentence.contains(part)), "{sentence}");
}
