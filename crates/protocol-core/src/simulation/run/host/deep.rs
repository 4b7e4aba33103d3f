//! Keeps a process with deep values on the large stack, also when a report describes it or a world drops it.

use seedfast_boundary::{Input, Kind, Now, Outbox, Process};
use seedfast_typed::Nesting;

/// Creates a process that needs `nesting`, for a caller with an ordinary stack.
pub fn with_nesting(nesting: Nesting, create: impl FnOnce() -> Box<dyn Process>) -> Box<dyn Process> {
    match nesting {
        Nesting::Ordinary => create(),
        Nesting::Deep => Box::new(DeepProcess(Some(nesting.enter(create)))),
    }
}

/// It is `None` only while it is dropped.
struct DeepProcess(Option<Box<dyn Process>>);

impl DeepProcess {
    fn read(&self, describe: impl FnOnce(&dyn Process) -> Option<String>) -> Option<String> {
        Nesting::Deep.enter(|| describe(self.0.as_deref()?))
    }
}

impl Process for DeepProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Some(process) = &mut self.0 {
            Nesting::Deep.enter(|| process.turn(now, input, out));
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.read(|process| process.describe(kind, frame))
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        self.read(|process| process.describe_request(request))
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        self.read(|process| process.describe_response(response))
    }

    fn describe_state(&self) -> Option<String> {
        self.read(|process| process.describe_state())
    }
}

impl Drop for DeepProcess {
    fn drop(&mut self) {
        Nesting::Deep.enter(|| self.0 = None);
    }
}
