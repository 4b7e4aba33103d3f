//! What needs several hosts: the timeouts of TCP, groups, the order of datagrams, and loopback addresses.
#![expect(unsafe_code, reason = "the standard library lacks these options")]

use super::*;
use libc::{SO_KEEPALIVE, SOL_SOCKET, SOL_TCP, TCP_KEEPCNT, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_USER_TIMEOUT};
use seedfast_sim::Loss;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::Instant;

/// The level, name and value of options.
type Settings = &'static [(i32, i32, i32)];

const KEEP_ALIVE: Settings = &[
    (SOL_SOCKET, SO_KEEPALIVE, 1),
    (SOL_TCP, TCP_KEEPIDLE, 5),
    (SOL_TCP, TCP_KEEPINTVL, 2),
    (SOL_TCP, TCP_KEEPCNT, 3),
];

fn connect_with(settings: Settings) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect("server:7")?;
    for (level, name, value) in settings {
        // SAFETY: the value is an `int`.
        let result = unsafe {
            libc::setsockopt(stream.as_raw_fd(), *level, *name, std::ptr::from_ref(value).cast(), 4)
        };
        assert_eq!(result, 0);
    }
    Ok(stream)
}

fn silent_server() -> Cluster {
    let server = || TcpListener::bind("127.0.0.1:7").map(|_listener| sleep(9_000_000));
    calm().faults_for(Duration::from_secs(2_000)).programs("server", 1, server)
}

#[test]
fn silence_ends_when_linux_ends_it() {
    let cases: [(Settings, &str, u64, &str); 6] = [
        (&[], "", 50, "TimedOut after 127"),
        (&[], "x", 500, "TimedOut after 925"),
        (&[(SOL_TCP, TCP_USER_TIMEOUT, 7_000)], "x", 500, "TimedOut after 8"),
        (KEEP_ALIVE, "", 500, "TimedOut after 11"),
        (KEEP_ALIVE, "", 102_000, "TimedOut after 111"),
        (&[], "", 500, "WouldBlock after 1501"),
    ];
    for (settings, request, power_loss, expected) in cases {
        let cluster = silent_server().clients("client", 1, move || {
            let began = Instant::now();
            let result = connect_with(settings).and_then(|mut stream| {
                sleep(1_000);
                stream.set_read_timeout(Some(Duration::from_secs(1_500)))?;
                stream.write_all(request.as_bytes()).and_then(|()| stream.read_exact(&mut [0]))
            });
            println!("{:?} after {}", result.unwrap_err().kind(), began.elapsed().as_secs());
        });
        assert_eq!(run_with(&cluster, 1, &[(power_loss, crash(Loss::Power, None))]).printed(), [expected]);
    }
}

#[test]
fn keep_alive_mends_a_half_open_connection() {
    fn feeder() {
        for mut stream in TcpListener::bind("0.0.0.0:7").unwrap().incoming().flatten() {
            std::thread::spawn(move || {
                while stream.write_all(b"m").is_ok() {
                    sleep(500);
                }
            });
        }
    }
    let failures = |settings: Settings| {
        let cluster = Cluster::new().programs("server", 1, feeder).clients("receiver", 1, move || {
            while connect_with(settings).and_then(|mut stream| stream.read_exact(&mut [0; 25])).is_err() {
                sleep(200);
            }
        });
        (0..12).filter(|seed| run(&cluster, *seed).broken.is_some()).count()
    };
    assert!(failures(&[]) > 0);
    assert_eq!(failures(KEEP_ALIVE), 0);
}

#[test]
fn groups_reach_their_members() {
    const GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 2, 3);
    fn join(socket: &UdpSocket) -> std::io::Result<()> {
        socket.join_multicast_v4(&GROUP, &Ipv4Addr::UNSPECIFIED)
    }
    let check = |target: Ipv4Addr, prepare: fn(&UdpSocket) -> std::io::Result<()>, expected: &str| {
        let cluster = calm().clients("peer", 3, move || {
            let socket = UdpSocket::bind("0.0.0.0:7946").unwrap();
            prepare(&socket).and(socket.set_read_timeout(Some(Duration::from_secs(1)))).unwrap();
            sleep(100);
            let sent = socket.send_to(b"x", (target, 7_946)).map_err(|error| error.kind());
            println!("{:?}", sent.map(|_| std::iter::from_fn(|| socket.recv(&mut [0]).ok()).count()));
        });
        assert_eq!(run(&cluster, 1).printed(), [expected; 3]);
    };
    check(GROUP, join, "Ok(3)");
    check(GROUP, |_| Ok(()), "Ok(0)");
    check(GROUP, |socket| join(socket).and(socket.set_multicast_loop_v4(false)), "Ok(2)");
    check(GROUP, |socket| join(socket).and(socket.set_multicast_ttl_v4(0)), "Ok(1)");
    check(Ipv4Addr::BROADCAST, |socket| socket.set_broadcast(true), "Ok(3)");
    check(Ipv4Addr::new(10, 0, 0, 255), |_| Ok(()), "Err(PermissionDenied)");
}

#[test]
fn datagrams_stay_in_order_without_faults_and_a_closed_port_refuses() {
    fn echo() {
        let (socket, mut byte) = (UdpSocket::bind("[::1]:7").unwrap(), [0]);
        for _ in 0..100 {
            socket.recv_from(&mut byte).and_then(|(_, from)| socket.send_to(&byte, from)).unwrap();
        }
    }
    fn client() {
        let (socket, mut byte) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0]);
        socket.connect("127.0.0.1:7").unwrap();
        (0..100).for_each(|number| assert!(socket.send(&[number]).is_ok()));
        (0..100).for_each(|number| assert_eq!(socket.recv(&mut byte).map(|_| byte).unwrap(), [number]));
        println!("{:?}", socket.send(&byte).and_then(|_| socket.recv(&mut byte)).unwrap_err().kind());
    }
    let cluster = calm().programs("echo", 1, echo).clients("client", 1, client);
    (0..5).for_each(|seed| assert_eq!(run(&cluster, seed).printed(), ["ConnectionRefused"]));
}

#[test]
fn strict_loopback_stays_on_its_host() {
    let client = || println!("{:?}", ["server:7", "127.0.0.1:7"].map(|to| TcpStream::connect(to).is_ok()));
    let cluster = || silent_server().clients("client", 1, client);
    assert_eq!(run(&cluster(), 1).printed(), ["[true, true]"]);
    assert_eq!(run(&cluster().strict_loopback(), 1).printed(), ["[false, false]"]);
}

#[test]
fn the_address_of_an_interface_resolves_to_its_host() {
    // SAFETY: the list has an entry for `eth0` behind that of `lo`, and the name has the stated room.
    let client = || unsafe {
        let (mut list, mut name) = (std::ptr::null_mut(), [0; 64]);
        assert_eq!(libc::getifaddrs(&mut list), 0);
        let entry = *(*list).ifa_next;
        assert_eq!(
            libc::getnameinfo(entry.ifa_addr, 16, name.as_mut_ptr(), 64, std::ptr::null_mut(), 0, 0),
            0
        );
        println!("{:?}", [entry.ifa_name, name.as_mut_ptr()].map(|text| std::ffi::CStr::from_ptr(text)));
    };
    assert_eq!(run(&silent_server().clients("client", 1, client), 1).printed(), [r#"["eth0", "client-0"]"#]);
}

/// Not every kernel has MPTCP, so this is no case of the differential suite.
#[test]
fn multipath_tcp_falls_back_unless_both_ends_ask_for_it() {
    const SOL_MPTCP: i32 = 284;
    fn main() {
        let protocols = [libc::IPPROTO_TCP, libc::IPPROTO_MPTCP];
        for pair in protocols.into_iter().flat_map(|one| protocols.map(|other| [one, other])) {
            // SAFETY: each buffer has the length that is passed with it.
            unsafe {
                let [client, listener] = pair.map(|one| libc::socket(libc::AF_INET, libc::SOCK_STREAM, one));
                let mut address: libc::sockaddr = std::mem::zeroed();
                libc::listen(listener, 1);
                libc::getsockname(listener, &mut address, &mut 16);
                libc::connect(client, &address, 16);
                let get = |fd, level, name| {
                    let mut value = -1;
                    libc::getsockopt(fd, level, name, (&raw mut value).cast(), &mut 4);
                    value
                };
                let ends = [client, libc::accept(listener, &mut address, &mut 16)];
                println!(
                    "{:?}",
                    ends.map(|fd| (get(fd, libc::SOL_SOCKET, libc::SO_PROTOCOL), get(fd, SOL_MPTCP, 1)))
                );
            }
        }
    }
    let expected =
        ["[(6, -1), (6, -1)]", "[(6, -1), (6, -1)]", "[(262, -1), (6, -1)]", "[(262, 0), (262, 0)]"];
    assert_eq!(alone(main).printed(), expected);
}
