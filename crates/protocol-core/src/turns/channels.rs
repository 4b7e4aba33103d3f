//! The two channels between a simulator and an old program. Only Unix has them.
//!
//! A program inherits only its standard streams, and it may print to its standard output at any time. So that is the
//! *reading* end of a pipe, on which calls arrive: a print fails there, which `println!` ignores. Replies go to the standard
//! input, which is a socket because that can time out. One socket for both would also wake each side when the other reads.

#[cfg(feature = "sim")]
pub(crate) use platform::pair;
pub(crate) use platform::{TurnSocket, of_parent, parent_id};

#[cfg(unix)]
mod platform {
    use std::io::{self, PipeReader};
    use std::os::fd::{AsFd, OwnedFd};
    pub(crate) use std::os::unix::net::UnixStream as TurnSocket;
    pub(crate) use std::os::unix::process::parent_id;
    use std::process::Stdio;

    /// Returns the simulator's end of the socket, and the standard input of the program.
    pub(crate) fn pair() -> io::Result<(TurnSocket, Stdio)> {
        let (ours, theirs) = TurnSocket::pair()?;
        Ok((ours, OwnedFd::from(theirs).into()))
    }

    /// Returns the program's ends. It fails unless the standard input is a socket.
    pub(crate) fn of_parent() -> io::Result<(PipeReader, TurnSocket)> {
        let replies = TurnSocket::from(io::stdin().as_fd().try_clone_to_owned()?);
        replies.set_read_timeout(None)?;
        Ok((io::stdout().as_fd().try_clone_to_owned()?.into(), replies))
    }
}

#[cfg(not(unix))]
mod platform {
    use std::io;
    pub(crate) use std::net::TcpStream as TurnSocket;

    pub(crate) fn pair() -> io::Result<(TurnSocket, std::process::Stdio)> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn of_parent() -> io::Result<(io::PipeReader, TurnSocket)> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn parent_id() -> u32 {
        0
    }
}
