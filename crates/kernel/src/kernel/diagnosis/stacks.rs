//! The distinct stacks of a node's threads. Each is captured once, and resolved when it is needed.

use super::images::frames_of;
use super::symbols::CodePlace;
use crate::kernel::Kernel;
use crate::kernel::diagnosis::place;
use crate::platform::{UnwoundFrame, resolve};
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::SourceFrame;
use std::backtrace::Backtrace;
use std::cell::OnceCell;

/// Number of frames that distinguish stacks.
const DEPTH: usize = 256;
/// Maximum number of the user's lines that stand for a stack.
const PLACES: usize = 4;

pub(super) type StackId = usize;

enum CapturedStack {
    Function(Backtrace),
    Executable(Vec<CodePlace>),
    Script(Vec<SourceFrame>),
}

#[derive(Default)]
pub(super) struct StackTable {
    ids: BTreeMap<Vec<UnwoundFrame>, StackId>,
    /// The stacks of executables, by the files and offsets of their places.
    image_ids: BTreeMap<Vec<(usize, u64)>, StackId>,
    stacks: Vec<(CapturedStack, OnceCell<Vec<SourceFrame>>)>,
}

impl StackTable {
    pub(super) fn frames(&self, stack: StackId) -> &[SourceFrame] {
        let (captured, frames) = &self.stacks[stack];
        frames.get_or_init(|| {
            let mut frames = match captured {
                CapturedStack::Function(backtrace) => place::frames(&resolve(backtrace)),
                CapturedStack::Executable(places) => frames_of(places),
                CapturedStack::Script(frames) => frames.clone(),
            };
            frames.dedup_by(|one, other| !one.place.is_empty() && one.place == other.place);
            frames.truncate(DEPTH);
            frames
        })
    }

    /// Returns the user's innermost lines.
    pub(super) fn places(&self, stack: StackId) -> Vec<String> {
        let own = self.frames(stack).iter().filter(|frame| frame.is_own);
        let mut places: Vec<_> = own.map(|frame| &frame.place).collect();
        places.dedup();
        places.into_iter().take(PLACES).cloned().collect()
    }

    /// Returns `at src/store.rs:12 < src/main.rs:7` or, without a line of the user, the innermost functions.
    pub(super) fn location(&self, stack: StackId) -> String {
        let places = self.places(stack);
        if !places.is_empty() {
            return format!("at {}", places.join(" < "));
        }
        let functions = self.frames(stack).iter().take(PLACES).map(|frame| frame.function.as_str());
        format!("in {}", functions.collect::<Vec<_>>().join(" < "))
    }
}

impl Kernel {
    /// Returns the stack of a thread that is suspended in a call.
    pub(super) fn stack_id(&mut self, thread: usize) -> StackId {
        if self.caller.process.space.has_own_runtime() {
            let (places, table) = (self.code_places(thread), &mut self.diagnosis().stacks);
            let key = places.iter().map(CodePlace::key).collect();
            return *table.image_ids.entry(key).or_insert_with(|| {
                table.stacks.push((CapturedStack::Executable(places), OnceCell::new()));
                table.stacks.len() - 1
            });
        }
        let frames = self.caller.process.space.function().unwind(thread, DEPTH);
        if let Some(known) = self.diagnosis().stacks.ids.get(&frames) {
            return *known;
        }
        let (backtrace, table) =
            (self.caller.process.space.function().capture(thread), &mut self.diagnosis().stacks);
        table.ids.insert(frames, table.stacks.len());
        table.stacks.push((CapturedStack::Function(backtrace), OnceCell::new()));
        table.stacks.len() - 1
    }

    /// Does the same if its process will not run again, so that an interpreter can be asked.
    pub(super) fn final_stack_id(&mut self, thread: usize) -> StackId {
        let native = self.stack_id(thread);
        let Some(frames) = self.script_frames(thread) else { return native };
        let stacks = &mut self.diagnosis().stacks.stacks;
        stacks.push((CapturedStack::Script(frames), OnceCell::new()));
        stacks.len() - 1
    }

    pub(super) fn location_of(&mut self, thread: usize) -> String {
        let stack = self.stack_id(thread);
        self.diagnosis().stacks.location(stack)
    }
}
