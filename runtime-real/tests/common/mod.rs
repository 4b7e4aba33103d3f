//! Helpers for the tests of this crate.
#![allow(dead_code, reason = "each test file uses its part")]

use seedfast_core::buffer::Buffer;
use seedfast_core::id::{Incarnation, OperationId};
use seedfast_core::input::Input;
use seedfast_core::outbox::Outbox;
use seedfast_core::runtime::{Device, Runtime};
use seedfast_core::storage::{Chain, Completion, Durability, Range, Step};
use seedfast_core::time::Duration;
use seedfast_runtime_real::device::create;
use seedfast_runtime_real::{Abilities, Options, RealDevice, RealRuntime, run};
use std::future::poll_fn;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

/// Distinct addresses without a listener; other test processes most likely use others. Their ports are below the range
/// of outgoing streams, so that no outgoing stream occupies one before its listener does.
pub(crate) fn free_addresses(count: usize) -> Vec<String> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = std::process::id().wrapping_mul(97);
    let places = std::iter::repeat_with(|| {
        let port = 10_000 + start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % 20_000;
        format!("127.0.0.1:{port}")
    });
    places.take(20_000).filter(|place| TcpListener::bind(place).is_ok()).take(count).collect()
}

/// A file that is removed when the test ends.
pub(crate) struct Temporary(pub(crate) PathBuf, tempfile::TempDir);

impl Temporary {
    /// A path without a file.
    pub(crate) fn path(name: &str) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        Temporary(directory.path().join(name), directory)
    }

    /// A device of `capacity` bytes.
    pub(crate) fn device(name: &str, capacity: u64) -> Self {
        let file = Temporary::path(name);
        create(&file.0, capacity).expect("room for a device");
        file
    }

    pub(crate) fn name(&self) -> String {
        self.0.display().to_string()
    }
}

pub(crate) fn op(number: u32) -> OperationId {
    OperationId { incarnation: Incarnation(1), number }
}

/// The next completion.
pub(crate) async fn completion(device: &mut RealDevice) -> (OperationId, Completion) {
    let mut inputs = Vec::new();
    poll_fn(|cx| device.poll_completed(cx, &mut inputs, 1)).await;
    match inputs.pop() {
        Some(Input::Completed { op, result }) => (op, result),
        other => panic!("no completion: {other:?}"),
    }
}

/// Returns a write of `length` equal bytes.
pub(crate) fn write(at: u64, byte: u8, length: usize) -> Step {
    Step::Write { at, buffer: Buffer::from(vec![byte; length]) }
}

/// Submits a chain, waits until it is durable and reclaims its buffers.
pub(crate) async fn carry_out(device: &mut RealDevice, out: &mut Outbox, chain: Chain) -> Completion {
    device.submit(op(1), chain, Durability::Durable);
    let (which, result) = completion(device).await;
    assert_eq!(which, op(1));
    device.reclaim(out);
    result
}

/// Durably writes one block of equal bytes, with a chain and a buffer from the pool of `out`.
pub(crate) async fn write_block(device: &mut RealDevice, out: &mut Outbox, at: u64, byte: u8) {
    let (mut chain, mut bytes) = (out.chain(), out.buffer());
    bytes.resize(4096, byte);
    chain.push(Step::Write { at, buffer: bytes.freeze() });
    assert_eq!(carry_out(device, out, chain).await, Completion::Done);
}

pub(crate) async fn read(device: &mut RealDevice, at: u64, length: u64) -> Vec<u8> {
    device.read(op(2), Range { at, length });
    match completion(device).await {
        (which, Completion::Data(bytes)) if which == op(2) => bytes.to_vec(),
        other => panic!("no data: {other:?}"),
    }
}

pub(crate) async fn pause(runtime: &RealRuntime, millis: u64) {
    runtime.sleep(runtime.now().monotonic + Duration::from_millis(millis)).await;
}

/// Returns the features of a new ring with the default options.
pub(crate) fn abilities() -> Abilities {
    run(Options::new(), |runtime| async move { runtime.abilities() }).expect("io_uring")
}
