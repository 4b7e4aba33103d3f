//! A device of persistent memory: executes the shared lowering on a mapped file.

use super::{WriteStrategy, empty_cache, failure, open_alone};
use crate::machine::Machine;
use crate::sys_nvm::Mapping;
use seedfast_boundary::buffer::Buffer;
use seedfast_boundary::id::OperationId;
use seedfast_boundary::input::Input;
use seedfast_boundary::nvm::{DirtyLines, LINE, Lowering};
use seedfast_boundary::outbox::Outbox;
use seedfast_boundary::storage::{Chain, Completion, Durability, Failure, Geometry, Range};
use seedfast_runtime::runtime::{Error, remember};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Every operation is executed at once. On persistent memory that takes less time than a system call; in the page
/// cache the thread waits for `msync`. Completions are reported only after the other tasks of the thread have run: a
/// process that responds to each completion with the next write would otherwise never let other tasks run.
pub(super) struct NvmDevice {
    machine: Rc<Machine>,
    /// The machine's round counter at the latest completion.
    round: u64,
    /// Declared before the file, so that the mapping is dropped before the lock.
    mapping: Mapping,
    file: File,
    geometry: Geometry,
    lines: DirtyLines,
    completed: VecDeque<Input>,
    spent: Vec<Chain>,
    waker: Option<Waker>,
}

impl NvmDevice {
    pub(super) fn open(machine: &Rc<Machine>, name: &str) -> Result<Self, Error> {
        let (file, length, _) = open_alone(name, false)?;
        let capacity = length / LINE * LINE;
        if capacity == 0 {
            return Err(Error::Invalid(format!("{name} is empty; create it with its capacity first")));
        }
        empty_cache(&file, name)?;
        let mapping = Mapping::new(&file, capacity, name)?;
        Ok(NvmDevice {
            machine: machine.clone(),
            round: 0,
            mapping,
            file,
            geometry: Geometry::nvm(capacity),
            lines: DirtyLines::default(),
            completed: VecDeque::new(),
            spent: Vec::new(),
            waker: None,
        })
    }

    pub(super) fn means(&self) -> WriteStrategy {
        self.mapping.means()
    }

    pub(super) fn geometry(&self) -> Geometry {
        self.geometry
    }

    pub(super) fn queue_depth(&self) -> u32 {
        self.machine.options.queue_depth
    }

    fn complete(&mut self, op: OperationId, result: Completion) {
        self.round = self.machine.round();
        self.completed.push_back(Input::Completed { op, result });
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    pub(super) fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability) {
        let mut lowering = Lowering::default();
        while !self.mapping.failed() {
            match lowering.next(&chain, durability, &mut self.lines) {
                Some(micro) => micro.execute(&mut self.mapping),
                None => break,
            }
        }
        self.spent.push(chain);
        let failed = self.mapping.failed();
        self.complete(op, if failed { Completion::Failed(Failure::Device) } else { Completion::Done });
    }

    /// Reads through the file, not through the mapping: both are the same memory, and a poisoned line then causes an
    /// error instead of a signal that ends the process.
    pub(super) fn read(&mut self, op: OperationId, range: Range) {
        let mut bytes = vec![0; range.length as usize];
        let result = match self.file.read_exact_at(&mut bytes, range.at) {
            Ok(()) => Completion::Data(Buffer::from(bytes)),
            Err(why) if why.kind() == io::ErrorKind::UnexpectedEof => Completion::Failed(Failure::Device),
            Err(why) => {
                let why = why.raw_os_error().and_then(failure);
                Completion::Failed(why.unwrap_or(Failure::Device))
            }
        };
        self.complete(op, result);
    }

    pub(super) fn poll_completed(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<Input>,
        most: usize,
    ) -> Poll<()> {
        if self.completed.is_empty() {
            remember(&mut self.waker, cx);
            return Poll::Pending;
        }
        if self.round == self.machine.round() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let count = self.completed.len().min(most);
        into.extend(self.completed.drain(..count));
        Poll::Ready(())
    }

    pub(super) fn reclaim(&mut self, out: &mut Outbox) {
        for chain in self.spent.drain(..) {
            out.recycle_chain(chain);
        }
    }
}
