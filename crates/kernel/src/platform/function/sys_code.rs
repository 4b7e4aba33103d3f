//! Lists the functions of the executable and of the libraries that belong to its programs.
//!
//! The code is read from the files, because a debugger may have put breakpoints into the memory. The loops over symbols
//! and bytes avoid generic code, which is slow in an unoptimised build.
#![expect(unsafe_code, reason = "files are mapped, and searched by libc and by assembly code")]

use crate::platform::function::sys_statics::C_RUNTIME;
use elf::endian::NativeEndian;
use elf::{ElfBytes, abi};
use std::error::Error;
use std::ffi::{CStr, OsStr, c_int, c_void};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io, ptr, slice};

/// The version and the encodings of `.eh_frame_hdr` that all linkers write: 32 bits, relative to the section.
pub(crate) const UNWIND_INDEX: [u8; 4] = [1, 0x1b, 0x03, 0x3b];

pub(crate) struct CodeFunction<'a> {
    /// The load address of its executable or library.
    pub(crate) object: usize,
    pub(crate) address: usize,
    pub(crate) code: &'a [u8],
    /// The mangled name, which is empty if the file has no symbol for it.
    pub(crate) name: &'a [u8],
}

impl CodeFunction<'_> {
    /// Whether its name contains any of these parts.
    pub(crate) fn is_named(&self, parts: &[&[u8]]) -> bool {
        let name = self.name;
        // SAFETY: both are slices with their lengths.
        parts.iter().any(|part| unsafe {
            !libc::memmem(name.as_ptr().cast(), name.len(), part.as_ptr().cast(), part.len()).is_null()
        })
    }
}

/// A set of sequences of two bytes.
pub(crate) struct PairSet(Vec<bool>);

impl PairSet {
    pub(crate) fn new() -> Self {
        PairSet(vec![false; 1 << 16])
    }

    pub(crate) fn insert(&mut self, pair: [u8; 2]) {
        self.0[usize::from(u16::from_le_bytes(pair))] = true;
    }

    /// Returns where the first of them occurs.
    pub(crate) fn find(&self, bytes: &[u8]) -> Option<usize> {
        let mut second = 0usize;
        // SAFETY: both bytes of a pair are in the slice, and the table has an entry for every pair.
        unsafe {
            std::arch::asm!(
                "2:", "inc {second}", "cmp {second}, {length}", "jae 3f",
                "movzx {pair:e}, word ptr [{bytes} + {second} - 1]",
                "cmp byte ptr [{table} + {pair}], 0", "je 2b", "3:",
                second = inout(reg) second, pair = out(reg) _, length = in(reg) bytes.len(),
                bytes = in(reg) bytes.as_ptr(), table = in(reg) self.0.as_ptr(), options(nostack, readonly),
            );
        }
        if second < bytes.len() { Some(second - 1) } else { None }
    }
}

/// Returns the file and the load address of each object, except those of the C runtime.
fn objects() -> Vec<(PathBuf, usize)> {
    unsafe extern "C" fn add(info: *mut libc::dl_phdr_info, _: usize, objects: *mut c_void) -> c_int {
        // SAFETY: the loader passes a valid description, and `objects` its list.
        let (name, base, objects) = unsafe {
            (
                CStr::from_ptr((*info).dlpi_name),
                (*info).dlpi_addr,
                &mut *objects.cast::<Vec<(PathBuf, usize)>>(),
            )
        };
        let path =
            Path::new(OsStr::from_bytes(if name.is_empty() { b"/proc/self/exe" } else { name.to_bytes() }));
        let name = path.file_name().unwrap_or_default().as_bytes();
        if !C_RUNTIME.iter().any(|shared| name.starts_with(shared.as_bytes())) {
            objects.push((path.into(), base as usize));
        }
        0
    }
    let mut objects: Vec<(PathBuf, usize)> = Vec::new();
    // SAFETY: the callback uses the pointer as this list, and only during the call.
    unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut objects).cast()) };
    objects
}

/// Calls `visit` with each function that has a symbol or unwind information.
pub(crate) fn for_each_function(visit: &mut dyn FnMut(&CodeFunction<'_>)) -> Result<(), String> {
    objects().into_iter().try_for_each(|(path, base)| {
        visit_file(&path, base, visit).map_err(|why| {
            format!(
                "the functions of {} cannot be listed ({why}): make it readable, and link it with symbols or unwind tables",
                path.display()
            )
        })
    })
}

fn visit_file(
    path: &Path,
    base: usize,
    visit: &mut dyn FnMut(&CodeFunction<'_>),
) -> Result<(), Box<dyn Error>> {
    let file = fs::File::open(path)?;
    let length = file.metadata()?.len() as usize;
    // SAFETY: the file is being executed, so it does not change, and no reference outlasts the mapping.
    unsafe {
        let start =
            libc::mmap(ptr::null_mut(), length, libc::PROT_READ, libc::MAP_PRIVATE, file.as_raw_fd(), 0);
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error().into());
        }
        let result = visit_object(slice::from_raw_parts(start.cast(), length), base, visit);
        libc::munmap(start, length);
        result
    }
}

fn visit_object(
    file: &[u8],
    base: usize,
    visit: &mut dyn FnMut(&CodeFunction<'_>),
) -> Result<(), Box<dyn Error>> {
    let elf = ElfBytes::<NativeEndian>::minimal_parse(file)?;
    let section = |name| -> Result<(usize, &[u8]), elf::ParseError> {
        let Some(header) = elf.section_header_by_name(name)? else { return Ok((0, &[])) };
        Ok((header.sh_addr as usize, elf.section_data(&header)?.0))
    };
    let (text_start, text) = section(".text")?;
    let mut is_visited = vec![false; text.len()];
    let is_visited = &mut is_visited[..];
    let mut visit_once = |start: usize, length: usize, name: &[u8]| {
        let at = start.wrapping_sub(text_start);
        if at < text.len() && 0 < length && length <= text.len() - at && !is_visited[at] {
            is_visited[at] = true;
            visit(&CodeFunction { object: base, address: base + start, code: &text[at..at + length], name });
        }
    };
    // SAFETY: any bytes are a valid symbol.
    let (symbols, names) =
        (unsafe { section(".symtab")?.1.align_to::<libc::Elf64_Sym>().1 }, section(".strtab")?.1);
    for symbol in symbols {
        if symbol.st_info & 15 == abi::STT_FUNC {
            let name = CStr::from_bytes_until_nul(names.get(symbol.st_name as usize..).unwrap_or_default())?;
            visit_once(symbol.st_value as usize, symbol.st_size as usize, name.to_bytes());
        }
    }
    let ((index_start, index), (frames_start, frames)) = (section(".eh_frame_hdr")?, section(".eh_frame")?);
    if !index.starts_with(&UNWIND_INDEX) {
        // A library of data has only the few instructions that the linker adds.
        let has_unlisted_code = symbols.is_empty() && text.len() > crate::platform::PAGE;
        return if has_unlisted_code {
            Err("it has neither `.symtab` nor `.eh_frame_hdr`".into())
        } else {
            Ok(())
        };
    }
    // SAFETY: any bytes are valid numbers.
    let (entries, frames) =
        unsafe { (index.get(12..).unwrap_or_default().align_to::<[i32; 2]>().1, frames.align_to::<u32>().1) };
    for &[start, frame] in entries {
        // The fourth word of a frame description is the length of its function.
        let frame = index_start.wrapping_add_signed(frame as isize).wrapping_sub(frames_start) / 4;
        if let Some(length) = frames.get(frame + 3) {
            visit_once(index_start.wrapping_add_signed(start as isize), *length as usize, &[]);
        }
    }
    Ok(())
}
