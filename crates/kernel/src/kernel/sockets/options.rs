//! `setsockopt` and `getsockopt`, and the options of the level `SOL_SOCKET`.

use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::arguments::{CallArgument, choices};
use crate::kernel::base::{ObjectId, READABLE, WRITABLE};
use crate::kernel::netlink::NetlinkOption;
use crate::kernel::network::NetworkInterface;
use crate::kernel::sockets::SocketCall;
use crate::kernel::{Awaited, CallResult};
use crate::platform::{PlainData, bytes_of, sys_plain};
use libc::*;

/// The default of `net.core.rmem_default` and `wmem_default`.
const DEFAULT_BUFFER: usize = 212_992;
/// `net.core.rmem_max` and `wmem_max`.
const LARGEST_BUFFER: u32 = 4 << 20;
const SMALLEST_SEND_BUFFER: usize = 4_608;
const SMALLEST_RECEIVE_BUFFER: usize = 2_304;
/// Linux defines no option with a higher number at any level that is modelled.
const HIGHEST_OPTION: i32 = 110;
/// No option that is modelled has a longer value.
const LONGEST_VALUE: usize = 512;
/// The flags of `SO_TIMESTAMPING` that Linux defines.
const TIMESTAMPING_FLAGS: i32 = (1 << 19) - 1;

choices! {
    pub(super) enum SocketOption {
        modelled: [
            SO_REUSEADDR, SO_REUSEPORT, SO_KEEPALIVE, SO_BROADCAST, SO_LINGER, SO_SNDBUF, SO_RCVBUF, SO_SNDBUFFORCE,
            SO_RCVBUFFORCE, SO_RCVLOWAT, SO_SNDLOWAT, SO_RCVTIMEO, SO_SNDTIMEO, SO_OOBINLINE, SO_PEEK_OFF, SO_ERROR,
            SO_TYPE, SO_DOMAIN, SO_PROTOCOL, SO_ACCEPTCONN, SO_COOKIE, SO_PASSCRED, SO_PEERCRED, SO_BINDTODEVICE,
            SO_BINDTOIFINDEX, SO_TIMESTAMP, SO_TIMESTAMPNS, SO_RXQ_OVFL, SO_TIMESTAMPING, SO_ZEROCOPY, SO_ATTACH_FILTER,
            SO_DETACH_FILTER, SO_ATTACH_REUSEPORT_CBPF, SO_PASSSEC, SO_PEERSEC, SO_PEERGROUPS, SO_INCOMING_NAPI_ID,
        ],
        ignored: [
            SO_DONTROUTE | SO_MARK => "all hosts are neighbours",
            SO_PRIORITY | SO_BUSY_POLL | SO_INCOMING_CPU | SO_MAX_PACING_RATE | SO_PREFER_BUSY_POLL | SO_BUSY_POLL_BUDGET
                => "they only tune speed",
            SO_DEBUG | SO_NO_CHECK => "they do not change what is received",
            SO_TXTIME => "the default queueing discipline ignores it too",
            SO_MEMINFO => "it reports the sizes of the buffers, and zeros for the statistics",
        ],
        refused: [SO_ATTACH_BPF, SO_ATTACH_REUSEPORT_EBPF, SO_LOCK_FILTER],
    }
}

/// Decodes the name of an option. One that Linux may define is refused unless it is listed.
pub(in crate::kernel) fn decode_option<T: CallArgument>(name: i32) -> CallResult<T::Value> {
    if (1..=HIGHEST_OPTION).contains(&name) { T::decode(name as usize) } else { Err(Errno(ENOPROTOOPT)) }
}

/// The value of an option, or the data of a control message.
#[derive(Clone, Copy)]
pub(in crate::kernel) struct OptionValue<'a>(pub(in crate::kernel) &'a [u8]);

impl<'a> OptionValue<'a> {
    /// Returns the number or the structure with which it begins.
    pub(in crate::kernel) fn get<T: PlainData>(self) -> CallResult<T> {
        self.0.get(..size_of::<T>()).map(sys_plain::decode).ok_or(Errno(EINVAL))
    }

    /// Like [`Self::get`], with zeros for the bytes that are missing.
    pub(in crate::kernel) fn padded<T: PlainData>(self) -> T {
        let mut bytes = self.0.to_vec();
        bytes.resize(size_of::<T>(), 0);
        sys_plain::decode(&bytes)
    }

    pub(in crate::kernel) fn int(self) -> CallResult<i32> {
        self.get()
    }

    pub(in crate::kernel) fn within(self, range: std::ops::RangeInclusive<i32>) -> CallResult<i32> {
        Some(self.int()?).filter(|value| range.contains(value)).ok_or(Errno(EINVAL))
    }

    /// Returns 1 for any `int` but 0.
    pub(in crate::kernel) fn switch(self) -> CallResult<i32> {
        Ok((self.int()? != 0).into())
    }

    /// Returns the bytes before the first zero.
    pub(in crate::kernel) fn name(self) -> &'a [u8] {
        self.0.split(|byte| *byte == 0).next().unwrap_or_default()
    }
}

/// The state of a socket that options set or report.
#[derive(Clone)]
pub(in crate::kernel) struct SocketOptions {
    pub(in crate::kernel) domain: i32,
    pub(in crate::kernel) kind: i32,
    pub(in crate::kernel) protocol: i32,
    pub(in crate::kernel) is_listening: bool,
    /// The error that the next call reports.
    pub(in crate::kernel) error: Option<i32>,
    pub(in crate::kernel) send_buffer: usize,
    pub(in crate::kernel) receive_buffer: usize,
    /// The number of bytes from which a stream is readable.
    pub(in crate::kernel) low_water: usize,
    /// The number of bytes that `MSG_PEEK` skips, if `SO_PEEK_OFF` is set.
    pub(in crate::kernel) peek_offset: Option<usize>,
    /// The timeouts of blocking reads and writes, in nanoseconds.
    pub(in crate::kernel) timeouts: [Option<u64>; 2],
    /// The time for which `close` waits until all was delivered, in seconds.
    pub(in crate::kernel) linger_time: u32,
    /// The other options that were set, by level and name.
    values: Vec<((i32, i32), i32)>,
}

impl SocketOptions {
    pub(in crate::kernel) fn new(domain: i32, kind: i32, protocol: i32) -> Self {
        SocketOptions {
            domain,
            kind,
            protocol,
            is_listening: false,
            error: None,
            send_buffer: DEFAULT_BUFFER,
            receive_buffer: DEFAULT_BUFFER,
            low_water: 1,
            peek_offset: None,
            timeouts: [None; 2],
            linger_time: 0,
            values: Vec::new(),
        }
    }

    #[inline]
    pub(in crate::kernel) fn value(&self, level: i32, name: i32) -> Option<i32> {
        self.values.iter().find(|(option, _)| *option == (level, name)).map(|(_, value)| *value)
    }

    #[inline]
    pub(in crate::kernel) fn is_on(&self, level: i32, name: i32) -> bool {
        self.value(level, name).is_some_and(|value| value != 0)
    }

    pub(in crate::kernel) fn store(&mut self, level: i32, name: i32, value: i32) {
        self.values.retain(|(option, _)| *option != (level, name));
        self.values.push(((level, name), value));
    }

    /// Fails with the pending error, which that clears.
    #[inline]
    pub(in crate::kernel) fn report_error(&mut self) -> CallResult<()> {
        self.error.take().map_or(Ok(()), |error| Err(Errno(error)))
    }

    /// Returns the counters `SK_MEMINFO_*`, of which all but the sizes of the buffers are zero.
    pub(in crate::kernel) fn memory_info(&self) -> Vec<u8> {
        bytes_of(&[0, self.receive_buffer as u32, 0, self.send_buffer as u32, 0, 0, 0, 0, 0]).into()
    }

    fn set(&mut self, option: SocketOption, value: OptionValue<'_>) -> CallResult<()> {
        use SocketOption as O;
        let number = match option {
            O::SO_BINDTODEVICE if value.name().is_empty() => 0,
            O::SO_BINDTODEVICE => NetworkInterface::named(value.name()).ok_or(Errno(ENODEV))? as i32,
            _ => value.int()?,
        };
        // Linux doubles a size, to allow for its own bookkeeping.
        let size = 2 * (number as u32).min(LARGEST_BUFFER) as usize;
        match option {
            O::SO_REUSEPORT if self.domain == AF_UNIX && number != 0 => return Err(Errno(EOPNOTSUPP)),
            O::SO_ZEROCOPY if !matches!(self.domain, AF_INET | AF_INET6) => return Err(Errno(EOPNOTSUPP)),
            O::SO_ZEROCOPY => self.store(SOL_SOCKET, SO_ZEROCOPY, value.within(0..=1)?),
            O::SO_TIMESTAMPING => {
                self.store(SOL_SOCKET, SO_TIMESTAMPING, value.within(0..=TIMESTAMPING_FLAGS)?)
            }
            O::SO_TXTIME if value.0.len() != size_of::<sock_txtime>() => return Err(Errno(EINVAL)),
            O::SO_DETACH_FILTER if !self.is_on(SOL_SOCKET, SO_ATTACH_FILTER) => return Err(Errno(ENOENT)),
            O::SO_DETACH_FILTER => self.store(SOL_SOCKET, SO_ATTACH_FILTER, 0),
            O::SO_ATTACH_FILTER | O::SO_ATTACH_REUSEPORT_CBPF => {
                unreachable!("`attach_filter` reads their program")
            }
            O::SO_REUSEADDR
            | O::SO_PASSSEC
            | O::SO_PREFER_BUSY_POLL
            | O::SO_REUSEPORT
            | O::SO_KEEPALIVE
            | O::SO_BROADCAST
            | O::SO_OOBINLINE
            | O::SO_PASSCRED
            | O::SO_RXQ_OVFL
            | O::SO_DONTROUTE
            | O::SO_DEBUG
            | O::SO_NO_CHECK => self.store(SOL_SOCKET, option as i32, value.switch()?),
            O::SO_TIMESTAMP | O::SO_TIMESTAMPNS => {
                for name in [SO_TIMESTAMP, SO_TIMESTAMPNS] {
                    self.store(SOL_SOCKET, name, (number != 0 && name == option as i32).into());
                }
            }
            O::SO_MARK
            | O::SO_TXTIME
            | O::SO_BUSY_POLL_BUDGET
            | O::SO_PRIORITY
            | O::SO_BUSY_POLL
            | O::SO_INCOMING_CPU
            | O::SO_MAX_PACING_RATE => self.store(SOL_SOCKET, option as i32, number),
            O::SO_BINDTOIFINDEX if number < 0 => return Err(Errno(EINVAL)),
            O::SO_BINDTODEVICE | O::SO_BINDTOIFINDEX => self.store(SOL_SOCKET, SO_BINDTOIFINDEX, number),
            O::SO_SNDBUF | O::SO_SNDBUFFORCE => self.send_buffer = size.max(SMALLEST_SEND_BUFFER),
            O::SO_RCVBUF | O::SO_RCVBUFFORCE => self.receive_buffer = size.max(SMALLEST_RECEIVE_BUFFER),
            O::SO_RCVLOWAT => self.low_water = (number as u32).clamp(1, i32::MAX as u32) as usize,
            O::SO_PEEK_OFF => self.peek_offset = number.try_into().ok(),
            O::SO_LINGER => {
                let seconds = value.get::<linger>()?.l_linger;
                self.store(SOL_SOCKET, SO_LINGER, value.switch()?);
                if number != 0 {
                    self.linger_time = seconds as u32;
                }
            }
            O::SO_RCVTIMEO | O::SO_SNDTIMEO => {
                self.timeouts[usize::from(option == O::SO_SNDTIMEO)] = decode_timeout(value)?
            }
            O::SO_SNDLOWAT
            | O::SO_ERROR
            | O::SO_TYPE
            | O::SO_DOMAIN
            | O::SO_PROTOCOL
            | O::SO_ACCEPTCONN
            | O::SO_COOKIE
            | O::SO_PEERSEC
            | O::SO_PEERGROUPS
            | O::SO_MEMINFO
            | O::SO_INCOMING_NAPI_ID
            | O::SO_PEERCRED => return Err(Errno(ENOPROTOOPT)),
        }
        Ok(())
    }
}

/// Decodes a `timeval`. Zero stands for no timeout, and a negative time for no wait.
fn decode_timeout(value: OptionValue<'_>) -> CallResult<Option<u64>> {
    let time: timeval = value.get()?;
    match (time.tv_sec, time.tv_usec as u64) {
        (_, 1_000_000..) => Err(Errno(EDOM)),
        (..0, _) => Ok(Some(0)),
        (0, 0) => Ok(None),
        (seconds, micros) => Ok(u64::try_from(seconds as u128 * 1_000_000_000 + micros as u128 * 1_000).ok()),
    }
}

impl SocketCall<'_> {
    pub(super) fn set_option(
        &mut self,
        fd: i32,
        level: i32,
        name: i32,
        value: usize,
        length: i32,
    ) -> CallResult {
        let id = self.caller.object_id(fd)?;
        let domain = self.socket_options(id)?.domain;
        let length = usize::try_from(length).or(Err(Errno(EINVAL)))?;
        let bytes = self.caller.bytes(value, length.min(LONGEST_VALUE))?.to_vec();
        match level {
            SOL_SOCKET if matches!(name, SO_ATTACH_FILTER | SO_ATTACH_REUSEPORT_CBPF) => {
                self.attach_filter(id, name, OptionValue(&bytes))?
            }
            SOL_SOCKET => {
                self.socket_options(id)?.set(decode_option::<SocketOption>(name)?, OptionValue(&bytes))?
            }
            _ if domain == AF_NETLINK => {
                NetlinkOption::check(level, name)?;
                self.socket_options(id)?.store(level, name, OptionValue(&bytes).switch()?);
            }
            _ if domain == AF_UNIX => return Err(Errno(EOPNOTSUPP)),
            _ => self.set_protocol_option(id, level, name, OptionValue(&bytes))?,
        }
        self.apply_options(id);
        match (level, name) {
            (SOL_SOCKET, SO_SNDBUF | SO_SNDBUFFORCE) => self.objects.wake(id, WRITABLE),
            (SOL_SOCKET, SO_RCVLOWAT) => self.objects.wake(id, READABLE),
            _ => self.objects.notify(Awaited::Object(id)),
        }
        Ok(0)
    }

    pub(super) fn get_option(
        &mut self,
        fd: i32,
        level: i32,
        name: i32,
        to: usize,
        length: usize,
    ) -> CallResult {
        let id = self.caller.object_id(fd)?;
        let domain = self.socket_options(id)?.domain;
        let room = usize::try_from(self.caller.get_u32(length)? as i32).or(Err(Errno(EINVAL)))?;
        let mut value = match level {
            SOL_SOCKET => self.socket_option(id, decode_option::<SocketOption>(name)?)?,
            _ if domain == AF_NETLINK => {
                NetlinkOption::check(level, name)?;
                self.socket_options(id)?.value(level, name).unwrap_or(0).to_ne_bytes().into()
            }
            _ if domain == AF_UNIX => return Err(Errno(EOPNOTSUPP)),
            _ => self.protocol_option(id, level, name)?,
        };
        value.truncate(room);
        self.caller.put(to, &value)?;
        self.caller.put_value(length, value.len() as u32).map(|()| 0)
    }

    fn socket_option(&mut self, id: ObjectId, option: SocketOption) -> CallResult<Vec<u8>> {
        use SocketOption as O;
        let options = self.socket_options(id)?;
        let stored = options.value(SOL_SOCKET, option as i32);
        let number = match option {
            O::SO_ERROR => options.error.take().unwrap_or(0),
            O::SO_TYPE => options.kind,
            O::SO_DOMAIN => options.domain,
            O::SO_PROTOCOL => stored.unwrap_or(options.protocol),
            O::SO_ACCEPTCONN => options.is_listening.into(),
            O::SO_SNDBUF => options.send_buffer as i32,
            O::SO_RCVBUF => options.receive_buffer as i32,
            O::SO_RCVLOWAT => options.low_water as i32,
            O::SO_SNDLOWAT => 1,
            O::SO_PEEK_OFF => options.peek_offset.map_or(-1, |offset| offset as i32),
            O::SO_INCOMING_CPU | O::SO_MAX_PACING_RATE => stored.unwrap_or(-1),
            O::SO_SNDBUFFORCE
            | O::SO_RCVBUFFORCE
            | O::SO_PEERSEC
            | O::SO_DETACH_FILTER
            | O::SO_ATTACH_REUSEPORT_CBPF
            | O::SO_BUSY_POLL_BUDGET => return Err(Errno(ENOPROTOOPT)),
            O::SO_ATTACH_FILTER if options.is_on(SOL_SOCKET, SO_ATTACH_FILTER) => {
                return Err(Refused("`SO_GET_FILTER`"));
            }
            O::SO_PEERGROUPS if options.domain != AF_UNIX => return Err(Errno(ENODATA)),
            O::SO_ATTACH_FILTER | O::SO_PEERGROUPS => return Ok(Vec::new()),
            O::SO_MEMINFO => return Ok(options.memory_info()),
            O::SO_COOKIE => return Ok((id + 1).to_ne_bytes().into()),
            O::SO_LINGER => {
                let value = linger { l_onoff: stored.unwrap_or(0), l_linger: options.linger_time as i32 };
                return Ok(bytes_of(&value).into());
            }
            O::SO_RCVTIMEO | O::SO_SNDTIMEO => {
                let micros = options.timeouts[usize::from(option == O::SO_SNDTIMEO)].unwrap_or(0) / 1_000;
                let time = timeval { tv_sec: micros as i64 / 1_000_000, tv_usec: micros as i64 % 1_000_000 };
                return Ok(bytes_of(&time).into());
            }
            O::SO_BINDTODEVICE => {
                let device = options.value(SOL_SOCKET, SO_BINDTOIFINDEX).and_then(NetworkInterface::numbered);
                return Ok(device.map_or(Vec::new(), |device| device.name().to_bytes_with_nul().into()));
            }
            O::SO_PEERCRED => {
                return Ok(bytes_of(&self.peer_process(id).unwrap_or(ucred {
                    pid: 0,
                    uid: u32::MAX,
                    gid: u32::MAX,
                }))
                .into());
            }
            _ => stored.unwrap_or(0),
        };
        Ok(number.to_ne_bytes().into())
    }
}
