//! What a call that cannot complete awaits, and what it has done so far.

/// An open object, by number. Numbers are not reused, so that a stale one finds nothing.
pub(crate) type ObjectId = usize;

/// The event that a waiting call needs. Every wait also ends at its deadline, and most end at a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Awaited {
    /// Only the deadline, or the end of the call's pause.
    Time,
    /// A change of an open object. For `epoll`, that includes the objects that it watches.
    Object(ObjectId),
    /// A change of one of two objects.
    Either(ObjectId, ObjectId),
    /// A change of one of the objects that the call has polled.
    Polled,
    /// The end of a task of the disk.
    Disk,
    /// Another thread completes the call, from the queue of a futex or a semaphore.
    Handover,
    /// A signal for the process.
    Signal,
    /// A child ends or changes its state.
    Child,
    /// The end of the thread with this number.
    Thread(usize),
    /// The release of a lock on a file.
    FileLock,
    /// The other side of a FIFO is opened.
    FifoPeer,
    /// A listening Unix socket has room for a connection, or stops listening.
    Backlog,
    /// A request of `io_submit` ends, or a context is destroyed.
    AioEvent,
}

/// The step at which a call continues when it is attempted again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CallPhase {
    /// The call has had no effect that it must not repeat.
    #[default]
    New,
    /// A call of two steps has taken the first: it has entered a queue, submitted its work or begun its delay.
    Begun,
    /// `vfork` has created its child, which completes the call. No signal interrupts it, since both use one stack.
    Suspended,
    /// `connect` has begun the handshake.
    Connecting,
    /// The earlier outputs of the node have taken effect, so that the call may change files.
    AtCommitPoint,
    /// The call has written this many bytes, and waits for its sync.
    Syncing { written: u32 },
    /// `sendmmsg` or `recvmmsg` is under way.
    Batch(BatchProgress),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BatchProgress {
    /// The number of messages that are complete.
    pub(crate) done: u32,
    /// When the timeout of `recvmmsg` expires.
    pub(crate) end: Option<u64>,
}

/// The progress of a call that waits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CallState {
    pub(crate) phase: CallPhase,
    /// The count that the call returns if it ends now: bytes, or the submitted entries of a ring.
    pub(crate) transferred: usize,
    /// When the call's timeout expires.
    pub(crate) deadline: Option<u64>,
    /// The call continues only after this turn and at this time.
    pub(crate) paused: Option<(u64, u64)>,
    /// The call continues only when this task of the disk has ended.
    pub(crate) ticket: Option<u64>,
    /// The object that stays open for the call, and the descriptor by which the call named it.
    pub(crate) held: Option<(Option<i32>, ObjectId)>,
}

impl CallState {
    /// Returns when the call has to be attempted again even if nothing happens.
    pub(crate) fn next_attempt(&self) -> Option<u64> {
        match (self.ticket, self.paused) {
            (Some(_), _) => None,
            (_, Some((_, until))) => Some(until),
            _ => self.deadline,
        }
    }

    /// Enters [`CallPhase::Begun`], and returns whether the first step is still to be taken.
    pub(crate) fn begin(&mut self) -> bool {
        std::mem::replace(&mut self.phase, CallPhase::Begun) == CallPhase::New
    }

    pub(crate) fn is_syncing(&self) -> bool {
        matches!(self.phase, CallPhase::Syncing { .. })
    }

    /// Enters [`CallPhase::Batch`], unless the call is there already.
    pub(crate) fn batch(&mut self) -> &mut BatchProgress {
        if self.phase == CallPhase::New {
            self.phase = CallPhase::Batch(BatchProgress::default());
        }
        let CallPhase::Batch(batch) = &mut self.phase else { unreachable!("a batch has no other phase") };
        batch
    }
}
