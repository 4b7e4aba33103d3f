//! The settings of a terminal. Sources: `termios(3)`, `TCSETS(2const)`.

use crate::kernel::CallResult;
use crate::kernel::CallStop::Refused;
use crate::platform::{bytes_of, decode};
use libc::{
    B38400, BOTHER, CBAUD, CBAUDEX, CREAD, CS8, ECHO, ECHOCTL, ECHOE, ECHOK, ECHOKE, ECHOPRT, EXTPROC,
    IBSHIFT, ICANON, ICRNL, IEXTEN, ISIG, IUTF8, IXON, OLCUC, ONLCR, OPOST, PARENB, termios2,
};
use linux_raw_sys::general::IUCLC;

/// The bits per second that the codes of `CBAUD` stand for, without and with `CBAUDEX`.
const LOW_RATES: [u32; 16] =
    [0, 50, 75, 110, 134, 150, 200, 300, 600, 1_200, 1_800, 2_400, 4_800, 9_600, 19_200, 38_400];
const HIGH_RATES: [u32; 16] = [
    0, 57_600, 115_200, 230_400, 460_800, 500_000, 576_000, 921_600, 1_000_000, 1_152_000, 1_500_000,
    2_000_000, 2_500_000, 3_000_000, 3_500_000, 4_000_000,
];

#[derive(Clone, Copy)]
pub(super) struct TerminalModes(termios2);

impl Default for TerminalModes {
    fn default() -> Self {
        TerminalModes(termios2 {
            c_iflag: ICRNL | IXON,
            c_oflag: OPOST | ONLCR,
            c_cflag: B38400 | CS8 | CREAD,
            c_lflag: ISIG | ICANON | ECHO | ECHOE | ECHOK | ECHOCTL | ECHOKE | IEXTEN,
            c_line: 0,
            c_cc: *b"\x03\x1c\x7f\x15\x04\0\x01\0\x11\x13\x1a\0\x12\x0f\x17\x16\0\0\0",
            c_ispeed: 38_400,
            c_ospeed: 38_400,
        })
    }
}

fn rate(code: u32, other: u32) -> u32 {
    match code {
        BOTHER => other,
        ..CBAUDEX => LOW_RATES[code as usize],
        _ => HIGH_RATES[(code - CBAUDEX) as usize],
    }
}

impl TerminalModes {
    /// Returns a `termios2`, which begins with the kernel's `termios`.
    pub(super) fn bytes(&self) -> &[u8] {
        bytes_of(&self.0)
    }

    /// Returns the modes after a program has set either structure.
    pub(super) fn with(&self, given: &[u8]) -> CallResult<Self> {
        let mut new: termios2 = decode(&[given, &self.bytes()[given.len()..]].concat());
        if new.c_iflag & IUCLC != 0 || new.c_oflag & OLCUC != 0 || new.c_lflag & (ECHOPRT | EXTPROC) != 0 {
            return Err(Refused("a mode of a terminal (`IUCLC`, `OLCUC`, `ECHOPRT` or `EXTPROC`)"));
        }
        // A pseudo-terminal always transfers whole bytes.
        new.c_cflag = new.c_cflag & !PARENB | CS8 | CREAD;
        new.c_ospeed = rate(new.c_cflag & CBAUD, new.c_ospeed);
        new.c_ispeed = match (new.c_cflag >> IBSHIFT) & CBAUD {
            0 => new.c_ospeed,
            code => rate(code, new.c_ispeed),
        };
        Ok(TerminalModes(new))
    }

    /// Whether all of these input flags are set.
    pub(super) fn input(&self, flags: u32) -> bool {
        self.0.c_iflag & flags == flags
    }

    pub(super) fn output(&self, flags: u32) -> bool {
        self.0.c_oflag & flags == flags
    }

    pub(super) fn local(&self, flags: u32) -> bool {
        self.0.c_lflag & flags == flags
    }

    /// Returns an element of `c_cc`.
    pub(super) fn value(&self, index: usize) -> u8 {
        self.0.c_cc[index]
    }

    /// Whether a byte is the special character with this index. A zero disables that.
    pub(super) fn is(&self, byte: u8, index: usize) -> bool {
        byte != 0 && byte == self.value(index)
    }

    /// Whether a byte belongs to the same character as the one before it.
    pub(super) fn continues(&self, byte: u8) -> bool {
        self.input(IUTF8) && byte & 0xc0 == 0x80
    }

    /// Whether a byte is echoed as a caret and a letter.
    pub(super) fn has_caret(&self, byte: u8) -> bool {
        self.local(ECHOCTL) && byte.is_ascii_control() && byte != b'\t'
    }

    /// Returns the number of columns that the echo of a byte other than a tab takes.
    pub(super) fn width(&self, byte: u8) -> usize {
        if self.has_caret(byte) { 2 } else { usize::from(!byte.is_ascii_control() && !self.continues(byte)) }
    }
}
