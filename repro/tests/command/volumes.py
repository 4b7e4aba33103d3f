"""The programs of `volumes.rs`. Each runs on several nodes that share /v, and gets the number of its instance."""

import ctypes
import errno
import fcntl
import mmap
import os
import socket
import struct
import sys
import time
from collections.abc import Callable
from pathlib import Path


def mark(name: str) -> None:
    open(name, "w").close()


def wait(name: str) -> None:
    while not os.path.exists(name):
        time.sleep(0.01)


def fails(number: int, call: Callable[..., object], *arguments: object) -> None:
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno == number, error
    else:
        raise AssertionError(f"{call} succeeded")


def files(instance: int) -> None:
    fd = os.open("file", os.O_RDWR | os.O_CREAT | os.O_APPEND)
    for _ in range(50):
        os.write(fd, b"%d" % instance)
    if instance == 0:
        fcntl.lockf(fd, fcntl.LOCK_EX, 10)
        mark("locked")
        wait("removed")
        assert os.fstat(fd).st_nlink == 0
        assert sorted(os.pread(fd, 999, 0)) == sorted(b"01" * 50)
        fcntl.lockf(fd, fcntl.LOCK_UN, 10)
        wait("acquired")
        return
    wait("locked")
    fails(errno.EAGAIN, fcntl.lockf, fd, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 9)
    fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 10)
    holder = fcntl.fcntl(fd, fcntl.F_GETLK, struct.pack("hhqqq", fcntl.F_WRLCK, 0, 0, 0, 0))
    assert struct.unpack("hhqqq", holder) == (fcntl.F_WRLCK, 0, 0, 10, 0)
    fails(errno.EXDEV, os.rename, "file", "/tmp/file")
    fails(errno.EBUSY, os.rmdir, "/v")
    os.rename("locked", "file")
    mark("removed")
    fcntl.lockf(fd, fcntl.LOCK_EX, 10)
    mark("acquired")


def watches(instance: int) -> None:
    if instance == 0:
        wait("watching")
        mark("draft")
        os.rename("draft", "final")
        return
    libc = ctypes.CDLL(None)
    fd = libc.inotify_init()
    moved_to = 0x80
    libc.inotify_add_watch(fd, b".", moved_to)
    mark("watching")
    assert os.read(fd, 99)[16:].rstrip(b"\0") == b"final"


def connection(instance: int, kind: int = socket.SOCK_STREAM) -> socket.socket:
    end = socket.socket(socket.AF_UNIX, kind)
    if instance > 0:
        wait("bound")
        end.connect("/v/socket")
        return end
    end.bind("/v/socket")
    if kind != socket.SOCK_DGRAM:
        end.listen()
    mark("bound")
    return end if kind == socket.SOCK_DGRAM else end.accept()[0]


def sockets(instance: int) -> None:
    data = bytes(range(251)) * 8_000
    end = connection(instance)
    assert struct.unpack("3i", end.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)) == (0, 1000, 1000)
    if instance == 0:
        time.sleep(0.5)
        assert not os.path.exists("sent"), "a peer that does not read blocks the writer"
        assert end.makefile("rb").read() == data
        end.sendall(b"last words")
        os._exit(0)
    end.sendall(data)
    mark("sent")
    end.shutdown(socket.SHUT_WR)
    assert end.makefile("rb").read() == b"last words"
    fails(errno.EPIPE, end.send, b"more")
    fails(errno.ECONNREFUSED, connection, instance)


def crash(instance: int) -> None:
    fd = os.open("file", os.O_RDWR | os.O_CREAT)
    if instance == 0:
        fcntl.flock(fd, fcntl.LOCK_EX)
        fcntl.lockf(fd, fcntl.LOCK_EX)
        os.write(fd, b"not synced")
        with connection(instance):
            time.sleep(999)
    end = connection(instance)
    fails(errno.EAGAIN, fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    start = time.monotonic()
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_EX)
    assert end.recv(1) == b"" and os.read(fd, 99) == b"not synced"
    assert time.monotonic() - start < 4, "the locks are released before the restart"
    print("took over", flush=True)
    time.sleep(999)


def contention(instance: int) -> None:
    lock = os.open("lock", os.O_WRONLY | os.O_CREAT)
    if instance == 1:
        wait("looping")
        fcntl.flock(lock, fcntl.LOCK_EX)
        mark("got through")
        os.close(lock)
        return
    for _ in range(30):
        fcntl.flock(lock, fcntl.LOCK_EX)
        mark("looping")
        time.sleep(0.01)
        fcntl.flock(lock, fcntl.LOCK_UN)
    os.close(lock)
    assert os.path.exists("got through")


def backlog(instance: int) -> None:
    """The writer is killed with full buffers. Its empty pid file is by then the lock of the reader."""
    if instance == 0 and os.path.exists("count"):
        print("lock kept:", os.path.exists("lock.pid"), flush=True)
    elif instance == 0:
        mark("lock.pid")
        end = connection(instance)
        count = 0
        try:
            while True:
                print("sending", flush=True)
                count += end.send(bytes(30_000), socket.MSG_DONTWAIT)
                time.sleep(0.01)
        except BlockingIOError:
            with open("count", "w") as file:
                file.write(str(count))
    else:
        end = connection(instance)
        fcntl.flock(os.open("lock.pid", os.O_RDWR), fcntl.LOCK_EX)
        time.sleep(6)
        print(
            "all arrived:", len(end.makefile("rb").read()) == int(Path("count").read_text()) > 0, flush=True
        )
    time.sleep(999)


def database(instance: int) -> None:
    import sqlite3

    with open("setup", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        db = sqlite3.connect("db", timeout=999, isolation_level=None)
        assert db.execute("pragma journal_mode = wal").fetchall() == [("wal",)]
        db.execute("create table if not exists log (position, writer)")
    while True:
        db.execute("insert into log select count(*), ? from log", [instance])
        query = "select count(*), count(distinct position), count(distinct writer) from log"
        [(rows, positions, writers)] = db.execute(query)
        is_intact = rows == positions and db.execute("pragma integrity_check").fetchall() == [("ok",)]
        print(f"{writers} writers" if is_intact else "damaged", flush=True)
        time.sleep(0.2)


def fifo(instance: int) -> None:
    if instance == 0:
        os.mkfifo("fifo")
    wait("fifo")
    open("fifo", "rw"[instance]).close()


def datagrams(instance: int) -> None:
    connection(instance, socket.SOCK_DGRAM).recv(1)


def descriptors(instance: int) -> None:
    socket.send_fds(connection(instance), [b"x"], [0])


def futex(instance: int) -> None:
    fd = os.open("semaphore", os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, 64)
    semaphore = (ctypes.c_char * 64).from_buffer(mmap.mmap(fd, 64))
    libc = ctypes.CDLL(None)
    libc.sem_init(semaphore, 1, 0)
    libc.sem_wait(semaphore)


os.chdir("/v")
for case in sys.argv[2:]:
    globals()[case](int(sys.argv[1]))
