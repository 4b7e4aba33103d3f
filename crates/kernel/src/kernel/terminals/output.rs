//! The bytes on their way to the master: what programs write to the slave, and the echo of its input.

use super::modes::TerminalModes;
use super::{BACKLOG, READ_BUFFER};
use libc::{OCRNL, ONLCR, ONLRET, ONOCR, OPOST, XTABS};
use std::collections::VecDeque;

pub(super) const BACKSPACE: u8 = 8;
pub(super) const TAB_WIDTH: usize = 8;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum OutputFlow {
    #[default]
    Running,
    /// By the character `VSTOP`.
    Stopped,
    /// By `tcflow`, which no character reverts.
    Suspended,
}

#[derive(Clone, Copy, Default)]
struct CursorColumns {
    current: usize,
    /// Where the echo of the current line of input began.
    line_start: usize,
}

#[derive(Default)]
pub(super) struct TerminalOutput {
    sent: VecDeque<u8>,
    /// Processed bytes that are not sent yet. An echo waits here while the flow is stopped.
    held: Vec<u8>,
    /// The cursor after the held bytes, and before them.
    cursor: CursorColumns,
    sent_cursor: CursorColumns,
    pub(super) flow: OutputFlow,
}

impl TerminalOutput {
    /// The number of bytes that one read of the master can get.
    pub(super) fn unread(&self) -> usize {
        self.sent.len().min(READ_BUFFER)
    }

    pub(super) fn room(&self) -> usize {
        if self.flow == OutputFlow::Running {
            (READ_BUFFER + BACKLOG).saturating_sub(self.sent.len() + self.held.len())
        } else {
            0
        }
    }

    pub(super) fn read(&mut self, most: usize, to: &mut Vec<u8>) {
        to.extend(self.sent.drain(..self.unread().min(most)));
    }

    /// Returns the number of bytes that fit.
    pub(super) fn write(&mut self, modes: &TerminalModes, bytes: &[u8]) -> usize {
        let mut count = 0;
        while count < bytes.len() && self.room() > 0 {
            self.put(modes, bytes[count]);
            count += 1;
        }
        count
    }

    /// Passes the held bytes to the master if that is possible, and returns whether there were any.
    pub(super) fn send(&mut self) -> bool {
        if self.flow != OutputFlow::Running || self.sent.len() >= READ_BUFFER + BACKLOG {
            // Linux too keeps only the newest echoes.
            self.held.drain(..self.held.len().saturating_sub(READ_BUFFER));
            return false;
        }
        let has_bytes = !self.held.is_empty();
        self.sent.extend(self.held.drain(..));
        self.sent_cursor = self.cursor;
        has_bytes
    }

    /// Discards all but the first `kept` bytes that were sent.
    pub(super) fn discard(&mut self, kept: usize) {
        self.sent.truncate(kept);
    }

    pub(super) fn discard_echo(&mut self) {
        self.held.clear();
        self.cursor = self.sent_cursor;
    }

    pub(super) fn change_flow(&mut self, from: OutputFlow, to: OutputFlow) {
        if self.flow == from {
            self.flow = to;
        }
    }

    pub(super) fn put_unprocessed(&mut self, byte: u8) {
        self.held.push(byte);
    }

    /// Appends a byte as the output flags translate it.
    pub(super) fn put(&mut self, modes: &TerminalModes, mut byte: u8) {
        let cursor = &mut self.cursor;
        match byte {
            _ if !modes.output(OPOST) => {}
            b'\n' => {
                if modes.output(ONLCR) {
                    self.held.push(b'\r');
                }
                if modes.output(ONLCR) || modes.output(ONLRET) {
                    cursor.current = 0;
                }
                cursor.line_start = cursor.current;
            }
            b'\r' if modes.output(ONOCR) && cursor.current == 0 => return,
            b'\r' => {
                if modes.output(OCRNL) {
                    byte = b'\n';
                }
                if byte == b'\r' || modes.output(ONLRET) {
                    *cursor = CursorColumns::default();
                }
            }
            b'\t' => {
                let width = TAB_WIDTH - cursor.current % TAB_WIDTH;
                cursor.current += width;
                if modes.output(XTABS) {
                    return self.held.extend(std::iter::repeat_n(b' ', width));
                }
            }
            BACKSPACE => cursor.current = cursor.current.saturating_sub(1),
            _ if byte.is_ascii_control() => {}
            _ => cursor.current += modes.width(byte),
        }
        self.held.push(byte);
    }

    pub(super) fn echo(&mut self, modes: &TerminalModes, byte: u8) {
        if modes.has_caret(byte) {
            self.held.extend([b'^', byte ^ 0x40]);
            self.cursor.current += 2;
        } else {
            self.put(modes, byte);
        }
    }

    pub(super) fn begin_line(&mut self) {
        self.cursor.line_start = self.cursor.current;
    }

    /// Takes back the echo of the character that begins with `byte` and follows `line`.
    pub(super) fn rub_out(&mut self, modes: &TerminalModes, line: &[u8], byte: u8) {
        if byte != b'\t' {
            return [BACKSPACE, b' ', BACKSPACE]
                .repeat(modes.width(byte))
                .into_iter()
                .for_each(|byte| self.put(modes, byte));
        }
        let advance = |column, byte: &u8| if *byte == b'\t' { 0 } else { column + modes.width(*byte) };
        let width = TAB_WIDTH - line.iter().fold(self.cursor.line_start, advance) % TAB_WIDTH;
        self.held.extend(std::iter::repeat_n(BACKSPACE, width));
        self.cursor.current = self.cursor.current.saturating_sub(width);
    }
}
