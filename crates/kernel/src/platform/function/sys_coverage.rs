//! The counters of `-C instrument-coverage`.
//!
//! They are statics, but are left out when statics are swapped, so that all nodes of a job count together. A job is
//! killed without writing a profile. It returns its counts with each run, and the test's process adds them to its own.
#![expect(unsafe_code, reason = "symbols that only an instrumented executable has")]

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Returns the address of a symbol, or 0 if the executable lacks it.
macro_rules! weak_address {
    ($name:literal) => {{
        let address: usize;
        // SAFETY: this only reads the symbol's entry in the global offset table.
        unsafe {
            std::arch::asm!(
                concat!(".weak ", $name),
                concat!("mov {}, qword ptr [rip + ", $name, "@GOTPCREL]"),
                out(reg) address,
                options(pure, readonly, nostack, preserves_flags),
            );
        }
        address
    }};
}

/// The indexes and values of the counters that are not zero.
pub type CoverageCounts = Vec<(usize, u64)>;

/// Returns the addresses of the counters; none without instrumentation.
pub(crate) fn section() -> Range<usize> {
    weak_address!("__start___llvm_prf_cnts")..weak_address!("__stop___llvm_prf_cnts")
}

fn counters() -> &'static [AtomicU64] {
    let section = section();
    if section.is_empty() {
        return &[];
    }
    // SAFETY: the section is an aligned array of 64-bit counters, which rustc increments atomically.
    unsafe { std::slice::from_raw_parts(section.start as *const AtomicU64, section.len() / size_of::<u64>()) }
}

/// Makes LLVM's runtime register the handler that writes the profile at exit. It does that only once, so programs that
/// start from a later copy of the statics write no profile to their simulated disks.
pub(crate) fn register_writer() {
    let address = weak_address!("__llvm_profile_register_write_file_atexit");
    // SAFETY: the address is 0 or that of a function with this signature.
    if let Some(register) = unsafe { std::mem::transmute::<usize, Option<extern "C" fn() -> i32>>(address) } {
        register();
    }
}

/// Returns the counts of this process, and sets them to zero.
pub fn take() -> CoverageCounts {
    let counted = counters().iter().enumerate().filter(|(_, counter)| counter.load(Relaxed) != 0);
    counted.map(|(index, counter)| (index, counter.swap(0, Relaxed))).collect()
}

/// Adds the counts of a job to those of this process.
pub fn add(counts: &CoverageCounts) {
    for (index, count) in counts {
        counters()[*index].fetch_add(*count, Relaxed);
    }
}
