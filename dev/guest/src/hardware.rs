//! Runs the server and the conformance suite over soft-RoCE, on a block device and on persistent memory.

use crate::disk::PowerSupply;
use crate::image::GuestImage;
use crate::machine::{Guest, GuestSetup};
use crate::nbd::ServedDisk;
use crate::packages::entry;
use crate::replicas::REPLICAS;
use crate::writers::{GuestWriters, client};
use crate::{GuestResult, require};
use seedfast_server::launcher::ReplicaInfo;
use seedfast_torture::TortureResult;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

/// The address of the interface that carries RDMA.
pub(crate) const HOST: &str = "10.9.0.1";
/// The flag for the emulated persistent memory, for which Linux reports no persistence domain.
pub(crate) const EMULATED: &str = "--accept-persistence-domain";
const LIBRARIES: &str = "/usr/lib/x86_64-linux-gnu";
/// The number of writes, one after another, for which completions are counted.
const COUNTED: usize = 200;

type HardwareCheck = fn(&mut Guest) -> GuestResult<String>;

const CHECKS: [(&str, HardwareCheck); 6] = [
    ("without an RDMA device", without_a_device),
    ("RDMA and a block device", over_rdma),
    ("one-sided accepts", one_sided),
    ("a mixed cluster", mixed),
    ("persistent memory", on_persistent_memory),
    ("conformance", conformance),
];

/// Runs every check, and prints a line for each. `packages` is the directory of [`crate::install`], `directory` receives
/// the files of this run, and `suite` is the executable of the test `conformance` of `runtime-real`.
///
/// # Errors
/// The first check that fails, or why the guest cannot run.
pub fn run(packages: &Path, directory: &Path, server: &Path, suite: &Path) -> TortureResult {
    let began = Instant::now();
    let mut image = GuestImage::new(packages, server)?;
    image.program("/bin/conformance", suite)?;
    let mut guest = boot(packages, directory, image)?;
    let mut disks = Vec::new();
    for replica in REPLICAS {
        disks.push(ServedDisk::new(directory, true)?);
        disks[replica - 1].mount(&mut guest, replica)?;
    }
    println!("{:6.1} s  Linux {} has booted", began.elapsed().as_secs_f64(), guest.run("uname -r")?);
    for (name, check) in CHECKS {
        let found = check(&mut guest)?;
        println!("{:6.1} s  {name}: {found}", began.elapsed().as_secs_f64());
    }
    Ok(())
}

/// Boots a guest with persistent memory and the drivers of soft-RoCE.
pub(crate) fn boot(packages: &Path, directory: &Path, image: GuestImage) -> GuestResult<Guest> {
    // The kernel treats these parts of its memory as persistent: one for a file system, and a region for each replica.
    let kernel_arguments = "memmap=128M!512M,32M!672M,32M!736M,32M!800M";
    let setup = GuestSetup {
        packages: packages.into(),
        directory: directory.into(),
        processors: 2,
        model: "max",
        megabytes: 1024,
        kernel_arguments,
    };
    with_drivers(image)?.write(&setup.image())?;
    Guest::start(&setup, &Arc::new(PowerSupply::default()), None)
}

fn with_drivers(mut image: GuestImage) -> GuestResult<GuestImage> {
    image.modules(&["rdma_rxe", "rdma_ucm", "dummy", "nd_pmem", "nd_e820", "dax_pmem", "device_dax"])?;
    image.programs(&["ip", "rdma", "mke2fs"])?;
    // These are loaded at run time, so that `ldd` does not list them.
    let driver = entry(&Path::new(LIBRARIES).join("libibverbs"), "librxe-")?;
    for path in
        [&Path::new(LIBRARIES).join("librdmacm.so.1"), &driver, Path::new("/etc/libibverbs.d/rxe.driver")]
    {
        image.program(path, path)?;
    }
    Ok(image)
}

fn without_a_device(guest: &mut Guest) -> GuestResult<String> {
    // The shell prefers its own `ip` to the one on the path.
    guest.run(&format!("/bin/ip link set dummy0 up && /bin/ip address add {HOST}/24 dev dummy0"))?;
    REPLICAS.into_iter().try_for_each(|replica| guest.format(replica, HOST, ""))?;
    // The replica waits for a device, until its standard input ends.
    let serve = "kv serve --insecure --data /mnt/1/replica --rdma require --with-parent";
    let (status, output) = guest.shell(&format!("sleep 10 | {serve}"))?;
    require(status == 0 && output.contains("no RDMA device"), || {
        format!("`--rdma require` ends with {status}: {output}")
    })?;
    guest.run("rdma link add rxe0 type rxe netdev dummy0")?;
    Ok(output)
}

/// Waits until all replicas are connected to each other, and returns the number of connections over RDMA that each has.
fn rdma_connections(guest: &mut Guest) -> GuestResult<[u64; 3]> {
    guest.eventually("all replicas are connected", |guest| {
        let infos = REPLICAS.map(|replica| guest.info(replica));
        let are_connected = infos.iter().all(|info| info.number("peers_connected") == 2);
        Ok(are_connected.then(|| infos.map(|info| info.number("rdma_connections"))))
    })
}

fn await_only_rdma(guest: &mut Guest) -> GuestResult {
    guest.eventually("all connections use RDMA", |guest| {
        Ok((rdma_connections(guest)? == [4; 3]).then_some(()))
    })
}

/// Writes while the leader is killed and restarted with its `options`, and checks the writes.
fn survive_a_kill(guest: &mut Guest, options: impl Fn(usize) -> String) -> GuestResult<u64> {
    let mut writers = GuestWriters::after_others(guest)?;
    writers.write(guest, 30, |guest| {
        let leader = guest.eventually("a replica leads", |guest| {
            Ok(REPLICAS.into_iter().find(|replica| guest.info(*replica).number("paxos_leads") == 1))
        })?;
        guest.kill(leader).and_then(|()| guest.serve(leader, &options(leader)))
    })?;
    writers.write(guest, 30, |_| Ok(()))?;
    writers.check(guest)?;
    guest.check_equal().map(|_| writers.acknowledged)
}

fn over_rdma(guest: &mut Guest) -> GuestResult<String> {
    REPLICAS.into_iter().try_for_each(|replica| guest.serve(replica, "--rdma require"))?;
    await_only_rdma(guest)?;
    let written = survive_a_kill(guest, |_| "--rdma require".into())?;
    await_only_rdma(guest)?;
    let (idle, mut ask) = (guest.check_equal()?, client(guest));
    let leader = idle.iter().position(|info| info.number("paxos_leads") == 1).unwrap_or(0) + 1;
    let (began, before) = (Instant::now(), guest.info(leader));
    for _ in 0..COUNTED {
        guest.eventually("a write is acknowledged", |_| Ok(ask(&[b"INCR", b"counted"]).ok()))?;
    }
    let (took, after) = (began.elapsed(), guest.info(leader));
    // Followers reply to heartbeats too. An equally long pause shows how many completions that takes.
    std::thread::sleep(took);
    let later = guest.info(leader);
    let grown =
        |name, from: &ReplicaInfo, to: &ReplicaInfo| to.number(name) as f64 - from.number(name) as f64;
    let each = |name, from, to| grown(name, from, to) / (2 * COUNTED) as f64;
    let [frames, sends, receives] =
        ["peers_frames_received", "rdma_send_completions", "rdma_receive_completions"]
            .map(|name| each(name, &before, &after));
    let found = format!(
        "for each batch and follower, the leader had {sends:.2} send and {receives:.2} receive completions for \
         {frames:.2} frames; {:.2} receive completions without the writes",
        each("rdma_receive_completions", &after, &later)
    );
    // The number of frames depends on the speed of the emulation, but the completions for each frame do not.
    require(frames > 0.0 && sends <= 0.1 * frames && receives <= 1.1 * frames, || found.clone())?;
    Ok(format!("{written} writes across a killed leader; {found}"))
}

/// Makes short writes one after another. Returns the leader's index, and how a field of a replica grew for each write.
fn count_writes(guest: &mut Guest) -> GuestResult<(usize, impl Fn(usize, &str) -> f64 + use<>)> {
    let (before, mut ask) = (guest.check_equal()?, client(guest));
    for _ in 0..COUNTED / 2 {
        guest.eventually("a write is acknowledged", |_| Ok(ask(&[b"INCR", b"counted"]).ok()))?;
    }
    let after = REPLICAS.map(|replica| guest.info(replica));
    let leader = after.iter().position(|info| info.number("paxos_leads") == 1).unwrap_or(0);
    let grown =
        move |index: usize, name: &str| after[index].number(name) as f64 - before[index].number(name) as f64;
    Ok((leader, move |index, name: &str| grown(index, name) / (COUNTED / 2) as f64))
}

/// Restarts the replicas with `options`, kills the leader under load, and returns counts for each batch and follower: the
/// leader's writes of the kind `kind`, the followers' wake-ups by them, and the frames that the leader received.
fn count_one_sided(guest: &mut Guest, options: fn(usize) -> String, kind: &str) -> GuestResult<[f64; 3]> {
    for replica in REPLICAS {
        guest.kill(replica).and_then(|()| guest.serve(replica, &options(replica)))?;
    }
    survive_a_kill(guest, options)?;
    // On a busy machine a write can time out, and batches then go as messages until the next grant.
    guest.eventually("nearly all batches are written one-sided", |guest| {
        let (leader, each) = count_writes(guest)?;
        let wakeups = (0..REPLICAS.len()).map(|index| each(index, "rdma_region_wakeups")).sum();
        let counts =
            [each(leader, kind), wakeups, each(leader, "peers_frames_received")].map(|both| both / 2.0);
        Ok((counts[0] > 0.9).then_some(counts))
    })
}

fn one_sided(guest: &mut Guest) -> GuestResult<String> {
    // The secret is the only authentication of peers that works with one-sided accepts.
    guest.run("cat /proc/sys/kernel/random/uuid >/tmp/secret")?;
    let options = |_| "--rdma require --one-sided --peer-secret-file /tmp/secret".into();
    let volatile = count_one_sided(guest, options, "rdma_volatile_writes")?;
    for replica in REPLICAS {
        // These are the steps of `ndctl create-namespace --mode devdax`.
        guest.run(&format!(
            "cd /sys/bus/nd/devices; n=namespace{replica}.0; d=$(cat region{replica}/dax_seed); \
             echo $n > $n/driver/unbind && cat /proc/sys/kernel/random/uuid > $d/uuid && echo ram > $d/mode && \
             echo 2097152 > $d/align && echo $n > $d/namespace && echo $d > ../drivers/dax_pmem/bind && cd /"
        ))?;
    }
    let options = |replica| format!("--rdma require --one-sided /dev/dax{replica}.0 {EMULATED}");
    let durable = count_one_sided(guest, options, "rdma_durable_writes")?;
    let show = |[writes, wakeups, frames]: [f64; 3]| {
        format!("{writes:.2} writes, {wakeups:.2} wake-ups, {frames:.2} replies")
    };
    let found =
        format!("for each batch and follower, in memory {}; on DAX {}", show(volatile), show(durable));
    require(volatile[1] > 0.9 && durable[1] == 0.0 && durable[0] <= 1.05, || found.clone())?;
    REPLICAS.into_iter().try_for_each(|replica| guest.kill(replica))?;
    for (options, refusal) in [
        ("", "may hold votes"),
        ("--rdma require --one-sided /dev/dax1.0", "has no persistence domain"),
        (options(2).as_str(), "belongs to replica 2"),
    ] {
        let (status, output) =
            guest.shell(&format!("timeout 60 kv serve --insecure --data /mnt/1/replica {options}"))?;
        require(status == 2 && output.contains(refusal), || {
            format!("`serve {options}` ends with {status}: {output}")
        })?;
    }
    // The later checks need no region, and no write of this one.
    for replica in REPLICAS {
        guest.run(&format!("rm -r /mnt/{replica}/replica"))?;
        guest.format(replica, HOST, "")?;
    }
    Ok(found)
}

fn mixed(guest: &mut Guest) -> GuestResult<String> {
    // On a busy machine the emulation can be so slow that a replica gives RDMA up, so the start is repeated.
    guest.eventually("two replicas use RDMA with each other", |guest| {
        REPLICAS.into_iter().try_for_each(|replica| guest.kill(replica))?;
        for (replica, rdma) in REPLICAS.into_iter().zip(["prefer", "prefer --busy-poll", "never"]) {
            guest.serve(replica, &format!("--rdma {rdma}"))?;
        }
        Ok((rdma_connections(guest)? == [2, 2, 0]).then_some(()))
    })?;
    GuestWriters::new().write(guest, 20, |_| Ok(()))?;
    guest.check_equal()?;
    REPLICAS.into_iter().try_for_each(|replica| guest.kill(replica))?;
    Ok("two replicas use RDMA with each other and TCP with the third".into())
}

fn on_persistent_memory(guest: &mut Guest) -> GuestResult<String> {
    guest.run("/bin/mke2fs -q -t ext4 -b 4096 /dev/pmem0 && mkdir /pmem && mount -o dax /dev/pmem0 /pmem")?;
    for replica in REPLICAS {
        guest.run(&format!("rm -r /mnt/{replica}/replica; mkdir /pmem/{replica} && ln -s /pmem/{replica} /mnt/{replica}/replica"))?;
        guest.format(replica, HOST, "--nvm")?;
        guest.serve(replica, EMULATED)?;
    }
    let written = survive_a_kill(guest, |_| EMULATED.into())?;
    REPLICAS.into_iter().try_for_each(|replica| guest.kill(replica))?;
    // Stores and a fence are used only if the kernel granted `MAP_SYNC`.
    let means = guest.run("grep -m 1 -o 'stores, [a-z]* and a fence' /tmp/log-1 && rm -r /pmem/[123]")?;
    Ok(format!("{written} writes across a killed leader, by {means}"))
}

/// Runs the suite on both processors. Each case creates its devices, so only those that use them run on the slow media.
fn conformance(guest: &mut Guest) -> GuestResult<String> {
    let rdma = format!("SEEDFAST_RDMA_ADDRESS={HOST} conformance --ignored over_rdma >/tmp/rdma");
    let devices = "conformance --ignored cases_of_devices";
    let media = format!("TMPDIR=/mnt/1 {devices}; TMPDIR=/pmem SEEDFAST_NVM=1 {devices}");
    let output = guest.run(&format!("{rdma} & {media}; wait $!; cat /tmp/rdma"))?;
    require(output.matches("test result: ok. 1 passed").count() == 3, || output.clone())?;
    Ok("every case holds over RDMA, and those of devices on the block device and on persistent memory".into())
}
