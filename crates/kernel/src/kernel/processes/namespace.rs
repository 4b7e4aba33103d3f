//! Which process has the id 1. Sources: `pid_namespaces(7)`, and `--init` in the reference of `docker run`.

use super::{FIRST_PROCESS, ProcessIds, ProcessTable};
use crate::kernel::Kernel;

/// The id of the process that adopts orphans.
pub(in crate::kernel) const INIT: i32 = 1;
/// The id that a container sees for a process outside it.
const OUTSIDE: i32 = 0;
/// The id of the child of Docker's init. The threads of runc have used up those before it.
const CHILD_OF_INIT: i32 = 7;

/// What process 1 is.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::kernel) enum InitKind {
    /// The supervisor, as the init of a host.
    #[default]
    Host,
    /// The first process of a container.
    Program,
    /// The supervisor, as the init that an engine adds to a container. It forwards signals to the first process.
    Engine,
}

impl ProcessTable {
    /// Returns the ids of the supervisor, unless it is outside the container.
    pub(in crate::kernel) fn supervisor(&self) -> Option<ProcessIds> {
        let ids = ProcessIds { parent: OUTSIDE, ..ProcessIds::of_leader(INIT) };
        (self.init != InitKind::Program).then_some(ids)
    }

    pub(in crate::kernel) fn is_supervisor(&self, id: i32) -> bool {
        id == INIT && self.init != InitKind::Program
    }

    /// Returns the ids of the next process, which the supervisor starts.
    pub(in crate::kernel) fn next_leader(&self) -> ProcessIds {
        let ids = ProcessIds::of_leader(self.next_id());
        match self.init {
            InitKind::Host => ids,
            InitKind::Engine if ids.own == self.first_id() => ProcessIds { session: INIT, ..ids },
            InitKind::Engine | InitKind::Program => ProcessIds { parent: OUTSIDE, ..ids },
        }
    }
}

impl Kernel {
    /// Gives the executable that is about to start its ids. In a container they are the same at each start. On a host
    /// no earlier start had them, so that old pid files name no process.
    pub(in crate::kernel) fn assign_first_ids(&mut self) {
        let (init, first) = match (self.has_image(), self.setup.container.has_init) {
            (false, _) => (InitKind::Host, FIRST_PROCESS + self.operator.used_ids),
            (true, false) => (InitKind::Program, INIT),
            (true, true) => (InitKind::Engine, CHILD_OF_INIT),
        };
        let table = &mut self.program.processes;
        table.init = init;
        table.offset = first - FIRST_PROCESS;
        self.caller.process.attributes.ids = table.next_leader();
    }
}
