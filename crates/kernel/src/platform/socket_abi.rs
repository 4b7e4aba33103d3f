//! The structures of sockets that `libc` and `linux-raw-sys` lack, or declare with unions that safe code cannot read.

/// A `struct ifconf`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct InterfaceList {
    pub(crate) length: i32,
    _padding: u32,
    pub(crate) buffer: usize,
}

/// A `struct ifreq`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InterfaceRequest {
    pub(crate) name: [u8; libc::IFNAMSIZ],
    pub(crate) value: [u8; size_of::<libc::ifreq>() - libc::IFNAMSIZ],
}

/// A `struct inet_diag_sockid`. The local end comes first, and both are in network byte order.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InetDiagId {
    pub(crate) ports: [[u8; 2]; 2],
    pub(crate) addresses: [[u8; 16]; 2],
    pub(crate) interface: u32,
    pub(crate) cookie: [u32; 2],
}

/// A `struct inet_diag_req_v2`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InetDiagRequest {
    pub(crate) family: u8,
    pub(crate) protocol: u8,
    pub(crate) extensions: u8,
    pub(crate) raw_protocol: u8,
    pub(crate) states: u32,
    pub(crate) id: InetDiagId,
}

/// A `struct inet_diag_req`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct OldInetDiagRequest {
    pub(crate) family: u8,
    _lengths: [u8; 2],
    pub(crate) extensions: u8,
    pub(crate) id: InetDiagId,
    pub(crate) states: u32,
    _tables: u32,
}

/// A `struct inet_diag_msg`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InetDiagResponse {
    pub(crate) family: u8,
    pub(crate) state: u8,
    pub(crate) timer: u8,
    pub(crate) retransmissions: u8,
    pub(crate) id: InetDiagId,
    pub(crate) expires: u32,
    pub(crate) receive_queue: u32,
    pub(crate) send_queue: u32,
    pub(crate) user: u32,
    pub(crate) inode: u32,
}

/// A `struct inet_diag_bc_op`, with the distances to the next one for both results.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InetDiagInstruction {
    pub(crate) code: u8,
    pub(crate) yes: u8,
    pub(crate) no: u16,
}

/// A `struct inet_diag_hostcond`, which an address follows.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InetDiagCondition {
    pub(crate) family: u8,
    pub(crate) prefix_length: u8,
    _padding: u16,
    pub(crate) port: i32,
}

/// A `struct unix_diag_req`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct UnixDiagRequest {
    _family_and_protocol: u32,
    pub(crate) states: u32,
    pub(crate) inode: u32,
    pub(crate) show: u32,
    pub(crate) cookie: [u32; 2],
}

/// A `struct unix_diag_msg`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct UnixDiagResponse {
    pub(crate) family: u8,
    pub(crate) kind: u8,
    pub(crate) state: u8,
    pub(crate) padding: u8,
    pub(crate) inode: u32,
    pub(crate) cookie: [u32; 2],
}
