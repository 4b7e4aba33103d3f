//! Waiting for the signals that request termination of the process.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

/// Descriptor that the handler writes to; it is never closed. -1 if there is none.
static PIPE: AtomicI32 = AtomicI32::new(-1);

/// Whether such a signal has arrived.
static CAME: AtomicBool = AtomicBool::new(false);

/// Signal handler. It can run between any two instructions, so it may only do what `signal-safety(7)` allows.
extern "C" fn note(_: libc::c_int) {
    CAME.store(true, Ordering::SeqCst);
    // A terminal that closes may send SIGHUP several times. The next signal of the other two ends the process. An error
    // leaves the handler installed.
    let _ = set_action(libc::SIGHUP, libc::SIG_IGN);
    let _ = handle(libc::SIG_DFL);
    let pipe = PIPE.load(Ordering::Relaxed);
    // SAFETY: `write` may be called here; the descriptor stays open forever, and the byte is a constant.
    unsafe { libc::write(pipe, [1_u8].as_ptr().cast(), 1) };
}

/// Returns a pipe that becomes readable with the next SIGTERM, SIGINT or SIGHUP. A second SIGTERM or SIGINT ends the
/// process as if there were no handler, so that a process that hangs can be stopped.
pub(crate) fn termination() -> io::Result<OwnedFd> {
    let (reader, writer) = io::pipe()?;
    let writer = OwnedFd::from(writer);
    PIPE.store(writer.as_raw_fd(), Ordering::Relaxed);
    // The descriptor is never closed, because a handler on another thread may be using it at any time.
    std::mem::forget(writer);
    handle(note as extern "C" fn(libc::c_int) as libc::sighandler_t)?;
    Ok(OwnedFd::from(reader))
}

/// Restores the default action, so that the next such signal ends the process. Returns whether one arrived before
/// that.
pub(crate) fn restore_default() -> io::Result<bool> {
    handle(libc::SIG_DFL)?;
    Ok(CAME.load(Ordering::SeqCst))
}

/// Sets the action of the signals that request termination. A process that ignores SIGHUP continues to do so: `nohup`
/// starts programs like that, which must outlive their terminal.
fn handle(handler: libc::sighandler_t) -> io::Result<()> {
    set_action(libc::SIGTERM, handler)?;
    set_action(libc::SIGINT, handler)?;
    if is_ignored(libc::SIGHUP) { Ok(()) } else { set_action(libc::SIGHUP, handler) }
}

fn set_action(signal: libc::c_int, handler: libc::sighandler_t) -> io::Result<()> {
    // SAFETY: all zeros are a valid `sigaction`: no flags, an empty mask.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = handler;
    action.sa_flags = libc::SA_RESTART;
    // SAFETY: the action is complete, and its handler does only what a signal handler may do.
    if unsafe { libc::sigaction(signal, &raw const action, std::ptr::null_mut()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

fn is_ignored(signal: libc::c_int) -> bool {
    // SAFETY: all zeros are a valid `sigaction`: no flags, an empty mask.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: the call changes nothing but `action`, which outlives it.
    let status = unsafe { libc::sigaction(signal, std::ptr::null(), &raw mut action) };
    status == 0 && action.sa_sigaction == libc::SIG_IGN
}
