//! A replica whose `/sys` is a tree of the test, in a mount namespace of its own. `/dev/zero` stands for its DAX device.
#![cfg(target_os = "linux")]

use crate::common::{Cluster, assert_contains, command, contents, program};
use seedfast_runtime_real::device::sysfs_entry;
use seedfast_server::launcher::ChildProcess;
use seedfast_testkit::skip;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

const NAMESPACE: [&str; 3] = ["--user", "--map-root-user", "--mount"];
const ONE_SIDED: &str = "--rdma prefer --one-sided /dev/zero";
const REGION: &str = "devices/ACPI0012:00/ndbus0/region0";
const CXL_RAM: &str = "devices/platform/ACPI0017:00/root0/decoder0.0/region0/dax_region0/dax0.0";

/// A cluster of one replica, which sees the tree.
struct DaxReplica(Cluster);

impl DaxReplica {
    fn formatted(flags: &[&str]) -> Option<Self> {
        let mount =
            Command::new("unshare").args(NAMESPACE).args(["mount", "--bind", "/proc", "/sys"]).output();
        if !mount.is_ok_and(|ran| ran.status.success()) {
            skip::leave_out("`unshare` may not create a mount namespace");
            return None;
        }
        Some(DaxReplica(Cluster::formatted_with(1, flags)))
    }

    fn data(&self) -> PathBuf {
        self.0.nodes[0].data.clone().into()
    }

    /// Returns a path within the tree, whose parent exists.
    fn sysfs(&self, name: &str) -> PathBuf {
        let path = self.0.directory.0.join("sys").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    fn set(&self, name: &str, value: &str) {
        fs::write(self.sysfs(&format!("{REGION}/{name}")), format!("{value}\n")).unwrap();
    }

    /// Gives the device of `file` this place in the tree.
    fn attach(&self, file: &Path, place: &str) {
        fs::write(self.sysfs(&format!("{place}/size")), "1073741824\n").unwrap();
        let entry = self.sysfs(&sysfs_entry(&fs::metadata(file).unwrap()));
        let _ = fs::remove_file(&entry);
        symlink(format!("../../{place}"), entry).unwrap();
    }

    fn attach_dax(&self, place: &str) {
        self.attach("/dev/zero".as_ref(), place);
        symlink("/sys/bus/dax", self.sysfs(&format!("{place}/subsystem"))).unwrap();
    }

    fn serve(&mut self, flags: &str) {
        let mut unshare = Command::new("unshare");
        unshare.args(NAMESPACE).args(["sh", "-c", r#"mount --bind "$0" /sys && exec "$@""#]);
        unshare.arg(self.sysfs("")).arg(program().get_program());
        let mut serve = self.0.nodes[0].serve_command(unshare, &self.0.list);
        let log = self.0.directory.0.join("1.log");
        let _ = fs::remove_file(&log);
        let child = ChildProcess::spawn(serve.args(flags.split_whitespace()), &log);
        self.0.nodes[0].child = Some(child.unwrap());
    }

    #[track_caller]
    fn assert_refuses(&mut self, flags: &str, parts: &[&str]) {
        self.serve(flags);
        assert_eq!(self.0.exit_code(0), Some(2), "{}", self.0.log(0));
        assert_contains(&self.0.log(0), parts);
    }

    #[track_caller]
    fn assert_serves(&mut self, flags: &str, request: &[&str], reply: &str) {
        self.serve(flags);
        assert_eq!(self.0.ask(request), reply);
        assert_eq!(self.0.terminate(0), Some(0));
    }
}

#[test]
fn a_dax_device_holds_votes_only_with_a_domain_or_the_flag_and_without_poison() {
    let Some(mut replica) = DaxReplica::formatted(&[]) else { return };
    let accepting = format!("{ONE_SIDED} --accept-persistence-domain");
    replica.attach_dax(CXL_RAM);
    replica.assert_refuses(&accepting, &["volatile memory", "--one-sided without one"]);
    replica.assert_serves("--rdma prefer --one-sided", &["SET", "key", "value"], "OK");

    replica.attach_dax(&format!("{REGION}/dax0.1/dax0.0"));
    replica.assert_refuses(ONE_SIDED, &["no persistence domain", "--accept-persistence-domain"]);
    replica.set("resource", "0x240000000");
    replica.set("dax0.1/dax0.0/resource", "0x240200000");
    replica.set("badblocks", "4104 1");
    replica.assert_refuses(&accepting, &["poisoned page at byte 4096"]);
    assert!(!replica.data().join("one-sided").exists());

    replica.set("badblocks", "4095 1");
    replica.assert_serves(&accepting, &["GET", "key"], "value");
    assert!(replica.data().join("one-sided").exists());
}

#[test]
fn a_replica_that_has_trusted_volatile_memory_keeps_its_data_for_a_restore() {
    let Some(mut replica) = DaxReplica::formatted(&[]) else { return };
    replica.attach_dax(&format!("{REGION}/dax0.1/dax0.0"));
    replica.set("persistence_domain", "cpu_cache");
    replica.assert_serves(ONE_SIDED, &["SET", "key", "value"], "OK");
    replica.attach_dax(CXL_RAM);
    let before = contents(&replica.data());
    replica.assert_refuses(ONE_SIDED, &["volatile memory", "restore backups of all replicas"]);
    assert!(contents(&replica.data()) == before, "the refusal has changed the directory");

    let DaxReplica(mut cluster) = replica;
    let (data, backup) = (cluster.nodes[0].data.clone(), cluster.directory.path("1.backup"));
    command("backup {} --to {}", &[&data, &backup]).ended(0);
    cluster.erase(0);
    let restore = "restore {} --found restored --supersede --data {} --id 1 --cluster {}";
    command(restore, &[&backup, &data, &cluster.list]).ended(0);
    cluster.serve(0);
    assert_eq!(cluster.ask(&["GET", "key"]), "value");
}

#[test]
fn a_lost_flush_stops_a_journal_that_has_served_until_it_is_accepted() {
    let Some(mut replica) = DaxReplica::formatted(&["--nvm"]) else { return };
    replica.attach(&replica.data(), &format!("{REGION}/namespace0.0/block/pmem0"));
    replica.set("persistence_domain", "memory_controller");
    replica.set("mapping0", "nmem0,0,1073741824,0");
    replica.set("../nmem0/nfit/id", "802c-0f-1711-00000001");
    // A new directory has nothing to lose.
    replica.set("../nmem0/nfit/flags", "flush_fail ");
    replica.assert_serves("", &["SET", "key", "value"], "OK");
    replica.set("../nmem0/nfit/flags", "");
    replica.assert_serves("", &["GET", "key"], "value");

    replica.set("../nmem0/nfit/flags", "flush_fail ");
    replica.assert_refuses("", &["`flush_fail`", "--accept-unsafe-shutdowns 2"]);
    replica.assert_serves("--accept-unsafe-shutdowns 2", &["GET", "key"], "value");
    replica.assert_serves("", &["GET", "key"], "value");
}
