//! Registered files: which requests refer to them by index, and that dropped files are closed.

use crate::common::{Temporary, abilities, free_addresses, pause, write_block};
use seedfast_core::outbox::Outbox;
use seedfast_core::runtime::{Runtime, Stream, accept, read};
use seedfast_runtime_real::{Options, RealRuntime, RingCounters, run};

/// Makes a durable append. Returns whether the file was registered for its entries; it must be so for all or for none.
async fn append(runtime: &RealRuntime, name: &str) -> bool {
    let mut device = runtime.device(name).await.expect("it was created, and the previous handle was closed");
    let before = runtime.counts();
    write_block(&mut device, &mut Outbox::new(false), 0, 7).await;
    registered(before, runtime.counts())
}

fn registered(before: RingCounters, after: RingCounters) -> bool {
    let registered = after.registered - before.registered;
    assert!(registered == 0 || registered == after.submissions - before.submissions, "{before:?} {after:?}");
    registered > 0
}

#[test]
fn an_index_is_released_with_its_file_and_the_file_is_closed() {
    seedfast_testkit::needs_io_uring!();
    let file = Temporary::device("places", 1 << 16);
    let name = file.name();
    run(Options::new().files(8), |runtime| async move {
        for _ in 0..20 {
            assert_eq!(append(&runtime, &name).await, runtime.abilities().registered_files);
        }
    })
    .expect("io_uring");
}

#[test]
fn files_without_an_index_in_the_table_are_used_by_their_descriptors() {
    seedfast_testkit::needs_io_uring!();
    let files: Vec<_> = (0..12).map(|index| Temporary::device(&format!("beyond-{index}"), 1 << 16)).collect();
    let name = files[0].name();
    let others: Vec<_> = files[1..].iter().map(Temporary::name).collect();
    run(Options::new().files(8), |runtime| async move {
        let mut held = Vec::new();
        for name in others {
            held.push(runtime.device(&name).await.expect("it was made"));
        }
        assert!(!append(&runtime, &name).await, "the table is full");
        drop(held);
        assert_eq!(append(&runtime, &name).await, runtime.abilities().registered_files);
    })
    .expect("io_uring");
    let name = files[0].name();
    run(Options::new().files(0), |runtime| async move {
        let abilities = runtime.abilities();
        assert!(!abilities.registered_files && !abilities.registered_ring);
        assert!(!append(&runtime, &name).await, "there is no table");
    })
    .expect("io_uring");
}

#[test]
fn streams_are_registered_too_and_dropping_one_ends_it_for_the_other_side() {
    seedfast_testkit::needs_io_uring!();
    let address = free_addresses(1).remove(0);
    run(Options::new().files(8), |runtime| async move {
        let mut listener = runtime.listen(&address).await.expect("a free address");
        // More streams than the table has entries, and each uses two.
        for _ in 0..12 {
            let mut mine = runtime.connect(&address).await.expect("a listener");
            let mut theirs = accept(&mut listener).await.expect("a connection");
            let before = runtime.counts();
            mine.write(&mut b"hello".to_vec());
            let mut received = Vec::new();
            while received.len() < 5 {
                read(&mut theirs, &mut received, 8).await.expect("it is open");
            }
            assert_eq!(registered(before, runtime.counts()), runtime.abilities().registered_files);
            drop(mine);
            assert_eq!(read(&mut theirs, &mut received, 8).await, Ok(0));
            drop(theirs);
            // A request in flight on a dropped stream occupies its index until it has ended.
            pause(&runtime, 5).await;
        }
    })
    .expect("io_uring");
}

#[test]
fn a_thread_can_create_many_rings_one_after_the_other() {
    seedfast_testkit::needs_io_uring!();
    for _ in 0..40 {
        assert_eq!(abilities(), abilities());
    }
    let fresh = std::thread::spawn(abilities).join().expect("it does not panic");
    assert_eq!(abilities(), fresh, "earlier rings reduced the features of this thread");
}
