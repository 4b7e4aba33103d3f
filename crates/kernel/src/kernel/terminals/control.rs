//! The requests of `ioctl` for terminals. Source: `ioctl_tty(2)`.

use super::output::OutputFlow;
use super::{READ_BUFFER, TerminalCalls, TerminalEnd};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::arguments::{CallArgument, choices};
use libc::{
    EINVAL, EIO, ENOTTY, EPERM, SIGINT, SIGQUIT, SIGTSTP, SIGTTOU, SIGWINCH, TCFLSH, TCGETA, TCGETS, TCGETS2,
    TCIFLUSH, TCIOFF, TCIOFLUSH, TCION, TCOFLUSH, TCOOFF, TCOON, TCSBRK, TCSBRKP, TCSETA, TCSETAF, TCSETAW,
    TCSETS, TCSETS2, TCSETSF, TCSETSF2, TCSETSW, TCSETSW2, TCXONC, TIOCCBRK, TIOCCONS, TIOCEXCL, TIOCGDEV,
    TIOCGETD, TIOCGEXCL, TIOCGLCKTRMIOS, TIOCGPGRP, TIOCGPKT, TIOCGPTLCK, TIOCGPTN, TIOCGPTPEER, TIOCGSID,
    TIOCGSOFTCAR, TIOCGWINSZ, TIOCINQ, TIOCNOTTY, TIOCNXCL, TIOCOUTQ, TIOCPKT, TIOCSBRK, TIOCSCTTY, TIOCSETD,
    TIOCSIG, TIOCSLCKTRMIOS, TIOCSPGRP, TIOCSPTLCK, TIOCSSOFTCAR, TIOCSTI, TIOCSWINSZ, TIOCVHANGUP, VSTART,
    VSTOP,
};
use linux_raw_sys::general::{termios, termios2};

choices! {
    pub(in crate::kernel) enum TerminalRequest {
        modelled: [
            TCGETS, TCSETS, TCSETSW, TCSETSF, TCGETS2, TCSETS2, TCSETSW2, TCSETSF2, TCFLSH, TCXONC, TCSBRK, TCSBRKP,
            TIOCSBRK, TIOCCBRK, TIOCINQ, TIOCOUTQ, TIOCGWINSZ, TIOCSWINSZ, TIOCSCTTY, TIOCNOTTY, TIOCGPGRP, TIOCSPGRP,
            TIOCGSID, TIOCGPTN, TIOCGPTPEER, TIOCGPTLCK, TIOCSPTLCK, TIOCSIG, TIOCEXCL, TIOCNXCL, TIOCGEXCL, TIOCGETD,
            TIOCCONS, TIOCVHANGUP, TIOCSLCKTRMIOS,
        ],
        refused: [
            TCGETA, TCSETA, TCSETAW, TCSETAF, TIOCSTI, TIOCPKT, TIOCGPKT, TIOCSETD, TIOCGDEV, TIOCGLCKTRMIOS,
            TIOCGSOFTCAR, TIOCSSOFTCAR,
        ],
        otherwise: ENOTTY,
    }
}

impl TerminalCalls<'_> {
    /// Carries out a request. `TIOCGPTPEER` on a master opens a file, and so goes to the file system instead.
    pub(in crate::kernel) fn control(
        &mut self,
        end: TerminalEnd,
        request: u32,
        word: usize,
    ) -> CallResult<()> {
        use TerminalRequest as R;
        let terminal = self.table.get(end.number);
        let caller = &mut *self.family.caller;
        if terminal.master.is_none() {
            return Err(Errno(if request == R::TIOCSPGRP as u32 { ENOTTY } else { EIO }));
        }
        match R::decode(request as usize)? {
            R::TCGETS => caller.put(word, &terminal.discipline.modes().bytes()[..size_of::<termios>()])?,
            R::TCGETS2 => caller.put(word, terminal.discipline.modes().bytes())?,
            // Output counts as transmitted at once, so that no request has to wait for it.
            request @ (R::TCSETS | R::TCSETSW | R::TCSETSF) => {
                self.set_modes(end.number, word, size_of::<termios>(), request == R::TCSETSF)?
            }
            request @ (R::TCSETS2 | R::TCSETSW2 | R::TCSETSF2) => {
                self.set_modes(end.number, word, size_of::<termios2>(), request == R::TCSETSF2)?
            }
            R::TCSBRK | R::TCSBRKP | R::TIOCSBRK | R::TIOCCBRK => self.check_change(end)?,
            R::TCFLSH => self.flush(end, word as i32)?,
            R::TCXONC => self.set_flow(end, word as i32)?,
            R::TIOCINQ if end.is_master => {
                caller.put_value(word, terminal.discipline.output.unread() as i32)?
            }
            R::TIOCINQ => caller.put_value(word, terminal.discipline.unread() as i32)?,
            R::TIOCOUTQ | R::TIOCGETD => caller.put_value(word, 0_i32)?,
            R::TIOCGWINSZ => caller.put_value(word, terminal.window)?,
            R::TIOCSWINSZ => {
                let window = caller.get(word)?;
                if std::mem::replace(&mut terminal.window, window) != window
                    && let Some(session) = terminal.session
                {
                    session.signal(&mut self.family, SIGWINCH);
                }
            }
            R::TIOCSCTTY => {
                if !self.table.try_attach(end.number, &mut caller.process.attributes) {
                    return Err(Errno(EPERM));
                }
            }
            R::TIOCNOTTY => self.give_up(end)?,
            R::TIOCSPGRP => self.set_foreground(end.number, word)?,
            R::TIOCGPGRP => {
                let group = self.session(end)?.map_or(0, |session| session.foreground);
                self.family.caller.put_value(word, group)?;
            }
            R::TIOCGSID => {
                let session = self.session(end)?.ok_or(Errno(ENOTTY))?;
                self.family.caller.put_value(word, session.leader)?;
            }
            R::TIOCGPTN | R::TIOCGPTLCK | R::TIOCSPTLCK | R::TIOCSIG if !end.is_master => {
                return Err(Errno(ENOTTY));
            }
            R::TIOCGPTPEER => return Err(Errno(EIO)),
            R::TIOCGPTN => caller.put_value(word, end.number)?,
            R::TIOCGPTLCK => caller.put_value(word, i32::from(terminal.is_locked))?,
            R::TIOCSPTLCK => terminal.is_locked = caller.get_u32(word)? != 0,
            R::TIOCSIG if !matches!(word as i32, SIGINT | SIGQUIT | SIGTSTP) => return Err(Errno(EINVAL)),
            R::TIOCSIG => {
                terminal.session.iter().for_each(|session| session.signal(&mut self.family, word as i32))
            }
            R::TIOCEXCL | R::TIOCNXCL | R::TIOCGEXCL if end.is_master => {
                return Err(Refused("an exclusive master of a terminal"));
            }
            request @ (R::TIOCEXCL | R::TIOCNXCL) => terminal.is_exclusive = request == R::TIOCEXCL,
            R::TIOCGEXCL => caller.put_value(word, i32::from(terminal.is_exclusive))?,
            R::TIOCCONS | R::TIOCVHANGUP | R::TIOCSLCKTRMIOS => return Err(Errno(EPERM)),
        }
        Ok(())
    }

    fn check_change(&mut self, end: TerminalEnd) -> CallResult<()> {
        if end.is_master { Ok(()) } else { self.check_foreground(end.number, SIGTTOU) }
    }

    fn set_modes(&mut self, number: u32, from: usize, length: usize, discards_input: bool) -> CallResult<()> {
        self.check_foreground(number, SIGTTOU)?;
        let terminal = self.table.get(number);
        let modes = terminal.discipline.modes().with(self.family.caller.bytes(from, length)?)?;
        if discards_input {
            terminal.discipline.discard_input();
        }
        terminal.discipline.set_modes(modes);
        terminal.slaves.iter().for_each(|slave| self.family.objects.edge(*slave));
        self.advance(number);
        Ok(())
    }

    /// Discards input or output. What has reached the read buffer of the other end is no longer output.
    fn flush(&mut self, end: TerminalEnd, queues: i32) -> CallResult<()> {
        self.check_change(end)?;
        if !matches!(queues, TCIFLUSH | TCOFLUSH | TCIOFLUSH) {
            return Err(Errno(EINVAL));
        }
        let discipline = &mut self.table.get(end.number).discipline;
        if queues != TCOFLUSH {
            if end.is_master {
                discipline.output.discard(0);
            } else {
                discipline.backlog.clear();
                discipline.discard_input();
            }
        }
        if queues != TCIFLUSH {
            if end.is_master {
                discipline.backlog.clear();
            } else {
                discipline.output.discard(READ_BUFFER);
            }
        }
        self.advance(end.number);
        Ok(())
    }

    fn set_flow(&mut self, end: TerminalEnd, action: i32) -> CallResult<()> {
        self.check_change(end)?;
        let discipline = &mut self.table.get(end.number).discipline;
        match action {
            TCOOFF | TCOON | TCIOFF | TCION if end.is_master => {
                return Err(Refused("flow control of a terminal's master"));
            }
            TCOOFF => discipline.output.flow = OutputFlow::Suspended,
            TCOON => discipline.output.change_flow(OutputFlow::Suspended, OutputFlow::Running),
            TCIOFF | TCION => {
                if let byte @ 1.. = discipline.modes().value(if action == TCION { VSTART } else { VSTOP }) {
                    discipline.output.put_unprocessed(byte);
                }
            }
            _ => return Err(Errno(EINVAL)),
        }
        self.advance(end.number);
        Ok(())
    }
}
