//! A page that the processes of a job share with its worker, which can use it however busy or broken the job is.
#![expect(unsafe_code, reason = "memory is shared between processes")]

use crate::platform::function::sys_thread::raw_call;
use crate::platform::function::sys_traps::TICK;
use seedfast_boundary::id::MAX_NODES;
use std::cell::Cell;
use std::ops::Deref;
use std::time::Duration;
use std::{io, ptr};

/// A value of at most a word, which one process at a time writes. The processor keeps stores in order.
///
/// It is no atomic, because in an unoptimised build their code is shared with the programs and has points of preemption.
/// The watchdog would pass those at moments that depend on real time.
struct SharedField<T>(Cell<T>);

impl<T: Copy> SharedField<T> {
    #[inline(always)]
    fn load(&self) -> T {
        // SAFETY: the processor reads an aligned word at once.
        unsafe { self.0.as_ptr().read_volatile() }
    }

    #[inline(always)]
    fn store(&self, value: T) {
        // SAFETY: the processor writes an aligned word at once.
        unsafe { self.0.as_ptr().write_volatile(value) }
    }
}

/// The state of a job. It begins as zeros.
pub struct JobStatus {
    /// The number of ticks of the watchdog for which a thread may compute without a call.
    tick_limit: SharedField<u32>,
    /// Whether the worker wants the run to end at once.
    is_overdue: SharedField<bool>,
    /// The node whose kernel was entered last.
    node: SharedField<u8>,
    /// The number of entries into kernels that have not returned.
    open_entries: SharedField<u32>,
    pub gauges: JobGauges,
    /// The fields of a [`JobFailure`]. The length of its text is stored last.
    process: SharedField<u32>,
    errno: SharedField<i32>,
    length: SharedField<usize>,
    text: [SharedField<u8>; 2_000],
}

/// What a worker shows of its job while it waits. Nothing in a run may depend on it.
pub struct JobGauges {
    simulated: SharedField<u64>,
    is_healed: SharedField<bool>,
    pub boots: JobCounter,
    /// The starts of each node's program.
    pub starts: [JobCounter; MAX_NODES],
}

/// A number that a job increments and its worker collects. Each writes only its own field.
pub struct JobCounter {
    counted: SharedField<u64>,
    taken: SharedField<u64>,
}

impl JobCounter {
    pub fn increment(&self) {
        self.counted.store(self.counted.load() + 1);
    }

    /// Returns the increments since the last call.
    pub fn take(&self) -> u64 {
        let taken = self.taken.load();
        self.taken.store(self.counted.load());
        self.taken.load() - taken
    }
}

impl JobGauges {
    /// Returns the simulated time, and whether the faults have ended.
    #[inline]
    pub fn time(&self) -> (u64, bool) {
        (self.simulated.load(), self.is_healed.load())
    }

    #[inline]
    pub fn set_time(&self, simulated: u64, is_healed: bool) {
        self.simulated.store(simulated);
        self.is_healed.store(is_healed);
    }
}

/// Why a job cannot continue.
pub struct JobFailure {
    pub text: String,
    /// The error of the real kernel, or 0 if the text is the whole reason.
    pub errno: i32,
    /// The process that failed. It still exists.
    pub process: u32,
}

impl JobStatus {
    pub(crate) fn tick_limit(&self) -> u32 {
        self.tick_limit.load()
    }

    pub fn set_spin_limit(&self, limit: Duration) {
        let limit = if self.is_overdue() { TICK } else { limit };
        self.tick_limit.store((limit.div_duration_f64(TICK).ceil() as u32).saturating_add(1));
    }

    /// Runs `work` with a spin limit that is longer by `extra`, unless the run is overdue.
    pub(crate) fn with_longer_spin_limit<T>(&self, extra: Duration, work: impl FnOnce() -> T) -> T {
        let former = self.tick_limit();
        self.set_spin_limit(TICK * former + extra);
        let result = work();
        if !self.is_overdue() {
            self.tick_limit.store(former);
        }
        result
    }

    #[inline]
    pub fn is_overdue(&self) -> bool {
        self.is_overdue.load()
    }

    /// Ends the run at its next turn, or within a thread that computes.
    pub fn set_overdue(&self) {
        self.is_overdue.store(true);
        self.set_spin_limit(TICK);
    }

    pub fn clear_overdue(&self) {
        self.is_overdue.store(false);
    }

    pub fn node(&self) -> usize {
        self.node.load().into()
    }

    /// Returns the node whose kernel or program is running.
    pub fn running_node(&self) -> Option<usize> {
        (self.open_entries.load() > 0).then(|| self.node())
    }

    /// Whether a kernel has panicked. None may be running.
    pub fn has_kernel_panicked(&self) -> bool {
        self.open_entries.load() > 0
    }

    pub fn failure(&self) -> Option<JobFailure> {
        let length = self.length.load();
        let bytes = Vec::from_iter(self.text.iter().take(length).map(|byte| byte.load()));
        (length > 0).then(|| JobFailure {
            text: String::from_utf8_lossy(&bytes).into(),
            errno: self.errno.load(),
            process: self.process.load(),
        })
    }
}

/// The memory of a [`JobStatus`], which a fork shares.
pub struct StatusPage(*mut JobStatus);

// SAFETY: this value owns its mapping, which belongs to no thread.
unsafe impl Send for StatusPage {}

impl StatusPage {
    pub fn new() -> io::Result<Self> {
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        // SAFETY: the mapping replaces nothing.
        match unsafe { libc::mmap(ptr::null_mut(), size_of::<JobStatus>(), protection, flags, -1, 0) } {
            libc::MAP_FAILED => Err(io::Error::last_os_error()),
            page => Ok(StatusPage(page.cast())),
        }
    }

    /// Makes this the status of the calling process, which is a new job.
    pub fn adopt(self) {
        OWN.set(Some(Box::leak(Box::new(self))));
    }
}

impl Deref for StatusPage {
    type Target = JobStatus;

    fn deref(&self) -> &JobStatus {
        // SAFETY: the page is mapped, and all fields are volatile and may be zero.
        unsafe { &*self.0 }
    }
}

impl Drop for StatusPage {
    fn drop(&mut self) {
        // SAFETY: no reference outlasts the borrow of this value.
        unsafe { libc::munmap(self.0.cast(), size_of::<JobStatus>()) };
    }
}

thread_local! {
    static OWN: Cell<Option<&'static JobStatus>> = const { Cell::new(None) };
}

/// Returns the status of the job whose simulator calls this.
#[inline]
pub fn job_status() -> &'static JobStatus {
    OWN.get().expect("programs run only through `Scenario::executor`, in a job process")
}

/// Runs code of a node's kernel. Its time is attributed to the node, and its panic to Seedfast.
#[inline(always)]
pub fn in_kernel<T>(node: u8, work: impl FnOnce() -> T) -> T {
    let status = job_status();
    let before = status.open_entries.load();
    status.node.store(node);
    status.open_entries.store(before + 1);
    let result = work();
    status.open_entries.store(before);
    result
}

/// Reports a failure, and waits until the worker ends the job. It allocates nothing.
fn fail(text: &str, errno: i32) -> ! {
    let Some(status) = OWN.get() else { panic!("{text} ({})", io::Error::from_raw_os_error(errno)) };
    status.text.iter().zip(text.bytes()).for_each(|(to, byte)| to.store(byte));
    status.errno.store(errno);
    status.process.store(std::process::id());
    status.length.store(text.len());
    loop {
        // SAFETY: the call takes no memory.
        unsafe { raw_call(libc::SYS_pause, [0; 6]) };
    }
}

/// Ends the run without a verdict, for the reason in a sentence.
pub(crate) fn abandon(sentence: &str) -> ! {
    fail(sentence, 0)
}

/// Ends the run without a verdict, because Seedfast itself has panicked.
pub fn abandon_after_panic(message: &str) -> ! {
    abandon(&format!("Seedfast has a bug, which is no fault of the programs; please report it: {message}"))
}

/// Ends the run without a verdict, because the real kernel does not let Seedfast do something, such as "start a process".
pub(crate) fn exhausted(action: &str, error: io::Error) -> ! {
    fail(action, error.raw_os_error().unwrap_or(libc::EIO))
}

/// The result of a request to the real kernel, whose failure no program may see.
pub trait OrExhausted<T> {
    /// Returns the value, or calls [`exhausted`].
    fn or_exhausted(self, action: &str) -> T;
}

impl<T> OrExhausted<T> for io::Result<T> {
    fn or_exhausted(self, action: &str) -> T {
        self.unwrap_or_else(|error| exhausted(action, error))
    }
}

/// The result of a raw system call.
impl OrExhausted<usize> for i64 {
    fn or_exhausted(self, action: &str) -> usize {
        usize::try_from(self).unwrap_or_else(|_| fail(action, -self as i32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_spin_limit_is_temporary_and_yields_to_the_watchdog() {
        let status = StatusPage::new().unwrap();
        status.set_spin_limit(TICK * 10);
        let usual = status.tick_limit();
        assert!(status.with_longer_spin_limit(TICK * 100, || status.tick_limit()) >= usual + 100);
        assert_eq!(status.tick_limit(), usual);
        status.with_longer_spin_limit(TICK * 100, || status.set_overdue());
        assert!(status.tick_limit() < usual);
    }
}
