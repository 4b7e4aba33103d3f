//! `backup` with bad inputs, and with commands and nodes that fail. `examples/raft` restores backups under load.
#![expect(clippy::disallowed_methods, reason = "a proxy runs in real time")]

use crate::processes::{Request, Response, Running, Site, Tally, wait_for};
use seedfast_node::launcher::{PATIENCE, signal};
use seedfast_protocol::Client;
use seedfast_protocol::boundary::checksum::xxh3_64;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const BACKUP: &str = "backup --cluster CLUSTER --timeout 60s --to copy";
const RESTORE: &str = "restore --found again --supersede --from";
const ADD: Request = Request::Add { amount: 1 };
const BACK_UP: &[u8] = b"back up, format 1";

/// Starts all nodes, and waits until their cluster has formed.
fn start(site: &Site, build: &str, format: &str, serve: [&str; 3]) -> [Running; 3] {
    (0..3).for_each(|node| site.format_with(node, format));
    let nodes = [0, 1, 2].map(|node| site.serve_build(build, node, serve[usize::from(node)]));
    for node in 0..3 {
        wait_for("a first turn", || {
            site.path(&format!("tally-data/node-{node}/incarnation-1")).exists().then_some(())
        });
    }
    nodes
}

#[track_caller]
fn fails(site: &Site, line: &str, code: i32, part: &str) {
    let output = site.expect(line, code, part);
    assert_eq!(output.lines().count(), 1, "{output}");
    assert!(!site.path("copy").exists() && !site.path("copy.unfinished").exists());
}

fn read_frame(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut frame).map(|()| frame)
}

fn framed(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_le_bytes(), bytes].concat()
}

/// A command that a test drives by hand.
struct ManualCommand(TcpStream);

impl ManualCommand {
    fn connect(port: u16) -> Self {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.read_exact(&mut [0; 19]).unwrap();
        stream.write_all(&framed(&[&[0; 16], BACK_UP].concat())).unwrap();
        assert_eq!(read_frame(&mut stream).unwrap(), BACK_UP);
        assert_eq!(read_frame(&mut stream).unwrap()[0], 1, "the node is not ready");
        ManualCommand(stream)
    }

    fn send(&mut self, request: &[u8]) {
        self.0.write_all(&framed(&[&[0; 16], request, &xxh3_64(request).to_le_bytes()].concat())).unwrap();
    }

    /// Returns the tag of the reply.
    fn ask(&mut self, request: &[u8]) -> u8 {
        self.send(request);
        read_frame(&mut self.0).unwrap()[0]
    }

    /// Asks for the longest lease.
    fn pause(&mut self) {
        assert_eq!(self.ask(&[1, 255, 255, 255, 255, 255, 255, 255, 255]), 2);
    }
}

/// Forwards the clients of node 0, and returns the list that leads there. `respond` may answer a request in its place.
fn with_proxy(site: &Site, respond: impl Fn(&[u8]) -> Option<&'static [u8]> + Send + 'static) -> String {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let first = format!("0=127.0.0.1:{}", site.port);
    let list = site.cluster.replace(&first, &format!("{first}/{}", proxy.local_addr().unwrap().port()));
    let port = site.port + 1000;
    std::thread::spawn(move || {
        for mut client in proxy.incoming().flatten() {
            let mut node = TcpStream::connect(("127.0.0.1", port)).unwrap();
            let (mut from, mut to) = (node.try_clone().unwrap(), client.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut from, &mut to));
            while let Ok(frame) = read_frame(&mut client) {
                let _ = match respond(&frame[16..]) {
                    Some(response) => client.write_all(&framed(response)),
                    None => node.write_all(&framed(&frame)),
                };
            }
            let _ = node.shutdown(std::net::Shutdown::Both);
        }
    });
    list
}

#[test]
fn servers_and_a_witness_are_restored_as_of_the_backup() {
    for format in ["", "--nvm"] {
        let site = Site::new();
        let nodes = start(&site, "", format, [""; 3]);
        let mut client = site.client();
        assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
        fs::create_dir(site.path("copy")).unwrap();
        let taken = site.expect(BACKUP, 0, "has node-0, node-1, node-2");
        assert_eq!(client.call(&ADD), Ok(Response::Number(2)));
        site.expect(BACKUP, 2, "copy exists, and a backup replaces nothing");
        drop(nodes);

        let mut names = Vec::new();
        for entry in fs::read_dir(site.path("copy/node-2")).unwrap().flatten() {
            assert_eq!(entry.metadata().unwrap().permissions().mode() & 0o777, 0o600);
            names.push(entry.file_name());
        }
        names.sort();
        assert_eq!(names, ["history", "identity", "incarnation-1", "journal", "types"]);
        fs::remove_dir_all(site.path("tally-data")).unwrap();
        site.expect(&format!("{RESTORE} copy"), 2, "give --id one of 0, 1, 2");
        site.expect(&format!("{RESTORE} copy --id 3"), 2, "give --id one of 0, 1, 2");
        let time = taken.split_once("the backup of ").unwrap().1.split_once(" (").unwrap().0;
        for from in ["copy --id 0", "copy/node-1", "copy --id 2"] {
            site.expect(&format!("{RESTORE} {from}"), 0, &format!("the backup is of {time}"));
        }
        let _nodes = [0, 1, 2].map(|node| site.serve(node, ""));
        assert_eq!(site.client().call(&ADD), Ok(Response::Number(2)));
    }
}

#[test]
fn a_client_that_begins_at_the_witness_finds_a_server() {
    let site = Site::new();
    let _nodes = start(&site, "", "", [""; 3]);
    let list = format!("2=127.0.0.1:{},0=127.0.0.1:{}", site.port + 2, site.port);
    let mut client = Client::<Tally>::new("tally", &list).unwrap().with_timeout(PATIENCE);
    assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
}

#[test]
fn it_needs_an_administrators_password_and_a_witness_opens_no_weaker_port() {
    let site = Site::new();
    for file in ["user", "admin", "secret"] {
        fs::write(site.path(file), format!("the-password-in-the-file-{file}")).unwrap();
    }
    let secured = "--peer-secret-file secret --password-file user --admin-password-file admin";
    let [_first, _second, witness] = start(&site, "", "", [secured, secured, "--peer-secret-file secret"]);
    witness.prints("`backup` cannot copy this node");
    assert!(TcpStream::connect(("127.0.0.1", site.port + 1002)).is_err());
    fails(
        &site,
        &format!("{BACKUP} --password-file admin"),
        3,
        "give all nodes --password-file and --admin-password-file",
    );
    drop(witness);
    site.serve(2, "--peer-secret-file secret --insecure").prints("`backup` cannot copy this node");
    let _witness = site.serve(2, secured);
    fails(&site, BACKUP, 2, "it needs a password");
    fails(&site, &format!("{BACKUP} --password-file user"), 5, "it needs an administrator's password");
    site.expect(&format!("{BACKUP} --password-file admin"), 0, "node-2");
}

#[test]
fn a_witness_runs_although_its_port_for_clients_is_taken() {
    let site = Site::new();
    let _other = TcpListener::bind(("127.0.0.1", site.port + 1002)).unwrap();
    assert!(site.serve(2, "").prints("`backup` cannot copy this node").contains("in use"));
}

#[test]
fn a_member_that_cannot_take_part_voids_the_backup() {
    let site = Site::new();
    fails(&site, BACKUP, 3, "connection refused: start the nodes");
    (0..3).for_each(|node| site.format_with(node, ""));
    let _nodes = [0, 2].map(|node| site.serve(node, ""));
    fails(&site, BACKUP, 3, "the cluster forms once");
    let late = site.serve(1, "");
    assert_eq!(site.client().call(&ADD), Ok(Response::Number(1)));
    signal(&late.process, "STOP").unwrap();
    fails(&site, &BACKUP.replace("60s", "2s"), 3, "timed out");
    drop(late);
    fails(&site, BACKUP, 3, "a backup needs all members");
    assert_eq!(site.client().call(&ADD), Ok(Response::Number(2)));
}

#[test]
fn a_node_resumes_by_itself_and_serves_one_backup_at_a_time() {
    let site = Site::new();
    let nodes = start(&site, "", "", [""; 3]);
    let mut client = site.client();
    assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
    let mut command = ManualCommand::connect(site.port + 1000);
    fails(&site, BACKUP, 3, "it is being copied by another backup");
    command.pause();
    assert_eq!(client.call(&ADD), Ok(Response::Number(2)));
    assert_eq!(command.ask(&[2]), 4, "it has responded to a client, so its lease had ended");
    assert_eq!(command.ask(&[3]), 7, "it has no cut to copy");
    let mut command = ManualCommand::connect(site.port + 1000);
    command.pause();
    drop(command);
    nodes[0].prints("it has lost the connection to the command");
    assert_eq!(client.call(&ADD), Ok(Response::Number(3)));
    site.expect(BACKUP, 0, "node-0");
}

#[test]
fn a_killed_command_leaves_nothing_that_restores() {
    let site = Site::new();
    let nodes = start(&site, "", "", [""; 3]);
    // The request after `Copy` is that of the final check.
    let (sender, receiver) = std::sync::mpsc::channel();
    let has_copied = std::cell::Cell::new(false);
    let list = with_proxy(&site, move |request| {
        if has_copied.replace(request[0] == 3) {
            sender.send(()).unwrap();
            std::thread::park();
        }
        None
    });
    let command = site.start(&BACKUP.replace("CLUSTER", &list));
    receiver.recv_timeout(PATIENCE).unwrap();
    site.expect(BACKUP, 2, "another backup is being written there");
    drop(command);
    assert!(!site.path("copy").exists() && site.path("copy.unfinished/node-2/journal").exists());
    let refuses =
        |from: &str| _ = site.expect(&format!("{RESTORE} {from} --data new"), 2, "is no whole backup");
    ["copy --id 0", "copy.unfinished --id 0", "copy.unfinished/node-0"].into_iter().for_each(refuses);
    fs::rename(site.path("copy.unfinished"), site.path("renamed")).unwrap();
    ["renamed --id 0", "renamed/node-0"].into_iter().for_each(refuses);
    fs::rename(site.path("renamed"), site.path("copy.unfinished")).unwrap();
    nodes.iter().for_each(|node| _ = node.prints("a backup has copied this node"));
    site.expect(BACKUP, 0, "node-0");
    assert!(!site.path("copy.unfinished").exists());
}

#[test]
fn a_slow_round_is_repeated_and_an_earlier_release_is_named() {
    let site = Site::new();
    let _nodes = start(&site, "", "", [""; 3]);
    let old = with_proxy(&site, |request| (request == BACK_UP).then_some(b"malformed request"));
    fails(&site, &BACKUP.replace("CLUSTER", &old), 2, "a release before Seedfast 0.3.0");
    let delay_resume = |millis| {
        let delay = move |request: &[u8]| {
            std::thread::sleep(Duration::from_millis(if request[0] == 2 { millis } else { 0 }));
            None
        };
        BACKUP.replace("CLUSTER", &with_proxy(&site, delay))
    };
    fails(&site, &delay_resume(1500), 3, "did not all pause within 900 ms");
    site.expect(&delay_resume(110), 0, "node-0");
}

#[test]
fn an_unusable_target_gets_one_sentence() {
    let site = Site::new();
    let _nodes = start(&site, "", "", [""; 3]);
    fs::write(site.path("file"), "").unwrap();
    fs::create_dir_all(site.path("mine.unfinished/notes")).unwrap();
    fs::create_dir_all(site.path("kept.unfinished/node-0/notes")).unwrap();
    for (to, part) in [
        ("kept", "files that no backup has written"),
        ("file", "replaces nothing"),
        ("file/copy", "cannot be used"),
        ("copy.unfinished", "cannot be the name of a backup"),
        ("mine", "files that no backup has written"),
    ] {
        fails(&site, &BACKUP.replace("copy", to), 2, part);
    }
    assert!(
        site.path("mine.unfinished/notes").exists() && site.path("kept.unfinished/node-0/notes").exists()
    );
    // A limit on the size of files stands for a full disk.
    let backup = site.command(BACKUP);
    let mut limited = std::process::Command::new("sh");
    limited.args(["-c", "trap '' XFSZ; ulimit -f 600; exec \"$@\"", "sh"]).arg(backup.get_program());
    site.spawn(limited.args(backup.get_args()).current_dir(site.path(""))).ends(3, "free space on that disk");
    assert!(!site.path("copy").exists() && !site.path("copy.unfinished").exists());
}

#[test]
fn a_protocol_that_would_not_survive_a_power_cut_is_refused() {
    let site = Site::new();
    site.start_build("forgetful", BACKUP).ends(2, "`max_down`");
    let nodes = start(&site, "forgetful", "", [""; 3]);
    fails(&site, BACKUP, 3, "`max_down`");
    drop(nodes);
    let site = Site::new();
    let _nodes = start(&site, "club", "", [""; 3]);
    site.start_build("club", BACKUP).ends(2, "no member uses its device");
}
