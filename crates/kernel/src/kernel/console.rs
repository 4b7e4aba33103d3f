//! What programs print, and what the kernel reports about them. Every line is an observation.

use super::descriptors::pipes::InputPipe;
use super::diagnosis::{UnflushedLines, watch_line};
use super::operator::composer::STOP_REQUEST;
use super::{Kernel, ProgramDriver, ReadySign};
use seedfast_boundary::{ObservationKind, Outbox};
use seedfast_languages::RuntimeErrors;
use seedfast_sim::{FailureName, FailureRecord, NOTICE, VIOLATION};
use std::collections::VecDeque;
use std::fmt;
use std::io::Write;

/// A line of JSON that the Antithesis SDK wrote.
pub const ANTITHESIS: ObservationKind = ObservationKind(251);
/// The file to which that SDK is configured to write. The SDKs expect a regular file of their own, and discard all
/// assertions if they cannot truncate it or change its mode, so this device allows that.
pub const ANTITHESIS_PATH: &str = "/dev/antithesis";
/// The directory in which scripts find that file as `sdk.jsonl`.
pub const ANTITHESIS_DIRECTORY: &str = "/run/antithesis";
/// The file to which a program writes observations of its own: one with each write, its kind in the first byte.
pub(super) const OBSERVATIONS_PATH: &str = "/dev/observations";
/// The length from which an incomplete line is logged, so that memory is bounded.
const LONGEST_LINE: usize = 1 << 20;
/// The default of `max_output`.
const DEFAULT_OUTPUT: usize = 64 << 20;
/// The least that a line counts towards that limit, because the trace and the judges keep more than its text.
const SHORTEST_LINE: usize = 64;

/// A file whose contents become observations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConsoleKind {
    Output,
    Errors,
    Antithesis,
    Observations,
}

/// Appends text without the escape sequences for colours, which would break the patterns of judges.
pub(super) fn without_colours(mut line: &[u8], to: &mut Vec<u8>) {
    while let Some(escape) = line.windows(2).position(|pair| pair == b"\x1b[") {
        to.extend_from_slice(&line[..escape]);
        let sequence = &line[escape + 2..];
        line = &sequence
            [sequence.iter().position(u8::is_ascii_alphabetic).map_or(sequence.len(), |last| last + 1)..];
    }
    to.extend_from_slice(line);
}

/// The output of a node.
#[derive(Default)]
pub(super) struct NodeConsole {
    /// The incomplete last line of each kind.
    pub(super) lines: [Vec<u8>; 3],
    /// The bytes of all of the node's programs so far.
    printed: usize,
    /// The standard input of the latest program that had a driver.
    pub(super) input: Option<InputPipe>,
    pub(super) errors: RuntimeErrors,
    pub(super) unflushed: UnflushedLines,
    /// The reported failures that the scene has not taken yet. The trace has only their invariants and descriptions.
    pub(super) failures: VecDeque<FailureRecord>,
}

impl NodeConsole {
    /// Turns bytes into observations, until more than `limit` were printed.
    fn write(
        &mut self,
        console: ConsoleKind,
        bytes: &[u8],
        limit: usize,
        out: &mut Outbox,
        driver: Option<&dyn ProgramDriver>,
        mut on_line: impl FnMut(&[u8], &mut RuntimeErrors),
    ) {
        let kind = match (console, bytes.split_first()) {
            (_, None) => return,
            (ConsoleKind::Observations, Some((kind, bytes))) => {
                self.printed += bytes.len().max(SHORTEST_LINE);
                return out.observe(ObservationKind(*kind), |to| to.extend_from_slice(bytes));
            }
            (ConsoleKind::Antithesis, _) => ANTITHESIS,
            _ => ObservationKind::LOG,
        };
        let line = &mut self.lines[console as usize];
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.printed += piece.len();
            if self.printed > limit {
                return;
            }
            line.extend_from_slice(piece);
            if piece.ends_with(b"\n") || line.len() >= LONGEST_LINE {
                self.printed += SHORTEST_LINE.saturating_sub(line.len());
                if !driver.is_some_and(|driver| driver.take_line(line)) {
                    out.observe(kind, |to| without_colours(line.trim_ascii_end(), to));
                }
                if kind == ANTITHESIS {
                    for probe in crate::kernel::antithesis::probes(line) {
                        out.observe(ObservationKind::PROBE, |to| to.extend_from_slice(probe.as_bytes()));
                    }
                }
                on_line(line, &mut self.errors);
                line.clear();
            }
        }
    }

    pub(super) fn discard_incomplete_lines(&mut self) {
        self.lines.iter_mut().for_each(Vec::clear);
        self.errors.discard_latest();
    }
}

/// Whether a line is the sign that is awaited.
fn is_sign(awaited: Option<&ReadySign>, line: &[u8]) -> bool {
    let Some(ReadySign::Line(text)) = awaited else { return false };
    let mut plain = Vec::new();
    without_colours(line, &mut plain);
    String::from_utf8_lossy(&plain).contains(text)
}

impl Kernel {
    /// Prints the bytes in `scratch`.
    pub(super) fn print(&mut self, kind: ConsoleKind) {
        let rules = &self.cluster.supervision;
        let limit = rules.growth.output.unwrap_or(DEFAULT_OUTPUT);
        let mut is_ready = false;
        let on_line = |line: &[u8], errors: &mut RuntimeErrors| {
            is_ready |=
                is_sign(self.progress.readiness.awaited_sign(&rules.readiness, self.setup.node), line);
            if kind == ConsoleKind::Antithesis {
                let awaits_setup = &mut self.progress.operations.tests.borrow_mut().awaits_setup;
                *awaits_setup =
                    *awaits_setup && !String::from_utf8_lossy(line).contains("\"antithesis_setup\"");
            }
            if self.caller.process.space.has_own_runtime() {
                let follows_failed_call = || self.network.follows_failed_call(&self.caller, &self.progress);
                watch_line(errors, self.caller.process.id(), self.caller.now(), line, &follows_failed_call);
            }
        };
        let driver =
            self.driver.as_deref().filter(|_| kind == ConsoleKind::Output && !self.supervisor.is_preparing);
        let earlier = self.out.outputs().len();
        self.console.write(kind, &self.caller.scratch, limit, &mut self.out, driver, on_line);
        self.record_start_output(earlier);
        // The faults have to end before a program that has asked for that goes on.
        if self.progress.strikes.awaits_line.get()
            || (kind == ConsoleKind::Antithesis && self.caller.scratch.starts_with(STOP_REQUEST.as_bytes()))
        {
            self.files.yield_to_strike(true);
        }
        if is_ready {
            self.become_ready();
        }
        if self.console.printed > limit {
            self.violate(
                FailureName::OutputLimit,
                &format!("has printed more than {limit} bytes, with each line as at least {SHORTEST_LINE}"),
            );
            // The verdict takes effect when the turn ends.
            self.caller.clock().budget = 0;
        }
    }

    /// Logs the incomplete last lines of a program that ends.
    pub(super) fn flush_console(&mut self) {
        self.search_buffers(false);
        for console in [ConsoleKind::Output, ConsoleKind::Errors, ConsoleKind::Antithesis] {
            if !self.console.lines[console as usize].is_empty() {
                self.caller.scratch.clear();
                self.caller.scratch.push(b'\n');
                self.print(console);
            }
        }
    }

    pub(super) fn notice(&mut self, text: impl fmt::Display) {
        self.out.observe(ObservationKind::LOG, |to| {
            write!(to, "{NOTICE}{text}").expect("a vector takes all bytes")
        });
    }

    pub(super) fn violate(&mut self, invariant: FailureName, what: &str) {
        self.report(FailureRecord::new(invariant, what));
    }

    pub(super) fn report(&mut self, failure: FailureRecord) {
        let FailureRecord { identity, what, .. } = &failure;
        self.out.observe(VIOLATION, |to| {
            write!(to, "{}\n{what}", identity.invariant).expect("a vector takes all bytes")
        });
        self.console.failures.push_back(failure);
    }

    /// Returns the record that belongs to an observation of the kind [`VIOLATION`].
    pub fn take_failure(&mut self) -> Option<FailureRecord> {
        self.console.failures.pop_front()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn colours_are_removed() {
        let mut plain = Vec::new();
        super::without_colours(b"\x1b[32m INFO\x1b[0m term=\x1b[1;3m7\x1b[", &mut plain);
        assert_eq!(plain, b" INFO term=7");
    }
}
