//! The resident memory that clients can make a node hold, and the permissions of its files.
#![cfg(target_os = "linux")]

use crate::connections::{framed, send};
use crate::processes::{Request, Response, Running, Site, wait_for};
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;

const MIB: usize = 1 << 20;

/// Returns the node's resident memory and its peak so far, in bytes.
fn memory(node: &Running) -> [usize; 2] {
    let status = fs::read_to_string(format!("/proc/{}/status", node.process.id())).unwrap();
    ["VmRSS:", "VmHWM:"].map(|field| {
        let kibibytes = status.split_once(field).unwrap().1.split_whitespace().next().unwrap();
        kibibytes.parse::<usize>().unwrap() << 10
    })
}

#[track_caller]
fn assert_peak_below(node: &Running, bytes: usize) {
    let [_, peak] = memory(node);
    assert!(peak < bytes, "the peak is {} MiB, and the limit {} MiB", peak / MIB, bytes / MIB);
}

fn connect(site: &Site) -> TcpStream {
    let mut stream = send(site.port + 1000, &[]);
    stream.read_exact(&mut [0; 19]).unwrap();
    stream
}

/// Returns the lowest seven bits of the sequence number of the next response.
fn read_response(stream: &mut TcpStream) -> io::Result<usize> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut response = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut response).map(|()| usize::from(response[0] & 0x7f))
}

fn pipeline(stream: &mut TcpStream, request: fn() -> Request, count: usize) -> io::Result<()> {
    stream.write_all(&framed(&Vec::from_iter((0..count).map(|_| request()))))?;
    (1..=count).try_for_each(|sequence| read_response(stream).map(|bits| assert_eq!(bits, sequence % 128)))
}

#[test]
fn clients_that_read_get_all_large_responses_after_small_ones() {
    let site = Site::new();
    let node = site.serve(0, "");
    let mut stream = connect(&site);
    pipeline(&mut stream, || Request::Read(1), 1000).unwrap();
    pipeline(&mut stream, || Request::Read(MIB), 300).unwrap();
    pipeline(&mut stream, || Request::ReadLater(MIB), 300).unwrap();
    let mut crowd = Vec::from_iter((0..200).map(|_| connect(&site)));
    crowd.iter_mut().for_each(|stream| stream.write_all(&framed(&[Request::ReadLater(MIB)])).unwrap());
    crowd.iter_mut().for_each(|stream| assert_eq!(read_response(stream).unwrap(), 1));
    assert_peak_below(&node, 160 * MIB);
}

#[test]
fn a_turn_whose_responses_do_not_fit_costs_only_their_connection() {
    let site = Site::new();
    let node = site.serve(0, "--record all");
    let mut stream = connect(&site);
    (0..3).for_each(|_| pipeline(&mut stream, || Request::ReadLater(1), 1000).unwrap());
    pipeline(&mut stream, || Request::ReadLater(MIB), 400).unwrap_err();
    assert_eq!(site.client().call(&Request::Twice), Ok(Response::Done));
    assert_peak_below(&node, 256 * MIB);
    site.client().call(&Request::Halt).unwrap_err();
    node.ends(3, "halted");
    #[cfg(feature = "recordings")]
    site.expect("replay all", 0, "SAME");
}

#[test]
fn incomplete_requests_of_many_connections_stay_within_the_limit() {
    let request = framed(&[Request::Length("x".repeat(2_000_000))]);
    // The write to an evicted connection fails.
    let send_incomplete = |stream: &mut TcpStream| drop(stream.write_all(&request[..request.len() - 1]));
    for flags in ["", "--runtime portable"] {
        let site = Site::new();
        let node = site.serve(0, flags);
        // The limit is for clients. The program and the runtime's own buffers come on top of it.
        let [without_clients, _] = memory(&node);
        let mut crowd = Vec::from_iter((0..250).map(|_| connect(&site)));
        crowd.iter_mut().for_each(send_incomplete);
        // This one is read no faster than the others.
        site.client().call(&Request::Length("x".repeat(2_000_000))).ok();
        assert_eq!(site.client().call(&Request::Twice), Ok(Response::Done));
        assert_peak_below(&node, without_clients + 256 * MIB);
        wait_for("an eviction that returns freed memory to the kernel", || {
            let mut stream = connect(&site);
            send_incomplete(&mut stream);
            crowd.push(stream);
            let [resident, peak] = memory(&node);
            (resident + 8 * MIB < peak).then_some(())
        });
    }
}

#[test]
fn data_and_recordings_are_private() {
    let site = Site::new();
    let node = site.serve(0, "--record all");
    node.prints("n0-000001.rec");
    for directory in ["all", "tally-data/node-0"].map(|name| site.path(name)) {
        let files = fs::read_dir(&directory).unwrap().map(|file| file.unwrap().path());
        for path in files.chain([directory]) {
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0, "{path:?}");
        }
    }
}
