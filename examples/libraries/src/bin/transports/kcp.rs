//! kcp, which retransmits messages over datagrams.

use crate::ReliableEnd;
use kcp::{Error, Kcp};
use seedfast::NodeConfig;
use std::cell::RefCell;
use std::io::{self, Write};
use std::rc::Rc;

/// Collects the packets that the library writes. It is shared, because the library does not lend its writer.
#[derive(Clone, Default)]
struct KcpPackets(Rc<RefCell<Vec<Vec<u8>>>>);

impl Write for KcpPackets {
    fn write(&mut self, packet: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().push(packet.to_vec());
        Ok(packet.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) struct KcpEnd {
    kcp: Kcp<KcpPackets>,
    packets: KcpPackets,
}

impl ReliableEnd for KcpEnd {
    fn new(config: &NodeConfig) -> Self {
        let packets = KcpPackets::default();
        let mut kcp = Kcp::new(1, packets.clone());
        kcp.set_mtu(config.setting("mtu") as usize).expect("the MTU is at least 50");
        if config.setting("fast") == 1 {
            kcp.set_nodelay(true, 10, 2, true);
        }
        KcpEnd { kcp, packets }
    }

    fn poll(&mut self, millis: u64, packet: Option<Vec<u8>>) -> Vec<Vec<u8>> {
        self.kcp.update(millis as u32).expect("the writer does not fail");
        if let Some(packet) = packet {
            self.kcp.input(&packet).expect("the peer has encoded it");
        }
        self.packets.0.take()
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        self.kcp.send(bytes).expect("it has fewer than 128 fragments")
    }

    fn read(&mut self, buffer: &mut [u8]) -> usize {
        match self.kcp.recv(buffer) {
            Err(Error::RecvQueueEmpty | Error::ExpectingFragment) => 0,
            result => result.expect("the buffer holds the longest message"),
        }
    }

    fn finish(&mut self) -> bool {
        self.kcp.wait_snd() == 0
    }

    fn kind(packet: &[u8]) -> Option<u8> {
        // The command of the first segment follows the id of the connection. Commands begin at 81.
        packet.get(4)?.checked_sub(81)
    }

    fn describe(packet: &[u8]) -> Option<String> {
        let command = ["Push", "Ack", "Probe", "Window"].get(usize::from(Self::kind(packet)?))?;
        Some(format!("{command} {}, {} bytes", kcp::get_sn(packet), packet.len()))
    }
}
