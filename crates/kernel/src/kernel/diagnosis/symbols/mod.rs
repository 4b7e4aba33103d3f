//! Turns an instruction of an executable into frames of source, and finds the frame of its caller.
//!
//! Symbols and a runtime's own table are read in every build. DWARF and demangling need the feature `symbols`.

#[cfg(feature = "symbols")]
mod dwarf;

use crate::platform::{SharedPages, format, functions};
use elf::ElfBytes;
use elf::endian::NativeEndian;
use seedfast_languages::runtimes::function_table;
use seedfast_languages::{OwnedFrame, native_frame};
use seedfast_sim::BTreeMap;
use std::cell::{OnceCell, RefCell};
use std::ops::Range;
use std::rc::{Rc, Weak};

thread_local! {
    /// The files by their contents and names, and by the pages that nodes have of them.
    static FILES: RefCell<BTreeMap<(u64, String), Rc<SymbolFile>>> = const { RefCell::new(BTreeMap::new()) };
    static MAPPED: RefCell<Vec<(Weak<SharedPages>, Rc<SymbolFile>)>> = const { RefCell::new(Vec::new()) };
}

/// Where a function has stored the registers of its caller.
#[derive(Clone, Copy)]
pub(super) struct FrameLayout {
    /// The caller's stack pointer lies this far from the stack pointer, or else from `rbp`. The return address is below it.
    pub(super) size: isize,
    pub(super) is_from_stack: bool,
    /// The distance from there to the caller's `rbp`, unless the register still has it.
    pub(super) saved_base: Option<isize>,
}

/// What was read of an executable or a library.
#[derive(Default)]
struct SymbolFile {
    name: String,
    functions: OnceCell<Vec<(Range<usize>, String)>>,
    #[cfg(feature = "symbols")]
    lines: OnceCell<Option<dwarf::DebugLines>>,
    layouts: RefCell<BTreeMap<u64, Option<FrameLayout>>>,
    frames: RefCell<BTreeMap<u64, Vec<OwnedFrame>>>,
}

/// An instruction in a file. It can be described after its process has ended.
pub(super) struct CodePlace {
    pages: Rc<SharedPages>,
    file: Rc<SymbolFile>,
    offset: u64,
}

impl CodePlace {
    pub(super) fn new(pages: &Rc<SharedPages>, offset: u64, path: &dyn Fn() -> String) -> Self {
        let file = MAPPED.with_borrow_mut(|mapped| {
            if let Some((_, file)) = mapped.iter().find(|(known, _)| known.as_ptr() == Rc::as_ptr(pages)) {
                return file.clone();
            }
            let name = path().rsplit('/').next().unwrap_or_default().to_owned();
            let key = (pages.identity(), name.clone());
            let new = Rc::new(SymbolFile { name, ..SymbolFile::default() });
            let file = FILES.with_borrow_mut(|files| files.entry(key).or_insert(new).clone());
            mapped.retain(|(known, _)| known.strong_count() > 0);
            mapped.push((Rc::downgrade(pages), file.clone()));
            file
        });
        CodePlace { pages: pages.clone(), file, offset }
    }

    pub(super) fn key(&self) -> (usize, u64) {
        (Rc::as_ptr(&self.file).addr(), self.offset)
    }

    pub(super) fn file_name(&self) -> &str {
        &self.file.name
    }

    pub(super) fn is_in_libc(&self) -> bool {
        self.file.name.starts_with("libc.") || self.file.name.starts_with("ld-musl")
    }

    /// Calls `read` with the file, and the address that the place has in it.
    fn read<T>(&self, read: impl FnOnce(&ElfBytes<'_, NativeEndian>, usize) -> Option<T>) -> Option<T> {
        self.pages.with_bytes(|bytes| {
            let elf = ElfBytes::minimal_parse(bytes).ok()?;
            read(&elf, format::address_of(&elf, self.offset)? as usize)
        })
    }

    fn functions(&self, elf: &ElfBytes<'_, NativeEndian>) -> &[(Range<usize>, String)] {
        self.file.functions.get_or_init(|| {
            let named = functions(elf).into_iter().filter(|(_, name)| !name.is_empty());
            named.map(|(range, name)| (range, name.to_owned())).collect()
        })
    }

    fn symbol(&self, elf: &ElfBytes<'_, NativeEndian>, address: usize) -> Option<&str> {
        let all = self.functions(elf);
        let (range, name) = all[..all.partition_point(|(range, _)| range.start <= address)].last()?;
        range.contains(&address).then_some(name)
    }

    pub(super) fn is_in_function(&self, name: &str) -> bool {
        self.read(|elf, address| self.symbol(elf, address)) == Some(name)
    }

    /// Returns how far a function of the same file begins after this place.
    pub(super) fn distance_to(&self, function: &str) -> Option<usize> {
        self.read(|elf, address| {
            self.functions(elf).iter().find(|(_, name)| name == function)?.0.start.checked_sub(address)
        })
    }

    pub(super) fn layout(&self) -> Option<FrameLayout> {
        *self.file.layouts.borrow_mut().entry(self.offset).or_insert_with(|| {
            self.read(|elf, address| {
                #[cfg(feature = "symbols")]
                if let Some(layout) = dwarf::layout(elf, address) {
                    return Some(layout);
                }
                let size = function_table(elf)?.frame_size(address)? + size_of::<usize>();
                Some(FrameLayout { size: size as isize, is_from_stack: true, saved_base: None })
            })
        })
    }

    /// Returns its function and those into which that is inlined.
    pub(super) fn frames(&self) -> Vec<OwnedFrame> {
        let look_up = || self.read(|elf, address| Some(self.look_up(elf, address))).unwrap_or_default();
        self.file.frames.borrow_mut().entry(self.offset).or_insert_with(look_up).clone()
    }

    fn look_up(&self, elf: &ElfBytes<'_, NativeEndian>, address: usize) -> Vec<OwnedFrame> {
        let object = &self.file.name;
        let symbol = self.symbol(elf, address);
        #[cfg(feature = "symbols")]
        if let Some(lines) = self.file.lines.get_or_init(|| dwarf::DebugLines::load(elf))
            && let Some(frames) = lines.frames(object, symbol.unwrap_or(object), address)
        {
            return frames;
        }
        if let Some(lines) = function_table(elf).and_then(|table| table.lines(elf, address)) {
            return lines
                .into_iter()
                .map(|(function, path, line)| native_frame(object, function, Some((path, line))))
                .collect();
        }
        #[cfg(feature = "symbols")]
        let symbol = symbol.map(dwarf::demangled);
        let place = format!("{object}+{address:#x}");
        vec![native_frame(object, &symbol.map(|symbol| format!("{symbol} ({place})")).unwrap_or(place), None)]
    }
}
