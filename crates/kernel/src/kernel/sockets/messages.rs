//! Sending and receiving: flags, headers of messages, control messages, and waiting.

use super::{EncodedAddress, SocketCall, SocketOptions};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::flags;
use crate::kernel::descriptors::IoBuffers;
use crate::platform::bytes_of;

use libc::*;
use std::mem::offset_of;

const CONTROL_HEADER: usize = size_of::<cmsghdr>();
/// The default of `net.core.optmem_max`.
const LONGEST_CONTROL: usize = 128 << 10;
const MSG_PROBE: i32 = 0x10;
const MSG_CMSG_COMPAT: u32 = 1 << 31;

flags! {
    pub(in crate::kernel) struct MessageFlags {
        modelled: [
            MSG_DONTWAIT, MSG_PEEK, MSG_WAITALL, MSG_TRUNC, MSG_NOSIGNAL, MSG_MORE, MSG_OOB, MSG_ERRQUEUE,
            MSG_WAITFORONE, MSG_CMSG_CLOEXEC, MSG_ZEROCOPY, MSG_FASTOPEN,
        ],
        ignored: [
            MSG_DONTROUTE | MSG_CONFIRM => "all hosts are neighbours",
            MSG_EOR | MSG_CTRUNC => "they do not change what is received",
        ],
        refused: [MSG_PROBE, MSG_CMSG_COMPAT],
        otherwise: IGNORED,
    }
}

impl MessageFlags {
    pub(in crate::kernel) fn without_waiting(self) -> Self {
        MessageFlags(self.0 | MSG_DONTWAIT as u32)
    }
}

pub(in crate::kernel) struct ControlMessage {
    pub(in crate::kernel) level: i32,
    pub(in crate::kernel) kind: i32,
    pub(in crate::kernel) data: Vec<u8>,
}

pub(in crate::kernel) struct OutgoingMessage {
    pub(in crate::kernel) buffers: IoBuffers,
    pub(in crate::kernel) flags: MessageFlags,
    pub(in crate::kernel) to: Option<EncodedAddress>,
    /// Empty once a part of the bytes was sent.
    pub(in crate::kernel) control: Vec<ControlMessage>,
}

impl OutgoingMessage {
    #[inline]
    pub(in crate::kernel) fn new(buffers: IoBuffers, flags: MessageFlags) -> Self {
        OutgoingMessage { buffers, flags, to: None, control: Vec::new() }
    }
}

/// What a protocol returns beside the bytes.
#[derive(Default)]
pub(in crate::kernel) struct ReceivedMessage {
    pub(in crate::kernel) from: EncodedAddress,
    /// The value of `msg_flags`.
    pub(in crate::kernel) flags: i32,
    /// Whether the call must not wait for further bytes of the stream.
    pub(in crate::kernel) is_at_boundary: bool,
    control: Vec<u8>,
    control_capacity: usize,
}

impl ReceivedMessage {
    /// The number of bytes of data that one more control message can have.
    pub(in crate::kernel) fn control_room(&self) -> usize {
        (self.control_capacity - self.control.len()).saturating_sub(CONTROL_HEADER)
    }

    /// Appends the timestamps that a socket's options ask for. `time` is a reading of the wall clock.
    pub(in crate::kernel) fn push_timestamps(&mut self, options: &SocketOptions, time: i64) {
        const SECOND: i64 = 1_000_000_000;
        const ON_RECEIPT: i32 = (SOF_TIMESTAMPING_RX_SOFTWARE | SOF_TIMESTAMPING_SOFTWARE) as i32;
        let (seconds, nanos) = (time / SECOND, time % SECOND);
        for (option, fraction) in [(SO_TIMESTAMP, nanos / 1_000), (SO_TIMESTAMPNS, nanos)] {
            if options.is_on(SOL_SOCKET, option) {
                self.push_control(SOL_SOCKET, option, bytes_of(&[seconds, fraction]));
            }
        }
        let flags = options.value(SOL_SOCKET, SO_TIMESTAMPING).unwrap_or(0);
        if flags & ON_RECEIPT == ON_RECEIPT && options.domain != AF_UNIX {
            // The other two times would come from hardware.
            self.push_control(SOL_SOCKET, SCM_TIMESTAMPING, bytes_of(&[seconds, nanos, 0, 0, 0, 0]));
        }
    }

    /// Appends as much of a control message as fits.
    pub(in crate::kernel) fn push_control(&mut self, level: i32, kind: i32, data: &[u8]) {
        let length = data.len().min(self.control_room());
        if length < data.len() {
            self.flags |= MSG_CTRUNC;
        }
        if self.control.len() + CONTROL_HEADER <= self.control_capacity {
            let header = cmsghdr { cmsg_len: CONTROL_HEADER + length, cmsg_level: level, cmsg_type: kind };
            self.control.extend(bytes_of(&header));
            self.control.extend(&data[..length]);
            let padded = self.control.len().next_multiple_of(align_of::<cmsghdr>());
            self.control.resize(padded.min(self.control_capacity), 0);
        }
    }
}

/// The fields of a `msghdr`.
struct MessageLayout {
    name: usize,
    name_length: u32,
    buffers: IoBuffers,
    control: usize,
    control_length: usize,
}

impl SocketCall<'_> {
    /// Sends what the socket takes without waiting.
    #[inline]
    pub(in crate::kernel) fn try_send(&mut self, id: ObjectId, message: &OutgoingMessage) -> CallResult {
        let result = self.handle(id)?.send(self, message);
        if matches!(result, Err(Errno(EPIPE))) {
            self.network.usage.failed_calls.note_error(self.caller, libc::ECONNRESET);
        }
        if matches!(result, Err(Errno(EPIPE)))
            && !message.flags.has(MSG_NOSIGNAL)
            && self.caller.call.transferred == 0
            && self.socket_options(id)?.kind == SOCK_STREAM
        {
            self.caller.process.signal_caller(SIGPIPE, self.objects);
        }
        result
    }

    /// Receives what has arrived.
    #[inline]
    pub(in crate::kernel) fn try_receive(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        flags: MessageFlags,
        received: &mut ReceivedMessage,
    ) -> CallResult {
        let socket = self.handle(id)?;
        let most = self.caller.length_of(buffers)?.saturating_sub(self.caller.call.transferred);
        self.caller.scratch.clear();
        socket.receive(self, most, flags, received)?;
        self.socket_options(id)?.check_filters()?;
        let whole = self.caller.scratch.len();
        if whole > most {
            received.flags |= MSG_TRUNC;
        }
        if !flags.has(MSG_TRUNC) {
            return self.caller.scatter(buffers);
        }
        // With this flag, TCP discards the bytes.
        if self.socket_options(id)?.protocol != IPPROTO_TCP {
            self.caller.scatter(buffers)?;
        }
        Ok(whole as i64)
    }

    /// Sends a message. A call that blocks returns only when all bytes were taken, at its timeout, or on an error.
    #[inline]
    fn send_waiting(&mut self, id: ObjectId, message: &mut OutgoingMessage) -> CallResult {
        if message.flags.has(MSG_DONTWAIT) || self.objects.get(id)?.is_nonblocking {
            return self.try_send(id, message);
        }
        loop {
            if self.caller.call.transferred > 0 {
                message.control.clear();
            }
            match self.try_send(id, message) {
                Ok(count) => self.caller.call.transferred += count as usize,
                Err(Errno(error)) => return self.end_transfer(id, true, error),
                stop => return stop,
            }
            if self.caller.call.transferred >= self.caller.length_of(message.buffers)? {
                return Ok(self.caller.call.transferred as i64);
            }
        }
    }

    /// Receives a message. A call that blocks waits for as many bytes of a stream as its flags and options require.
    #[inline]
    fn receive_waiting(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        flags: MessageFlags,
        received: &mut ReceivedMessage,
    ) -> CallResult {
        if flags.has(MSG_DONTWAIT | MSG_ERRQUEUE | MSG_OOB) || self.objects.get(id)?.is_nonblocking {
            return self.try_receive(id, buffers, flags, received);
        }
        loop {
            let count = match self.try_receive(id, buffers, flags, received) {
                Err(Errno(error)) => return self.end_transfer(id, false, error),
                result => result? as usize,
            };
            let (total, length) = (self.caller.call.transferred + count, self.caller.length_of(buffers)?);
            let options = self.socket_options(id)?;
            let least = if flags.has(MSG_WAITALL) { length } else { options.low_water.min(length) };
            let is_cut = count == 0
                || received.is_at_boundary
                || (options.domain == AF_UNIX && !received.control.is_empty());
            if total >= least || options.kind != SOCK_STREAM || is_cut {
                return Ok(total as i64);
            }
            if flags.has(MSG_PEEK) {
                // Only TCP waits for more than it has shown.
                if options.protocol == IPPROTO_TCP {
                    self.wait_for_socket(id, false)?;
                }
                return Ok(total as i64);
            }
            // The control messages of TCP describe the last bytes.
            received.control.clear();
            self.caller.call.transferred = total;
        }
    }

    /// Returns the result of a blocking transfer that cannot continue now.
    fn end_transfer(&mut self, id: ObjectId, is_write: bool, error: i32) -> CallResult {
        if error == EAGAIN {
            self.wait_for_socket(id, is_write)?;
        }
        if self.caller.call.transferred == 0 {
            return Err(Errno(error));
        }
        if matches!(error, ECONNRESET | ETIMEDOUT) {
            // The bytes are reported first, and the error by the next call.
            self.socket_options(id)?.error = Some(error);
        }
        Ok(self.caller.call.transferred as i64)
    }

    /// Implements `read`, which unlike `recv` does nothing without room for a byte.
    #[inline]
    pub(in crate::kernel) fn read_socket(&mut self, id: ObjectId, buffers: IoBuffers) -> CallResult {
        if self.caller.length_of(buffers)? == 0 {
            return Ok(0);
        }
        self.receive_from(id, buffers, MessageFlags::default(), 0, 0)
    }

    #[inline]
    pub(in crate::kernel) fn write_socket(&mut self, id: ObjectId, buffers: IoBuffers) -> CallResult {
        self.send_to(id, buffers, MessageFlags::default(), 0, 0)
    }

    #[inline]
    pub(super) fn send_to(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        flags: MessageFlags,
        to: usize,
        length: u32,
    ) -> CallResult {
        let mut message = OutgoingMessage::new(buffers, flags);
        if to != 0 {
            message.to = Some(self.get_address(to, length)?);
        }
        self.send_waiting(id, &mut message)
    }

    #[inline]
    pub(super) fn receive_from(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        flags: MessageFlags,
        from: usize,
        length: usize,
    ) -> CallResult {
        let mut received = ReceivedMessage::default();
        let count = self.receive_waiting(id, buffers, flags, &mut received)?;
        if from != 0 {
            self.put_address(&received.from, from, length)?;
        }
        Ok(count)
    }

    fn get_message_header(&mut self, header: usize) -> CallResult<MessageLayout> {
        let header: msghdr = self.caller.get(header)?;
        let name = header.msg_name as usize;
        let name_length = if name == 0 { 0 } else { header.msg_namelen };
        let count = header.msg_iovlen;
        if (name_length as i32) < 0 {
            return Err(Errno(EINVAL));
        }
        if count > UIO_MAXIOV as usize {
            return Err(Errno(EMSGSIZE));
        }
        Ok(MessageLayout {
            name,
            name_length: name_length.min(size_of::<sockaddr_storage>() as u32),
            buffers: IoBuffers::vector(header.msg_iov as usize, count),
            control: header.msg_control as usize,
            control_length: header.msg_controllen,
        })
    }

    fn get_control(&mut self, mut at: usize, mut left: usize) -> CallResult<Vec<ControlMessage>> {
        if left > LONGEST_CONTROL {
            return Err(Errno(ENOBUFS));
        }
        let mut messages = Vec::new();
        while left >= CONTROL_HEADER {
            let cmsghdr { cmsg_len: length, cmsg_level: level, cmsg_type: kind } = self.caller.get(at)?;
            if !(CONTROL_HEADER..=left).contains(&length) {
                return Err(Errno(EINVAL));
            }
            messages.push(ControlMessage {
                level,
                kind,
                data: self.caller.bytes(at + CONTROL_HEADER, length - CONTROL_HEADER)?.to_vec(),
            });
            let padded = length.next_multiple_of(align_of::<cmsghdr>());
            (at, left) = (at + padded, left.saturating_sub(padded));
        }
        Ok(messages)
    }

    /// Implements `sendmsg`.
    pub(in crate::kernel) fn send_message(
        &mut self,
        id: ObjectId,
        header: usize,
        flags: MessageFlags,
    ) -> CallResult {
        let MessageLayout { name, name_length, buffers, control, control_length } =
            self.get_message_header(header)?;
        let to = (name_length > 0).then(|| self.get_address(name, name_length)).transpose()?;
        let control = self.get_control(control, control_length)?;
        self.send_waiting(id, &mut OutgoingMessage { buffers, flags, to, control })
    }

    /// Implements `recvmsg`.
    pub(in crate::kernel) fn receive_message(
        &mut self,
        id: ObjectId,
        header: usize,
        flags: MessageFlags,
    ) -> CallResult {
        let MessageLayout { name, buffers, control, control_length, .. } = self.get_message_header(header)?;
        let mut received = ReceivedMessage {
            flags: flags.bits() & MSG_CMSG_CLOEXEC,
            control_capacity: if control == 0 { 0 } else { control_length },
            ..ReceivedMessage::default()
        };
        let count = self.receive_waiting(id, buffers, flags, &mut received)?;
        if name != 0 {
            self.put_address(&received.from, name, header + offset_of!(msghdr, msg_namelen))?;
        }
        self.caller.put(control, &received.control)?;
        // Linux writes only these fields back.
        self.caller.put_value(header + offset_of!(msghdr, msg_controllen), received.control.len())?;
        self.caller.put_value(header + offset_of!(msghdr, msg_flags), received.flags)?;
        Ok(count)
    }

    pub(super) fn send_messages(
        &mut self,
        id: ObjectId,
        headers: usize,
        count: u32,
        flags: MessageFlags,
    ) -> CallResult {
        self.handle(id)?;
        self.for_each_message(headers, count.min(UIO_MAXIOV as u32), |call, header, _| {
            let (sent, buffers) =
                (call.send_message(id, header, flags)?, call.get_message_header(header)?.buffers);
            Ok((sent, (sent as usize) < call.caller.length_of(buffers)?))
        })
    }

    pub(super) fn receive_messages(
        &mut self,
        id: ObjectId,
        headers: usize,
        count: u32,
        flags: MessageFlags,
        timeout: usize,
    ) -> CallResult {
        let (now, allowed) = (self.caller.now(), self.caller.get_time(timeout)?);
        self.handle(id)?;
        let end =
            allowed.map(|allowed| *self.caller.call.batch().end.get_or_insert(now.saturating_add(allowed)));
        // As on Linux, the timeout ends no wait. It is examined after each message.
        let left = end.map(|end| std::time::Duration::from_nanos(end.saturating_sub(now)));
        let received = self.for_each_message(headers, count, |call, header, is_first| {
            let flags = if flags.has(MSG_WAITFORONE) && !is_first { flags.without_waiting() } else { flags };
            match call.receive_message(id, header, flags) {
                Err(Errno(error)) if error != EAGAIN && !is_first => {
                    call.socket_options(id)?.error = Some(error);
                    Err(Errno(error))
                }
                result => Ok((result?, left.is_some_and(|left| left.is_zero()))),
            }
        })?;
        if let Some(left) = left {
            let left = timespec { tv_sec: left.as_secs() as i64, tv_nsec: left.subsec_nanos().into() };
            self.caller.put_value(timeout, left)?;
        }
        Ok(received)
    }

    /// Transfers an array of `mmsghdr`. `transfer` gets a header and whether it is the first, and returns a length and
    /// whether it is the last.
    fn for_each_message(
        &mut self,
        headers: usize,
        count: u32,
        transfer: impl Fn(&mut Self, usize, bool) -> CallResult<(i64, bool)>,
    ) -> CallResult {
        for done in self.caller.call.batch().done..count {
            let header = headers + done as usize * size_of::<mmsghdr>();
            let (length, is_last) = match transfer(self, header, done == 0) {
                Err(wait @ Wait(_)) => {
                    self.caller.call.batch().done = done;
                    return Err(wait);
                }
                Err(Errno(_)) if done > 0 => return Ok(done.into()),
                result => result?,
            };
            self.caller.put_value(header + offset_of!(mmsghdr, msg_len), length as u32)?;
            if is_last {
                return Ok(i64::from(done) + 1);
            }
            (self.caller.call.transferred, self.caller.call.deadline) = (0, None);
        }
        Ok(count.into())
    }
}
