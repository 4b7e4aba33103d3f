//! The log of a `TokioNode`, when several tasks write to it and records or states do not fit.

use crate::tokio_node::{assert_holds, cases, running};
use crate::violation_of;
use seedfast_protocol::prelude::*;
use seedfast_protocol::{LogError, TokioLog};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

const SMALL_DEVICE: u64 = 64 << 10;
/// More than a record or a checkpoint can have on that device.
const TOO_LARGE: usize = 20_000;

#[test]
fn two_writers_leave_no_gap_if_records_do_not_fit() {
    static RECOVERED_RECORDS: AtomicU32 = AtomicU32::new(0);
    let protocol = running!(|node| {
        let (log, recovered) = node.open_log::<(u64, Vec<u8>), u64>().await;
        let count = Rc::new(Cell::new(recovered.checkpoint.unwrap_or(0)));
        for (number, _) in recovered.records {
            assert_eq!(number, count.get() + 1, "the log has a gap");
            count.set(number);
            RECOVERED_RECORDS.fetch_add(1, Relaxed);
        }
        for size in [TOO_LARGE, 1] {
            let (log, count) = (log.clone(), count.clone());
            tokio::task::spawn_local(async move {
                let mut ticks = tokio::time::interval(Duration::from_millis(200));
                loop {
                    ticks.tick().await;
                    count.set(count.get() + 1);
                    log.write((count.get(), vec![0; size]), || count.get()).await.unwrap();
                }
            });
        }
    });
    assert_holds(protocol.device_size(SMALL_DEVICE), 40);
    assert!(RECOVERED_RECORDS.load(Relaxed) > 0);
}

#[test]
fn a_burst_that_fills_the_log_becomes_durable_in_order() {
    let protocol = running!(|node| {
        let (log, _) = node.open_log::<Vec<u8>, u32>().await;
        let checkpoints = Cell::new(0);
        let state = || checkpoints.replace(checkpoints.get() + 1);
        let mut writes: Vec<_> = (0..100).map(|_| log.write(vec![0; 1000], state)).collect();
        assert!(checkpoints.get() > 0);
        writes.pop().unwrap().await?;
        for write in writes {
            tokio::time::timeout(Duration::ZERO, write).await??;
        }
    });
    assert_holds(protocol.device_size(SMALL_DEVICE).faults(&[]), 3);
}

#[test]
fn no_record_follows_a_failed_write() {
    let protocol = running!(|node| {
        let (log, _) = node.open_log::<Vec<u8>, Vec<u8>>().await;
        for record in [vec![0; TOO_LARGE], vec![0]] {
            let result = log.write(record, || vec![0; TOO_LARGE]).await;
            assert!(matches!(result, Err(LogError::TooLarge { .. })), "{result:?}");
        }
        log.write(vec![0], Vec::new).await?;
    });
    assert_holds(protocol.device_size(SMALL_DEVICE).faults(&[]), 3);
}

#[test]
fn the_log_of_another_node_is_refused() {
    thread_local!(static FIRST_LOG: RefCell<Option<TokioLog<u8, u8>>> = const { RefCell::new(None) });
    let protocol = running!(|node| {
        let (log, _) = node.open_log().await;
        let first = FIRST_LOG.with_borrow_mut(|first| first.get_or_insert(log).clone());
        first.write(1, || 1).await?;
    });
    assert!(violation_of(&protocol.faults(&[]), "panic").contains("outside of its node"));
}

#[test]
fn a_destructor_may_write_while_its_node_ends() {
    static LATE_WRITES: AtomicU32 = AtomicU32::new(0);
    struct WriteOnDrop(TokioLog<u8, u8>);
    impl Drop for WriteOnDrop {
        fn drop(&mut self) {
            drop(self.0.write(1, || 1));
            LATE_WRITES.fetch_add(1, Relaxed);
        }
    }
    let protocol = running!(|node| {
        let (log, recovered) = node.open_log().await;
        assert_eq!((recovered.checkpoint, recovered.records), (None, vec![]));
        let guard = WriteOnDrop(log);
        tokio::spawn(async move { (std::future::pending::<()>().await, guard) });
    });
    assert_holds(protocol.faults(&[FaultFamily::Crashes]), 5);
    assert!(LATE_WRITES.load(Relaxed) > 0);
}
