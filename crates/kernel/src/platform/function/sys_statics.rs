//! Statics for each node: the writable segments of the executable and its libraries, swapped when another node runs.
//!
//! The segments are copied before any constructor of the executable has run. No static of it points to the heap then,
//! so two copies share nothing. A program starts from this copy and runs the constructors again, as after `execve`.
//! Only the libraries of the C runtime are left out, because the simulator needs them while a node's statics are loaded.
#![expect(unsafe_code, reason = "the executable's own memory is replaced")]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ops::Range;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::{ptr, slice};

/// A function of the section `.init_array`.
pub(crate) type Constructor = unsafe extern "C" fn(c_int, *const *const c_char, *const *const c_char);

unsafe extern "C" {
    pub(crate) static mut environ: *mut *mut c_char;
    static __init_array_start: Constructor;
    static __init_array_end: Constructor;
}

/// The beginnings of the names of the libraries that all nodes share.
pub(crate) const C_RUNTIME: [&str; 9] =
    ["libc.", "libm.", "libgcc_s.", "ld-linux", "linux-vdso", "libpthread.", "libdl.", "librt.", "libutil."];
/// Maximum number of objects whose statics are swapped. Nothing may be allocated before they are copied.
const OBJECTS: usize = 64;

static PRISTINE: AtomicPtr<PristineStatics> = AtomicPtr::new(ptr::null_mut());

/// The statics as they were before `main`.
struct PristineStatics {
    layout: ExecutableLayout,
    bytes: &'static [u8],
}

/// Priorities up to 100 are reserved for the implementation, so that this precedes the constructors of all libraries.
#[used]
#[unsafe(link_section = ".init_array.00100")]
static BEFORE_MAIN: Constructor = before_main;

unsafe extern "C" fn before_main(_: c_int, arguments: *const *const c_char, _: *const *const c_char) {
    if !crate::platform::function::sys_thread::current().is_null() {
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
            // The process is named after the path, which therefore has to be the executable's own.
            let mut path = [0; libc::PATH_MAX as usize + 1];
            libc::readlink(c"/proc/self/exe".as_ptr(), path.as_mut_ptr(), path.len() - 1);
            libc::execv(path.as_ptr(), arguments);
        }
        crate::platform::function::sys_coverage::register_writer();
        let pristine = libc::malloc(size_of::<PristineStatics>()).cast::<PristineStatics>();
        let layout = ExecutableLayout::find();
        let length = layout.segments().map(|segment| segment.len()).sum();
        let bytes = slice::from_raw_parts_mut(libc::calloc(length, 1).cast(), length);
        layout.save(bytes);
        pristine.write(PristineStatics { layout, bytes });
        PRISTINE.store(pristine, Relaxed);
    }
}

/// Returns the constructors of the executable, in order.
pub(crate) fn constructors() -> &'static [Constructor] {
    let (start, end) = (&raw const __init_array_start, &raw const __init_array_end);
    // SAFETY: the linker defines the two symbols around the array, which is constant after relocation.
    unsafe { slice::from_raw_parts(start, (end.addr() - start.addr()) / size_of::<Constructor>()) }
}

/// The places of the code and the variables of the executable, and of the libraries that belong to its programs.
pub(crate) struct ExecutableLayout {
    /// The whole extent and the statics of each object, the executable first.
    objects: [(Range<usize>, Range<usize>); OBJECTS],
    count: usize,
    /// The initial values of the executable's thread-local variables that do not start as zero.
    pub(crate) tls_image: Range<usize>,
    /// The distance from the executable's thread-local variables to the base of a thread, and their length.
    pub(crate) tls: (usize, usize),
}

impl ExecutableLayout {
    /// Returns the addresses of the executable itself.
    pub(crate) fn executable_extent(&self) -> Range<usize> {
        self.objects[0].0.clone()
    }

    fn find() -> Self {
        unsafe extern "C" fn add(info: *mut libc::dl_phdr_info, _: usize, layout: *mut c_void) -> c_int {
            // SAFETY: the loader passes a valid description, and `find` its layout.
            let (info, layout) = unsafe { (&*info, &mut *layout.cast::<ExecutableLayout>()) };
            // SAFETY: the description has a name and this number of headers.
            let (path, headers) = unsafe {
                (
                    CStr::from_ptr(info.dlpi_name),
                    slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()),
                )
            };
            let name = path.to_bytes().rsplit(|byte| *byte == b'/').next().unwrap_or_default();
            if C_RUNTIME.iter().any(|shared| name.starts_with(shared.as_bytes())) {
                return 0;
            }
            let (mut extent, mut statics, mut constant_until) = (0..0, 0..0, 0);
            for header in headers {
                let start = (info.dlpi_addr + header.p_vaddr) as usize;
                let end = start + header.p_memsz as usize;
                match header.p_type {
                    libc::PT_LOAD => {
                        extent = if extent.is_empty() { start..end } else { extent.start..end };
                        if header.p_flags & libc::PF_W != 0 {
                            statics = start..end;
                        }
                    }
                    libc::PT_GNU_RELRO => constant_until = end,
                    libc::PT_TLS if layout.count == 0 => {
                        layout.tls_image = start..start + header.p_filesz as usize;
                        layout.tls = (
                            crate::platform::function::sys_thread::tls_base() - info.dlpi_tls_data.addr(),
                            end - start,
                        );
                    }
                    _ => {}
                }
            }
            layout.objects[layout.count] = (extent, statics.start.max(constant_until)..statics.end);
            layout.count += 1;
            (layout.count == OBJECTS).into()
        }
        let objects = [const { (0..0, 0..0) }; OBJECTS];
        let mut layout = ExecutableLayout { objects, count: 0, tls_image: 0..0, tls: (0, 0) };
        // SAFETY: the callback uses the pointer as a layout, and only during this call.
        unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut layout).cast()) };
        layout.exclude(crate::platform::function::sys_coverage::section());
        layout
    }

    /// Leaves a part of the executable's statics to all owners. Those behind it become an object without code.
    fn exclude(&mut self, shared: Range<usize>) {
        if self.objects[0].1.contains(&shared.start) && self.count < OBJECTS {
            let end = std::mem::replace(&mut self.objects[0].1.end, shared.start);
            self.objects[self.count] = (0..0, shared.end..end);
            self.count += 1;
        }
    }

    /// Whether code belongs to the programs, and not to the C runtime.
    #[inline]
    pub(crate) fn contains(&self, address: usize) -> bool {
        self.objects[..self.count].iter().any(|(extent, _)| extent.contains(&address))
    }

    fn segments(&self) -> impl Iterator<Item = &Range<usize>> {
        self.objects[..self.count].iter().map(|(_, statics)| statics)
    }

    /// Copies all segments to `to`, one behind the other.
    unsafe fn save(&self, mut to: &mut [u8]) {
        for segment in self.segments() {
            let part = to.split_off_mut(..segment.len()).expect("the copy has the length of all segments");
            // SAFETY: the segment is mapped, and the caller makes sure that no other thread changes it.
            unsafe { copy(segment.start as *const u8, part.as_mut_ptr(), part.len()) };
        }
    }

    unsafe fn restore(&self, mut from: &[u8]) {
        for segment in self.segments() {
            let part = from.split_off(..segment.len()).expect("the copy has the length of all segments");
            // SAFETY: the segment is writable, and the caller makes sure that no code is using it.
            unsafe { copy(part.as_ptr(), segment.start as *mut u8, part.len()) };
        }
    }
}

/// Copies in pieces that are too short for glibc to use `rep movsb`, which is slow on AMD's processors unless both
/// addresses are aligned alike.
unsafe fn copy(from: *const u8, to: *mut u8, length: usize) {
    const PIECE: usize = 2048;
    let mut done = 0;
    while done < length {
        // SAFETY: the caller passes two separate ranges of this length.
        unsafe { ptr::copy_nonoverlapping(from.add(done), to.add(done), PIECE.min(length - done)) };
        done += PIECE;
    }
}

/// The values of all statics for one owner, while those of another are loaded.
#[derive(Clone)]
pub(crate) struct SavedStatics {
    bytes: Box<[u8]>,
    /// The environment is the one variable of libc that has to differ between nodes.
    environment: *mut *mut c_char,
}

/// The statics of the simulator and of all nodes.
pub(crate) struct Statics {
    pub(crate) layout: &'static ExecutableLayout,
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
    pub(crate) unsafe fn new() -> Self {
        // Referring to the constructor keeps a linker from discarding it.
        std::hint::black_box(&BEFORE_MAIN);
        // SAFETY: `before_main` stored the value, which is never freed.
        let PristineStatics { layout, bytes } = unsafe { &*PRISTINE.load(Relaxed) };
        let mut statics = Statics { layout, pristine: bytes, saved: Vec::new(), loaded: Self::SIMULATOR };
        statics.reset(Self::BACKTRACES);
        statics
    }

    /// Lets every program start with the standard library's cache of processor features filled, because each `cpuid`
    /// costs a signal. No backtrace may have been taken yet.
    pub(crate) fn detect_processor(&mut self) {
        self.load(Self::BACKTRACES);
        // No build for the simulated processor can assume this feature, so the compiler cannot omit the detection.
        std::hint::black_box(is_x86_feature_detected!("tbm"));
        self.load(Self::SIMULATOR);
        self.pristine = Box::leak(self.saved[Self::BACKTRACES].bytes.clone());
    }

    /// Gives a node the statics of a program that has not started yet.
    pub(crate) fn reset(&mut self, owner: usize) {
        self.load(Self::SIMULATOR);
        while self.saved.len() <= owner {
            self.saved.push(SavedStatics { bytes: self.pristine.into(), environment: ptr::null_mut() });
        }
        self.saved[owner].bytes.copy_from_slice(self.pristine);
    }

    /// Returns the current values of the statics of a node.
    pub(crate) fn of(&mut self, owner: usize) -> &mut SavedStatics {
        self.load(Self::SIMULATOR);
        &mut self.saved[owner]
    }

    #[inline]
    pub(crate) fn load(&mut self, owner: usize) {
        if self.loaded != owner {
            self.swap(owner);
        }
    }

    #[inline(never)]
    fn swap(&mut self, owner: usize) {
        // SAFETY: no other thread exists, and no code that uses statics runs in between.
        unsafe {
            self.layout.save(&mut self.saved[self.loaded].bytes);
            self.layout.restore(&self.saved[owner].bytes);
            self.saved[self.loaded].environment = environ;
            environ = self.saved[owner].environment;
        }
        self.loaded = owner;
    }

    /// Returns where the bytes that `owner` has in a range are now, unless they run past the end of its statics.
    #[inline]
    pub(crate) fn translate(&mut self, owner: usize, range: Range<usize>) -> Option<usize> {
        let mut offset = 0;
        for segment in self.layout.segments() {
            if segment.contains(&range.start) {
                let copy = self.saved.get_mut(owner)?.bytes.as_mut_ptr() as usize + offset;
                let base = if self.loaded == owner { segment.start } else { copy };
                return (range.end <= segment.end).then_some(base + (range.start - segment.start));
            }
            offset += segment.len();
        }
        Some(range.start)
    }
}
