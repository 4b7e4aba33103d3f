//! Identifies the connections and the datagrams that a diagnostic replay or an exploration copies.

use super::datagrams::Datagram;
use super::{NetworkStack, SocketObject, SocketSlot, node_address};
use seedfast_sim::explanation::{SocketChannel, TrafficKind};

impl NetworkStack {
    pub(in crate::kernel) fn tap_expiry(&mut self, socket: &SocketObject) {
        self.tap_stream(socket.slot, TrafficKind::WaitExpired, &[]);
    }

    #[inline]
    pub(super) fn tap_stream(&mut self, slot: SocketSlot, kind: TrafficKind, bytes: &[u8]) {
        if self.usage.tap.is_none() && self.usage.conversations.is_none() {
            return;
        }
        let socket = &self.sockets[slot];
        let (Some(connection), Some(peer)) = (&socket.connection, socket.peer) else { return };
        let key = connection.key;
        let ends = if key.is_opener {
            [(self.node, key.stream as u16), (key.host(), peer.port())]
        } else {
            [(key.host(), key.stream as u16), (self.node, socket.local.port())]
        };
        let channel = SocketChannel::new(ends, Some(key.stream));
        if let Some(log) = &self.usage.conversations {
            log.borrow_mut().record(channel, key.is_opener, kind, bytes);
        }
        if let Some(tap) = &mut self.usage.tap {
            tap.record((channel, key.is_opener), kind, bytes);
        }
    }

    #[inline]
    pub(super) fn tap_datagram(&mut self, datagram: &Datagram, receiver: u8, kind: TrafficKind) {
        let Some(tap) = &mut self.usage.tap else { return };
        let sender = (0..u8::MAX).find(|node| node_address(*node) == datagram.from.ip()).unwrap_or(self.node);
        let ends = [(sender, datagram.from.port()), (receiver, datagram.to.port())];
        tap.record((SocketChannel::new(ends, None), kind == TrafficKind::Sent), kind, &datagram.payload);
    }
}
