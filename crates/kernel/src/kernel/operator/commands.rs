//! Commands that run beside a node's program, as with `docker exec`. Each leads a session, and ends with the program.

use crate::kernel::Kernel;
use crate::kernel::console::ConsoleKind;
use crate::kernel::processes::{NodeProcess, ProcessEnd};
use crate::platform::Launch;
use std::rc::Rc;

/// The number of bytes, and of lines, that are kept of a command's output to explain its failure.
const KEPT_BYTES: usize = 2_000;
const KEPT_LINES: usize = 10;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum CommandPurpose {
    HealthCheck,
    Action(String),
    Test(String),
}

pub(in crate::kernel) struct NodeCommand {
    process: i32,
    pub(super) purpose: CommandPurpose,
    /// Its own incomplete lines, which must not mix with those of other commands.
    lines: [Vec<u8>; 3],
    last_output: Vec<u8>,
}

impl NodeCommand {
    /// Formats its last lines for the end of a sentence.
    fn excerpt(&self) -> String {
        let output = String::from_utf8_lossy(&self.last_output);
        match &Vec::from_iter(output.trim().lines())[..] {
            [] => String::new(),
            [line] => format!(" after {line:?}"),
            lines => {
                format!(" after:\n    {}", lines[lines.len().saturating_sub(KEPT_LINES)..].join("\n    "))
            }
        }
    }
}

impl Kernel {
    pub(super) fn start_command(&mut self, launch: Rc<Launch>, purpose: CommandPurpose) {
        let id = self.program.processes.next_id();
        let mut process = NodeProcess::first(self.caller.process.space.on_same_node());
        process.attributes.ids = self.program.processes.next_leader();
        self.program.processes.parked.push(process);
        self.in_process(id, |kernel| {
            kernel.start_executable(launch);
            kernel.open_console();
        });
        let command =
            NodeCommand { process: id, purpose, lines: Default::default(), last_output: Vec::new() };
        self.program.commands.push(command);
    }

    /// Kills the commands with a purpose, and all processes that they have created.
    pub(super) fn kill_command(&mut self, purpose: &CommandPurpose) {
        for ids in self.live_processes() {
            if self.program.commands.iter().any(|one| one.process == ids.origin && one.purpose == *purpose) {
                self.family().post_to_selected(ids.own, libc::SIGKILL);
            }
        }
    }

    /// Returns the index of the command to which the current process belongs.
    pub(in crate::kernel) fn command_of_caller(&self) -> Option<usize> {
        let origin = self.caller.process.attributes.ids.origin;
        self.program.commands.iter().position(|command| command.process == origin)
    }

    /// Prints the bytes in `scratch`, for the program or for the command to which the current process belongs.
    pub(in crate::kernel) fn print_for_caller(&mut self, kind: ConsoleKind) {
        let Some(index) = self.command_of_caller() else {
            return self.print(kind);
        };
        let command = &mut self.program.commands[index];
        if matches!(kind, ConsoleKind::Output | ConsoleKind::Errors) {
            command.last_output.extend_from_slice(&self.caller.scratch);
            command.last_output.drain(..command.last_output.len().saturating_sub(KEPT_BYTES));
            // Its errors are expected, so judges must not take them for those of the server.
            if command.purpose == CommandPurpose::HealthCheck {
                return;
            }
        }
        self.with_lines_of(index, |kernel| kernel.print(kind));
    }

    fn with_lines_of(&mut self, command: usize, print: impl FnOnce(&mut Self)) {
        std::mem::swap(&mut self.console.lines, &mut self.program.commands[command].lines);
        print(self);
        std::mem::swap(&mut self.console.lines, &mut self.program.commands[command].lines);
    }

    /// Reports the end of the current process, if it is a command.
    pub(in crate::kernel) fn end_command(&mut self, end: ProcessEnd) {
        let id = self.caller.process.id();
        let Some(index) = self.program.commands.iter().position(|command| command.process == id) else {
            return;
        };
        self.with_lines_of(index, Self::flush_console);
        let command = self.program.commands.remove(index);
        let result = match end {
            ProcessEnd::Exited(0) => Ok(()),
            ProcessEnd::Exited(status) => Err(format!("exited with status {status}{}", command.excerpt())),
            ProcessEnd::Killed(signal) => Err(format!("was killed by signal {signal}{}", command.excerpt())),
        };
        match command.purpose {
            CommandPurpose::HealthCheck => self.end_health_check(result),
            CommandPurpose::Test(name) => {
                self.end_test(&name, result, &String::from_utf8_lossy(&command.last_output))
            }
            CommandPurpose::Action(name) => {
                let outcome = if result.is_ok() { "success" } else { "no success" };
                self.notice(format_args!("action `{name}` has ended with {outcome}"));
                self.progress.operations.count(&name, result.map_err(|why| why.replace("\n   ", "")));
            }
        }
        self.operate_at(self.caller.now() + 1);
    }
}
