//! Pseudo-terminals: `pty(7)`, `termios(3)`, `ioctl_tty(2)`.

use crate::sys_children::{child, status_of};
use crate::sys_jobs::{block, change_of, received};
use crate::sys_support::*;

cases![
    opening,
    settings,
    random_typing,
    lines,
    minimum_and_time,
    flow_and_flush,
    long_transfers,
    closing,
    session_signals,
    session_background,
    session_hang_up
];

/// Returns a master and its slave.
pub unsafe fn terminal() -> (i32, i32) {
    let [mut master, mut slave] = [0; 2];
    assert_eq!(openpty(&mut master, &mut slave, null_mut(), null(), null()), 0);
    (master, slave)
}

unsafe fn change(fd: i32, change: impl FnOnce(&mut termios2)) -> i32 {
    let mut modes = zeroed();
    ioctl(fd, TCGETS2, &raw mut modes);
    change(&mut modes);
    ioctl(fd, TCSETS2, &raw const modes)
}

unsafe fn number(fd: i32, request: u64) -> i32 {
    let mut value = 0;
    if ioctl(fd, request, &raw mut value) < 0 { -1 } else { value }
}

/// Prints the results of reads until one would block.
unsafe fn reads(label: &str, fd: i32) {
    let mut bytes = [0_u8; 5_000];
    let next = || {
        let count = usize::try_from(read(nonblocking(fd), bytes.as_mut_ptr().cast(), bytes.len())).ok()?;
        Some(bytes[..count].escape_ascii().to_string())
    };
    println!("{label}: {}", Vec::from_iter(std::iter::from_fn(next)).join("|"));
}

unsafe fn opening() {
    let master = posix_openpt(O_RDWR | O_NOCTTY);
    let name = format!("/dev/pts/{}", number(master, TIOCGPTN));
    ok("locked", open_with(&name, O_RDWR | O_NOCTTY));
    ready("no slave yet", master);
    say("unlock", (number(master, TIOCGPTLCK), grantpt(master), unlockpt(master)));
    let slave = open_with(&name, O_RDWR | O_NOCTTY);
    say("name", std::ffi::CStr::from_ptr(ttyname(slave)).to_str() == Ok(&name));
    for fd in [master, slave] {
        say("kind", (isatty(fd), status(fd).st_mode & S_IFMT, major(status(fd).st_rdev), fcntl(fd, F_GETFL)));
        show("seek", lseek(fd, 0, SEEK_SET));
        show("sync", fsync(fd));
        for request in [TIOCGPTN, TIOCGPGRP, TIOCGSID, TIOCNOTTY, TIOCMGET, TIOCGETD] {
            ok("request", number(fd, request));
        }
    }
    get("for writing only", open_with(&name, O_WRONLY | O_NOCTTY), 1);
    close(master);
    ok("removed", open_with(&name, O_RDWR | O_NOCTTY));
}

unsafe fn settings() {
    let (master, slave) = terminal();
    for flags in [B9600 | CS7 | PARENB, B115200 | (B300 << IBSHIFT), BOTHER, 0] {
        change(master, |modes| {
            say("flags", [modes.c_iflag, modes.c_oflag, modes.c_cflag, modes.c_lflag]);
            say("others", (modes.c_cc, modes.c_ispeed, modes.c_ospeed));
            modes.c_cflag = flags;
            modes.c_ospeed = 1_234;
        });
    }
    let mut window = [0_u16; 4];
    ioctl(master, TIOCSWINSZ, &[24_u16, 80, 1, 2]);
    ioctl(slave, TIOCGWINSZ, &raw mut window);
    say("window", window);
}

unsafe fn random_typing() {
    const KEYS: &[u8] = b"aab_ .\t\t\r\n\x08\x01\0\x7f\x7f\x17\x15\x16\x12\x04;\xc3\xa9\x03";
    let mut state = 1_u64;
    let mut draw = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as u32
    };
    for _ in 0..15 {
        let terminals = [(); 20].map(|()| {
            let (master, slave) = terminal();
            change(slave, |modes| {
                modes.c_iflag ^= draw() & draw() & (ICRNL | INLCR | IGNCR | ISTRIP | IUTF8);
                modes.c_oflag ^= draw() & draw() & (OPOST | ONLCR | OCRNL | ONOCR | ONLRET | XTABS);
                modes.c_lflag ^= draw()
                    & draw()
                    & (ICANON | ISIG | IEXTEN | ECHO | ECHOE | ECHOK | ECHOKE | ECHOCTL | ECHONL | NOFLSH);
                modes.c_cc[VEOL] = b';';
            });
            let keys = [(); 30].map(|()| KEYS[draw() as usize % KEYS.len()]);
            put(slave, &keys[..6]);
            (master, slave, keys)
        });
        settle();
        terminals.iter().for_each(|(master, _, keys)| _ = put(*master, &keys[6..]));
        settle();
        for (master, slave, keys) in terminals {
            reads(&format!("input of {}", keys.escape_ascii()), slave);
            reads(&format!("echo of {}", keys.escape_ascii()), master);
            close(master);
            close(slave);
        }
    }
}

unsafe fn lines() {
    let (master, slave) = terminal();
    put(master, b"one\ntwo\x04\x04rest");
    settle();
    show("unread", number(slave, FIONREAD));
    [2, 9, 9, 9].into_iter().for_each(|most| get("part", slave, most));
    ready("incomplete", slave);
    change(slave, |modes| modes.c_lflag = 0);
    get("raw", slave, 1);
    change(slave, |modes| modes.c_lflag = ICANON);
    get("a line again", slave, 9);
    put(master, &[&[b'x'; 5_000][..], b"\n"].concat());
    get("too long", slave, 9_000);
}

unsafe fn minimum_and_time() {
    for (least, time, first) in [(0, 0, ""), (0, 1, ""), (0, 9, ""), (3, 0, "a"), (3, 1, "a"), (3, 1, "")] {
        let (master, slave) = terminal();
        change(slave, |modes| {
            modes.c_lflag = 0;
            modes.c_cc[VMIN] = least;
            modes.c_cc[VTIME] = time;
        });
        put(master, first.as_bytes());
        ready("before", slave);
        let writer = std::thread::spawn(move || {
            pause_for(250);
            put(master, b"bc");
        });
        get("read", slave, 9);
        writer.join().unwrap();
    }
}

unsafe fn flow_and_flush() {
    let (master, slave) = terminal();
    put(master, b"\x13a\n");
    settle();
    ready("stopped", slave);
    show("write", put(nonblocking(slave), b"x"));
    reads("no echo", master);
    put(master, b"\x11");
    settle();
    reads("echo", master);
    for action in [TCOOFF, TCOON, TCIOFF] {
        say("flow", (tcflow(slave, action), put(slave, b"y")));
    }
    settle();
    say("flush", (tcflush(slave, TCIOFLUSH), tcdrain(slave), tcflush(slave, 9)));
    reads("input", slave);
    reads("output", master);
}

unsafe fn long_transfers() {
    let (master, slave) = terminal();
    change(slave, |modes| modes.c_lflag = 0);
    for (from, to) in [(master, slave), (slave, master)] {
        let writer = std::thread::spawn(move || put(from, &[b'x'; 200_000]));
        settle();
        say("blocked", !writer.is_finished());
        drain(to, 200_000);
        show("written", writer.join().unwrap());
    }
}

unsafe fn closing() {
    let (master, slave) = terminal();
    put(slave, b"last");
    close(slave);
    ready("deserted", master);
    (0..2).for_each(|_| get("master", master, 9));
    let slave = ioctl(master, TIOCGPTPEER, O_RDWR | O_NOCTTY);
    ready("open again", master);
    let reader = std::thread::spawn(move || get("waiting", slave, 9));
    settle();
    close(master);
    reader.join().unwrap();
    ready("hung up", slave);
    get("read", slave, 9);
    show("write", put(slave, b"x"));
    show("request", number(slave, FIONREAD));
}

/// Runs `main` in the leader of a new session with a terminal, and waits for all processes of that.
unsafe fn in_session(main: impl FnOnce(i32, i32)) {
    let (reader, writer) = new_pipe(0);
    let leader = child(|| {
        let (master, slave) = terminal();
        show("no leader", ioctl(slave, TIOCSCTTY, 0));
        setsid();
        ok("no terminal", open_with("/dev/tty", O_RDWR));
        close(open(ptsname(master), O_RDWR));
        say("attached", [tcgetsid(slave), tcgetpgrp(master)] == [getpid(); 2]);
        main(master, open_with("/dev/tty", O_RDWR));
    });
    close(writer);
    get("end", reader, 1);
    say("leader", status_of(leader));
}

unsafe fn session_signals() {
    in_session(|master, slave| {
        block(&[SIGINT, SIGQUIT, SIGTSTP, SIGWINCH, SIGHUP, SIGCONT]);
        put(master, b"\x03\x1c\x1a");
        received("typed");
        for _ in 0..2 {
            ioctl(master, TIOCSWINSZ, &[1_u16; 4]);
            received("resized");
        }
        show("give up", ioctl(slave, TIOCNOTTY));
        received("detached");
        show("again", ioctl(slave, TIOCSCTTY, 0));
        child(|| received("the leader has ended"));
    });
}

unsafe fn session_background() {
    in_session(|master, slave| {
        let job = child(|| {
            setpgid(0, 0);
            show("write", put(slave, b"x"));
            get("read", slave, 9);
        });
        say("reads", change_of(job, WUNTRACED));
        show("foreground", tcsetpgrp(slave, job));
        get("orphaned", slave, 1);
        kill(job, SIGCONT);
        put(master, b"\x1a");
        say("suspended", change_of(job, WUNTRACED));
        kill(job, SIGCONT);
        put(master, b"line\n");
        status_of(job);
        let job = child(|| {
            setpgid(0, 0);
            change(slave, |_| ());
        });
        say("changes modes", change_of(job, WUNTRACED));
        signal(SIGTTOU, SIG_IGN);
        [-1, getppid(), getpid()].into_iter().for_each(|group| show("take back", tcsetpgrp(slave, group)));
    });
}

unsafe fn session_hang_up() {
    in_session(|master, _| {
        block(&[SIGHUP, SIGCONT]);
        let (reader, writer) = new_pipe(0);
        child(|| {
            close(master);
            close(writer);
            get("the leader ends", reader, 1);
            received("foreground");
        });
        close(master);
        received("leader");
        ok("no terminal", open_with("/dev/tty", O_RDWR));
    });
}
