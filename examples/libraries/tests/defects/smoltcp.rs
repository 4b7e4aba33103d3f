//! smoltcp 0.14.0, with both ends of a connection on its loopback device.

use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{Device, Loopback, Medium};
use smoltcp::socket::tcp::{Socket, SocketBuffer, State};
use smoltcp::time::{Duration, Instant};
use smoltcp::wire::{HardwareAddress, IpAddress, IpCidr};

struct Connection {
    device: Loopback,
    interface: Interface,
    sockets: SocketSet<'static>,
    ends: [SocketHandle; 2],
    now: Instant,
}

impl Connection {
    fn new(buffer: usize) -> Self {
        let address = IpAddress::v4(127, 0, 0, 1);
        let mut device = Loopback::new(Medium::Ip);
        let mut interface = Interface::new(Config::new(HardwareAddress::Ip), &mut device, Instant::ZERO);
        interface.update_ip_addrs(|addresses| addresses.extend([IpCidr::new(address, 8)]));
        let socket = || Socket::new(SocketBuffer::new(vec![0; buffer]), SocketBuffer::new(vec![0; buffer]));
        let (mut server, mut client) = (socket(), socket());
        server.listen(1).unwrap();
        client.connect(interface.context(), (address, 1), 2).unwrap();
        let mut sockets = SocketSet::new(Vec::new());
        let ends = [server, client].map(|socket| sockets.add(socket));
        let mut connection = Connection { device, interface, sockets, ends, now: Instant::ZERO };
        connection.run(1);
        connection
    }

    fn end(&mut self, index: usize) -> &mut Socket<'static> {
        self.sockets.get_mut(self.ends[index])
    }

    /// Delivers the packets that are in flight, and sends new ones.
    fn step(&mut self) {
        self.now += Duration::from_millis(100);
        self.interface.poll(self.now, &mut self.device, &mut self.sockets);
    }

    fn run(&mut self, seconds: u32) {
        (0..seconds * 10).for_each(|_| self.step());
    }

    fn lose_packets(&mut self) {
        while self.device.receive(self.now).is_some() {}
    }
}

#[test]
fn defect_40_two_ends_that_retransmit_ignore_each_other_forever() {
    // The device has segments of 64 KiB, and more than one has to be in flight.
    let bytes = vec![0; 131_000];
    let mut connection = Connection::new(1 << 20);
    let send = |connection: &mut Connection| {
        for end in [0, 1] {
            connection.end(end).send_slice(&bytes).unwrap();
        }
    };
    // This opens the congestion windows.
    for _ in 0..2 {
        send(&mut connection);
        connection.run(5);
    }
    assert_eq!([0, 1].map(|end| connection.end(end).send_queue()), [0, 0]);

    // The data arrives, and the acknowledgements are lost until both ends have timed out.
    send(&mut connection);
    connection.step();
    for _ in 0..15 {
        connection.step();
        connection.lose_packets();
    }
    connection.run(3600);
    assert_eq!([0, 1].map(|end| connection.end(end).state()), [State::Established; 2]);
    assert_eq!([0, 1].map(|end| connection.end(end).send_queue()), [bytes.len(); 2]);
}
