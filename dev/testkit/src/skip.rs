//! Tests that this machine cannot run. The test harness counts them as passed, so each is reported on standard error:
//!
//! ```text
//! left out: counts: a_synchronous_write_is_one_request: io_uring is not available: Operation not permitted (os error 1)
//! ```
//! `cargo xtask ci` repeats these lines at its end.
#![expect(
    clippy::disallowed_methods,
    reason = "this is about the threads of the test harness, and no seed sees it"
)]

use std::io::{self, Write};
use std::sync::OnceLock;
use std::{env, thread};

/// Reports that the calling test is left out. The test has to return afterwards.
pub fn leave_out(reason: &str) {
    report(thread::current().name().unwrap_or("a test"), reason);
}

/// Leaves the calling test out if the kernel refuses `io_uring`: reports that, and returns, with the value if there is one.
#[macro_export]
macro_rules! needs_io_uring {
    ($($value:expr)?) => {
        if $crate::skip::without_io_uring() {
            return $($value)?;
        }
    };
}

#[doc(hidden)]
pub fn without_io_uring() -> bool {
    io_uring_refusal().inspect(|reason| leave_out(reason)).is_some()
}

/// Reports that a test is left out, for a harness whose threads are not named after their tests.
pub fn report(test: &str, reason: &str) {
    let path = env::current_exe().unwrap_or_default();
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    // Cargo appends a hash to the name.
    let program = file.rsplit_once('-').map_or(&*file, |(name, _)| name);
    // The harness captures `eprintln!`, but not this. One write keeps the line whole.
    let _ = io::stderr().write_all(format!("left out: {program}: {test}: {reason}\n").as_bytes());
}

/// Returns why tests cannot use `io_uring`, if they cannot.
pub fn io_uring_refusal() -> Option<&'static str> {
    static REFUSAL: OnceLock<Option<String>> = OnceLock::new();
    // The teardown of a ring interrupts the calls of the thread that created it.
    REFUSAL.get_or_init(|| thread::spawn(probe).join().expect("the probe does not panic")).as_deref()
}

#[cfg(not(target_os = "linux"))]
fn probe() -> Option<String> {
    Some("io_uring needs Linux".into())
}

#[cfg(target_os = "linux")]
fn probe() -> Option<String> {
    if env::var_os("SEEDFAST_RUNTIME").is_some_and(|name| name == "portable") {
        return Some("SEEDFAST_RUNTIME rules out io_uring".into());
    }
    match io_uring::IoUring::new(2) {
        Ok(ring) if ring.params().is_feature_ext_arg() => None,
        Ok(_) => Some("io_uring is older than that of Linux 5.11".into()),
        Err(why) if matches!(why.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) => {
            Some(format!("io_uring is not available: {why}"))
        }
        // A lack of memory or descriptors may pass, and is no reason to leave a test out.
        Err(_) => None,
    }
}
