//! The line discipline, which turns what the master writes into input, echoes and signals. Source: `termios(3)`.

use super::modes::TerminalModes;
use super::output::{BACKSPACE, OutputFlow, TerminalOutput};
use super::{BACKLOG, READ_BUFFER};
use libc::{
    ECHO, ECHOCTL, ECHOE, ECHOK, ECHOKE, ECHONL, ICANON, ICRNL, IEXTEN, IGNCR, INLCR, ISIG, ISTRIP, IXANY,
    IXON, NOFLSH, PARMRK, SIGINT, SIGQUIT, SIGTSTP, VEOF, VEOL, VEOL2, VERASE, VINTR, VKILL, VLNEXT, VMIN,
    VQUIT, VREPRINT, VSTART, VSTOP, VSUSP, VTIME, VWERASE,
};
use std::collections::VecDeque;

const SIGNALS: [(usize, i32); 3] = [(VINTR, SIGINT), (VQUIT, SIGQUIT), (VSUSP, SIGTSTP)];

#[derive(Clone, Copy, PartialEq, Eq)]
struct InputByte {
    value: u8,
    ends_line: bool,
}

/// What `VEOF` leaves in the input. It ends a read, and is not part of its result.
const END_OF_FILE: InputByte = InputByte { value: 0, ends_line: true };

#[derive(Default)]
pub(super) struct LineDiscipline {
    modes: TerminalModes,
    /// What the master has written, and the discipline has had no room for.
    pub(super) backlog: VecDeque<u8>,
    /// The line that is being edited.
    line: Vec<u8>,
    /// What the slave can read.
    input: VecDeque<InputByte>,
    /// Whether the last byte was `VLNEXT`.
    is_quoting: bool,
    has_new_input: bool,
    pub(super) output: TerminalOutput,
}

/// Whether `VWERASE` counts a byte as part of a word. Linux takes the letters from Latin-1.
fn is_in_word(byte: u8) -> bool {
    byte == b'_' || byte.is_ascii_alphanumeric() || (byte >= 0xc0 && char::from(byte).is_alphabetic())
}

impl LineDiscipline {
    pub(super) fn modes(&self) -> TerminalModes {
        self.modes
    }

    pub(super) fn set_modes(&mut self, modes: TerminalModes) {
        if modes.local(ICANON) != self.modes.local(ICANON) {
            // All unread bytes become readable, in canonical mode as one line.
            self.release_line();
            self.is_quoting = false;
            self.input.iter_mut().for_each(|byte| byte.ends_line = false);
            if let Some(last) = self.input.back_mut() {
                last.ends_line = modes.local(ICANON);
            }
        }
        if !modes.input(IXON) {
            self.resume_output();
        }
        self.modes = modes;
    }

    pub(super) fn room(&self) -> usize {
        BACKLOG.saturating_sub(self.backlog.len())
    }

    pub(super) fn unread(&self) -> usize {
        self.input.iter().filter(|byte| **byte != END_OF_FILE).count()
    }

    /// Whether `poll` reports input.
    pub(super) fn is_readable(&self) -> bool {
        let awaits_minimum = !self.modes.local(ICANON) && self.modes.value(VTIME) == 0;
        self.input.len() >= if awaits_minimum { self.modes.value(VMIN).max(1).into() } else { 1 }
    }

    /// Moves at most one line to an empty buffer, and returns whether there was any input.
    pub(super) fn read(&mut self, most: usize, to: &mut Vec<u8>) -> bool {
        let has_input = !self.input.is_empty();
        while let Some(byte) = self.input.pop_front_if(|byte| to.len() < most || *byte == END_OF_FILE) {
            to.extend((byte != END_OF_FILE).then_some(byte.value));
            if byte.ends_line {
                break;
            }
        }
        has_input
    }

    pub(super) fn discard_input(&mut self) {
        self.input.clear();
        self.line.clear();
    }

    /// Processes the backlog as far as there is room. Returns whether that has added input.
    pub(super) fn advance(&mut self, mut raise: impl FnMut(i32)) -> bool {
        // A line that fills the buffer alone loses its further bytes, so that it can still be edited and ended.
        while (self.input.is_empty() || self.input.len() + self.line.len() < READ_BUFFER)
            && let Some(byte) = self.backlog.pop_front()
        {
            self.line.truncate(READ_BUFFER);
            self.receive(if self.modes.input(ISTRIP) { byte & 0x7f } else { byte }, &mut raise);
        }
        std::mem::take(&mut self.has_new_input)
    }

    fn receive(&mut self, byte: u8, raise: &mut impl FnMut(i32)) {
        let modes = self.modes;
        if modes.input(IXANY) {
            self.resume_output();
        }
        if std::mem::take(&mut self.is_quoting) {
            self.insert(byte);
        } else if modes.input(IXON) && modes.is(byte, VSTART) {
            self.resume_output();
        } else if modes.input(IXON) && modes.is(byte, VSTOP) {
            self.output.change_flow(OutputFlow::Running, OutputFlow::Stopped);
        } else if let Some((_, signal)) =
            SIGNALS.iter().find(|(index, _)| modes.local(ISIG) && modes.is(byte, *index))
        {
            raise(*signal);
            if !modes.local(NOFLSH) {
                self.discard_input();
                self.output.discard_echo();
                self.output.discard(READ_BUFFER);
            }
            self.resume_output();
            self.echo(byte);
        } else {
            let translated = match byte {
                b'\r' if modes.input(IGNCR) => return,
                b'\r' if modes.input(ICRNL) => b'\n',
                b'\n' if modes.input(INLCR) => b'\r',
                _ => byte,
            };
            if modes.local(ICANON) {
                return self.edit(translated);
            }
            // Without lines, only a translated return is echoed as a line break. A typed one appears as `^J`.
            if (byte, translated) == (b'\r', b'\n') {
                self.show(ECHO, b"\n");
                self.line.push(translated);
            } else {
                self.insert(translated);
            }
            self.release_line();
        }
    }

    /// Handles a byte in canonical mode.
    fn edit(&mut self, byte: u8) {
        let modes = self.modes;
        let is = |index| modes.is(byte, index);
        let is_extension = |index| modes.local(IEXTEN) && is(index);
        if is(VERASE) && !modes.local(ECHOE) {
            if let Some(start) = self.last_character() {
                self.line.truncate(start);
                self.echo(byte);
            }
        } else if is(VERASE) {
            self.erase_if(|_| true);
        } else if is_extension(VWERASE) {
            while self.erase_if(|byte| !is_in_word(byte)) {}
            while self.erase_if(is_in_word) {}
        } else if is(VKILL) && modes.local(ECHO | ECHOE | ECHOK | ECHOKE) {
            while self.erase_if(|_| true) {}
        } else if is(VKILL) {
            if !std::mem::take(&mut self.line).is_empty() {
                self.echo(byte);
                self.show(ECHO | ECHOK, b"\n");
            }
        } else if is_extension(VLNEXT) {
            self.is_quoting = true;
            self.show(ECHO | ECHOCTL, &[b'^', BACKSPACE]);
        } else if is_extension(VREPRINT) && modes.local(ECHO) {
            self.echo(byte);
            self.show(ECHO, b"\n");
            self.line.iter().for_each(|byte| self.output.echo(&modes, *byte));
        } else if byte == b'\n' {
            self.show(if modes.local(ECHONL) { ECHONL } else { ECHO }, b"\n");
            self.line.push(byte);
            self.end_line();
        } else if is(VEOF) {
            self.line.push(END_OF_FILE.value);
            self.end_line();
        } else {
            self.insert(byte);
            if is(VEOL) || is_extension(VEOL2) {
                self.end_line();
            }
        }
    }

    fn insert(&mut self, byte: u8) {
        if self.line.is_empty() && self.modes.local(ECHO) {
            self.output.begin_line();
        }
        self.echo(byte);
        // This byte would otherwise announce a parity error.
        if byte == 0xff && self.modes.input(PARMRK) {
            self.line.push(byte);
        }
        self.line.push(byte);
    }

    fn release_line(&mut self) {
        self.input.extend(self.line.drain(..).map(|value| InputByte { value, ends_line: false }));
        self.has_new_input = true;
    }

    fn end_line(&mut self) {
        self.release_line();
        self.input.back_mut().expect("a line includes its end").ends_line = true;
    }

    /// Returns where the last character of the line begins.
    fn last_character(&self) -> Option<usize> {
        self.line.iter().rposition(|byte| !self.modes.continues(*byte))
    }

    /// Erases the last character if its first byte qualifies, and returns whether it did.
    fn erase_if(&mut self, qualifies: fn(u8) -> bool) -> bool {
        let Some(start) = self.last_character().filter(|start| qualifies(self.line[*start])) else {
            return false;
        };
        if self.modes.local(ECHO) {
            self.output.rub_out(&self.modes, &self.line[..start], self.line[start]);
        }
        self.line.truncate(start);
        true
    }

    fn echo(&mut self, byte: u8) {
        if self.modes.local(ECHO) {
            self.output.echo(&self.modes, byte);
        }
    }

    /// Outputs control characters as such, if all of these local flags are set.
    fn show(&mut self, flags: u32, bytes: &[u8]) {
        if self.modes.local(flags) {
            bytes.iter().for_each(|byte| self.output.put(&self.modes, *byte));
        }
    }

    fn resume_output(&mut self) {
        self.output.change_flow(OutputFlow::Stopped, OutputFlow::Running);
    }
}
