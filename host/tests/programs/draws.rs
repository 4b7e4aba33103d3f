//! The distribution of each kind of draw, as a program sees it. Draws whose keys collide repeat one value.

use super::*;
use seedfast_sim::{Disk, Loss, Network};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::os::unix::fs::FileExt;
use std::time::{Instant, SystemTime};

const SAMPLES: u64 = 200;
const HALF: u32 = 500_000;
/// The distance between two reads of which the first does not read the second ahead.
const STRIDE: u64 = 256 << 10;

/// Prints the duration in microseconds of each of a series of attempts, or `failed`.
fn sample(mut attempt: impl FnMut(u64) -> io::Result<()>) {
    for number in 0..SAMPLES {
        let start = Instant::now();
        match attempt(number) {
            Ok(()) => println!("{}", start.elapsed().as_micros()),
            Err(_) => println!("failed"),
        }
    }
}

fn syncs() {
    let file = File::open("f").unwrap();
    sample(|_| file.sync_all());
}

fn appends() {
    let mut file = File::options().append(true).open("f").unwrap();
    sample(|_| file.write_all(&[1; 4096]));
}

fn reads() {
    let file = File::open("f").unwrap();
    sample(|number| file.read_exact_at(&mut [0], number * STRIDE));
}

fn on_disk(main: fn(), disk: Disk) -> Ran {
    let cluster = calm().clients("a", 1, main).file("f", vec![0; (SAMPLES * STRIDE) as usize]);
    let mut plan = cluster.plan(1);
    plan.schedule.disk = disk;
    execute(&cluster, 1, &plan)
}

/// Checks that the number of samples with a property is within four standard deviations of its expectation.
#[track_caller]
fn assert_share(samples: &[&str], share: f64, has_property: impl Fn(&str) -> bool) {
    let expected = samples.len() as f64 * share;
    let count = samples.iter().filter(|sample| has_property(sample)).count() as f64;
    assert!(
        expected >= 20.0 && (count - expected).abs() <= 4.0 * (expected * (1.0 - share)).sqrt(),
        "{samples:?}"
    );
}

/// Checks that durations are spread evenly up to 8 ms.
#[track_caller]
fn assert_uniform(samples: &[&str]) {
    for quarter in 0..4 {
        assert_share(samples, 0.25, |micros| micros.parse::<u64>().unwrap() / 2_000 == quarter);
    }
}

fn distinct(samples: &[&str]) -> usize {
    BTreeSet::from_iter(samples).len()
}

#[test]
fn each_operation_of_a_disk_has_its_own_duration() {
    for main in [syncs, appends, reads] {
        assert_uniform(
            &on_disk(main, Disk { write_max: 8 * MILLI, sync_max: 8 * MILLI, ..Disk::default() }).printed(),
        );
        let stalls = on_disk(main, Disk { stall: HALF, stall_max: 20 * MILLI, ..Disk::default() });
        assert_share(&stalls.printed(), 0.5, |micros| micros.len() > 2);
    }
}

#[test]
fn each_operation_of_a_disk_fails_by_itself() {
    let cases = [
        (syncs as fn(), Disk { sync_failure: HALF, ..Disk::nvme() }, 0.5),
        (appends, Disk { write_error: HALF, ..Disk::nvme() }, 0.5),
        (appends, Disk { no_space: HALF, ..Disk::nvme() }, 0.5),
        // A read is repeated once, without reading ahead.
        (reads, Disk { read_error: HALF, ..Disk::nvme() }, 0.25),
    ];
    for (main, disk, share) in cases {
        assert_share(&on_disk(main, disk).printed(), share, |line| line == "failed");
    }
}

/// Runs two programs, between which only the link from the client is not instant.
fn on_link(server: fn() -> io::Result<()>, client: fn() -> io::Result<()>, network: Network) -> Ran {
    let cluster = calm().programs("a", 1, server).clients("b", 1, client);
    let link =
        |from, network| (0, Fault::Degrade { from: Some(from), to: None, network, lasts: 9_000 * MILLI });
    run_with(
        &cluster,
        1,
        &[link(0, Network { latency_min: 1, latency_max: 1, ..Network::default() }), link(1, network)],
    )
}

fn slow_link() -> Network {
    Network { latency_min: 1, latency_max: 8 * MILLI, ..Network::default() }
}

#[test]
fn each_segment_has_its_own_latency() {
    let server = || {
        let (stream, _) = TcpListener::bind("0.0.0.0:80")?.accept()?;
        io::copy(&mut &stream, &mut &stream).map(drop)
    };
    let client = || {
        let mut stream = TcpStream::connect("a:80")?;
        sample(|_| stream.write_all(b"x").and_then(|()| stream.read_exact(&mut [0])));
        Ok(())
    };
    assert_uniform(&on_link(server, client, slow_link()).printed());
}

#[test]
fn equal_datagrams_of_one_instant_have_their_own_fates() {
    let server = || {
        let socket = UdpSocket::bind("0.0.0.0:80")?;
        socket.peek(&mut [0])?;
        let first = Instant::now();
        loop {
            socket.recv(&mut [0])?;
            println!("{}", first.elapsed().as_micros() / 10);
        }
    };
    let client = || {
        let socket = UdpSocket::bind("0.0.0.0:0")?;
        socket.connect("a:80")?;
        (0..SAMPLES).try_for_each(|_| socket.send(b"x").map(drop)).map(|()| sleep(5_000))
    };
    // A receiver holds early datagrams back for a millisecond, so all times are ten times as long here.
    let link = Network { latency_max: 80 * MILLI, ..slow_link() };
    let with = |network| on_link(server, client, network);
    assert_uniform(&with(link).printed());
    assert!((70..130).contains(&with(Network { loss: HALF, ..link }).printed().len()));
    assert!((270..330).contains(&with(Network { duplication: HALF, ..link }).printed().len()));
    let late = with(Network { tail: HALF, tail_max: 4_000 * MILLI, ..link });
    assert_share(&late.printed(), 0.5, |micros| micros.len() > 4);
}

/// Returns each way in which a program is restarted, in the same incarnation or in a new one.
fn restarts() -> [Fault; 4] {
    [
        signal_fault(9),
        crash_in_write(Loss::Power, 0, false),
        crash(Loss::Process, Some(0)),
        crash(Loss::Power, Some(0)),
    ]
}

/// Runs a server that does something in each of 41 starts.
fn restarted(main: fn(), fault: &Fault) -> Ran {
    let cluster = calm().faults_for(Duration::from_secs(90)).programs("a", 1, move || {
        main();
        let idle = File::open("/data").unwrap();
        while idle.sync_all().is_ok() {
            sleep(500);
        }
    });
    run_with(
        &cluster.file("f", "0"),
        1,
        &Vec::from_iter((1..=40).map(|start| (2_000 * start, fault.clone()))),
    )
}

fn print_entropy() {
    let mut bytes = [0; 8];
    File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
    println!("{}", bytes.map(|byte| format!("{byte:02x}")).concat());
}

#[test]
fn a_restart_repeats_neither_entropy_nor_durations() {
    let first_sync = || {
        let start = Instant::now();
        File::open("f").unwrap().sync_all().unwrap();
        println!("{}", start.elapsed().as_micros());
    };
    for fault in restarts() {
        assert_eq!(distinct(&restarted(print_entropy, &fault).printed()), 41, "{fault}");
        assert!(distinct(&restarted(first_sync, &fault).printed()) > 35, "{fault}");
    }
}

#[test]
fn each_power_loss_has_its_own_survivors() {
    let main = || {
        let file = File::options().write(true).open("f").unwrap();
        println!("{}", file.metadata().unwrap().len());
        file.set_len(1).and(file.sync_all()).and(file.set_len(2)).unwrap();
    };
    let [_, in_call, _, between_turns] = restarts();
    for fault in [in_call, between_turns] {
        assert_share(&restarted(main, &fault).printed(), 0.5, |length| length == "2");
    }
}

#[test]
fn no_node_and_no_seed_repeats_the_entropy_of_a_boot() {
    let main = || {
        for _ in 0..2 {
            (0..20).for_each(|_| print_entropy());
            sleep(500);
        }
    };
    let cluster = calm().programs("a", 2, main).boot_once();
    let runs = [0, 1].map(|seed| run(&cluster, seed));
    // The boot counts once. A repetition may begin at any byte.
    let digits = runs[0].printed().concat() + &runs[1].printed()[40..].concat();
    let words = Vec::from_iter((0..digits.len() - 12).map(|at| &digits[at..at + 12]));
    assert_eq!(distinct(&words), words.len());
    assert_share(&words, 0.5, |word| word < "8");
}

#[test]
fn each_node_has_its_own_clock_and_order_of_names() {
    let main = || {
        let names = Vec::from_iter(fs::read_dir("/etc").unwrap().map(|entry| entry.unwrap().file_name()));
        println!("{names:?}\n{}", SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis());
    };
    assert_eq!(distinct(&run(&calm().faults([FaultFamily::Clocks]).clients("a", 8, main), 1).printed()), 16);
}

#[test]
fn each_look_up_and_each_choice_of_a_thread_is_drawn() {
    let look_ups = || (0..SAMPLES).for_each(|_| println!("{:?}", "a:80".to_socket_addrs().unwrap().next()));
    let races = || {
        for _ in 0..SAMPLES {
            let winner = &std::sync::OnceLock::new();
            std::thread::scope(|scope| (0..2).for_each(|own| drop(scope.spawn(move || winner.set(own)))));
            println!("{winner:?}");
        }
    };
    for main in [look_ups as fn(), races] {
        let ran = run(&calm().programs("a", 2, || ()).clients("b", 1, main), 1);
        let lines = ran.printed();
        assert_share(&lines, 0.5, |line| line == lines[0]);
    }
}
