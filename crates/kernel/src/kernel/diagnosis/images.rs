//! Unwinds the stack of a thread of an executable, and names the place at which it stands.

use super::place::{in_program, relevant};
use super::symbols::{CodePlace, FrameLayout};
use crate::kernel::Kernel;
use libc::{PROT_EXEC, REG_RBP, REG_RIP, REG_RSP};
use seedfast_sim::explanation::SourceFrame;

const WORD: usize = size_of::<usize>();
const MOST_FRAMES: usize = 48;
/// The number of words of a stack in which the caller of code without unwind information is searched.
const SEARCHED_WORDS: usize = 256;

pub(super) fn frames_of(places: &[CodePlace]) -> Vec<SourceFrame> {
    relevant(places.iter().flat_map(CodePlace::frames).collect())
}

impl Kernel {
    pub(super) fn code_at(&self, address: usize) -> Option<CodePlace> {
        let region = self
            .caller
            .process
            .mappings
            .region_at(address)
            .filter(|region| region.protection & PROT_EXEC != 0)?;
        let (source, offset) =
            (region.source.as_ref()?, region.offset + (address - region.range.start) as u64);
        Some(CodePlace::new(&source.pages, offset, &|| self.files.path_of(source.inode)))
    }

    /// Whether a thread is loading libraries. Those calls would fill the report of every script.
    pub(super) fn is_in_loader(&mut self, thread: usize) -> bool {
        let instruction = self.caller.process.space.registers(thread).map(|registers| registers[REG_RIP]);
        instruction.is_some_and(|address| self.caller.process.mappings.loader.contains(&address))
    }

    /// Returns where a thread stands, and the calls that have led there.
    pub(super) fn code_places(&mut self, thread: usize) -> Vec<CodePlace> {
        let context = self.caller.process.space.executable().context(thread);
        let [mut address, mut stack, mut base] =
            [REG_RIP, REG_RSP, REG_RBP].map(|register| context[register]);
        address -= usize::from(context.is_in_call);
        let mut places = Vec::new();
        while places.len() < MOST_FRAMES {
            let place = self.code_at(address);
            // Generated code has layouts of its own, but an address without any code has just been called.
            let may_guess =
                places.is_empty() && (place.is_some() || self.caller.process.mappings.is_unmapped(address));
            let layout = place
                .as_ref()
                .and_then(CodePlace::layout)
                .or_else(|| may_guess.then(|| self.guess_layout(stack))?);
            places.extend(place);
            let Some(FrameLayout { size, is_from_stack, saved_base }) = layout else { break };
            stack = if is_from_stack { stack } else { base }.wrapping_add_signed(size);
            if let Some(distance) = saved_base {
                base = self.caller.get_word(stack.wrapping_add_signed(distance)).unwrap_or_default();
            }
            let Ok(behind_call @ 1..) = self.caller.get_word(stack.wrapping_sub(WORD)) else { break };
            address = behind_call - 1;
        }
        places
    }

    /// Takes the first address on a stack that follows a call outside libc for the return address. Callers with unwind
    /// information are preferred, because a static musl is in the same file as the program and has none.
    fn guess_layout(&mut self, stack: usize) -> Option<FrameLayout> {
        let callers = (0..SEARCHED_WORDS).filter_map(|index| {
            let address = self.caller.get_word(stack.checked_add(index * WORD)?).ok()?;
            let caller = self.code_at(address.checked_sub(1)?).filter(|caller| !caller.is_in_libc())?;
            matches!(self.caller.get::<[u8; 6]>(address - 6), Ok([_, 0xe8, ..] | [0xff, 0x15, ..]))
                .then(|| (caller.layout().is_none(), index))
        });
        let (_, index) = callers.min()?;
        Some(FrameLayout { size: ((index + 1) * WORD) as isize, is_from_stack: true, saved_base: None })
    }

    /// Whether a thread of an executable is in the slow path of a well-known lock.
    pub(super) fn is_in_lock(&mut self, thread: usize) -> bool {
        const NAMES: [&str; 6] =
            ["mutex_lock", "mutex_timedlock", "_rdlock", "_wrlock", "_contended", "lock_slow"];
        self.caller.process.space.has_own_runtime()
            && self.caller.process.threads.get(thread).futex.is_some()
            && self
                .code_places(thread)
                .iter()
                .take(4)
                .flat_map(CodePlace::frames)
                .any(|(_, frame)| NAMES.iter().any(|name| frame.function.contains(name)))
    }

    /// Returns the place in the program's code at which a thread is suspended.
    pub(in crate::kernel) fn place_of(&mut self, thread: usize) -> Option<String> {
        if let Some(function) = self.caller.process.space.as_function() {
            return in_program(&function.backtrace(thread));
        }
        let of_script = if self.is_process_ruined() { self.script_frames(thread) } else { None };
        let frames = of_script.unwrap_or_else(|| frames_of(&self.code_places(thread)));
        let Some(first) = frames.iter().position(|frame| frame.is_own) else {
            let functions = Vec::from_iter(frames.iter().take(3).map(|frame| frame.function.as_str()));
            return (!functions.is_empty()).then(|| format!("in {}", functions.join(", called from ")));
        };
        let mut place = format!("at {} in {}", frames[first].place, frames[first].function);
        place.extend(
            frames[..first]
                .last()
                .and_then(|called| called.function.split(' ').next())
                .map(|name| format!(", inside {name}")),
        );
        place.extend(
            frames[first + 1..]
                .iter()
                .find(|frame| frame.is_own)
                .map(|caller| format!(", called from {}", caller.place)),
        );
        Some(place)
    }
}
