//! When a program that judges the run starts, and how it gets the lines and the history.

use super::{Kernel, ProgramRole};

/// The files of a judge: its standard input, the lines as JSON, and the history. They are in memory, where no fault and
/// no size of a disk affects them.
pub const JUDGE_PATHS: [&str; 3] = ["/dev/shm/lines.txt", "/dev/shm/lines.jsonl", "/dev/shm/history.jsonl"];

impl Kernel {
    /// Whether the faults and all other programs that have to end have ended.
    pub(super) fn is_judge_due(&self) -> bool {
        let input = &self.progress.judge_input;
        let delay = self.cluster.supervision.judge_delay;
        let now = self.caller.now();
        self.progress.recovery.is_healed.get()
            && self.progress.unfinished.borrow().iter().all(|(_, role)| *role == ProgramRole::Judge)
            && *input.due_at.borrow_mut().entry(self.setup.node).or_insert(now + delay) <= now
    }

    /// Gives a judge that has just started its files, and the first as its standard input.
    pub(super) fn open_judge_input(&mut self) {
        let progress = self.progress.clone();
        let files = progress.judge_input.files.get().expect("a judge waits for its files");
        let [lines, ..] =
            [0, 1, 2].map(|file| self.files.install_in_memory(JUDGE_PATHS[file], files[file].as_bytes()));
        self.close_descriptor(0).expect("a new program has a standard input");
        self.with_files(|call| call.open_descriptor(lines, libc::O_RDONLY)).expect("descriptor 0 is free");
    }
}
