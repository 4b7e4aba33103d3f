//! A test binary with a global allocator of its own. Each node then has its own instance of it.

use seedfast_host::prelude::*;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn allocate() {
    static LENGTHS: std::sync::Mutex<Vec<usize>> = std::sync::Mutex::new(Vec::new());
    loop {
        let blocks =
            std::thread::spawn(|| (0..100).map(|length| vec![1u8; 100 * length]).collect::<Vec<_>>());
        let blocks = blocks.join().unwrap();
        LENGTHS.lock().unwrap().push(blocks.iter().flatten().count());
        println!("{:p} {}", blocks[99].as_ptr(), LENGTHS.lock().unwrap()[0]);
        std::thread::sleep(Duration::from_secs(3));
    }
}

#[seedfast::test(seeds = 20, rerun = 100)]
fn programs_with_mimalloc_see_the_same_addresses_in_every_run() -> impl Scenario {
    Cluster::new().programs("a", 2, allocate).at_end("the programs ran", |log| log.contains(" 495000"))
}

#[seedfast::test(seeds = 4, rerun = 100)]
fn the_simulator_takes_its_allocator_to_the_processes_of_executables() -> impl Scenario {
    let script = "head -c 2000000 /dev/zero | wc -c";
    let cluster =
        Cluster::new().programs("a", 1, allocate).client_executables("b", 1, "sh").args(["-c", script]);
    cluster.allow_warning("faults: short-clients").at_end("the pipeline ran", |log| log.contains("2000000"))
}
