//! A TCP socket of smoltcp, whose IP packets are the messages.

use crate::ReliableEnd;
use seedfast::{NodeConfig, prelude::NodeId};
use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{Device, DeviceCapabilities, Medium, RxToken, TxToken};
use smoltcp::socket::tcp::{Socket, SocketBuffer, State};
use smoltcp::time::Instant;
use smoltcp::wire::{HardwareAddress, IpAddress, IpCidr, Ipv4Packet, TcpPacket};

const PORT: u16 = 7;

/// The network card during one poll.
#[derive(Default)]
struct PolledCard {
    received: Option<ReceivedPacket>,
    sent: Vec<Vec<u8>>,
}

struct ReceivedPacket(Vec<u8>);

impl RxToken for ReceivedPacket {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(&self.0)
    }
}

impl TxToken for &mut PolledCard {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, write: F) -> R {
        write(self.sent.push_mut(vec![0; length]))
    }
}

impl Device for PolledCard {
    type RxToken<'a> = ReceivedPacket;
    type TxToken<'a> = &'a mut Self;

    fn receive(&mut self, _: Instant) -> Option<(ReceivedPacket, &mut Self)> {
        Some((self.received.take()?, self))
    }

    fn transmit(&mut self, _: Instant) -> Option<&mut Self> {
        Some(self)
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ip;
        capabilities.max_transmission_unit = 576;
        capabilities
    }
}

pub(crate) struct TcpEnd {
    interface: Interface,
    sockets: SocketSet<'static>,
    handle: SocketHandle,
}

impl TcpEnd {
    fn socket(&mut self) -> &mut Socket<'static> {
        self.sockets.get_mut(self.handle)
    }
}

fn address(node: NodeId) -> IpAddress {
    IpAddress::v4(192, 0, 2, node.0 + 1)
}

fn segment(packet: &[u8]) -> Option<TcpPacket<&[u8]>> {
    TcpPacket::new_checked(Ipv4Packet::new_checked(packet).ok()?.payload()).ok()
}

impl ReliableEnd for TcpEnd {
    fn new(config: &NodeConfig) -> Self {
        let mut options = Config::new(HardwareAddress::Ip);
        options.random_seed = config.node.0.into();
        let mut interface = Interface::new(options, &mut PolledCard::default(), Instant::ZERO);
        interface.update_ip_addrs(|addresses| addresses.extend([IpCidr::new(address(config.node), 24)]));

        let buffer = || SocketBuffer::new(vec![0; config.setting("buffer") as usize]);
        let mut socket = Socket::new(buffer(), buffer());
        match config.node {
            NodeId(0) => socket.listen(PORT).expect("the socket is new"),
            _ => socket.connect(interface.context(), (address(NodeId(0)), PORT), PORT).expect("it is new"),
        }
        let mut sockets = SocketSet::new(Vec::new());
        TcpEnd { interface, handle: sockets.add(socket), sockets }
    }

    fn poll(&mut self, millis: u64, packet: Option<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut card = PolledCard { received: packet.map(ReceivedPacket), sent: Vec::new() };
        self.interface.poll(Instant::from_millis(millis as i64), &mut card, &mut self.sockets);
        card.sent
    }

    // Both calls fail before the handshake and after the end. A connection that ends early fails the judge.
    fn write(&mut self, bytes: &[u8]) -> usize {
        self.socket().send_slice(bytes).unwrap_or(0)
    }

    fn read(&mut self, buffer: &mut [u8]) -> usize {
        self.socket().recv_slice(buffer).unwrap_or(0)
    }

    fn finish(&mut self) -> bool {
        self.socket().close();
        matches!(self.socket().state(), State::TimeWait | State::Closed)
    }

    fn kind(packet: &[u8]) -> Option<u8> {
        let segment = segment(packet)?;
        let marks = [
            segment.syn(),
            segment.fin(),
            segment.rst(),
            segment.window_len() == 0,
            segment.payload().is_empty(),
        ];
        Some(marks.into_iter().fold(0, |kind, mark| kind * 2 + u8::from(mark)))
    }

    fn describe(packet: &[u8]) -> Option<String> {
        Some(segment(packet)?.to_string())
    }
}
