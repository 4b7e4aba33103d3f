//! Closing and duplicating descriptors, `fcntl` and `ioctl`.

use super::ObjectKind;
use super::pipes::PIPE_CAPACITY;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{CallArgument, Dependent, Fd, Unsigned, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::console::ConsoleKind;
use crate::kernel::files::FileRequest;
use crate::kernel::network::SocketRequest;
use crate::kernel::terminals::TerminalRequest;
use crate::kernel::{CallResult, CallStop, Kernel};
use libc::*;

// libc lacks these constants of `linux/fcntl.h`.
const F_OWNER_PID: i32 = 1;
const F_OWNER_PGRP: i32 = 2;
const F_SETSIG: i32 = 10;
const F_GETSIG: i32 = 11;
const F_SETOWN_EX: i32 = 15;
const F_GETOWN_EX: i32 = 16;
const F_GETOWNER_UIDS: i32 = 17;
const F_DUPFD_QUERY: i32 = 1_027;
const F_CREATED_QUERY: i32 = 1_028;
const F_GET_RW_HINT: i32 = 1_035;
const F_SET_RW_HINT: i32 = 1_036;

const ASYNC_TERMINAL: CallStop = CallStop::Refused("`O_ASYNC` on a terminal");
/// The flags that `F_SETFL` changes. Linux ignores all others.
const SETTABLE: i32 = O_APPEND | O_NONBLOCK | O_DIRECT | O_NOATIME | O_ASYNC;
/// The second bytes of the requests of `ioctl` that ext4 and the random devices implement.
const FILE_REQUEST_TYPES: [u8; 7] = [0, b'f', b'v', b'X', 0x15, 0x94, b'R'];

flags! {
    struct DuplicateFlags { modelled: [O_CLOEXEC], otherwise: EINVAL }
    struct CloseRangeFlags { modelled: [CLOSE_RANGE_CLOEXEC], refused: [CLOSE_RANGE_UNSHARE], otherwise: EINVAL }
    struct StatusFlags { modelled: [O_APPEND, O_NONBLOCK, O_DIRECT, O_NOATIME, O_ASYNC] }
}

choices! {
    pub(in crate::kernel) enum FileCommand {
        modelled: [
            F_DUPFD, F_DUPFD_CLOEXEC, F_DUPFD_QUERY, F_GETFD, F_SETFD, F_GETFL, F_SETFL, F_GETLK, F_SETLK, F_SETLKW,
            F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_GETPIPE_SZ, F_SETPIPE_SZ, F_GETOWN, F_GETOWN_EX, F_GETSIG,
            F_GETLEASE, F_GET_SEALS, F_ADD_SEALS, F_SETOWN,
        ],
        ignored: [F_SET_RW_HINT => "it affects only where a device places data"],
        refused: [
            F_SETOWN_EX, F_SETSIG, F_GETOWNER_UIDS, F_SETLEASE, F_NOTIFY, F_CREATED_QUERY, F_GET_RW_HINT,
        ],
        otherwise: EINVAL,
    }

    /// The requests of `ioctl` that every kind of object has.
    enum GenericRequest { modelled: [FIONBIO, FIOCLEX, FIONCLEX, FIOASYNC] }
}

calls! { |kernel, _|
    SYS_close(fd: Fd) => kernel.sockets().linger(fd).and_then(|()| kernel.close_descriptor(fd));
    SYS_close_range(first: Unsigned, last: Unsigned, flags: CloseRangeFlags) => kernel.close_range(first, last, flags);
    SYS_dup(fd: Fd) => {
        let id = kernel.caller.path_object_id(fd)?;
        kernel.objects.add_descriptor(&mut kernel.caller, id, 0, false)
    };
    SYS_dup2(fd: Fd, new: Fd) => kernel.duplicate_to(fd, new, false);
    SYS_dup3(fd: Fd, new: Fd, flags: DuplicateFlags) =>
        if fd == new { Err(Errno(EINVAL)) } else { kernel.duplicate_to(fd, new, flags.has(O_CLOEXEC)) };
    SYS_fcntl(fd: Fd, command: Dependent, word: Dependent) with [FileCommand, StatusFlags] =>
        kernel.fcntl(fd, command, word);
    /// No descriptor is a block device. As on ext4, files cannot be cloned
    /// (`EOPNOTSUPP`). With `FIOASYNC`, `SIGIO` arrives once the running thread waits.
    SYS_ioctl(fd: Fd, request: Dependent, word: Dependent) with [GenericRequest, FileRequest, SocketRequest, TerminalRequest] =>
        kernel.ioctl(fd, request as u32, word);
}

impl Kernel {
    fn close_range(&mut self, first: u32, last: u32, flags: CloseRangeFlags) -> CallResult {
        if first > last {
            return Err(Errno(EINVAL));
        }
        let open = self.caller.open_descriptors().map(|(fd, _)| fd);
        for fd in open.filter(|fd| (first..=last).contains(&(*fd as u32))).collect::<Vec<_>>() {
            match flags.has(CLOSE_RANGE_CLOEXEC) {
                true => self.set_close_on_exec(fd, true)?,
                false => self.close_descriptor(fd)?,
            };
        }
        Ok(0)
    }

    fn set_close_on_exec(&mut self, fd: i32, closes: bool) -> CallResult {
        self.caller.process.descriptors.descriptors[fd as usize]
            .as_mut()
            .ok_or(Errno(EBADF))?
            .closes_on_exec = closes;
        Ok(0)
    }

    fn duplicate_to(&mut self, fd: i32, new: i32, closes_on_exec: bool) -> CallResult {
        let id = self.caller.path_object_id(fd)?;
        if new == fd {
            return Ok(new.into());
        }
        if new as u64 >= self.caller.soft_limit(RLIMIT_NOFILE) {
            return Err(Errno(EBADF));
        }
        // The new descriptor need not have been open.
        let _ = self.close_descriptor(new);
        self.objects.add_descriptor(&mut self.caller, id, new as usize, closes_on_exec)
    }

    fn fcntl(&mut self, fd: i32, command: usize, argument: usize) -> CallResult {
        use FileCommand as Command;
        let entry = self.caller.process.descriptors.entry(fd)?;
        let command =
            Command::decode(command).map_err(|stop| if entry.is_path { Errno(EBADF) } else { stop })?;
        let (id, number) = (entry.object, argument as i32);
        match command {
            Command::F_DUPFD | Command::F_DUPFD_CLOEXEC => {
                if number as u64 >= self.caller.soft_limit(RLIMIT_NOFILE) {
                    return Err(Errno(EINVAL));
                }
                self.objects.add_descriptor(
                    &mut self.caller,
                    id,
                    number as usize,
                    command == Command::F_DUPFD_CLOEXEC,
                )
            }
            Command::F_DUPFD_QUERY => Ok((self.caller.path_object_id(number)? == id).into()),
            Command::F_GETFD => Ok(entry.closes_on_exec.into()),
            Command::F_SETFD => self.set_close_on_exec(fd, number & FD_CLOEXEC != 0),
            Command::F_GETFL => {
                let object = self.objects.get(id)?;
                Ok((object.flags | if object.is_nonblocking { O_NONBLOCK } else { 0 }).into())
            }
            _ if entry.is_path => Err(Errno(EBADF)),
            Command::F_SETFL => self.set_status(id, StatusFlags::decode(argument & SETTABLE as usize)?),
            Command::F_GETLK
            | Command::F_SETLK
            | Command::F_SETLKW
            | Command::F_OFD_GETLK
            | Command::F_OFD_SETLK
            | Command::F_OFD_SETLKW => self.with_files(|call| call.lock_record(id, command as i32, argument)),
            Command::F_GETPIPE_SZ => match self.objects.get(id)?.kind {
                ObjectKind::Console(_) => Ok(PIPE_CAPACITY as i64),
                _ => Ok(self.objects.pipe_of(id)?.borrow().capacity as i64),
            },
            Command::F_SETPIPE_SZ => self.objects.resize_pipe(id, number as u32),
            Command::F_SETOWN => self.set_object_owner(id, number),
            Command::F_GETOWN => Ok(self.object_owner(id).into()),
            Command::F_GETOWN_EX => {
                let owner = self.object_owner(id);
                let kind = if owner < 0 { F_OWNER_PGRP } else { owner.signum() * F_OWNER_PID };
                self.caller.put_value(argument, [kind, owner.abs()]).map(|()| 0)
            }
            // The commands that would set a signal or a lease are refused.
            Command::F_GETSIG | Command::F_SET_RW_HINT => Ok(0),
            Command::F_GETLEASE => Ok(F_UNLCK.into()),
            Command::F_GET_SEALS => self.files.seals(id),
            Command::F_ADD_SEALS => self.with_files(|call| call.add_seals(id, argument)),
        }
    }

    fn set_status(&mut self, id: ObjectId, flags: StatusFlags) -> CallResult {
        let object = self.objects.get(id)?;
        if flags.has(O_DIRECT) && !matches!(object.kind, ObjectKind::File(_) | ObjectKind::Pipe(_)) {
            return Err(Errno(EINVAL));
        }
        if flags.has(O_ASYNC) && matches!(object.kind, ObjectKind::Terminal(_)) {
            return Err(ASYNC_TERMINAL);
        }
        let ignored = if object.kind.is_socket() || object.kind.is_pipe() { 0 } else { O_ASYNC };
        object.flags = object.flags & !SETTABLE | flags.bits() & !O_NONBLOCK & !ignored;
        object.is_nonblocking = flags.has(O_NONBLOCK);
        Ok(0)
    }

    fn ioctl(&mut self, fd: i32, request: u32, argument: usize) -> CallResult {
        let id = self.caller.object_id(fd)?;
        match GenericRequest::decode(request as usize) {
            Ok(GenericRequest::FIONBIO) => {
                self.objects.get(id)?.is_nonblocking = self.caller.get_u32(argument)? != 0;
                Ok(0)
            }
            Ok(GenericRequest::FIOCLEX) => self.set_close_on_exec(fd, true),
            Ok(GenericRequest::FIONCLEX) => self.set_close_on_exec(fd, false),
            Ok(GenericRequest::FIOASYNC) => {
                let is_on = self.caller.get_u32(argument)? != 0;
                let object = self.objects.get(id)?;
                if is_on && !(object.kind.is_socket() || object.kind.is_pipe()) {
                    return Err(if matches!(object.kind, ObjectKind::Terminal(_)) {
                        ASYNC_TERMINAL
                    } else {
                        Errno(ENOTTY)
                    });
                }
                object.flags = if is_on { object.flags | O_ASYNC } else { object.flags & !O_ASYNC };
                Ok(0)
            }
            Err(_) => self.object_ioctl(id, request, argument),
        }
    }

    fn object_ioctl(&mut self, id: ObjectId, request: u32, argument: usize) -> CallResult {
        let is_for_files = FILE_REQUEST_TYPES.contains(&request.to_le_bytes()[1]);
        let value = match (&self.objects.get(id)?.kind, request.into()) {
            (ObjectKind::Pipe(end), FIONREAD) => end.pipe.borrow().unread() as i32,
            (ObjectKind::Unix(socket), FIONREAD) => socket.unread()? as i32,
            (ObjectKind::Unix(socket), TIOCOUTQ) => socket.unsent() as i32,
            (kind, _) if kind.is_socket() => {
                return self.sockets().socket_ioctl(id, request, argument);
            }
            (&ObjectKind::Terminal(end), TIOCGPTPEER) if end.is_master => {
                return self.with_files(|call| call.open_slave(end.number, argument as i32));
            }
            (&ObjectKind::Terminal(end), _) => {
                return self.terminals().control(end, request, argument).map(|()| 0);
            }
            (ObjectKind::Console(_), FIONREAD) => 0,
            // The SDK for C++ never flushes. It takes a terminal for glibc and musl to write each line at once.
            (ObjectKind::Console(ConsoleKind::Antithesis), TCGETS | TCGETS2 | TIOCGWINSZ) => 0,
            (ObjectKind::Watcher(watcher), FIONREAD) => watcher.unread() as i32,
            (ObjectKind::File(_), FIONREAD | FIOQSIZE) => {
                return self.with_files(|call| call.file_request(id, request, argument));
            }
            (ObjectKind::File(_) | ObjectKind::Random, _) if is_for_files => {
                return self.with_files(|call| call.file_request(id, request, argument));
            }
            (ObjectKind::Epoll(_) | ObjectKind::Random, _) => return Err(Errno(EINVAL)),
            _ => return Err(Errno(ENOTTY)),
        };
        self.caller.put_value(argument, value).map(|()| 0)
    }
}
