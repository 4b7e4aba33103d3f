//! The options of sockets. Only the timeouts and `SO_REUSEPORT` have an effect; the others are stored.

use super::BUFFER;
use crate::kernel::CallStop::Errno;
use crate::kernel::{CallResult, Kernel};
use libc::*;

impl Kernel {
    pub(in crate::kernel) fn set_option(
        &mut self,
        fd: i32,
        level: i32,
        name: i32,
        value: usize,
        length: u32,
    ) -> CallResult {
        let id = self.object_id(fd)?;
        match (level, name) {
            // Segmentation offload would change the boundaries of datagrams. Its users check whether it exists.
            (SOL_UDP, _) => return Err(Errno(ENOPROTOOPT)),
            _ if self.socket_object(id).is_err() => {}
            (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => {
                let (seconds, micros) = (self.get_word(value)? as u64, self.get_word(value + 8)? as u64);
                let nanos = seconds.saturating_mul(1_000_000).saturating_add(micros).saturating_mul(1_000);
                self.socket_object(id)?.timeouts[usize::from(name == SO_SNDTIMEO)] =
                    (nanos > 0).then_some(nanos);
            }
            (SOL_SOCKET, SO_REUSEPORT) => self.socket_object(id)?.reuses_port = self.get_u32(value)? != 0,
            _ => {}
        }
        let value = self.space.bytes(value, length as usize)?.to_vec();
        self.program.descriptors.options.insert((id, level, name), value);
        Ok(0)
    }

    pub(in crate::kernel) fn get_option(
        &mut self,
        fd: i32,
        level: i32,
        name: i32,
        to: usize,
        length: usize,
    ) -> CallResult {
        let id = self.object_id(fd)?;
        let unset = match (level, name) {
            (SOL_SOCKET, SO_ERROR) => {
                self.connection(id).ok().and_then(|(_, one)| one.error.take()).unwrap_or(0)
            }
            (SOL_SOCKET, SO_TYPE) if self.socket_object(id).is_ok_and(|socket| socket.is_udp) => SOCK_DGRAM,
            (SOL_SOCKET, SO_TYPE) => SOCK_STREAM,
            (SOL_SOCKET, SO_SNDBUF | SO_RCVBUF) => BUFFER as i32,
            (SOL_UDP, _) => return Err(Errno(ENOPROTOOPT)),
            _ => 0,
        };
        let stored = self.program.descriptors.options.get(&(id, level, name)).cloned();
        let (value, length) = (stored.unwrap_or(unset.to_ne_bytes().into()), self.get_u32(length)? as usize);
        self.put_fields(to, length, &[(0, &value[..length.min(value.len())])])
    }
}
