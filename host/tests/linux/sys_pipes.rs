//! Pipes, and moving bytes between objects: `pipe(7)`, `fifo(7)`, `sendfile(2)`, `splice(2)`, `copy_file_range(2)`.

use crate::sys_support::*;

cases![
    capacity_is_counted_in_pages,
    capacity_is_changed,
    the_last_writer_ends_the_stream,
    a_write_without_a_reader_raises_sigpipe,
    a_long_write_waits_for_the_reader,
    packets,
    a_fifo_without_waiting,
    opening_a_fifo_waits_for_its_other_side,
    sendfile_moves_offsets,
    sendfile_waits_for_a_socket,
    ranges_of_files_are_copied,
    splice_and_tee
];

unsafe fn unread(fd: i32) -> i32 {
    let mut count = -1;
    ioctl(fd, FIONREAD, &mut count);
    count
}

unsafe fn capacity_is_counted_in_pages() {
    for length in [100, 3_000, 4_096, 4_097, 10_000, 100_000] {
        let ((reader, writer), bytes) = (new_pipe(O_NONBLOCK), vec![0; length]);
        while put(writer, &bytes) > 0 {}
        say("full", (length, unread(reader), unread(writer)));
        for taken in [10, 4_096] {
            drain(reader, taken);
            ready("writer", writer);
            show("write", put(writer, &bytes));
        }
    }
}

unsafe fn capacity_is_changed() {
    let (reader, writer) = new_pipe(O_NONBLOCK);
    [0, 1 << 20, -1, 9_000].into_iter().for_each(|size| show("set", fcntl(reader, F_SETPIPE_SZ, size)));
    show("write", put(writer, &[0; 20_000]));
    show("below the contents", fcntl(writer, F_SETPIPE_SZ, 4_096));
    show("get", fcntl(writer, F_GETPIPE_SZ));
}

unsafe fn the_last_writer_ends_the_stream() {
    let (reader, writer) = new_pipe(0);
    say("status", (status(reader).st_mode, status(reader).st_ino == status(writer).st_ino));
    put(writer, b"abc");
    show("null buffer", read(reader, null_mut(), 1));
    for end in [dup(writer), writer] {
        close(end);
        ready("reader", reader);
    }
    for _ in 0..3 {
        get("read", reader, 2);
        ready("reader", reader);
    }
}

unsafe fn a_write_without_a_reader_raises_sigpipe() {
    let (reader, writer) = new_pipe(0);
    close(reader);
    ready("writer", writer);
    show("ignored", put(writer, b"x"));
    signal(SIGPIPE, SIG_DFL);
    show("empty", put(writer, b""));
    show("fatal", put(writer, b"x"));
}

unsafe fn a_long_write_waits_for_the_reader() {
    let (reader, writer) = new_pipe(0);
    let writing =
        std::thread::spawn(move || [put(writer, &vec![1; 1 << 18]), put(writer, &vec![1; 1 << 18])]);
    drain(reader, 1 << 18);
    while unread(reader) < 1 << 16 {
        settle();
    }
    close(reader);
    say("written", writing.join().unwrap());
}

unsafe fn packets() {
    let (reader, writer) = new_pipe(O_DIRECT | O_NONBLOCK);
    say("flags", [reader, writer].map(|fd| fcntl(fd, F_GETFL)));
    [&b"abc"[..], b"de", &[b'f'; 5_000]].into_iter().for_each(|bytes| show("write", put(writer, bytes)));
    [2, 9, 9_000, 9_000, 1].into_iter().for_each(|most| get("read", reader, most));
    show("unknown flag", pipe2([0; 2].as_mut_ptr(), O_APPEND));
    show("null", pipe(null_mut()));
}

unsafe fn a_fifo_without_waiting() {
    show("mkfifo", mkfifo(path("fifo"), 0o640));
    show("no reader", open_with("fifo", O_WRONLY | O_NONBLOCK));
    let reader = open_with("fifo", O_RDONLY | O_NONBLOCK);
    say("status", (status(reader).st_mode, fcntl(reader, F_GETFL)));
    ready("no writer yet", reader);
    get("read", reader, 1);
    for _ in 0..2 {
        let writer = open_with("fifo", O_WRONLY);
        get("read", reader, 1);
        put(writer, b"ab");
        close(writer);
        ready("writer closed", reader);
    }
    close(reader);
    get("discarded", open_with("fifo", O_RDWR | O_NONBLOCK), 9);
}

unsafe fn opening_a_fifo_waits_for_its_other_side() {
    mkfifo(path("fifo"), 0o600);
    for (writer_delay, reader_delay) in [(20, 0), (0, 20)] {
        let writer = std::thread::spawn(move || {
            pause_for(writer_delay);
            std::fs::write("fifo", "through")
        });
        pause_for(reader_delay);
        contents("fifo");
        io("write", writer.join().unwrap());
    }
}

unsafe fn sendfile_moves_offsets() {
    let (from, to, (reader, writer), mut at) = (file("f", b"abcdef"), file("g", b"-"), new_pipe(0), 1);
    show("at the end", sendfile(to, from, null_mut(), 9));
    show("with an offset", sendfile(to, from, &mut at, 2));
    lseek(from, 4, SEEK_SET);
    show("to a pipe", sendfile(writer, from, null_mut(), 9));
    say("offsets", (at, lseek(from, 0, SEEK_CUR), lseek(to, 0, SEEK_CUR)));
    show("from a pipe", sendfile(to, reader, null_mut(), 1));
    show("to a reader", sendfile(reader, from, &mut 0, 1));
    show("appending", sendfile(open_with("g", O_WRONLY | O_APPEND), from, &mut 0, 1));
    show("negative", sendfile(to, from, &mut -1, 1));
    show("synced", sendfile(open_with("g", O_WRONLY | O_SYNC), from, &mut 5, 9));
    get("pipe", reader, 9);
    contents("g");
}

unsafe fn sendfile_waits_for_a_socket() {
    let bytes = b"abcdefg".repeat(60_000);
    let from = file("f", &bytes);
    for (sender, receiver) in [pair(SOCK_STREAM), connection()] {
        let (sending, mut received) =
            (std::thread::spawn(move || sendfile(sender, from, &mut 0, 1 << 20)), vec![0u8; bytes.len()]);
        recv(receiver, received.as_mut_ptr().cast(), bytes.len(), MSG_WAITALL);
        say("sent", (sending.join().unwrap(), received == bytes));
    }
}

unsafe fn ranges_of_files_are_copied() {
    let (from, to, mut at) = (file("f", b"abcdef"), file("g", b""), [2, 1]);
    show("copy", copy_file_range(from, &mut at[0], to, &mut at[1], 99, 0));
    say("offsets", (at, lseek(to, 0, SEEK_CUR)));
    show("overlapping", copy_file_range(from, &mut 0, from, &mut 2, 3, 0));
    show("within a file", copy_file_range(from, &mut 0, from, null_mut(), 3, 0));
    show("flag", copy_file_range(from, &mut 0, to, null_mut(), 1, 1));
    for to in [
        new_pipe(0).1,
        open_with(".", O_RDONLY),
        open_with("g", O_RDONLY),
        open_with("g", O_WRONLY | O_APPEND),
    ] {
        show("target", copy_file_range(from, &mut 0, to, null_mut(), 1, 0));
    }
    io("fs::copy", std::fs::copy("f", "h"));
    io("io::copy", std::io::copy(&mut std::fs::File::open("f").unwrap(), &mut std::io::stdout()));
    ["f", "g", "h"].into_iter().for_each(contents);
}

unsafe fn splice_and_tee() {
    let (fd, (reader, writer), second, (near, far)) =
        (file("f", b"abcdef"), new_pipe(0), new_pipe(0), pair(SOCK_STREAM));
    let between = |from, to, most| splice(from, null_mut(), to, null_mut(), most, SPLICE_F_NONBLOCK);
    show("empty", between(reader, fd, 9));
    show("from a file", splice(fd, &mut 1, writer, null_mut(), 4, 0));
    show("tee", tee(reader, second.1, 3, 0));
    show("to a socket", between(reader, near, 2));
    show("from a socket", between(far, second.1, 9));
    show("to itself", between(reader, writer, 1));
    show("offset of a pipe", splice(reader, &mut 0, fd, null_mut(), 1, 0));
    show("no pipe", between(fd, near, 1));
    show("tee to a file", tee(reader, fd, 1, 0));
    show("to a pipe", between(reader, second.1, 9));
    show("vmsplice", vmsplice(second.1, &vector(b"xy".to_vec().leak()), 1, 0));
    show("to a file", between(second.0, fd, 99));
    close(writer);
    show("at the end", between(reader, fd, 9));
    contents("f");
}
