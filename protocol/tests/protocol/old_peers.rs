//! Nodes that were built with a release before 0.1.7.
#![expect(clippy::disallowed_methods, reason = "the stand-ins for old nodes run on threads")]

use crate::processes::{Site, wait_for};
use seedfast_boundary::{ClusterId, NodeId};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::transport::{Hello, JournalId, Journals};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

const ADVICE: &str = "upgrade all nodes to 0.1.7 first";

#[test]
fn a_node_that_dials_an_old_peer_names_the_cause_in_its_status() {
    let site = Site::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let old = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let mut bytes = Vec::new();
            Hello { versions: (3, 2), ..Hello::new(ClusterId(0), NodeId(1), NodeId(0), 1 << 20) }
                .encode(&mut bytes);
            let own = JournalId { serial: 7, origin: DeviceOrigin::Founding };
            Journals { own, recorded: None, is_removed: false }.encode(&mut bytes);
            let _ = stream.write_all(&bytes).and_then(|()| io::copy(&mut stream, &mut io::sink()));
        }
    });
    let own = format!("0=127.0.0.1:{}", site.port);
    site.expect(
        &format!("format --id 0 --size 1MiB --absent 1,2 --cluster {own},1={old}/1,2=127.0.0.1:2/3"),
        0,
        "of cluster",
    );
    let node = site.serve(0, "");
    node.prints(ADVICE);
    wait_for("the cause", || {
        let status = site.command(&format!("status --cluster {own} --id 0 --json")).output().unwrap();
        String::from_utf8_lossy(&status.stdout).contains(ADVICE).then_some(())
    });
}

/// Passes on what arrives, with each `from` replaced by `to`, which is as long.
fn relay(mut source: TcpStream, mut sink: TcpStream, from: &[u8], to: &[u8]) -> io::Result<()> {
    let mut bytes = [0; 1 << 16];
    while let length @ 1.. = source.read(&mut bytes)? {
        if let Some(at) = bytes[..length].windows(from.len()).position(|window| window == from) {
            bytes[at..][..to.len()].copy_from_slice(to);
        }
        sink.write_all(&bytes[..length])?;
    }
    Ok(())
}

#[test]
fn a_client_refuses_a_node_without_an_introduction_or_a_lineage() {
    let site = Site::new();
    let _node = site.serve(0, "");
    let port = site.port + 1000;
    for (from, to) in [(&b"introduce yourself"[..], &b"a malformed thing!"[..]), (b"formed:", b"farmed:")] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let relayed = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for client in listener.incoming().map(Result::unwrap) {
                let node = TcpStream::connect(("127.0.0.1", port)).unwrap();
                let copies = (node.try_clone().unwrap(), client.try_clone().unwrap());
                thread::spawn(move || relay(client, node, from, to));
                thread::spawn(move || relay(copies.0, copies.1, from, to));
            }
        });
        site.expect(
            &format!("status --cluster 0=127.0.0.1:{}/{relayed} --id 0 --timeout 60s", site.port),
            3,
            ADVICE,
        );
    }
}
