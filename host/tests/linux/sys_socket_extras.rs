//! What tuned servers ask of their sockets: `MSG_ZEROCOPY`, timestamps, filters and Fast Open. Source: `socket(7)`.

use crate::sys_support::*;
use crate::sys_udp::{ends, send_with, show_message};

cases![zero_copy, timestamping, filters, fast_open, unread_bytes, groups, pacing, interface_list];

/// Receives a byte, and returns the words of its control messages.
unsafe fn control_words(fd: i32) -> Vec<u64> {
    let (mut byte, mut control) = ([0], [0u64; 32]);
    let mut buffer = vector(&mut byte);
    let mut header =
        msghdr { msg_control: control.as_mut_ptr().cast(), msg_controllen: 256, ..message(&mut buffer) };
    show("recvmsg", recvmsg(fd, &mut header, 0));
    control[..header.msg_controllen / 8].to_vec()
}

unsafe fn zero_copy() {
    show("Unix", set(pair(SOCK_STREAM).0, SOL_SOCKET, SO_ZEROCOPY, 1));
    for (sender, receiver) in [ends(), connection()] {
        for (setting, sends) in [(2, 1), (1, 2), (1, 1)] {
            show("set", set(sender, SOL_SOCKET, SO_ZEROCOPY, setting));
            for _ in 0..sends {
                show("send", send(sender, c"abc".as_ptr().cast(), 3, MSG_ZEROCOPY));
                get("read", receiver, 9);
            }
            pause_for(100);
            ready("sent", sender);
            show_message(sender, 64, MSG_ERRQUEUE);
            ready("completed", sender);
        }
    }
}

unsafe fn timestamping() {
    for (sender, receiver) in [ends(), connection()] {
        for flags in
            [1 << 30, SOF_TIMESTAMPING_RX_HARDWARE, SOF_TIMESTAMPING_RX_SOFTWARE | SOF_TIMESTAMPING_SOFTWARE]
        {
            show("set", set(receiver, SOL_SOCKET, SO_TIMESTAMPING, flags));
            show("get", option(receiver, SOL_SOCKET, SO_TIMESTAMPING));
            settle();
            put(sender, b"x");
            if let [length, kind, seconds, _, hardware @ ..] = &control_words(receiver)[..] {
                say("stamp", (length, kind, seconds.abs_diff(time(null_mut()) as u64) < 5, hardware));
            }
        }
    }
}

unsafe fn attach(fd: i32, name: i32, program: &[(u32, i32)]) {
    let mut program: Vec<_> = program
        .iter()
        .map(|&(code, k)| sock_filter { code: code as u16, jt: 0, jf: 0, k: k as u32 })
        .collect();
    show(
        "attach",
        set(fd, SOL_SOCKET, name, sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() }),
    );
}

unsafe fn filters() {
    let (sender, receiver) = ends();
    let exchange = || (put(sender, b"abc"), receive("recv", receiver, 9, MSG_DONTWAIT));
    for program in [&[][..], &[(BPF_RET, -1)], &[(BPF_RET, 0)]] {
        attach(receiver, SO_ATTACH_FILTER, program);
        exchange();
    }
    (0..2).for_each(|_| show("detach", set(receiver, SOL_SOCKET, SO_DETACH_FILTER, 0)));
    exchange();
    let shared = socket(AF_INET, SOCK_DGRAM, 0);
    for reuses in [0, 1] {
        set(shared, SOL_SOCKET, SO_REUSEPORT, reuses);
        attach(
            shared,
            SO_ATTACH_REUSEPORT_CBPF,
            &[(BPF_LD | BPF_ABS, SKF_AD_OFF + SKF_AD_CPU), (BPF_RET | BPF_A, 0)],
        );
    }
    set(shared, SOL_IP, IP_RECVORIGDSTADDR, 1);
    bind_to(shared, loopback(0));
    dial(sender, local(shared));
    put(sender, b"x");
    let words = control_words(shared);
    say("destination", (&words[..2], words[2] ^ u64::from(local(shared).port().to_be()) << 16));
}

unsafe fn fast_open() {
    let open = |fd, address| {
        let (storage, length) = encode(address);
        show(
            "sendto",
            sendto(fd, c"abc".as_ptr().cast(), 3, MSG_FASTOPEN, (&raw const storage).cast(), length),
        );
    };
    let ((listener, address), client) = (listener(), stream());
    open(client, address);
    get("read", take(listener), 9);
    open(client, address);
    open(stream(), bound(SOCK_STREAM).1);
}

unsafe fn unread_bytes() {
    let (client, server) = connection();
    [2, 1].into_iter().for_each(|setting| show("set", set(server, SOL_TCP, TCP_INQ, setting)));
    put(client, b"0123456789");
    close(client);
    settle();
    (0..4).for_each(|_| show_message(server, 64, 0));
}

unsafe fn groups() {
    let (fd, _) = bound(SOCK_DGRAM);
    let stored = |ip: [u8; 4]| encode((ip, 0).into()).0;
    for (gsr_interface, group) in [(1, [239, 1, 2, 3]), (9_999, [239, 1, 2, 3])] {
        let request =
            group_source_req { gsr_interface, gsr_group: stored(group), gsr_source: stored([127, 0, 0, 1]) };
        (0..2).for_each(|_| show("join", set(fd, SOL_IP, MCAST_JOIN_GROUP, request)));
        if gsr_interface == 1 {
            for name in
                [MCAST_LEAVE_GROUP, MCAST_LEAVE_GROUP, MCAST_JOIN_SOURCE_GROUP, MCAST_LEAVE_SOURCE_GROUP]
            {
                show("change", set(fd, SOL_IP, name, request));
            }
        }
    }
    show("short", set(fd, SOL_IP, MCAST_JOIN_GROUP, 1));
}

unsafe fn pacing() {
    let (sender, receiver) = ends();
    show("short", set(sender, SOL_SOCKET, SO_TXTIME, CLOCK_MONOTONIC));
    show("set", set(sender, SOL_SOCKET, SO_TXTIME, sock_txtime { clockid: CLOCK_MONOTONIC, flags: 0 }));
    send_with(sender, SOL_SOCKET, SO_TXTIME, from_now(CLOCK_MONOTONIC, 5_000).tv_sec * 1_000_000_000);
    receive("at once", receiver, 9, MSG_DONTWAIT);
    show("no options", setsockopt(sender, SOL_IP, IP_OPTIONS, null(), 0));
    show("queue of the device", option(receiver, SOL_SOCKET, SO_INCOMING_NAPI_ID));
}

unsafe fn interface_list() {
    let (fd, mut entry) = (stream(), [0u8; size_of::<ifreq>() + 1]);
    let mut list = [entry.len(), entry.as_mut_ptr().expose_provenance()];
    say("first", (ioctl(fd, SIOCGIFCONF, &mut list), list[0], entry));
    [SIOCGIFBRDADDR, SIOCGIFHWADDR]
        .into_iter()
        .for_each(|request| say("address", (ioctl(fd, request, &mut entry), entry)));
}
