//! Invalid requests: the program prints one sentence that names the cause and the next step, exits with code 2, and
//! changes nothing. What a restart may cure has code 3.

use crate::common::{Cluster, Outcome, Temporary, assert_contains, contents, contents_but_history, run};
use std::fs;
use std::net::TcpListener;
use std::path::Path;

/// Runs `args`, which must be refused with an error that contains all of `parts`, and not change `directory`.
#[track_caller]
fn refused(directory: &Path, args: &[&str], parts: &[&str]) {
    let before = contents(directory);
    fails(args, 2, parts);
    assert!(contents(directory) == before, "{args:?} changed a file");
}

/// Runs `args`, which must be refused with an error that contains all of `parts`.
#[track_caller]
fn fails(args: &[&str], expected_code: i32, parts: &[&str]) {
    let Outcome { code, out, error: stderr } = run(args);
    assert_eq!(code, expected_code, "{args:?}: {stderr}");
    assert_contains(&stderr, parts);
    assert!(out.is_empty(), "{args:?}");
    let sentence = stderr.lines().filter(|line| line.starts_with("seedfast-kv: ")).count();
    assert!(sentence == 1 || stderr.starts_with("error: "), "{args:?}: {stderr}");
}

/// Returns the arguments that serve the first replica of a cluster.
fn serve_first(cluster: &Cluster) -> [&str; 7] {
    ["serve", "--id", "1", "--cluster", &cluster.list, "--data", &cluster.nodes[0].data]
}

const THREE: &str = "1=127.0.0.1:7101,2=127.0.0.1:7102,3=127.0.0.1:7103";

#[test]
fn invalid_flags_are_refused_before_any_file_is_created() {
    let directory = Temporary::new();
    let data = directory.path("data");
    let format = |id: &str, cluster: &str, more: &[&str], parts: &[&str]| {
        let mut args = vec!["format", "--id", id, "--cluster", cluster, "--data", &data];
        args.extend(more);
        refused(&directory.0, &args, parts);
    };
    format("4", THREE, &[], &["--id 4", "--cluster"]);
    format("64", THREE, &[], &["0 to 63"]);
    format("x", THREE, &[], &["0 to 63"]);
    format("1", "1=127.0.0.1", &[], &["host:port"]);
    format("1", "1=127.0.0.1:99999", &[], &["host:port"]);
    format("1", "127.0.0.1:7101", &[], &["id=host:port"]);
    format("1", "1=a:1,1=b:1", &[], &["twice"]);
    format("1", THREE, &["--size", "1.5GiB"], &["KiB"]);
    format("1", THREE, &["--size", "1GB"], &["--size", "4096"]);
    format("1", THREE, &["--size", "1MiB"], &["--size", "16MiB"]);
    format("1", THREE, &["--size", "16777217"], &["--size", "4096"]);
    format("1", THREE, &["--name", "a b"], &["letters"]);
    format("1", THREE, &["--frobnicate"], &["--frobnicate"]);
    refused(&directory.0, &["format", "--id", "1", "--cluster", THREE], &["--data"]);
    refused(&directory.0, &["format", "--id", "1", "--data", &data], &["--cluster"]);
    refused(&directory.0, &["serve", "--clock-drift", "250001", "--data", &data], &["--clock-drift"]);
    refused(
        &directory.0,
        &["serve", "--id", "1", "--cluster", THREE, "--data", &data, "--log", "loud"],
        &["loud"],
    );
    refused(&directory.0, &["local", "--nodes", "0"], &["1..=9"]);
    assert!(contents(&directory.0).is_empty() && !Path::new(&data).exists());
}

#[test]
fn a_directory_that_is_not_empty_is_not_formatted() {
    let directory = Temporary::new();
    let (data, small) = (directory.path("data"), ["--size", "16MiB"]);
    let args = [&["format", "--id", "1", "--cluster", THREE, "--data", &data][..], &small].concat();
    fs::create_dir(&data).expect("a directory");
    fs::write(directory.path("data/mine"), "precious").expect("a file");
    refused(&directory.0, &args, &[&data, "not empty"]);
    fs::remove_file(directory.path("data/mine")).expect("it is there");
    assert_eq!(run(&args).code, 0, "an empty directory is accepted");
    refused(&directory.0, &args, &[&data, "already a data directory"]);
    fs::write(directory.path("file"), "precious").expect("a file");
    let file = directory.path("file");
    let args = [&["format", "--id", "1", "--cluster", THREE, "--data", &file][..], &small].concat();
    refused(&directory.0, &args, &[&file]);
}

#[test]
fn a_data_directory_of_another_replica_is_refused() {
    let cluster = Cluster::formatted(2);
    let (directory, data) = (&cluster.directory.0, &cluster.nodes[0].data);
    let serve = |id: &str, list: &str, data: &str, parts: &[&str]| {
        refused(directory, &["serve", "--id", id, "--cluster", list, "--data", data], parts);
    };
    let list = cluster.list.as_str();
    serve("3", list, data, &["--id 3", "--cluster"]);
    serve("2", list, data, &[data, "replica 1", "--id is 2"]);
    serve("1", THREE, data, &[data, "another cluster", "other replicas", list]);
    let moved = list.replace("127.0.0.1", "127.0.0.2");
    serve("1", &moved, data, &[data, "another cluster", "other addresses"]);
    serve("1", list, &cluster.directory.path("nowhere"), &["nowhere", "does not exist", "format"]);
    let empty = cluster.directory.path("empty");
    fs::create_dir(&empty).expect("a directory");
    serve("1", list, &empty, &[&empty, "is empty", "format"]);
    fs::write(cluster.directory.path("empty/letter"), "precious").expect("a file");
    serve("1", list, &empty, &[&empty, "not a data directory"]);
}

#[test]
fn an_identity_that_is_damaged_or_newer_is_refused() {
    let cluster = Cluster::formatted(1);
    let (directory, data) = (&cluster.directory.0, &cluster.nodes[0].data);
    let path = Path::new(data).join("identity");
    let good = fs::read_to_string(&path).expect("it was formatted");
    let serve = |text: &str, parts: &[&str]| {
        fs::write(&path, text).expect("it can be written");
        refused(directory, &serve_first(&cluster), parts);
    };
    serve(&good.replace("node: 1", "node: 2"), &["identity", "damaged"]);
    serve(&good[..good.len() / 2], &["identity", "damaged"]);
    serve(&good.replace("format: 5", "format: 6"), &["format 6", "newer program"]);
    serve("", &["identity", "not an identity file"]);
    serve("precious\n", &["identity", "not an identity file"]);
    fs::remove_file(&path).expect("it is there");
    refused(directory, &serve_first(&cluster), &["journal", "identity", "put the file back"]);
    refused(directory, &["verify", data], &["journal", "identity", "put the file back"]);
    refused(directory, &["format", "--id", "1", "--cluster", &cluster.list, "--data", data], &["not empty"]);
}

#[test]
fn serve_and_verify_refuse_an_interrupted_format_and_format_repeats_it() {
    let cluster = Cluster::formatted(2);
    let (directory, data) = (&cluster.directory.0, cluster.nodes[0].data.as_str());
    fs::rename(Path::new(data).join("identity"), Path::new(data).join("unfinished")).expect("it is there");
    let replica = ["--id", "1", "--cluster", &cluster.list, "--data", data];
    for command in [&[&["serve"][..], &replica].concat()[..], &["verify", data], &["inspect", data]] {
        refused(directory, command, &["interrupted", "run that command again"]);
    }
    run(&[&["format", "--size", "16MiB"][..], &replica].concat()).ended(0);
    run(&["verify", data]).ended(0);
}

#[test]
fn a_missing_short_empty_or_foreign_journal_is_refused() {
    let cluster = Cluster::formatted(2);
    let (directory, data) = (&cluster.directory.0, &cluster.nodes[0].data);
    let path = Path::new(data).join("journal");
    let (at, good) = (path.display().to_string(), fs::read(&path).expect("it was formatted"));
    let serve = |parts: &[&str]| {
        let parts: Vec<&str> = [&[at.as_str()][..], parts].concat();
        refused(directory, &serve_first(&cluster), &parts);
    };
    let with = |bytes: &[u8], parts: &[&str]| {
        fs::write(&path, bytes).expect("it can be written");
        serve(parts);
    };
    with(&good[..good.len() - 1], &["16777215 bytes", "16777216", "--replacement"]);
    with(&[], &["0 bytes", "--replacement"]);
    with(&vec![0; good.len()], &["empty", "format"]);
    with(&vec![7; good.len()], &["not a journal"]);
    let other = fs::read(Path::new(&cluster.nodes[1].data).join("journal")).expect("it was formatted");
    with(&other, &["another cluster, group or node"]);
    let mut newer = good.clone();
    let copy = newer.len() / 2;
    newer[12] += 1;
    for at in (256..copy).step_by(256).take(64) {
        if newer[at..at + 8] == good[..8] {
            newer[at + 12] += 1;
        }
    }
    with(&newer, &["newer program"]);
    fs::remove_file(&path).expect("it is there");
    serve(&["--replacement"]);
}

#[test]
fn a_second_process_on_a_data_directory_is_refused_and_the_first_continues() {
    let cluster = Cluster::start(1);
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    let data = &cluster.nodes[0].data;
    let stderr = run(&serve_first(&cluster)).ended(3).error;
    assert!(stderr.contains(data.as_str()) && stderr.contains("in use by another process"), "{stderr}");
    assert_eq!(cluster.ask(&["GET", "key"]), "value");
}

#[test]
fn an_address_in_use_is_named_in_the_error() {
    let cluster = Cluster::formatted(1);
    let (node, directory) = (&cluster.nodes[0], &cluster.directory.0);
    let serve = |more: &[&str], parts: &[&str]| {
        let before = contents_but_history(directory);
        fails(&[&serve_first(&cluster)[..], more].concat(), 3, parts);
        assert!(contents_but_history(directory) == before, "{more:?} changed a file");
    };
    let taken = TcpListener::bind(("127.0.0.1", node.clients)).expect("it was free");
    let address = format!("127.0.0.1:{}", node.clients);
    serve(&[], &["clients", &address, "in use"]);
    let other = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let elsewhere = other.local_addr().expect("it has one").to_string();
    drop(taken);
    serve(&["--listen-peers", &elsewhere], &["the other replicas", &elsewhere, "in use"]);
    serve(&["--native", &elsewhere], &["native clients", &elsewhere, "in use"]);
    serve(&["--metrics", &elsewhere], &["monitoring", &elsewhere, "in use"]);
    refused(directory, &["serve", "--data", &node.data, "--listen", "7000"], &["host:port"]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_that_cannot_be_read_now_ends_only_serve_with_code_3() {
    for file in ["identity", "history"] {
        let cluster = Cluster::formatted(1);
        let data = &cluster.nodes[0].data;
        // A read at its start fails with EIO.
        let path = Path::new(data).join(file);
        fs::remove_file(&path).and_then(|()| std::os::unix::fs::symlink("/proc/self/mem", &path)).unwrap();
        fails(&serve_first(&cluster), 3, &[file, "cannot be read"]);
        if file == "identity" {
            fails(&["verify", data], 2, &[file, "cannot be read"]);
        }
    }
}

#[test]
fn a_log_in_json_has_the_last_error_in_json() {
    let cluster = Cluster::start(1);
    cluster.wait_until_ready();
    for (flag, code, part) in [("--log=off", 3, "in use"), ("--frobnicate", 2, "unexpected argument")] {
        let log =
            run(&[&serve_first(&cluster)[..], &["--log-format", "json", flag]].concat()).ended(code).error;
        let line: serde_json::Value = serde_json::from_str(&log).expect(&log);
        assert_eq!(line["level"], "ERROR");
        assert_contains(line["message"].as_str().unwrap(), &[part]);
    }
}
