//! Statics for each node: the writable segment of the executable, swapped when another node runs.
//!
//! The segment is copied before any constructor of the executable has run. No static points to the heap then, so two
//! copies share nothing. A program starts from this copy and runs the constructors again, as after `execve`.
#![expect(unsafe_code, reason = "the executable's own memory is replaced")]

use std::ffi::{c_char, c_int, c_void};
use std::ops::Range;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::{ptr, slice};

/// A function of the section `.init_array`.
pub(crate) type Constructor = unsafe extern "C" fn(c_int, *const *const c_char, *const *const c_char);

unsafe extern "C" {
    pub(crate) static mut environ: *mut *mut c_char;
    static __init_array_start: Constructor;
    static __init_array_end: Constructor;
    static __executable_start: u8;
    static _end: u8;
}

static PRISTINE: AtomicPtr<u8> = AtomicPtr::new(ptr::null_mut());

/// Priorities up to 100 are reserved for the implementation, so that this precedes the constructors of all libraries.
#[used]
#[unsafe(link_section = ".init_array.00100")]
static BEFORE_MAIN: Constructor = before_main;

unsafe extern "C" fn before_main(_: c_int, arguments: *const *const c_char, _: *const *const c_char) {
    if !crate::sys_thread::current().is_null() {
        return;
    }
    // Some code depends on the addresses of statics: parking_lot hashes them. A sandbox may refuse the request, and a
    // seed then repeats only within this process and its jobs.
    // SAFETY: no other thread exists yet, and the arguments are those that the loader passed.
    unsafe {
        let persona = libc::personality(0xffff_ffff);
        let is_random = persona != -1 && persona & libc::ADDR_NO_RANDOMIZE == 0;
        // The kernel drops the request when it starts a privileged executable, which would then restart forever.
        if is_random
            && libc::getauxval(libc::AT_SECURE) == 0
            && libc::personality((persona | libc::ADDR_NO_RANDOMIZE) as libc::c_ulong) != -1
        {
            libc::execv(c"/proc/self/exe".as_ptr(), arguments);
        }
        let statics = ExecutableLayout::find().statics;
        let copy = libc::malloc(statics.len()).cast::<u8>();
        ptr::copy_nonoverlapping(statics.start as *const u8, copy, statics.len());
        PRISTINE.store(copy, Relaxed);
    }
}

/// Returns the constructors of the executable, in order.
pub(crate) fn constructors() -> &'static [Constructor] {
    let (start, end) = (&raw const __init_array_start, &raw const __init_array_end);
    // SAFETY: the linker defines the two symbols around the array, which is constant after relocation.
    unsafe { slice::from_raw_parts(start, (end.addr() - start.addr()) / size_of::<Constructor>()) }
}

/// Whether an address belongs to the executable, and not to a shared library.
#[inline]
pub(crate) fn is_in_executable(address: usize) -> bool {
    (&raw const __executable_start).addr() <= address && address < (&raw const _end).addr()
}

/// The places of the executable's variables.
#[derive(Default)]
pub(crate) struct ExecutableLayout {
    pub(crate) statics: Range<usize>,
    /// The initial values of the thread-local variables that do not start as zero.
    pub(crate) tls_image: Range<usize>,
    /// The thread-local variables of the calling thread.
    pub(crate) tls: Range<usize>,
}

impl ExecutableLayout {
    pub(crate) fn find() -> Self {
        unsafe extern "C" fn first(info: *mut libc::dl_phdr_info, _: usize, layout: *mut c_void) -> c_int {
            // SAFETY: the loader passes a valid description, and `find` its layout.
            let (info, layout) = unsafe { (&*info, &mut *layout.cast::<ExecutableLayout>()) };
            // SAFETY: the description has this number of headers.
            let headers = unsafe { slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()) };
            let mut constant_until = 0;
            for header in headers {
                let start = (info.dlpi_addr + header.p_vaddr) as usize;
                let end = start + header.p_memsz as usize;
                match header.p_type {
                    libc::PT_LOAD if header.p_flags & libc::PF_W != 0 => layout.statics = start..end,
                    libc::PT_GNU_RELRO => constant_until = end,
                    libc::PT_TLS => {
                        layout.tls_image = start..start + header.p_filesz as usize;
                        layout.tls = info.dlpi_tls_data.addr()..info.dlpi_tls_data.addr() + (end - start);
                    }
                    _ => {}
                }
            }
            layout.statics.start = layout.statics.start.max(constant_until);
            // The first object is the executable.
            1
        }
        let mut layout = ExecutableLayout::default();
        // SAFETY: the callback uses the pointer as a layout, and only during this call.
        unsafe { libc::dl_iterate_phdr(Some(first), (&raw mut layout).cast()) };
        layout
    }
}

/// The values of all statics for one owner, while those of another are loaded.
struct SavedStatics {
    bytes: Box<[u8]>,
    /// The environment is the one variable of libc that has to differ between nodes.
    environment: *mut *mut c_char,
}

/// The statics of the simulator and of all nodes.
pub(crate) struct Statics {
    segment: Range<usize>,
    pristine: &'static [u8],
    /// The statics of each owner.
    saved: Vec<SavedStatics>,
    loaded: usize,
}

impl Statics {
    /// The owners. Backtraces are resolved on statics of their own, which keep the parsed debug information.
    pub(crate) const SIMULATOR: usize = 0;
    pub(crate) const BACKTRACES: usize = 1;
    pub(crate) const FIRST_NODE: usize = 2;

    /// # Safety
    /// The calling thread must be the only one of the process, and only one value may exist.
    pub(crate) unsafe fn new(segment: Range<usize>) -> Self {
        // Referring to the constructor keeps a linker from discarding it.
        std::hint::black_box(&BEFORE_MAIN);
        // SAFETY: `before_main` made a copy of this length, which is never freed.
        let pristine = unsafe { slice::from_raw_parts(PRISTINE.load(Relaxed), segment.len()) };
        let mut statics = Statics { segment, pristine, saved: Vec::new(), loaded: Self::SIMULATOR };
        statics.reset(Self::BACKTRACES);
        statics
    }

    /// Gives a node the statics of a program that has not started yet.
    pub(crate) fn reset(&mut self, owner: usize) {
        self.load(Self::SIMULATOR);
        while self.saved.len() <= owner {
            self.saved.push(SavedStatics { bytes: self.pristine.into(), environment: ptr::null_mut() });
        }
        self.saved[owner].bytes.copy_from_slice(self.pristine);
    }

    #[inline]
    pub(crate) fn load(&mut self, owner: usize) {
        if self.loaded != owner {
            self.swap(owner);
        }
    }

    #[inline(never)]
    fn swap(&mut self, owner: usize) {
        let (live, length) = (self.segment.start as *mut u8, self.segment.len());
        // SAFETY: no other thread exists, the copies have the length of the segment, and no code runs in between.
        unsafe {
            ptr::copy_nonoverlapping(live, self.saved[self.loaded].bytes.as_mut_ptr(), length);
            ptr::copy_nonoverlapping(self.saved[owner].bytes.as_ptr(), live, length);
            self.saved[self.loaded].environment = environ;
            environ = self.saved[owner].environment;
        }
        self.loaded = owner;
    }

    /// Returns where the byte that `owner` has at `address` is now.
    #[inline]
    pub(crate) fn translate(&mut self, owner: usize, address: usize) -> usize {
        match self.loaded != owner && self.segment.contains(&address) {
            true => self.saved[owner].bytes.as_mut_ptr() as usize + (address - self.segment.start),
            false => address,
        }
    }
}
