//! Connections between two nodes, through the file of a socket on a shared volume.
//!
//! On each node, the program's socket has an ordinary peer that only the kernel holds: a proxy. What happens to a proxy
//! is forwarded at the end of the turn, and the other proxy repeats it.

use super::messages::UnixMessage;
use super::{PeerIdentity, SocketFile, UnixName, UnixSocket};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::{ObjectId, READABLE};
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::files::SHARED_MAJOR;
use crate::kernel::progress::volumes::{BridgeMessage, SharedSocket, VolumeMessage};
use crate::kernel::sockets::SocketCall;
use crate::kernel::{CallResult, CallStop};
use libc::{ECONNREFUSED, EINVAL, EISCONN, EPROTOTYPE, SO_PASSCRED, SOL_SOCKET, ucred};
use seedfast_sim::explanation::{SocketChannel, TrafficKind};

/// The part that a socket has in a connection between nodes.
#[derive(Clone, Copy)]
pub(super) enum BridgeRole {
    Proxy,
    /// The socket of a program, and whether that has opened the connection.
    End(SocketChannel, bool),
}

/// One node's half of a connection.
#[derive(Clone, Copy, Default)]
pub(super) struct UnixBridge {
    peer_node: u8,
    end: ObjectId,
    proxy: ObjectId,
    /// One batch of data is under way at a time, so that a peer that does not read blocks the writer.
    awaits_acknowledgement: bool,
    owes_acknowledgement: bool,
    /// Whether the shutdown of reading, and that of writing, was forwarded.
    shutdown: [bool; 2],
}

impl UnixName {
    /// Returns the inode number of a file on a shared volume.
    fn shared_file(&self) -> Option<u64> {
        match self {
            UnixName::File(SocketFile { device, number }) if libc::major(*device) == SHARED_MAJOR => {
                Some(*number)
            }
            _ => None,
        }
    }
}

/// Refuses what bridges do not carry. `path` is the `sun_path` of the bound socket.
pub(super) fn refusal(what: &str, path: &[u8]) -> CallStop {
    CallStop::refuse_sharing(what, String::from_utf8_lossy(path).trim_end_matches('\0'))
}

impl SocketCall<'_> {
    /// Shows other nodes the state of a socket, if it is bound on a shared volume.
    pub(super) fn publish_socket(&mut self, object: ObjectId) -> CallResult<()> {
        let node = self.network.node();
        let UnixSocket { name, options, path, remote, .. } = self.unix(object)?;
        if let Some(file) = name.as_ref().and_then(UnixName::shared_file) {
            let listener = remote.process.filter(|_| options.is_listening);
            let socket = SharedSocket { node, object, kind: options.kind, path: path.clone(), listener };
            self.progress.volumes.borrow_mut().sockets.insert(file, socket);
        }
        Ok(())
    }

    pub(super) fn withdraw_socket(&mut self, name: &UnixName) {
        if let Some(file) = name.shared_file() {
            self.progress.volumes.borrow_mut().sockets.remove(&file);
        }
    }

    /// Returns the socket that another node has bound to a name, with the number of its file.
    pub(super) fn remote_socket(&self, name: &UnixName) -> Option<(u64, SharedSocket)> {
        let file = name.shared_file()?;
        let socket = self.progress.volumes.borrow().sockets.get(&file)?.clone();
        (socket.node != self.network.node()).then_some((file, socket))
    }

    /// Returns when a socket may send a message, which is at once if its peer is on the same node.
    pub(super) fn check_bridge(&mut self, id: ObjectId, has_descriptors: bool) -> CallResult<()> {
        let UnixSocket { path, remote, .. } = &*self.unix(id)?;
        if remote.bridge.is_none() {
            return Ok(());
        }
        if has_descriptors {
            return Err(refusal(
                "passing descriptors",
                if remote.path.is_empty() { path } else { &remote.path },
            ));
        }
        // The data arrives even if the node crashes. So it must not overtake outputs that this crash can still drop.
        if self.out.outputs().is_empty() { Ok(()) } else { Err(self.caller.pause(1)) }
    }

    fn send_on_bridge(&self, to: u8, number: u64, message: BridgeMessage) {
        self.progress.volumes.borrow_mut().send(
            self.network.node(),
            to,
            VolumeMessage::Socket(number, message),
        );
    }

    pub(super) fn connect_remote(&mut self, id: ObjectId, file: u64, server: SharedSocket) -> CallResult<()> {
        let socket = self.unix(id)?;
        let path = match server.listener {
            _ if socket.options.kind != server.kind => return Err(Errno(EPROTOTYPE)),
            None => return Err(Errno(ECONNREFUSED)),
            _ if socket.peer.is_some() => return Err(Errno(EISCONN)),
            _ if socket.options.is_listening => return Err(Errno(EINVAL)),
            Some(_) => socket.path.clone(),
        };
        let number = self.progress.volumes.borrow_mut().connect(self.network.node(), server.node);
        self.send_on_bridge(
            server.node,
            number,
            BridgeMessage::Connect { file, path, process: self.caller.as_peer() },
        );
        let peer = PeerIdentity { path: server.path, process: server.listener, bridge: None };
        self.open_bridge(id, number, [self.network.node(), server.node], peer)
    }

    /// Queues a connection of another node. Its `connect` has returned, so the backlog cannot limit it.
    fn accept_remote(&mut self, from: u8, number: u64, file: u64, peer: PeerIdentity) -> CallResult<()> {
        let id = self.progress.volumes.borrow().sockets.get(&file).ok_or(Errno(ECONNREFUSED))?.object;
        let listener =
            Some(self.unix(id)?).filter(|listener| !listener.is_read_shut).ok_or(Errno(ECONNREFUSED))?;
        let mut end = UnixSocket::new(listener.options.kind, None);
        end.path.clone_from(&listener.path);
        end.options.store(SOL_SOCKET, SO_PASSCRED, listener.passes_credentials().into());
        let end = self.objects.create(self.caller, ObjectKind::Unix(end), 0);
        self.objects.retain(end);
        self.unix(id)?.pending.push_back(end);
        self.objects.wake(id, READABLE);
        self.open_bridge(end, number, [from, self.network.node()], peer)
    }

    /// Connects a socket to a new proxy.
    fn open_bridge(
        &mut self,
        end: ObjectId,
        number: u64,
        [client, server]: [u8; 2],
        peer: PeerIdentity,
    ) -> CallResult<()> {
        let is_opener = client == self.network.node();
        let mut proxy = UnixSocket::new(self.unix(end)?.options.kind, Some(end));
        proxy.path.clone_from(&peer.path);
        proxy.remote.bridge = Some(BridgeRole::Proxy);
        let proxy = self.objects.create(self.caller, ObjectKind::Unix(proxy), 0);
        self.objects.retain(proxy);
        let socket = self.unix(end)?;
        socket.peer = Some(proxy);
        // A process of another container has no id in this one.
        socket.remote =
            PeerIdentity { process: peer.process.map(|process| ucred { pid: 0, ..process }), ..peer };
        socket.remote.bridge =
            Some(BridgeRole::End(SocketChannel::new([(client, 0), (server, 0)], Some(number)), is_opener));
        let peer_node = if is_opener { server } else { client };
        self.objects
            .unix_sockets
            .bridges
            .insert(number, UnixBridge { peer_node, end, proxy, ..UnixBridge::default() });
        self.tap_unix(end, TrafficKind::Opened, 0);
        Ok(())
    }

    pub(in crate::kernel) fn receive_on_bridge(&mut self, from: u8, number: u64, message: BridgeMessage) {
        match (message, self.objects.unix_sockets.bridges.get_mut(&number)) {
            (BridgeMessage::Connect { file, path, process }, _) => {
                if self
                    .accept_remote(
                        from,
                        number,
                        file,
                        PeerIdentity { path, process: Some(process), bridge: None },
                    )
                    .is_err()
                {
                    self.send_on_bridge(from, number, BridgeMessage::Close { is_reset: true });
                }
            }
            (_, None) => {}
            (BridgeMessage::Data(segments), Some(bridge)) => {
                bridge.owes_acknowledgement = true;
                let UnixBridge { proxy, end, .. } = *bridge;
                for (bytes, [_, user, group]) in segments {
                    // This fails only if the program has closed its socket, which is forwarded next.
                    let _ = self.enqueue_unix(proxy, end, UnixMessage::forwarded(bytes, [0, user, group]));
                }
            }
            (BridgeMessage::Acknowledge, Some(bridge)) => bridge.awaits_acknowledgement = false,
            (BridgeMessage::Shutdown { reading, writing }, Some(&mut UnixBridge { end, .. })) => {
                self.shut_end(end, writing, reading);
            }
            (BridgeMessage::Close { is_reset }, Some(&mut UnixBridge { end, .. })) => {
                if is_reset {
                    self.reset_unix(end);
                }
                self.close_bridge(number);
            }
        }
    }

    fn close_bridge(&mut self, number: u64) {
        if let Some(bridge) = self.objects.unix_sockets.bridges.remove(&number) {
            self.release_later(bridge.proxy);
        }
    }

    pub(in crate::kernel) fn close_bridges_to(&mut self, node: u8) {
        for (number, bridge) in self.objects.unix_sockets.bridges.clone() {
            if bridge.peer_node == node {
                self.close_bridge(number);
            }
        }
    }

    /// Forwards what has happened to the proxies. If the program `is_ending`, its sockets count as closed.
    pub(in crate::kernel) fn forward_on_bridges(&mut self, is_ending: bool) {
        for (number, bridge) in self.objects.unix_sockets.bridges.clone() {
            self.forward(number, bridge, is_ending).expect("a bridge holds its proxy");
        }
    }

    fn forward(&mut self, number: u64, mut bridge: UnixBridge, is_ending: bool) -> CallResult<()> {
        let is_closed = is_ending || self.unix(bridge.end).is_err();
        let mut messages = Vec::new();
        let proxy = self.unix(bridge.proxy)?;
        if !proxy.received.is_empty() && (is_closed || !bridge.awaits_acknowledgement) {
            let segments = std::mem::take(&mut proxy.received);
            messages.push(BridgeMessage::Data(segments.iter().map(UnixMessage::to_forward).collect()));
            segments.into_iter().for_each(|segment| self.free_message(segment));
            bridge.awaits_acknowledgement = true;
        }
        let proxy = self.unix(bridge.proxy)?;
        if proxy.charged < proxy.options.send_buffer && std::mem::take(&mut bridge.owes_acknowledgement) {
            messages.push(BridgeMessage::Acknowledge);
        }
        // The end of the data must not overtake the data.
        let [reading, writing] = [proxy.is_write_shut, proxy.is_read_shut && proxy.received.is_empty()];
        if is_closed {
            messages
                .push(BridgeMessage::Close { is_reset: proxy.options.error.is_some() || proxy.charged > 0 });
            self.close_bridge(number);
        } else {
            if std::mem::replace(&mut bridge.shutdown, [reading, writing]) != [reading, writing] {
                messages.push(BridgeMessage::Shutdown { reading, writing });
            }
            self.objects.unix_sockets.bridges.insert(number, bridge);
        }
        messages.into_iter().for_each(|message| self.send_on_bridge(bridge.peer_node, number, message));
        Ok(())
    }
}
