//! The Unix sockets, as `/proc/net/unix` and `sock_diag(7)` list them.

use super::{SocketFile, UnixName};
use crate::kernel::base::ObjectId;
use crate::kernel::descriptors::{ObjectKind, ObjectTable};
use crate::kernel::network::TcpState;
use crate::kernel::sockets::SocketOptions;
use seedfast_sim::{BTreeMap, BTreeSet};

/// One socket. An inode is 0 before `accept` and after `close`.
pub(in crate::kernel) struct ListedUnixSocket<'a> {
    pub(in crate::kernel) object: ObjectId,
    pub(in crate::kernel) inode: u32,
    pub(in crate::kernel) options: &'a SocketOptions,
    pub(in crate::kernel) state: TcpState,
    pub(in crate::kernel) path: &'a [u8],
    pub(in crate::kernel) file: Option<SocketFile>,
    pub(in crate::kernel) peer_inode: Option<u32>,
    /// The inodes of the clients whose connections have not been accepted.
    pub(in crate::kernel) clients: Vec<u32>,
    /// The unread and the unsent bytes, or the queued connections and the backlog of a listener.
    pub(in crate::kernel) queues: [usize; 2],
    /// Whether reading and whether writing has ended.
    pub(in crate::kernel) is_shut: [bool; 2],
}

pub(in crate::kernel) fn list_unix_sockets(objects: &ObjectTable) -> Vec<ListedUnixSocket<'_>> {
    let sockets = (0..objects.next_id())
        .filter_map(|id| match &objects.peek(id)?.kind {
            ObjectKind::Unix(socket) => Some((id, socket)),
            _ => None,
        })
        .collect::<BTreeMap<_, _>>();
    let pending = sockets.values().flat_map(|socket| &socket.pending).collect::<BTreeSet<_>>();
    let peers = sockets.values().filter_map(|socket| socket.peer).collect::<BTreeSet<_>>();
    let inode = |id| {
        let is_open = sockets.contains_key(&id) && !pending.contains(&id);
        if is_open { objects.object_inode_number(id) as u32 } else { 0 }
    };
    let listed = sockets.iter().map(|(&object, socket)| ListedUnixSocket {
        object,
        inode: inode(object),
        options: &socket.options,
        state: match socket.options.is_listening {
            true => TcpState::Listen,
            // Linux also marks the socket to which one of datagrams connects.
            false if socket.peer.is_some() || peers.contains(&object) => TcpState::Established,
            false => TcpState::Closed,
        },
        path: &socket.path,
        file: if let Some(UnixName::File(file)) = socket.name { Some(file) } else { None },
        peer_inode: socket.peer.map(inode),
        clients: socket.pending.iter().filter_map(|end| sockets.get(end)?.peer).map(inode).collect(),
        queues: socket
            .unread()
            .map_or([socket.pending.len(), socket.backlog], |unread| [unread, socket.unsent()]),
        is_shut: [socket.is_read_shut, socket.is_write_shut],
    });
    listed.collect()
}
