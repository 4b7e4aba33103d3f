//! The contents of the files that describe a node. Sources: `proc(5)`, `hosts(5)`, `tzfile(5)`.

use crate::kernel::base::CLOCK_TICK;
use crate::kernel::files::FileCall;
use crate::kernel::files::inodes::{Mount, SECOND};
use crate::kernel::files::names::ROOT;
use crate::kernel::machine::{MEMORY, RESIDENT};
use crate::kernel::network::node_address;
use crate::platform::PAGE;
use seedfast_boundary::random::Random;

const PROCESSORS: u64 = 2;
/// `ps` finds the name of a terminal through this table.
pub(super) const TERMINAL_DRIVERS: &str = "\
/dev/tty             /dev/tty        5       0 system:/dev/tty
/dev/ptmx            /dev/ptmx       5       2 system
pty_slave            /dev/pts      136 0-1048575 pty:slave
pty_master           /dev/ptm      128 0-1048575 pty:master
";

pub(super) fn host_name(call: &mut FileCall<'_>) -> String {
    format!("{}\n", call.cluster.own_name(call.node.setup.node))
}

pub(super) fn hosts(call: &mut FileCall<'_>) -> String {
    let nodes = call.cluster.names.iter().zip(0..).map(|(name, node)| match name.rsplit_once('-') {
        // An executable resolves the name of a program here.
        Some((program, _)) if call.caller.process.space.has_own_runtime() => {
            format!("{} {name} {program}\n", node_address(node))
        }
        _ => format!("{} {name}\n", node_address(node)),
    });
    let node = call.node.setup.node;
    let further = call.cluster.further_names.get(usize::from(node));
    let extra = further.map_or("", |names| &names.extra_lines);
    // As in Docker, aliases are only in DNS.
    let own =
        further.and_then(|names| names.own.as_ref()).map(|own| format!("{} {own}\n", node_address(node)));
    format!("127.0.0.1 localhost\n{extra}{}", String::from_iter(own.into_iter().chain(nodes)))
}

/// Returns UTC in version 2 of the format, which has the header and the data twice: one type of time, and its name.
pub(super) fn time_zone(_: &mut FileCall<'_>) -> String {
    let header = format!("TZif2{}\0\0\0\x01\0\0\0\x04", "\0".repeat(15 + 4 * 4));
    format!("{header}\0\0\0\0\0\0UTC\0").repeat(2) + "\nUTC0\n"
}

/// Returns the certificates of the test behind one whose key was discarded, because libraries reject an empty store.
pub(super) fn root_certificates(call: &mut FileCall<'_>) -> String {
    [include_str!("root.pem"), &call.cluster.files.root_certificates].concat()
}

pub(super) fn uuid(random: &mut Random) -> String {
    let [a, b, c, d, e] = [32, 16, 12, 12, 48].map(|bits| random.next() >> (64 - bits));
    format!("{a:08x}-{b:04x}-4{c:03x}-8{d:03x}-{e:012x}\n")
}

pub(super) fn machine_id(call: &mut FileCall<'_>) -> String {
    uuid(&mut Random::from_seed(call.files.salt)).replace('-', "")
}

pub(super) fn boot_id(call: &mut FileCall<'_>) -> String {
    uuid(&mut Random::from_seed(!call.files.salt ^ call.files.remains.power_losses))
}

pub(super) fn processors(_: &mut FileCall<'_>) -> String {
    let describe = |number| {
        format!(
            "processor\t: {number}\nvendor_id\t: GenuineIntel\nmodel name\t: Simulated processor\ncpu MHz\t\t: 1000.000\n\
             physical id\t: 0\nsiblings\t: {PROCESSORS}\ncore id\t\t: {number}\ncpu cores\t: {PROCESSORS}\n\
             flags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 lm\n\n"
        )
    };
    (0..PROCESSORS).map(describe).collect()
}

pub(super) fn memory(_: &mut FileCall<'_>) -> String {
    let free = MEMORY - RESIDENT;
    let used = [
        ("MemTotal", MEMORY),
        ("MemFree", free),
        ("MemAvailable", free),
        ("Active", RESIDENT),
        ("CommitLimit", MEMORY / 2),
        ("Committed_AS", RESIDENT),
    ];
    let unused = "Buffers Cached SwapCached Inactive SwapTotal SwapFree Dirty Writeback Mapped Shmem Slab \
                  SReclaimable VmallocTotal VmallocUsed VmallocChunk";
    let amounts = used.into_iter().chain(unused.split(' ').map(|name| (name, 0)));
    amounts.map(|(name, bytes)| format!("{:<16}{:>8} kB\n", format!("{name}:"), bytes >> 10)).collect()
}

/// Returns `/proc/vmstat`. Pages are never faulted in or swapped.
pub(super) fn paging(_: &mut FileCall<'_>) -> String {
    let counters = ["pgpgin", "pgpgout", "pswpin", "pswpout", "pgfault", "pgmajfault", "oom_kill"];
    format!("nr_free_pages {}\n{} 0\n", (MEMORY - RESIDENT) / PAGE as u64, counters.join(" 0\n"))
}

pub(super) fn load(call: &mut FileCall<'_>) -> String {
    let [running, all] = ["R", "RSDTZ"].map(|states| call.tasks().count(states));
    format!("0.00 0.00 0.00 {running}/{all} {}\n", call.node.processes.next_id() - 1)
}

/// Returns `/proc/stat`. Computation takes no simulated time, so the processors were always idle.
pub(super) fn activity(call: &mut FileCall<'_>) -> String {
    let (idle, booted) =
        (call.caller.now() / CLOCK_TICK, i128::from(call.caller.clock().wall_offset) / SECOND);
    let each: String =
        (0..PROCESSORS).map(|number| format!("cpu{number} 0 0 0 {idle} 0 0 0 0 0 0\n")).collect();
    let all = format!("cpu  0 0 0 {} 0 0 0 0 0 0\n", idle * PROCESSORS);
    let created = call.node.processes.next_id() - call.node.processes.first_id() + 1;
    let [running, blocked] = ["R", "D"].map(|state| call.tasks().count(state));
    format!(
        "{all}{each}intr 0\nctxt 0\nbtime {booted}\nprocesses {created}\nprocs_running {running}\nprocs_blocked {blocked}\nsoftirq 0\n"
    )
}

pub(super) fn uptime(call: &mut FileCall<'_>) -> String {
    let [up, idle] = [1, PROCESSORS].map(|factor| factor * call.caller.now() / CLOCK_TICK);
    format!("{}.{:02} {}.{:02}\n", up / 100, up % 100, idle / 100, idle % 100)
}

/// A line of `mounts` and of `mountinfo`.
struct ListedMount {
    id: u64,
    parent: u64,
    device: u64,
    source: String,
    subpath: String,
    path: String,
    kind: &'static str,
    access: &'static str,
}

fn escaped(path: &str) -> String {
    path.replace('\\', "\\134").replace(' ', "\\040").replace('\t', "\\011").replace('\n', "\\012")
}

fn mount_table(call: &FileCall<'_>) -> Vec<ListedMount> {
    let files = &*call.files;
    let disk = match call.cluster.files.file_system.magic() {
        libc::XFS_SUPER_MAGIC => "xfs",
        libc::BTRFS_SUPER_MAGIC => "btrfs",
        _ => "ext4",
    };
    let access = |inode| if files.check_writable_mount(inode).is_ok() { "rw" } else { "ro" };
    let of_kernel = [
        (Mount::Disk, "/dev/sda1", "/", disk),
        (Mount::Memory, "tmpfs", "/dev", "tmpfs"),
        (Mount::Terminals, "devpts", "/dev/pts", "devpts"),
        (Mount::Proc, "proc", "/proc", "proc"),
        (Mount::Sys, "sysfs", "/sys", "sysfs"),
    ];
    let of_kernel = of_kernel.map(|(mount, source, path, kind)| ListedMount {
        id: mount as u64,
        parent: Mount::Disk as u64,
        device: mount as u64,
        source: source.into(),
        subpath: String::new(),
        path: path.into(),
        kind,
        access: if mount == Mount::Disk { access(ROOT) } else { "rw" },
    });
    let of_node = files.machine.mounts.points.iter().filter_map(|point| {
        let is_in_memory = files.inode(point.root).mount == Mount::Memory;
        Some(ListedMount {
            id: point.id,
            parent: files.mount_id(files.parent(point.root)),
            device: point.device,
            source: if is_in_memory { "tmpfs".into() } else { format!("/dev/volume{:x}", point.device) },
            subpath: escaped(&point.subpath.to_string_lossy()),
            path: escaped(&files.names.path_of(point.root)?),
            kind: if is_in_memory { "tmpfs" } else { disk },
            access: access(point.root),
        })
    });
    of_kernel.into_iter().chain(of_node).collect()
}

pub(super) fn mounts(call: &mut FileCall<'_>) -> String {
    let line = |ListedMount { source, path, kind, access, .. }| {
        format!("{source} {path} {kind} {access},relatime 0 0\n")
    };
    mount_table(call).into_iter().map(line).collect()
}

pub(super) fn mount_details(call: &mut FileCall<'_>) -> String {
    let line = |ListedMount { id, parent, device, source, subpath, path, kind, access }| {
        let device = format!("{}:{}", libc::major(device), libc::minor(device));
        format!("{id} {parent} {device} /{subpath} {path} {access},relatime - {kind} {source} rw\n")
    };
    mount_table(call).into_iter().map(line).collect()
}
