//! What runs on a simulated thread before and after the code of the program.
#![expect(unsafe_code, reason = "functions of the program are called by their addresses")]

use crate::platform::function::sys_statics::{constructors, environ};
use crate::platform::function::sys_thread::{Destructor, Fiber, call, current};
use crate::platform::{SystemCall, pseudo};
use std::cell::Cell;
use std::ffi::{c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::process::{ExitCode, Termination};
use std::ptr;
use std::sync::Arc;

/// What a program begins with.
#[derive(Clone)]
pub enum ProgramMain {
    /// A function that returns the exit status.
    Function(Arc<dyn Fn() -> i32 + Send + Sync>),
    /// The name or the path of a file.
    Executable(String),
}

impl ProgramMain {
    pub fn function<T: Termination>(main: impl Fn() -> T + Send + Sync + 'static) -> Self {
        ProgramMain::Function(Arc::new(move || exit_status_of_main(&main)))
    }
}

/// The exit status of a Rust program whose main thread panicked.
pub(crate) const PANICKED: i32 = 101;

/// Runs a `main`. Backtraces are cut at this function.
#[inline(never)]
pub(crate) fn exit_status_of_main<T: Termination>(main: &impl Fn() -> T) -> i32 {
    let code = main().report();
    (0..=u8::MAX).find(|status| ExitCode::from(*status) == code).map_or(1, i32::from)
}

/// What `execve` would receive.
pub struct Launch {
    pub main: ProgramMain,
    pub arguments: Vec<String>,
    /// The variables as `NAME=value`.
    pub environment: Vec<String>,
}

/// What a thread executes.
#[derive(Clone, Copy)]
pub(crate) enum ThreadEntry {
    /// The whole program.
    Main(*const Launch),
    /// The function that was passed to `pthread_create`.
    Spawned { function: usize, argument: usize },
}

/// Executes the entry of a thread and returns its result.
///
/// # Safety
/// The caller must be a new simulated thread, and the entry valid.
pub(crate) unsafe fn run(entry: ThreadEntry) -> usize {
    type Spawned = unsafe extern "C" fn(usize) -> usize;
    // SAFETY: the program registered the address as a function of this type.
    unsafe {
        match entry {
            ThreadEntry::Main(launch) => run_main(&*launch),
            ThreadEntry::Spawned { function, argument } => {
                std::mem::transmute::<usize, Spawned>(function)(argument)
            }
        }
    }
}

unsafe fn run_main(launch: &Launch) -> ! {
    let ProgramMain::Function(main) = &launch.main else { unreachable!("an executable has no coroutines") };
    // SAFETY: the node's statics are pristine, so that the constructors run on them for the first time.
    unsafe {
        let arguments = c_strings(&launch.arguments);
        environ = c_strings(&launch.environment);
        for constructor in constructors() {
            constructor(launch.arguments.len() as c_int, arguments.cast(), environ.cast());
        }
    }
    std::panic::set_hook(Box::new(report_panic));
    std::process::exit(catch_unwind(AssertUnwindSafe(|| main())).unwrap_or(PANICKED))
}

/// Copies strings to the node's heap, as an array that ends with null. The program's own allocator may need its
/// constructor first, so it is not used.
unsafe fn c_strings(strings: &[String]) -> *mut *mut c_char {
    // SAFETY: each allocation is zeroed and one element longer than what is copied into it.
    unsafe {
        let array = libc::calloc(strings.len() + 1, size_of::<usize>()).cast::<*mut c_char>();
        for (index, string) in strings.iter().enumerate() {
            let copy = libc::calloc(string.len() + 1, 1).cast::<c_char>();
            ptr::copy_nonoverlapping(string.as_ptr().cast(), copy, string.len());
            array.add(index).write(copy);
        }
        array
    }
}

fn report_panic(info: &PanicHookInfo<'_>) {
    let fiber = current();
    if fiber.is_null() {
        // The simulator panicked while a node's statics were loaded, so it cannot unwind reliably.
        crate::platform::sys_status::abandon_after_panic(&info.to_string());
    }
    let text = info.payload_as_str().unwrap_or("a panic without a message").to_owned();
    let (file, line, column) =
        info.location().map_or(("unknown", 0, 0), |place| (place.file(), place.line(), place.column()));
    let path = seedfast_languages::portable(file).to_owned();
    let arguments = [
        text.as_ptr() as usize,
        text.len(),
        path.as_ptr() as usize,
        path.len(),
        line as usize,
        column as usize,
    ];
    // SAFETY: the kernel only reads the text and the path.
    unsafe { call(fiber, SystemCall::new(pseudo::PANIC, &arguments)) };
}

/// An element of a list of what has to be destroyed when a thread or the program ends.
pub(crate) struct PendingDestructor {
    destructor: Destructor,
    value: *mut c_void,
    older: *mut Self,
}

impl PendingDestructor {
    pub(crate) unsafe fn push(list: *mut *mut Self, destructor: Destructor, value: *mut c_void) {
        // SAFETY: the allocation has the size of the value. A global allocator may call this, so it is not used.
        unsafe {
            let newest = libc::malloc(size_of::<Self>()).cast::<Self>();
            newest.write(PendingDestructor { destructor, value, older: list.replace(newest) });
        }
    }

    /// Empties a list, newest first. A destructor may add to it.
    pub(crate) unsafe fn run_all(list: *mut *mut Self) {
        // SAFETY: each destructor receives the value that it was registered for, once.
        unsafe {
            while let Some(&PendingDestructor { destructor, value, older }) = (*list).as_ref() {
                libc::free(list.replace(older).cast());
                destructor(value);
            }
        }
    }
}

thread_local! {
    static LOCALS: Cell<*mut PendingDestructor> = const { Cell::new(ptr::null_mut()) };
}

/// Has `destructor` called with `value` when the current simulated thread ends.
pub(crate) unsafe fn destroy_later(destructor: Destructor, value: *mut c_void) {
    // SAFETY: the list belongs to this thread.
    unsafe { PendingDestructor::push(LOCALS.with(Cell::as_ptr), destructor, value) }
}

pub(crate) unsafe fn destroy_thread_locals() {
    // SAFETY: the list belongs to this thread, which the caller is about to end.
    unsafe { PendingDestructor::run_all(LOCALS.with(Cell::as_ptr)) }
}

/// Runs the destructors of the thread's local values and keys, in the order of glibc.
///
/// # Safety
/// `fiber` must be the current one, and about to end.
pub(crate) unsafe fn destroy_locals(fiber: *mut Fiber) {
    // SAFETY: each destructor receives the value that it was registered for, once.
    unsafe {
        destroy_thread_locals();
        crate::platform::function::sys_pthread::destroy_values(fiber);
    }
}
