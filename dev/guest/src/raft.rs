//! Runs the example Raft over soft-RoCE and on persistent memory, with the commands that every user's protocol has.

use crate::hardware::{EMULATED, HOST, boot};
use crate::image::GuestImage;
use crate::machine::Guest;
use crate::{GuestResult, require};
use seedfast_torture::TortureResult;
use std::path::Path;

const NODES: [usize; 3] = [0, 1, 2];
const WRITES_PER_ROUND: usize = 4;

/// Writes while each node is down, kills all, and checks the writes and the recordings. `program` is the example's.
///
/// # Errors
/// What has failed, or why the guest cannot run.
pub fn run(packages: &Path, directory: &Path, program: &Path) -> TortureResult {
    let guest = &mut boot(packages, directory, GuestImage::with_program(packages, "/bin/raft", program)?)?;
    guest.run(&format!("/bin/ip link set dummy0 up && /bin/ip address add {HOST}/24 dev dummy0"))?;
    guest.run("rdma link add rxe0 type rxe netdev dummy0")?;
    guest.run("/bin/mke2fs -q -t ext4 -b 4096 /dev/pmem0 && mkdir /pmem && mount -o dax /dev/pmem0 /pmem")?;
    for node in NODES {
        guest.run(&format!(
            "raft format --id {node} --data /pmem/{node} --nvm --size 16MiB --cluster {}",
            cluster()
        ))?;
        serve(guest, node)?;
    }
    // A cluster forms only when all of its founders have met.
    call(guest, "Get(0)", "Value(None)")?;
    for node in NODES {
        guest.kill(node + 1)?;
        for key in node * WRITES_PER_ROUND..(node + 1) * WRITES_PER_ROUND {
            call(guest, &format!("Put({key}, {key})"), "Written")?;
        }
        serve(guest, node)?;
    }
    NODES.into_iter().try_for_each(|node| guest.kill(node + 1))?;
    NODES.into_iter().try_for_each(|node| serve(guest, node))?;
    let writes = NODES.len() * WRITES_PER_ROUND;
    for key in 0..writes {
        call(guest, &format!("Get({key})"), &format!("Value(Some({key}))"))?;
    }
    // Each `grep` fails without a match. Stores and a fence are used only if the kernel granted `MAP_SYNC`.
    let queue_pairs = guest.run("rdma resource show qp | grep -c 'type RC state RTS'")?;
    let means = guest.run("grep -m 1 -o 'stores, [a-z]* and a fence' /tmp/log-0")?;
    NODES.into_iter().try_for_each(|node| guest.kill(node + 1))?;
    let replayed = guest.run("raft replay /tmp/recordings >/tmp/replay && grep -c ^SAME /tmp/replay")?;
    println!(
        "a user's protocol: {writes} writes across kills, over {queue_pairs} queue pairs and by {means}; {replayed} recordings replay"
    );
    Ok(())
}

fn cluster() -> String {
    NODES.map(|node| format!("{node}={HOST}:730{node}")).join(",")
}

/// Starts a node. [`Guest::kill`] counts processes from 1.
fn serve(guest: &mut Guest, node: usize) -> GuestResult {
    let serve = format!("raft serve --data /pmem/{node} --insecure --rdma require --record /tmp/recordings");
    guest.run(&format!("{serve} {EMULATED} >>/tmp/log-{node} 2>&1 & pid{}=$!", node + 1)).map(drop)
}

/// Repeats a request until it has a response. Each key gets only one value, so that is harmless.
fn call(guest: &mut Guest, request: &str, expected: &str) -> GuestResult {
    let response = guest.eventually("a request has a response", |guest| {
        let (status, output) = guest.shell(&format!("raft call --cluster {} '{request}'", cluster()))?;
        Ok((status == 0).then_some(output))
    })?;
    require(response == expected, || format!("{request} returned {response}, not {expected}"))
}
