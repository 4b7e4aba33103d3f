//! Tests of the errors reported for a failing medium, which are injected because no test machine has such a medium.
//!
//! Each request is carried out normally; only its completion is changed. `examples/failing_device.rs` does the same
//! on a device that really fails.

use super::file::SharedFile;
use super::{Backend, RealDevice, create};
use crate::sys_ring::{RingCompletion, RingRequest, Synced};
use crate::{IoBackend, Options, run};
use seedfast_boundary::buffer::Buffer;
use seedfast_boundary::id::{Incarnation, OperationId};
use seedfast_boundary::input::Input;
use seedfast_boundary::storage::{Completion, Durability, Failure, Range, Step};
use seedfast_runtime::runtime::{Device, Runtime};
use std::future::poll_fn;

/// The kind of request that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailingRequest {
    /// A write; the sync linked to it is then not attempted.
    Write,
    /// A write that is cut short; the negated error is the number of bytes written.
    Short,
    /// A sync, either separate or linked to its write.
    Sync,
    Read,
}

/// Changes the completion of a request if a failure of its kind is waiting; the first such failure is used up.
pub(super) fn answer(refusals: &mut Vec<(FailingRequest, i32)>, mut event: RingCompletion) -> RingCompletion {
    let meets = |(refused, _): &(FailingRequest, i32)| match (refused, &event.request) {
        (FailingRequest::Write | FailingRequest::Short, Some(RingRequest::Write { .. }))
        | (FailingRequest::Read, Some(RingRequest::Read { .. })) => true,
        (FailingRequest::Sync, request) => event.synced || matches!(request, Some(RingRequest::Sync { .. })),
        _ => false,
    };
    if let Some(index) = refusals.iter().position(meets) {
        let (refused, error) = refusals.remove(index);
        event.result = -error;
        event.synced &= refused == FailingRequest::Sync;
    }
    event
}

const LENGTH: u64 = 4096;

fn op(number: u32) -> OperationId {
    OperationId { incarnation: Incarnation(1), number }
}

/// A device with injected failures, and helpers that return the completion of each operation.
struct Failing(RealDevice);

impl Failing {
    fn file(&self) -> &SharedFile {
        let Backend::File(device) = &self.0.0 else { panic!("a file, and not memory") };
        &device.shared
    }

    /// Makes the next request of that kind complete with an error.
    fn refuse(&self, what: FailingRequest, error: i32) {
        self.file().refusals.borrow_mut().push((what, error));
    }

    async fn completion(&mut self) -> Completion {
        let mut inputs = Vec::new();
        poll_fn(|cx| self.0.poll_completed(cx, &mut inputs, 1)).await;
        match inputs.pop() {
            Some(Input::Completed { result, .. }) => result,
            other => panic!("no completion: {other:?}"),
        }
    }

    /// How each write so far was to be made durable.
    fn asked(&self) -> Vec<Synced> {
        self.file().asked.borrow().clone()
    }

    /// Makes a write that need not be durable.
    async fn write(&mut self) -> Completion {
        let step = Step::Write { at: 0, buffer: Buffer::from(vec![2; LENGTH as usize]) };
        self.0.submit(op(3), vec![step], Durability::Visible);
        self.completion().await
    }

    /// Makes `writes` writes durable in one chain: a single write is synced with it, several by a separate request.
    async fn append(&mut self, writes: u64) -> Completion {
        let write = |at| Step::Write { at, buffer: Buffer::from(vec![1; LENGTH as usize]) };
        let chain = (0..writes).map(|number| write(number * LENGTH)).collect();
        self.0.submit(op(1), chain, Durability::Durable);
        self.completion().await
    }

    async fn read(&mut self) -> Completion {
        self.0.read(op(2), Range { at: 0, length: LENGTH });
        self.completion().await
    }
}

/// Runs `story` on a new device, with direct writes and through the page cache, on each back end.
fn play(options: &Options, story: impl AsyncFn(Failing) + Copy + 'static) {
    let portable = &options.clone().backend(IoBackend::Portable);
    for (options, direct) in [(options, true), (options, false), (portable, true), (portable, false)] {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = directory.path().join("device");
        create(&file, 1 << 20).expect("room for a device");
        let device = file.display().to_string();
        run(options.clone().direct(direct), move |runtime| async move {
            story(Failing(runtime.device(&device).await.expect("it was just made"))).await;
        })
        .expect("a runtime");
    }
}

#[test]
fn a_write_error_of_the_medium_is_reported_and_leaves_the_device_usable() {
    play(&Options::new().write_through(false), async |mut device| {
        for writes in [1, 2] {
            device.refuse(FailingRequest::Write, libc::EIO);
            assert_eq!(device.append(writes).await, Completion::Failed(Failure::Media));
            device.refuse(FailingRequest::Write, libc::ENOSPC);
            assert_eq!(device.append(writes).await, Completion::Failed(Failure::NoSpace));
            assert_eq!(device.append(writes).await, Completion::Done);
        }
    });
}

#[test]
fn syncs_of_cached_pages_do_not_overlap() {
    play(&Options::new(), async |mut device| {
        if !matches!(&device.0.0, Backend::File(file) if matches!(file.means(), super::WriteStrategy::Buffered))
        {
            return;
        }
        for expected in [Completion::Done, Completion::Failed(Failure::Device)] {
            for number in 0..3 {
                let buffer = Buffer::from(vec![1; LENGTH as usize]);
                let step = Step::Write { at: u64::from(number) * LENGTH, buffer };
                device.0.submit(op(number), vec![step], Durability::Durable);
            }
            for _ in 0..3 {
                assert_eq!(device.completion().await, expected);
            }
            (0..3).for_each(|_| device.refuse(FailingRequest::Sync, libc::EIO));
        }
        assert_eq!(device.file().refusals.borrow().len(), 5, "only one sync has met a failure");
    });
}

#[test]
fn after_a_failed_sync_every_later_durable_write_fails() {
    for writes in [1, 2] {
        for error in [libc::EIO, libc::ENOSPC, libc::EDQUOT] {
            play(&Options::new().write_through(false), async move |mut device| {
                assert_eq!(device.append(writes).await, Completion::Done);
                device.refuse(FailingRequest::Sync, error);
                assert_eq!(device.append(writes).await, Completion::Failed(Failure::Device));
                // The kernel reports a lost page only once and would now report success, so it must not even be
                // asked.
                device.refuse(FailingRequest::Sync, error);
                for writes in [1, 2] {
                    assert_eq!(device.append(writes).await, Completion::Failed(Failure::Device));
                }
                assert_eq!(device.file().refusals.borrow().len(), 1, "no request has met the failure");
            });
        }
    }
}

#[test]
fn after_a_failed_synchronous_write_every_later_durable_write_fails() {
    play(&Options::new().write_through(true), async |mut device| {
        device.refuse(FailingRequest::Write, libc::EIO);
        for writes in [1, 1, 2] {
            assert_eq!(device.append(writes).await, Completion::Failed(Failure::Device));
        }
    });
}

#[test]
fn a_write_is_synchronous_only_if_no_other_write_has_to_become_durable() {
    for options in [Options::new().write_through(true), Options::new().write_quicker()] {
        play(&options, async |mut device| {
            assert_eq!(device.append(1).await, Completion::Done);
            assert_eq!(device.asked(), [Synced::Through]);
            assert_eq!(device.write().await, Completion::Done);
            assert_eq!(device.append(1).await, Completion::Done);
            assert_eq!(device.asked()[1..], [Synced::No, Synced::Linked], "the write before it, too");
            // A write that is cut short: the part that was written is not durable.
            device.refuse(FailingRequest::Short, -512);
            assert_eq!(device.append(1).await, Completion::Done);
            assert_eq!(device.append(1).await, Completion::Done);
            assert_eq!(device.asked()[3..], [Synced::Through, Synced::Linked, Synced::Through]);
        });
    }
}

#[test]
fn both_methods_are_used_when_they_are_measured() {
    play(&Options::new().write_quicker(), async |mut device| {
        for _ in 0..50 {
            assert_eq!(device.append(1).await, Completion::Done);
        }
        let asked = device.asked();
        assert!(asked.contains(&Synced::Through) && asked.contains(&Synced::Linked), "{asked:?}");
    });
}

#[test]
fn interrupted_requests_are_repeated_without_an_error() {
    play(&Options::new(), async |mut device| {
        for error in [libc::EINTR, libc::EAGAIN, libc::ECANCELED] {
            device.refuse(FailingRequest::Write, error);
            assert_eq!(device.append(1).await, Completion::Done);
            device.refuse(FailingRequest::Read, error);
            assert_eq!(device.read().await, Completion::Data(Buffer::from(vec![1; LENGTH as usize])));
        }
    });
}

#[test]
fn a_read_error_of_the_medium_is_reported_and_the_next_read_may_succeed() {
    play(&Options::new(), async |mut device| {
        for (error, failure) in [(libc::EIO, Failure::Media), (libc::EBADF, Failure::Device)] {
            device.refuse(FailingRequest::Read, error);
            assert_eq!(device.read().await, Completion::Failed(failure));
            assert!(matches!(device.read().await, Completion::Data(_)));
        }
    });
}
