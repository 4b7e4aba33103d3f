//! Sending and receiving on Unix sockets, with descriptors and credentials.

use super::{UnixSocket, encode_path};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::{ObjectId, READABLE, WRITABLE};
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::sockets::{MessageFlags, OutgoingMessage, ReceivedMessage, SocketCall};
use crate::kernel::{Awaited, CallResult};
use crate::platform::bytes_of;
use libc::*;
use seedfast_sim::explanation::TrafficKind;

/// The default of `net.unix.max_dgram_qlen`. A queue accepts one datagram more.
const LONGEST_QUEUE: usize = 10;
/// Maximum number of descriptors in a message (`SCM_MAX_FD`).
const MOST_RIGHTS: usize = 253;
/// Maximum number of bytes of a stream in one message.
const LONGEST_SEGMENT: usize = 36_544;
/// The part of the send buffer that a datagram cannot use.
const DATAGRAM_RESERVE: usize = 32;
/// What a receiver gets for a message that was sent before either end asked for credentials.
const NO_CREDENTIALS: [u32; 3] = [0, 65_534, 65_534];

/// A datagram, or a segment of a stream.
#[derive(Default)]
pub(super) struct UnixMessage {
    bytes: Vec<u8>,
    /// Number of bytes of a stream at the beginning that have been read.
    read: usize,
    sender: ObjectId,
    sender_path: Vec<u8>,
    /// The objects that it passes, to each of which it holds a reference.
    rights: Vec<ObjectId>,
    has_credentials: bool,
    /// The process, the user and the group.
    sender_ids: [u32; 3],
    /// The wall clock when it was sent.
    sent_at: i64,
}

impl UnixMessage {
    /// Returns a message that has come from another node.
    pub(super) fn forwarded(bytes: Vec<u8>, sender_ids: [u32; 3]) -> Self {
        UnixMessage { bytes, sender_ids, has_credentials: true, ..UnixMessage::default() }
    }

    pub(super) fn to_forward(&self) -> (Vec<u8>, [u32; 3]) {
        (self.bytes.clone(), self.sender_ids)
    }

    fn credentials(&self) -> [u32; 3] {
        if self.has_credentials { self.sender_ids } else { NO_CREDENTIALS }
    }
}

/// Approximates the memory that Linux charges for a message, so that a few hundred small writes fill a socket.
fn cost(length: usize, kind: i32) -> usize {
    const HEADER: usize = 256;
    const TRAILER: usize = 320;
    const PAGE: usize = 4_096;
    let contiguous = if kind == SOCK_STREAM { PAGE } else { 4 * PAGE };
    let paged = length.saturating_sub(contiguous - TRAILER).next_multiple_of(PAGE);
    HEADER + (length.saturating_sub(paged) + TRAILER).next_power_of_two() + paged
}

impl UnixSocket {
    /// Whether its queue takes no further datagram of a sender. Its own peer is limited only by the send buffer.
    pub(super) fn is_full_for(&self, sender: ObjectId) -> bool {
        self.peer != Some(sender) && self.received.len() > LONGEST_QUEUE
    }

    pub(super) fn is_full(&self) -> bool {
        !self.has_connections() && self.received.len() > LONGEST_QUEUE
    }

    /// Returns the value of `FIONREAD`.
    pub(in crate::kernel) fn unread(&self) -> CallResult<usize> {
        let counted = self.received.iter().take(if self.has_connections() { usize::MAX } else { 1 });
        let unread = counted.map(|message| message.bytes.len() - message.read).sum();
        if self.options.is_listening { Err(Errno(EINVAL)) } else { Ok(unread) }
    }

    /// Returns the value of `TIOCOUTQ`.
    pub(in crate::kernel) fn unsent(&self) -> usize {
        self.charged
    }

    /// Returns the index of the message at which a read begins, and the number of its unread bytes to skip.
    fn start_of_read(&self, only_peeks: bool) -> Option<(usize, usize)> {
        let mut skip = self.options.peek_offset.filter(|_| only_peeks).unwrap_or(0);
        for (index, message) in self.received.iter().enumerate() {
            match skip.checked_sub(message.bytes.len() - message.read) {
                Some(left) if skip > 0 => skip = left,
                _ => return Some((index, skip)),
            }
        }
        None
    }

    fn move_peek_offset(&mut self, count: usize, only_peeks: bool) {
        if let Some(offset) = &mut self.options.peek_offset {
            *offset = if only_peeks { *offset + count } else { offset.saturating_sub(count) };
        }
    }
}

impl SocketCall<'_> {
    /// Returns a message without bytes that has what the control messages pass.
    fn decode_unix_control(&mut self, outgoing: &OutgoingMessage) -> CallResult<UnixMessage> {
        let mut message = UnixMessage::default();
        for control in outgoing.control.iter().filter(|control| control.level == SOL_SOCKET) {
            let words = control.data.as_chunks().0.iter().map(|word| u32::from_ne_bytes(*word));
            match control.kind {
                SCM_RIGHTS if message.rights.len() + words.len() <= MOST_RIGHTS => {
                    for fd in words {
                        let id = self.caller.path_object_id(fd as i32)?;
                        if matches!(self.objects.get(id)?.kind, ObjectKind::Ring(_)) {
                            return Err(Errno(EINVAL));
                        }
                        message.rights.push(id);
                    }
                }
                SCM_CREDENTIALS if control.data.len() == size_of::<ucred>() => {
                    message.sender_ids.iter_mut().zip(words).for_each(|(id, word)| *id = word);
                    if !self.caller.may_claim(message.sender_ids) {
                        return Err(Errno(EPERM));
                    }
                    message.has_credentials = true;
                }
                _ => return Err(Errno(EINVAL)),
            }
        }
        Ok(message)
    }

    pub(in crate::kernel) fn send_unix(&mut self, id: ObjectId, outgoing: &OutgoingMessage) -> CallResult {
        let message = self.decode_unix_control(outgoing)?;
        self.check_bridge(id, !message.rights.is_empty())?;
        match (self.unix(id)?.options.kind, outgoing.flags.has(MSG_OOB)) {
            (SOCK_STREAM, true) => Err(Refused("`MSG_OOB` on a Unix socket")),
            (_, true) => Err(Errno(EOPNOTSUPP)),
            (SOCK_STREAM, _) => self.send_unix_stream(id, outgoing, message),
            _ => self.send_unix_datagram(id, outgoing, message),
        }
    }

    fn send_unix_stream(
        &mut self,
        id: ObjectId,
        outgoing: &OutgoingMessage,
        mut first: UnixMessage,
    ) -> CallResult {
        let (length, socket) = (self.caller.length_of(outgoing.buffers)?, self.unix(id)?);
        let peer = match (socket.peer, outgoing.to.as_ref().filter(|to| !to.is_empty())) {
            (Some(_), Some(_)) => return Err(Errno(EISCONN)),
            (None, Some(_)) => return Err(Errno(EOPNOTSUPP)),
            (None, None) => return Err(Errno(ENOTCONN)),
            _ if socket.is_write_shut => return Err(Errno(EPIPE)),
            (Some(peer), None) => peer,
        };
        let (limit, mut sent) = (socket.options.send_buffer, 0);
        if socket.charged >= limit && length > 0 {
            return Err(Errno(EAGAIN));
        }
        // Two segments always fit into the buffer, and the last one may exceed it.
        let segment = LONGEST_SEGMENT.min(limit / 2 - 2 * DATAGRAM_RESERVE);
        let most = limit.saturating_sub(socket.charged) + segment;
        let gathered = self.caller.gather(outgoing.buffers, most)?;
        while sent < gathered && self.unix(id)?.charged < limit {
            let bytes = self.caller.scratch[sent..gathered.min(sent + segment)].to_vec();
            sent += bytes.len();
            self.enqueue_unix(id, peer, UnixMessage { bytes, ..std::mem::take(&mut first) })?;
        }
        self.tap_unix(id, TrafficKind::Sent, sent);
        Ok(sent as i64)
    }

    fn send_unix_datagram(
        &mut self,
        id: ObjectId,
        outgoing: &OutgoingMessage,
        message: UnixMessage,
    ) -> CallResult {
        let (length, socket) = (self.caller.length_of(outgoing.buffers)?, self.unix(id)?);
        socket.options.report_error()?;
        if length > socket.options.send_buffer - DATAGRAM_RESERVE {
            return Err(Errno(EMSGSIZE));
        }
        if socket.is_write_shut || socket.charged >= socket.options.send_buffer {
            return Err(Errno(if socket.is_write_shut { EPIPE } else { EAGAIN }));
        }
        let to = match outgoing.to.as_ref().filter(|to| !to.is_empty() && !socket.has_connections()) {
            Some(address) => self.find_unix(id, address)?,
            None => socket.peer.ok_or(Errno(ENOTCONN))?,
        };
        let Ok(receiver) = self.unix(to) else {
            return self.change_peer(id, None).and(Err(Errno(ECONNREFUSED)));
        };
        if receiver.peer.is_some_and(|peer| peer != id) {
            return Err(Errno(EPERM));
        }
        if receiver.is_read_shut {
            return Err(Errno(EPIPE));
        }
        if to != id && receiver.is_full_for(id) {
            if !receiver.blocked_senders.contains(&id) {
                receiver.blocked_senders.push(id);
            }
            return Err(Errno(EAGAIN));
        }
        self.caller.gather(outgoing.buffers, length)?;
        self.enqueue_unix(id, to, UnixMessage { bytes: self.caller.scratch.clone(), ..message })?;
        Ok(length as i64)
    }

    pub(super) fn enqueue_unix(
        &mut self,
        from: ObjectId,
        to: ObjectId,
        mut message: UnixMessage,
    ) -> CallResult<()> {
        message.rights.iter().for_each(|id| self.objects.retain(*id));
        message.sent_at = self.caller.wall_clock();
        if !message.has_credentials {
            let own = self.caller.credentials();
            message.sender_ids = [self.caller.process.id() as u32, own.user.real, own.group.real];
        }
        let sender = self.unix(from)?;
        sender.charged += cost(message.bytes.len(), sender.options.kind);
        (message.sender, message.sender_path) = (from, sender.path.clone());
        // A listener's connections may ask for credentials only after they were accepted.
        message.has_credentials |=
            sender.passes_credentials() || (sender.has_connections() && !sender.remote.path.is_empty());
        let receiver = self.unix(to)?;
        message.has_credentials |= receiver.passes_credentials();
        receiver.received.push_back(message);
        self.objects.wake(to, READABLE);
        Ok(())
    }

    /// Returns the memory of a message to its sender, and releases the objects that it still passes.
    pub(super) fn free_message(&mut self, message: UnixMessage) {
        if let Ok(sender) = self.unix(message.sender) {
            sender.charged -= cost(message.bytes.len(), sender.options.kind);
            if sender.has_room() {
                self.objects.wake(message.sender, WRITABLE);
            } else {
                // A `send` needs less room than `poll` reports.
                self.objects.notify(Awaited::Object(message.sender));
            }
        }
        message.rights.iter().for_each(|id| self.release_later(*id));
    }

    pub(in crate::kernel) fn receive_unix(
        &mut self,
        id: ObjectId,
        most: usize,
        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        let may_wait = !flags.has(MSG_DONTWAIT) && !self.objects.get(id)?.is_nonblocking;
        let (socket, only_peeks) = (self.unix(id)?, flags.has(MSG_PEEK));
        match socket.options.kind {
            SOCK_STREAM if socket.peer.is_none() || flags.has(MSG_OOB) => return Err(Errno(EINVAL)),
            SOCK_STREAM => {}
            SOCK_SEQPACKET if socket.peer.is_none() => return Err(Errno(ENOTCONN)),
            _ if flags.has(MSG_OOB) => return Err(Errno(EOPNOTSUPP)),
            _ => socket.options.report_error()?,
        }
        let Some(start) = socket.start_of_read(only_peeks) else {
            socket.options.report_error()?;
            let is_at_end = socket.is_read_shut && (may_wait || socket.has_connections());
            return if is_at_end { Ok(()) } else { Err(Errno(EAGAIN)) };
        };
        describe_message(socket, &socket.received[start.0], to);
        if !only_peeks {
            self.notify_senders(id);
        }
        let rights = self.copy_messages(id, start, most, only_peeks)?;
        if !only_peeks {
            self.tap_unix(id, TrafficKind::Received, self.caller.scratch.len());
        }
        if !rights.is_empty() {
            self.install_rights(&rights, flags.has(MSG_CMSG_CLOEXEC), to);
            rights.into_iter().for_each(|id| self.release_later(id));
        }
        Ok(())
    }

    /// Appends one datagram to `scratch`, or bytes of a stream up to the first segment that passes objects. Returns
    /// those objects with a reference to each.
    fn copy_messages(
        &mut self,
        id: ObjectId,
        (mut index, mut skip): (usize, usize),
        most: usize,
        only_peeks: bool,
    ) -> CallResult<Vec<ObjectId>> {
        let (mut bytes, mut rights) = (std::mem::take(&mut self.caller.scratch), Vec::new());
        let socket = self.unix(id)?;
        let is_stream = socket.options.kind == SOCK_STREAM;
        let reported = socket.passes_credentials().then(|| socket.received[index].credentials());
        let mut finished = 0;
        while let Some(message) = socket.received.get_mut(index + finished) {
            // The credentials that a read reports hold for all its bytes.
            if reported.is_some_and(|reported| reported != message.credentials()) {
                break;
            }
            let unread = &message.bytes[message.read + std::mem::take(&mut skip)..];
            let count = if is_stream { unread.len().min(most - bytes.len()) } else { unread.len() };
            bytes.extend_from_slice(&unread[..count]);
            if only_peeks {
                rights.clone_from(&message.rights);
                index += 1;
            } else {
                rights = std::mem::take(&mut message.rights);
                message.read += count;
                finished += usize::from(message.read == message.bytes.len());
            }
            if !is_stream || !rights.is_empty() || bytes.len() == most {
                break;
            }
        }
        socket.move_peek_offset(if only_peeks { bytes.len().min(most) } else { bytes.len() }, only_peeks);
        if only_peeks {
            rights.iter().for_each(|id| self.objects.retain(*id));
        } else if !socket.blocked_senders.is_empty() {
            std::mem::take(&mut socket.blocked_senders)
                .into_iter()
                .for_each(|sender| self.objects.wake(sender, WRITABLE));
        }
        for _ in 0..finished {
            let message = self.unix(id)?.received.pop_front().expect("it has just been read");
            self.free_message(message);
        }
        self.caller.scratch = bytes;
        Ok(rights)
    }

    /// Gives descriptors to as many objects as the control buffer and the limit of descriptors allow.
    fn install_rights(&mut self, rights: &[ObjectId], closes_on_exec: bool, to: &mut ReceivedMessage) {
        let fitting = rights.iter().take(to.control_room() / size_of::<i32>());
        let installed =
            fitting.map_while(|id| self.objects.add_descriptor(self.caller, *id, 0, closes_on_exec).ok());
        let descriptors: Vec<_> = installed.map(|fd| (fd as i32).to_ne_bytes()).collect();
        if !descriptors.is_empty() {
            to.push_control(SOL_SOCKET, SCM_RIGHTS, descriptors.as_flattened());
        }
        if descriptors.len() < rights.len() {
            to.flags |= MSG_CTRUNC;
        }
        to.is_at_boundary = true;
    }
}

/// Reports the sender of a message, and the time and the credentials if the socket asks for them.
fn describe_message(socket: &UnixSocket, message: &UnixMessage, to: &mut ReceivedMessage) {
    if !message.sender_path.is_empty() {
        to.from = encode_path(&message.sender_path);
    }
    if socket.options.kind != SOCK_STREAM {
        to.push_timestamps(&socket.options, message.sent_at);
    }
    if socket.passes_credentials() {
        let credentials = message.credentials();
        to.push_control(SOL_SOCKET, SCM_CREDENTIALS, bytes_of(&credentials));
    }
}
