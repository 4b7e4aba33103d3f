//! Names the place at which a thread of an executable stands, by its file, its address there and its function.

use crate::kernel::Kernel;
use crate::platform::{SharedPages, format};
use libc::{PROT_EXEC, REG_RIP, REG_RSP};
use seedfast_sim::explanation::SourceFrame;
use std::rc::Rc;

/// The number of words of a stack in which the caller of libc is searched.
const SEARCHED_WORDS: usize = 256;

/// An instruction in a file. It can be described after its process has ended.
pub(super) struct CodePlace {
    pub(super) path: String,
    pub(super) offset: u64,
    file: Rc<SharedPages>,
}

impl CodePlace {
    pub(super) fn frame(&self) -> SourceFrame {
        let mut frame = SourceFrame::default();
        frame.function = self.describe();
        frame
    }

    fn describe(&self) -> String {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        match self.file.with_bytes(|file| format::locate(file, self.offset)).unwrap_or((self.offset, None)) {
            (address, Some(function)) => format!("{function} ({name}+{address:#x})"),
            (address, None) => format!("{name}+{address:#x}"),
        }
    }

    pub(super) fn is_in_function(&self, name: &str) -> bool {
        let located = self.file.with_bytes(|file| format::locate(file, self.offset));
        matches!(located, Some((_, Some(function))) if function == name)
    }

    fn is_in_libc(&self) -> bool {
        self.path.contains("/libc.")
    }
}

impl Kernel {
    fn code_at(&self, address: usize) -> Option<CodePlace> {
        let region = self
            .caller
            .process
            .mappings
            .region_at(address)
            .filter(|region| region.protection & PROT_EXEC != 0)?;
        let (source, offset) =
            (region.source.as_ref()?, region.offset + (address - region.range.start) as u64);
        Some(CodePlace { path: self.files.path_of(source.inode), offset, file: source.pages.clone() })
    }

    /// Whether a thread is loading libraries. Those calls would fill the report of every script.
    pub(super) fn is_in_loader(&mut self, thread: usize) -> bool {
        let instruction = self.caller.process.space.registers(thread).map(|registers| registers[REG_RIP]);
        instruction.is_some_and(|address| self.caller.process.mappings.loader.contains(&address))
    }

    /// Returns where a thread stands and, if that is in libc, the first address on its stack that follows a call elsewhere.
    pub(super) fn code_places(&mut self, thread: usize) -> Vec<CodePlace> {
        let [instruction, stack] = [REG_RIP, REG_RSP]
            .map(|register| self.caller.process.space.executable().context(thread)[register]);
        let mut places = Vec::from_iter(self.code_at(instruction));
        if places.iter().all(CodePlace::is_in_libc) {
            places.extend((0..SEARCHED_WORDS).find_map(|index| {
                let address = self.caller.get_word(stack.checked_add(index * size_of::<usize>())?).ok()?;
                let caller = self.code_at(address.checked_sub(1)?).filter(|caller| !caller.is_in_libc())?;
                matches!(self.caller.get::<[u8; 6]>(address - 6), Ok([_, 0xe8, ..] | [0xff, 0x15, ..]))
                    .then_some(caller)
            }));
        }
        places
    }

    /// Returns the place in the program's code at which a thread is suspended.
    pub(in crate::kernel) fn place_of(&mut self, thread: usize) -> Option<String> {
        if let Some(function) = self.caller.process.space.as_function() {
            return crate::kernel::diagnosis::place::in_program(&function.backtrace(thread));
        }
        let places: Vec<String> = self.code_places(thread).iter().map(CodePlace::describe).collect();
        (!places.is_empty()).then(|| format!("in {}", places.join(", called from ")))
    }
}
