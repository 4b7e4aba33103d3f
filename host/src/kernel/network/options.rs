//! The options of TCP and IP, which are only stored.

use crate::kernel::CallStop::Errno;
use crate::kernel::descriptors::ObjectId;
use crate::kernel::sockets::OptionValue;
use crate::kernel::{CallResult, Kernel};
use libc::*;

#[derive(Clone, Copy)]
pub(in crate::kernel) enum NetworkInterface {
    Loopback = 1,
    Ethernet,
}

impl NetworkInterface {
    const ALL: [Self; 2] = [Self::Loopback, Self::Ethernet];

    pub(in crate::kernel) fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name().to_bytes() == name)
    }

    pub(in crate::kernel) fn numbered(index: i32) -> Option<Self> {
        Self::ALL.into_iter().find(|one| *one as i32 == index)
    }

    pub(in crate::kernel) fn name(self) -> &'static std::ffi::CStr {
        match self {
            Self::Loopback => c"lo",
            Self::Ethernet => c"eth0",
        }
    }
}

/// Segmentation offload would change the boundaries of datagrams. Its users check whether it exists.
fn check_level(level: i32) -> CallResult<i32> {
    if level == SOL_UDP { Err(Errno(ENOPROTOOPT)) } else { Ok(level) }
}

impl Kernel {
    pub(in crate::kernel) fn set_protocol_option(
        &mut self,
        id: ObjectId,
        level: i32,
        name: i32,
        value: OptionValue<'_>,
    ) -> CallResult<()> {
        let number = value.int_at(0).or(value.field(0).map(|[byte]| byte.into()))?;
        self.socket_options(id)?.store(check_level(level)?, name, number);
        Ok(())
    }

    pub(in crate::kernel) fn protocol_option(
        &mut self,
        id: ObjectId,
        level: i32,
        name: i32,
    ) -> CallResult<Vec<u8>> {
        Ok(self.socket_options(id)?.value(check_level(level)?, name).unwrap_or(0).to_ne_bytes().into())
    }

    pub(in crate::kernel) fn take_connection_error(&mut self, id: ObjectId) -> Option<i32> {
        self.connection(id).ok()?.1.error.take()
    }
}
