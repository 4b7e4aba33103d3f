//! DNS: the server of each node, and servers of the user.

use super::{alone, calm, run};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs, UdpSocket};

const SERVER: &str = "127.0.0.11:53";

/// Returns a query with the id 7. `edns` is the version of its options, which announce 4,096 bytes.
fn query(name: &str, kind: u8, edns: Option<u8>) -> Vec<u8> {
    let mut bytes = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, edns.is_some().into()];
    bytes.extend(name.split('.').flat_map(|label| [&[label.len() as u8], label.as_bytes()].concat()));
    bytes.extend([0, 0, kind, 0, 1]);
    bytes.extend(edns.into_iter().flat_map(|version| [0, 0, 41, 16, 0, 0, version, 0, 0, 0, 0]));
    bytes
}

fn ask(query: &[u8]) -> Option<Vec<u8>> {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.set_nonblocking(true).unwrap();
    socket.connect(SERVER).and_then(|()| socket.send(query)).unwrap();
    let mut buffer = [0; 4_096];
    socket.recv(&mut buffer).ok().map(|length| buffer[..length].to_vec())
}

/// Returns the flags and the number of answers.
fn summary(response: &[u8]) -> (u16, u8) {
    (u16::from_be_bytes([response[2], response[3]]), response[7])
}

#[test]
fn the_server_answers_for_the_names_of_the_cluster() {
    fn client() {
        let _own_server = UdpSocket::bind("0.0.0.0:53").unwrap();
        for (query, expected, end) in [
            (query("wEb-1", 1, None), (0x8580, 1), &[10, 0, 0, 2][..]),
            (query("web-1.Cluster.internal", 1, None), (0x8580, 1), &[10, 0, 0, 2]),
            (query("2.0.0.10.in-addr.arpa", 12, None), (0x8580, 1), b"\x05web-1\0"),
            (query("wEb", 28, None), (0x8580, 0), b"\x03wEb\0\0\x1c\0\x01"),
            (query("web.example", 1, None), (0x8583, 0), &[]),
            (query("web", 1, None), (0x8780, 30), &[]),
            (query("web", 1, Some(0)), (0x8580, 32), &[41, 4, 208, 0, 0, 0, 0, 0, 0]),
            (query("web", 1, Some(1)), (0x8180, 0), &[41, 4, 208, 1, 0, 0, 0, 0, 0]),
        ] {
            let response = ask(&query).unwrap();
            assert!(summary(&response) == expected && response.ends_with(end), "{response:?}");
        }
        let mut stream = TcpStream::connect(SERVER).unwrap();
        for piece in [vec![0, 21], query("web", 1, None)].concat().repeat(2).chunks(5) {
            stream.write_all(piece).unwrap();
        }
        let mut responses = Vec::new();
        stream.shutdown(Shutdown::Write).and_then(|()| stream.read_to_end(&mut responses)).unwrap();
        println!("{} {:x?}", responses.len(), summary(&responses[2..]));
    }
    let cluster = calm().programs("web", 32, std::thread::park).clients("client", 1, client);
    assert_eq!(run(&cluster, 1).printed(), ["1070 (8580, 20)"]);
}

#[test]
fn a_malformed_query_gets_an_error_or_no_response() {
    let ran = alone(|| {
        let whole = query("alone", 1, Some(0));
        for length in 0..whole.len() {
            let response = ask(&whole[..length]);
            assert_eq!(response.as_deref().map(summary), (length >= 12).then_some((0x8181, 0)));
        }
        assert_eq!(ask(&ask(&whole).unwrap()), None);
        let cycle = [&whole[..12], &[0xc0, 12, 0, 1, 0, 1]].concat();
        println!("{:x?}", ask(&cycle).as_deref().map(summary));
    });
    assert_eq!(ran.printed(), ["Some((8181, 0))"]);
}

#[test]
fn glibc_asks_the_server_for_names_that_the_hosts_file_lacks() {
    let script = "echo $(getent hosts a-0.cluster.internal); getent hosts a-0.example || echo unknown";
    let cluster = calm().client_executables("a", 1, "sh").args(["-c", script]);
    assert_eq!(run(&cluster, 1).printed(), ["10.0.0.1 a-0.cluster.internal", "unknown"]);
}

#[test]
fn functions_and_executables_use_a_server_of_the_user() {
    fn serve() {
        let socket = UdpSocket::bind("0.0.0.0:53").unwrap();
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer) {
            let mut response = buffer[..length].to_vec();
            response[2..4].copy_from_slice(&[0x85, 0x80]);
            if response[12..] == query("db.test", 1, None)[12..] {
                response[7] = 1;
                response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 9, 0, 4, 10, 0, 0, 42]);
            }
            socket.send_to(&response, from).unwrap();
        }
    }
    fn client() {
        let name = std::env::var("NAME").unwrap();
        println!("{} db.test", (name, 0).to_socket_addrs().unwrap().next().unwrap().ip());
        assert!("other.test:0".to_socket_addrs().is_err());
    }
    let function = || calm().programs("dns", 1, serve).clients("a", 1, client);
    let script = ["-c", "echo $(getent hosts $NAME)"];
    let executable = || calm().programs("dns", 1, serve).client_executables("a", 1, "sh").args(script);
    // No server runs at the first address.
    let settings = "nameserver 10.0.0.2\nnameserver 10.0.0.1\nsearch example test\n";
    for cluster in [
        function().env("NAME", "db.test"),
        executable().env("NAME", "db.test"),
        function().env("NAME", "db").file("/etc/resolv.conf", settings),
        executable().env("NAME", "db").file("/etc/resolv.conf", settings),
    ] {
        assert_eq!(run(&cluster, 1).printed(), ["10.0.0.42 db.test"]);
    }
}
