//! The interface of `librdmacm` and `libibverbs`, which are loaded when RDMA is first used. So the program builds
//! without their headers, and starts without the libraries.
//!
//! The layouts are those of the libraries' stable interface, version 1. A structure that only they allocate is declared
//! as far as it is read here.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

pub(crate) type Handle = *mut c_void;

/// `ibv_context`, whose table has the functions of the data path.
#[repr(C)]
pub(crate) struct VerbsContext {
    before: [Handle; 12],
    pub(crate) poll_cq: unsafe extern "C" fn(Handle, c_int, *mut WorkCompletion) -> c_int,
    pub(crate) req_notify_cq: unsafe extern "C" fn(Handle, c_int) -> c_int,
    between: [Handle; 12],
    pub(crate) post_send: unsafe extern "C" fn(Handle, *mut WorkRequest, *mut *mut WorkRequest) -> c_int,
    pub(crate) post_recv: unsafe extern "C" fn(Handle, *mut WorkRequest, *mut *mut WorkRequest) -> c_int,
    after: [Handle; 5],
    commands: c_int,
    /// The descriptor of the device's asynchronous events.
    pub(crate) events: c_int,
}

/// `ibv_async_event`.
#[repr(C)]
#[derive(Default)]
pub(crate) struct RawDeviceEvent {
    element: Handle,
    pub(crate) kind: u32,
}

/// `rdma_cm_id`.
#[repr(C)]
pub(crate) struct RawConnectionId {
    pub(crate) verbs: *mut VerbsContext,
    channel_and_context: [Handle; 2],
    pub(crate) queue_pair: Handle,
    /// The local and the remote `sockaddr_storage`.
    pub(crate) addresses: [[u8; 128]; 2],
}

/// `rdma_cm_event`.
#[repr(C)]
pub(crate) struct RawConnectionEvent {
    pub(crate) id: *mut RawConnectionId,
    listener: Handle,
    pub(crate) kind: u32,
    status: i32,
    pub(crate) parameters: ConnectionParameters,
}

/// `rdma_conn_param`.
#[repr(C)]
pub(crate) struct ConnectionParameters {
    pub(crate) private_data: *const u8,
    pub(crate) private_length: u8,
    pub(crate) reads_and_flow_control: [u8; 3],
    pub(crate) retries: u8,
    pub(crate) not_ready_retries: u8,
    pub(crate) shared_receive_queue: u8,
    pub(crate) queue_pair_number: u32,
}

/// `ibv_qp_init_attr`.
#[repr(C)]
pub(crate) struct QueuePairAttributes {
    /// The context, the completion queues of sends and of receives, and the shared receive queue.
    pub(crate) handles: [Handle; 4],
    /// The numbers of sends, of receives, of the parts of each, and of bytes in an inline send.
    pub(crate) capacities: [u32; 5],
    pub(crate) kind: u32,
    pub(crate) signals_all: c_int,
}

/// `ibv_mr`.
#[repr(C)]
pub(crate) struct MemoryRegion {
    before: [u32; 9],
    pub(crate) local_key: u32,
    pub(crate) remote_key: u32,
}

/// `ibv_comp_channel`.
#[repr(C)]
pub(crate) struct CompletionChannel {
    context: Handle,
    pub(crate) descriptor: c_int,
}

/// `ibv_sge`.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct WorkBuffer {
    pub(crate) address: *mut u8,
    pub(crate) length: u32,
    pub(crate) local_key: u32,
}

/// `ibv_send_wr`, which begins like `ibv_recv_wr`.
#[repr(C)]
pub(crate) struct WorkRequest {
    pub(crate) id: u64,
    pub(crate) next: *mut WorkRequest,
    pub(crate) buffers: *mut WorkBuffer,
    pub(crate) buffer_count: c_int,
    pub(crate) operation: u32,
    pub(crate) flags: u32,
    pub(crate) immediate: [u8; 4],
    /// The address and the key of the peer's memory, for a write or a read.
    pub(crate) remote: [u64; 2],
    pub(crate) unused: [u64; 9],
}

/// `ibv_wc`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub(crate) struct WorkCompletion {
    pub(crate) id: u64,
    /// Zero for success. After a failure only `id` is valid besides.
    pub(crate) status: u32,
    operation_and_vendor_error: [u32; 2],
    pub(crate) length: u32,
    pub(crate) immediate: [u8; 4],
    after: [u32; 5],
}

const _: () = {
    use std::mem::offset_of;
    assert!(offset_of!(VerbsContext, poll_cq) == 96 && offset_of!(VerbsContext, post_send) == 208);
    assert!(offset_of!(VerbsContext, events) == 268 && size_of::<RawDeviceEvent>() == 16);
    assert!(offset_of!(RawConnectionId, addresses) == 32 && offset_of!(RawConnectionEvent, parameters) == 24);
    assert!(size_of::<ConnectionParameters>() == 24 && size_of::<QueuePairAttributes>() == 64);
    assert!(size_of::<WorkRequest>() == 128 && size_of::<WorkCompletion>() == 48);
};

macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        /// The functions of both libraries.
        pub(crate) struct Verbs {
            $(pub(crate) $name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
        }

        fn look_up(library: Handle) -> Option<Verbs> {
            Some(Verbs {$(
                // SAFETY: the library is never closed, and the function of this name has this type.
                $name: unsafe {
                    let found = libc::dlsym(library, concat!(stringify!($name), "\0").as_ptr().cast());
                    std::mem::transmute::<Handle, Option<unsafe extern "C" fn($($argument),*) $(-> $result)?>>(found)?
                },
            )*})
        }
    };
}

type Id = *mut RawConnectionId;
type RawSocketAddress = *const libc::sockaddr;

functions! {
    rdma_create_event_channel() -> *mut c_int;
    rdma_destroy_event_channel(*mut c_int);
    rdma_create_id(*mut c_int, *mut Id, Handle, u32) -> c_int;
    rdma_destroy_id(Id) -> c_int;
    rdma_migrate_id(Id, *mut c_int) -> c_int;
    rdma_set_option(Id, c_int, c_int, *const u8, usize) -> c_int;
    rdma_bind_addr(Id, RawSocketAddress) -> c_int;
    rdma_listen(Id, c_int) -> c_int;
    rdma_resolve_addr(Id, RawSocketAddress, RawSocketAddress, c_int) -> c_int;
    rdma_resolve_route(Id, c_int) -> c_int;
    rdma_connect(Id, *const ConnectionParameters) -> c_int;
    rdma_accept(Id, *const ConnectionParameters) -> c_int;
    rdma_disconnect(Id) -> c_int;
    rdma_get_cm_event(*mut c_int, *mut *mut RawConnectionEvent) -> c_int;
    rdma_ack_cm_event(*mut RawConnectionEvent) -> c_int;
    rdma_create_qp(Id, Handle, *mut QueuePairAttributes) -> c_int;
    rdma_destroy_qp(Id);
    ibv_get_device_list(*mut c_int) -> Handle;
    ibv_free_device_list(Handle);
    ibv_get_async_event(*mut VerbsContext, *mut RawDeviceEvent) -> c_int;
    ibv_ack_async_event(*mut RawDeviceEvent);
    ibv_alloc_pd(*mut VerbsContext) -> Handle;
    ibv_dealloc_pd(Handle) -> c_int;
    ibv_reg_mr(Handle, *mut u8, usize, c_int) -> *mut MemoryRegion;
    ibv_dereg_mr(*mut MemoryRegion) -> c_int;
    ibv_create_comp_channel(*mut VerbsContext) -> *mut CompletionChannel;
    ibv_destroy_comp_channel(*mut CompletionChannel) -> c_int;
    ibv_create_cq(*mut VerbsContext, c_int, Handle, *mut CompletionChannel, c_int) -> Handle;
    ibv_destroy_cq(Handle) -> c_int;
    ibv_get_cq_event(*mut CompletionChannel, *mut Handle, *mut Handle) -> c_int;
    ibv_ack_cq_events(Handle, u32);
}

/// Returns the functions, if their library is installed.
pub(crate) fn library() -> Option<&'static Verbs> {
    static LOADED: OnceLock<Option<Verbs>> = OnceLock::new();
    let loaded = LOADED.get_or_init(|| {
        // SAFETY: the name ends with a zero. The library depends on `libibverbs`, so its handle finds those names too.
        let library = unsafe { libc::dlopen(c"librdmacm.so.1".as_ptr(), libc::RTLD_NOW) };
        if library.is_null() { None } else { look_up(library) }
    });
    loaded.as_ref()
}

/// Returns the functions, or why RDMA cannot be used on this machine.
pub(crate) fn load() -> Result<&'static Verbs, &'static str> {
    let verbs =
        library().ok_or("RDMA needs the library librdmacm.so.1, which is not installed or too old")?;
    let mut devices = 0;
    // SAFETY: the list is freed once, and not used.
    unsafe {
        let list = (verbs.ibv_get_device_list)(&raw mut devices);
        if !list.is_null() {
            (verbs.ibv_free_device_list)(list);
        }
    }
    if devices > 0 {
        Ok(verbs)
    } else {
        Err("this machine has no RDMA device that libibverbs has a driver for")
    }
}
