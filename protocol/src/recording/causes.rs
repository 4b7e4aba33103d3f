//! Finds the likely causes of a replay that differs from its recording.
//!
//! A recording has only hashes of the outputs, so the evidence is what the node uses beside its inputs.

use seedfast_boundary::Process;
use seedfast_protocol_core::simulation::host::{STD_SOURCES, count_real_uses, surrounded, with_std_uses};
use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::rc::Rc;

/// What a node has used of std during a replay.
#[derive(Default)]
pub(super) struct ReplayedUses {
    /// The number of the present turn, which is 0 during the constructor.
    turn: Cell<u64>,
    /// For each of [`STD_SOURCES`], the last turn that has used it.
    last_turns: RefCell<[Option<u64>; 3]>,
}

impl ReplayedUses {
    /// Creates a process whose uses are noted.
    pub(super) fn follow(self: Rc<Self>, create: impl FnOnce() -> Box<dyn Process>) -> Box<dyn Process> {
        count_real_uses();
        surrounded(self.watch(create), move |process, now, input, out| {
            self.turn.update(|turn| turn + 1);
            self.watch(|| process.turn(now, input, out));
        })
    }

    fn watch<T>(&self, work: impl FnOnce() -> T) -> T {
        let (result, uses) = with_std_uses(work);
        for (last_turn, is_used) in self.last_turns.borrow_mut().iter_mut().zip(uses) {
            if is_used {
                *last_turn = Some(self.turn.get());
            }
        }
        result
    }

    /// Returns the causes, the likeliest first. `other_build` is the sign that another build has made the recording.
    pub(super) fn likely_causes(&self, other_build: Option<&str>) -> Vec<String> {
        let uses = STD_SOURCES.iter().zip(*self.last_turns.borrow());
        let mut uses: Vec<_> = uses.filter_map(|(source, turn)| Some((source, turn?))).collect();
        // An earlier use counts too, because a node keeps its values, and `rand` asks the system only for a seed.
        uses.sort_by_key(|(_, turn)| Reverse(*turn));
        let mut causes: Vec<_> = other_build.iter().map(|sign| format!("another build: {sign}")).collect();
        for (source, turn) in uses {
            let when = if turn == 0 { "its constructor".to_owned() } else { format!("turn {turn}") };
            causes.push(format!("the node {} in {when}: {}", source.action, source.remedy));
        }
        if other_build.is_none() {
            causes.push("other code than the recorded one, or a static, a thread or a file".to_owned());
        }
        causes
    }
}
