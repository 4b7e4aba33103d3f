//! Recordings of replicas are replayed by the same code: after a clean end, after SIGKILL, and up to the size limit.

use crate::common::{Cluster, Resp, Temporary, ask, ended, run, signal, until, wait_until};
use seedfast_core::recording::{RecordingEnd, RecordingEntry, RecordingReader, Replay};
use seedfast_kv::recorded;
use seedfast_server::launcher::ChildProcess;
use std::fs;
use std::path::PathBuf;
use std::thread;

/// Replays a recording and returns the number of its turns and the reason for its end.
#[track_caller]
fn replay(path: &PathBuf) -> (u64, Option<RecordingEnd>) {
    let bytes = fs::read(path).expect("it can be read");
    let mut reading = RecordingReader::open(&bytes[..]).expect("it has a header");
    assert!(recorded::same_sources(&reading.header().build));
    let mut replay = Replay::new(recorded::replica(reading.header()).expect("it can be made"));
    let mut end = None;
    // The last block is torn if the replica was killed while it was written.
    while let Ok(Some(record)) = reading.record() {
        if let RecordingEntry::End { why, turns, hash } = &record {
            end = Some(*why);
            assert_eq!((*turns, *hash), replay.so_far(), "{}", path.display());
        }
        replay.take(record).unwrap_or_else(|difference| panic!("{}: {difference}", path.display()));
    }
    assert!(replay.compared(), "{}", path.display());
    (replay.so_far().0, end)
}

/// Returns the recordings in a directory, sorted by name.
fn recordings(directory: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("it was made");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths
}

#[test]
fn recordings_are_replayed_after_a_clean_end_and_after_sigkill() {
    let mut cluster = Cluster::formatted(3);
    let directory = cluster.directory.path("recordings");
    cluster.more = vec!["--record".into(), directory.clone()];
    cluster.serve_all();
    let value = "v".repeat(256);
    for number in 0..100 {
        assert_eq!(cluster.ask(&["SET", &format!("key {number}"), &value]), "OK");
    }
    // Inputs of the last tenth of a second are lost if the process is killed.
    let length = |path: &PathBuf| fs::metadata(path).map_or(0, |found| found.len());
    wait_until("the recordings", || recordings(&directory).iter().all(|path| length(path) > 100 * 256));
    let leader = cluster.leader();
    cluster.kill(leader);
    for number in 0..50 {
        assert_eq!(cluster.ask(&["INCR", "counter"]), (number + 1).to_string());
    }
    cluster.serve(leader);
    assert_eq!(cluster.ask(&["GET", "counter"]), "50");
    // Before that the process does not handle the signal.
    cluster.wait_for_log(leader, "the journal was read");
    for index in 0..3 {
        assert_eq!(cluster.terminate(index), Some(0));
    }
    let runs: Vec<(u64, Option<RecordingEnd>)> = recordings(&directory).iter().map(replay).collect();
    assert_eq!(runs.len(), 4, "{runs:?}");
    let long = runs.iter().filter(|(turns, _)| *turns > 100).count();
    assert!(long >= 3, "the first run of each replica has all of the load: {runs:?}");
    let killed: Vec<_> = runs.iter().filter(|(_, end)| *end != Some(RecordingEnd::Stopped)).collect();
    assert!(matches!(killed[..], [(_, None)]), "{runs:?}");
}

#[test]
fn recordings_stay_below_their_limit_and_the_replica_continues() {
    const LIMIT: u64 = 1 << 20;
    let shared = Temporary::new();
    let directory = shared.path("recordings");
    let size = || {
        let paths = recordings(&directory);
        paths.iter().map(|path| fs::metadata(path).map_or(0, |found| found.len())).sum::<u64>()
    };
    for run in 1..=2 {
        // The journal is new, because what recovery reads from a used one can exceed the limit in the first block.
        let mut cluster = Cluster::formatted(1);
        cluster.more = ["--record", &directory, "--record-limit", "1MiB"].map(String::from).to_vec();
        cluster.serve(0);
        fill(&cluster);
        assert!(cluster.log(0).contains("the recording ends here"), "{}", cluster.log(0));
        assert_eq!(cluster.terminate(0), Some(0));
        let paths = recordings(&directory);
        assert!(size() <= LIMIT && size() > LIMIT / 4, "{} bytes in {paths:?}", size());
        // The previous recording was removed to free space.
        assert_eq!(paths.len(), 1, "{paths:?}");
        assert!(paths[0].ends_with(format!("n1-{run:06}.rec")), "{paths:?}");
        let (turns, end) = replay(&paths[0]);
        assert!(turns > 10 && end == Some(RecordingEnd::Full), "{turns} turns, {end:?}");
        // A recording ends with its last whole block, so two of them may fit into the limit.
        let file = fs::File::options().write(true).open(&paths[0]);
        file.and_then(|file| file.set_len(LIMIT)).expect("the file can grow");
    }
}

/// Starts three replicas that restart themselves when their recordings are full. Each has its own directory.
fn renewing() -> Cluster {
    let mut cluster = Cluster::formatted(3);
    for index in 0..3 {
        let directory = cluster.directory.path(&format!("recordings {index}"));
        let flags = ["--record", &directory, "--record-limit", "1MiB", "--record-restart=1"];
        cluster.more = flags.map(String::from).to_vec();
        cluster.serve(index);
    }
    cluster
}

/// Writes enough data to fill every replica's recording.
fn fill(cluster: &Cluster) {
    let value = "v".repeat(64 << 10);
    for number in 0..40 {
        assert_eq!(cluster.ask(&["SET", &format!("key {}", number % 4), &value]), "OK");
    }
}

/// Waits until the log of a replica contains `what`, and returns the replica's index.
#[track_caller]
fn node_that_logs(cluster: &Cluster, what: &str) -> usize {
    until(what, || (0..3).find(|index| cluster.log(*index).contains(what)))
}

#[test]
fn a_replica_restarts_for_a_new_recording_only_if_it_can_be_written() {
    let mut cluster = renewing();
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    let directories = [0, 1, 2].map(|index| cluster.directory.path(&format!("recordings {index}")));
    for directory in &directories {
        fs::remove_dir_all(directory).expect("it was made");
        fs::write(directory, "no directory").expect("there is room");
    }
    fill(&cluster);
    let node =
        node_that_logs(&cluster, "the replica continues without a recording: recordings cannot be kept");
    assert_eq!(cluster.ask(&["GET", "key"]), "value");
    for node in &mut cluster.nodes {
        let child = node.child.as_mut().expect("it was started");
        assert_eq!(child.try_wait().expect("it is a child process"), None);
    }
    assert!(!cluster.log(node).contains("the replica restarts"), "{}", cluster.log(node));
    for directory in &directories {
        fs::remove_file(directory).expect("it is there");
    }
    let again = node_that_logs(&cluster, "restarting to begin a new recording");
    wait_until("its next run", || cluster.log(again).matches("the journal was read").count() >= 2);
    assert!(!recordings(&directories[again]).is_empty());
    assert_eq!(cluster.ask(&["GET", "key"]), "value");
}

#[test]
fn a_replica_that_is_restarting_itself_terminates_on_request() {
    let mut cluster = renewing();
    // Clients that do not read their pending replies delay the restart.
    for node in &cluster.nodes {
        let mut client = until("a connection", || Resp::connect(node.clients).ok());
        thread::spawn(move || while client.send(&["PING", &"x".repeat(64 << 10)]).is_ok() {});
    }
    fill(&cluster);
    let index = node_that_logs(&cluster, "restarting to begin a new recording");
    let child = cluster.nodes[index].child.as_mut().expect("it runs");
    signal(child, "TERM");
    let code = ended(child);
    // A process that does not handle the signal yet is ended by the signal itself.
    assert!(matches!(code, Some(0) | None), "{code:?}");
}

#[test]
fn only_a_replica_that_restarted_itself_runs_without_its_recording() {
    let cluster = Cluster::formatted(1);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path("file"));
    fs::write(&file, "no directory").expect("there is room");
    let args = ["serve", "--id", "1", "--cluster", &cluster.list, "--data", &node.data, "--record", &file];
    let refused = run(&args).ended(2).error;
    assert!(refused.contains("recordings cannot be kept"), "{refused}");

    let child = crate::common::program()
        .args(args)
        .env("SEEDFAST_KV_AGAIN", "1")
        .stdin(std::process::Stdio::null())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .expect("the program starts");
    let child = &mut ChildProcess::from(child);
    until("a reply", || ask(node.clients, &["SET", "key", "value"]).ok().filter(|reply| reply == "OK"));
    signal(child, "TERM");
    assert_eq!(ended(child), Some(0));
    let stderr = std::io::read_to_string(child.stderr.take().expect("it is piped")).expect("text");
    assert!(stderr.contains("the replica runs without a recording: recordings cannot be kept"), "{stderr}");
}
