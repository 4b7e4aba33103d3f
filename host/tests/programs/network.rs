//! Streams, datagrams and names.

use super::*;
use seedfast_sim::{Loss, Network};
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};

fn echo() {
    for stream in TcpListener::bind("127.0.0.1:7").unwrap().incoming().flatten() {
        std::thread::spawn(move || std::io::copy(&mut &stream, &mut &stream));
    }
}

#[test]
fn a_stream_survives_loss_duplication_reordering_and_corruption() {
    fn client() {
        let sent: Vec<u8> = (0..700_000u32).map(|index| (index % 251) as u8).collect();
        let (stream, mut received) = (TcpStream::connect("echo:7").unwrap(), Vec::new());
        std::thread::scope(|scope| {
            scope.spawn(|| {
                (&stream).write_all(&sent).and_then(|()| stream.shutdown(Shutdown::Write)).unwrap()
            });
            (&stream).read_to_end(&mut received).unwrap();
        });
        println!("{}", received == sent);
    }
    let network = Network {
        loss: 50_000,
        duplication: 100_000,
        reordering: 100_000,
        corruption: 50_000,
        ..Network::lan()
    };
    let degrade = [(1, Fault::Degrade { from: None, to: None, network, lasts: 10_000 * MILLI })];
    let cluster = calm().programs("echo", 1, echo).clients("client", 1, client);
    (0..10).for_each(|seed| assert_eq!(run_with(&cluster, seed, &degrade).printed(), ["true"]));
}

#[test]
fn a_stream_breaks_as_tcp_does() {
    fn client() {
        println!("{:?}", TcpStream::connect("echo:8").unwrap_err().kind());
        let mut stream = TcpStream::connect("echo:7").unwrap();
        sleep(1_000);
        println!(
            "{:?}",
            stream.write_all(b"x").and_then(|()| stream.read(&mut [0])).map_err(|error| error.kind())
        );
    }
    let cluster =
        calm().programs("echo", 1, echo).clients("client", 1, client).faults_for(Duration::from_secs(999));
    let cases = [
        (Fault::Restart { node: 0 }, "Ok(1)"),
        (crash(Loss::Process, Some(0)), "Err(ConnectionReset)"),
        (crash(Loss::Power, None), "Err(TimedOut)"),
        // The machine has forgotten the connection, which the client learns only when it sends.
        (crash(Loss::Power, Some(MILLI)), "Err(ConnectionReset)"),
        (signal_fault(9), "Ok(0)"),
    ];
    for (fault, expected) in cases {
        assert_eq!(run_with(&cluster, 1, &[(500, fault)]).printed(), ["ConnectionRefused", expected]);
    }
}

#[test]
fn names_loopback_addresses_and_timeouts_work() {
    fn client() {
        let mut all: Vec<_> = "echo:7".to_socket_addrs().unwrap().collect();
        all.sort();
        println!("{all:?} {:?}", "echo-1.svc:7".to_socket_addrs().unwrap().collect::<Vec<_>>());
        assert!("unknown:7".to_socket_addrs().is_err());
        // Two nodes have this port, so that the address is ambiguous. Only one has the other port.
        assert_eq!(TcpStream::connect("localhost:7").unwrap_err().kind(), ErrorKind::ConnectionRefused);
        let mut silent = TcpStream::connect("[::1]:9").unwrap();
        silent.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        assert_eq!(silent.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
        let own = TcpListener::bind("0.0.0.0:0").unwrap();
        TcpStream::connect(own.local_addr().unwrap()).unwrap().write_all(b"own").unwrap();
        println!("{}", std::io::read_to_string(own.accept().unwrap().0).unwrap());
    }
    let silent = || TcpListener::bind("[::]:9").map(|_listener| sleep(60_000));
    let cluster = calm().programs("echo", 2, echo).programs("silent", 1, silent).clients("client", 1, client);
    assert_eq!(run(&cluster, 1).printed(), ["[10.0.0.1:7, 10.0.0.2:7] [10.0.0.2:7]", "own"]);
}

#[test]
fn a_pair_of_sockets_keeps_datagrams_apart_and_options_are_read_back() {
    let ran = alone(|| {
        let (near, far) = std::os::unix::net::UnixDatagram::pair().unwrap();
        ["a", "", "bcd", "ef"].iter().for_each(|text| assert!(near.send(text.as_bytes()).is_ok()));
        println!("{:?}", [(); 4].map(|()| far.recv(&mut [0; 2]).unwrap()));
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.set_read_timeout(Some(Duration::from_millis(100))).and(socket.set_ttl(9)).unwrap();
        println!("{:?} {}", socket.read_timeout().unwrap(), socket.ttl().unwrap());
    });
    assert_eq!(ran.printed(), ["[1, 0, 2, 2]", "Some(100ms) 9"]);
}

#[test]
fn datagrams_are_lost_and_duplicated_but_not_damaged() {
    fn sink() {
        let (socket, mut bytes) = (UdpSocket::bind("0.0.0.0:53").unwrap(), [0; 64]);
        while let Ok((length, from)) = socket.recv_from(&mut bytes) {
            println!("{} from {from}", String::from_utf8_lossy(&bytes[..length]));
        }
    }
    fn source() {
        let socket = UdpSocket::bind("0.0.0.0:54").unwrap();
        (0..100).for_each(|number| drop(socket.send_to(number.to_string().as_bytes(), "sink:53")));
        sleep(1_000);
    }
    let network = Network { duplication: 200_000, corruption: 200_000, ..Network::lan() };
    let degrade = [(1, Fault::Degrade { from: None, to: None, network, lasts: 1_000 * MILLI })];
    let ran = run_with(&calm().programs("sink", 1, sink).clients("source", 1, source), 1, &degrade);
    let distinct: std::collections::BTreeSet<&str> = ran.printed().into_iter().collect();
    assert!((50..100).contains(&distinct.len()) && ran.printed().len() > distinct.len());
    assert!(
        distinct.iter().all(|line| (0..100).any(|number| **line == format!("{number} from 10.0.0.2:54")))
    );
}
