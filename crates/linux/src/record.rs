//! Records the operations of a client, so that they are judged: for linearizability, or by [`Cluster::model`](crate::Cluster::model).
//!
//! ```
//! # use seedfast_linux as seedfast_host;
//! use seedfast_host::record;
//! # fn put(_: &str, _: u64) -> Result<(), ()> { Ok(()) }
//! let write = record::write("x", 7);
//! if put("x", 7).is_ok() {
//!     write.ok();
//! }
//! ```
//!
//! An operation that is dropped without a result is in doubt: it may take effect at any later time, or never. Registers
//! and lists begin empty, and each element may be appended only once. Outside of a simulation nothing is recorded.
//!
//! The functions only print lines, such as `[history] 3 write 7 x` and `[history] 3 ok`, so that a client can do
//! without this crate.

use seedfast_harness::checkers::Datum;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The beginning of a plain entry.
pub(crate) const MARKER: &str = "[history] ";

/// The number of operations that have begun.
static OPERATIONS: AtomicU64 = AtomicU64::new(0);

fn print(number: u64, text: impl Display) {
    print_entry(format_args!("{number} {text}"));
}

fn print_entry(entry: impl Display) {
    let is_simulated = cfg_select! {
        has_model => crate::platform::is_simulated(),
        _ => false,
    };
    if is_simulated {
        println!("{MARKER}{entry}");
    }
}

fn invoke(text: impl Display) -> u64 {
    let number = OPERATIONS.fetch_add(1, Relaxed);
    print(number, text);
    number
}

/// Records that a write of a register begins.
pub fn write(key: impl Display, value: u64) -> PendingUpdate {
    PendingUpdate(invoke(format_args!("write {value} {key}")))
}

/// Records that a compare-and-set of a register begins. It has [failed](PendingUpdate::failed) if it did not swap.
pub fn cas(key: impl Display, old: Option<u64>, new: u64) -> PendingUpdate {
    PendingUpdate(invoke(format_args!("cas {} {new} {key}", Datum::from(old))))
}

/// Records that an append to a list begins.
pub fn append(key: impl Display, element: u64) -> PendingUpdate {
    PendingUpdate(invoke(format_args!("append {element} {key}")))
}

/// Records that a read of a register begins.
pub fn read(key: impl Display) -> PendingObservation {
    PendingObservation(invoke(format_args!("read - {key}")))
}

/// Records that a read of a whole list begins.
pub fn list(key: impl Display) -> PendingObservation {
    PendingObservation(invoke(format_args!("list - {key}")))
}

/// A write or an append that has begun.
#[must_use = "an operation without a result is in doubt"]
pub struct PendingUpdate(u64);

impl PendingUpdate {
    /// Records that it was acknowledged.
    pub fn ok(self) {
        print(self.0, "ok");
    }

    /// Records that it certainly has not taken effect and never will. A timeout or a broken connection is no such case.
    pub fn failed(self) {
        print(self.0, "failed");
    }
}

/// A read that has begun.
#[must_use = "a read without a result says nothing"]
pub struct PendingObservation(u64);

impl PendingObservation {
    /// Records the result: an `Option` for a register, the elements for a list.
    pub fn ok(self, values: impl IntoIterator<Item = u64>) {
        print(self.0, values.into_iter().fold("ok".to_owned(), |text, value| format!("{text} {value}")));
    }
}

/// Records that any operation begins, with the function and the argument that `harness::checkers` lists for
/// its model. The key is [`Datum::Null`] if there is only one object.
pub fn operation(function: &str, key: impl Into<Datum>, argument: impl Into<Datum>) -> RecordedOperation {
    let process = OPERATIONS.fetch_add(1, Relaxed);
    let fields = format!(r#""process":{process},"f":{},"key":{}"#, Datum::from(function), key.into());
    let operation = RecordedOperation { fields };
    operation.print("invoke", &argument.into());
    operation
}

/// An [`operation`] that has begun.
#[must_use = "an operation without a result is in doubt"]
pub struct RecordedOperation {
    fields: String,
}

impl RecordedOperation {
    fn print(&self, kind: &str, value: &Datum) {
        print_entry(format_args!(r#"{{"type":"{kind}",{},"value":{value}}}"#, self.fields));
    }

    /// Records that it has succeeded, with its result or [`Datum::Null`].
    pub fn ok(self, result: impl Into<Datum>) {
        self.print("ok", &result.into());
    }

    /// Records that it certainly has not taken effect and never will.
    pub fn failed(self) {
        self.print("fail", &Datum::Null);
    }
}
