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
