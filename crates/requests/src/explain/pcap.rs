//! Encodes the traffic of a run in the format of libpcap.
//!
//! The packets are what the programs wrote, at the time of the write; a read appears as its acknowledgement. The
//! simulated TCP has other frames than Linux's, so its losses and retransmissions are left out.

use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::{SocketChannel, TrafficEvent, TrafficKind};

const NANOSECOND_MAGIC: u32 = 0xa1b2_3c4d;
/// Version 2.4.
const VERSION: u32 = 4 << 16 | 2;
/// `LINKTYPE_RAW`: a packet begins with its header of IP.
const RAW_IP: u32 = 101;
const IP_HEADER: usize = 20;
const LONGEST_SEGMENT: usize = 60_000;
const TCP: u8 = 6;
const UDP: u8 = 17;
const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const PSH: u8 = 8;
const ACK: u8 = 16;
/// The option for the largest scale of windows, with which Wireshark finds none of them full.
const WINDOW_SCALE: [u8; 4] = [1, 3, 3, 14];
/// The port that stands for the listener of a Unix socket.
const UNIX_PORT: u16 = 1;

/// The numbers that one end of a connection sends next.
#[derive(Clone, Copy, Default)]
struct CapturedEnd {
    sent: u32,
    read: u32,
    has_ended: bool,
}

/// The checksum of RFC 1071.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum: u64 =
        bytes.iter().zip([256, 1].iter().cycle()).map(|(byte, weight)| u64::from(*byte) * weight).sum();
    (!((sum.saturating_sub(1) % 0xffff + 1) as u16)).to_be_bytes()
}

/// Appends a packet. `header` follows the ports, and `payload` has the first of `length` bytes.
fn packet(
    file: &mut Vec<u8>,
    event: &TrafficEvent,
    is_from_opener: bool,
    header: &[u8],
    payload: &[u8],
    length: usize,
) {
    let SocketChannel { mut ends, stream, .. } = event.channel;
    if let (0, Some(stream)) = (ends[1].1, stream) {
        ends[0].1 = stream as u16 | 0x8000;
        ends[1].1 = UNIX_PORT;
    }
    if !is_from_opener {
        ends.reverse();
    }
    let addresses = ends.map(|(node, _)| [10, 0, 0, node + 1]).concat();
    let (protocol, checksum_at) = if stream.is_some() { (TCP, 16) } else { (UDP, 6) };
    let mut segment = [&ends.map(|(_, port)| port.to_be_bytes()).concat(), header, payload].concat();
    let whole = segment.len() - payload.len() + length;
    let sum = checksum(&[&addresses[..], &[0, protocol], &(whole as u16).to_be_bytes(), &segment].concat());
    segment[checksum_at..][..2].copy_from_slice(&sum);
    let [high, low] = ((IP_HEADER + whole) as u16).to_be_bytes();
    let mut ip = [&[0x45, 0, high, low, 0, 0, 0x40, 0, 64, protocol, 0, 0], &addresses[..]].concat();
    let sum = checksum(&ip);
    ip[10..12].copy_from_slice(&sum);
    let at = std::time::Duration::from_nanos(event.origin.at);
    let record = [
        at.as_secs() as u32,
        at.subsec_nanos(),
        (IP_HEADER + segment.len()) as u32,
        (IP_HEADER + whole) as u32,
    ];
    file.extend([record.map(u32::to_le_bytes).concat(), ip, segment].concat());
}

pub(super) fn encode(traffic: &[TrafficEvent]) -> Vec<u8> {
    let mut file = [NANOSECOND_MAGIC, VERSION, 0, 0, 1 << 18, RAW_IP].map(u32::to_le_bytes).concat();
    let mut connections = BTreeMap::<SocketChannel, [CapturedEnd; 2]>::new();
    for event in traffic {
        let TrafficEvent { is_opener, kind, length, .. } = *event;
        if event.channel.stream.is_none() {
            if kind == TrafficKind::Sent {
                let [high, low] = (length as u16).saturating_add(8).to_be_bytes();
                packet(&mut file, event, true, &[high, low, 0, 0], &event.bytes, length);
            }
            continue;
        }
        let ends = connections.entry(event.channel).or_default();
        if kind == TrafficKind::Opened && is_opener {
            *ends = Default::default();
        }
        let own = &mut ends[usize::from(is_opener)];
        match kind {
            TrafficKind::Sent | TrafficKind::Opened => {}
            TrafficKind::Received => own.read = own.read.wrapping_add(length as u32),
            TrafficKind::WaitExpired => continue,
            _ if own.has_ended => continue,
            _ => own.has_ended = true,
        }
        let mut segment = |is_from_opener: bool, flags: u8, payload: &[u8], length: usize| {
            let numbers = &mut ends[usize::from(is_from_opener)];
            let acknowledged = if flags & ACK == 0 { 0 } else { numbers.read.wrapping_add(1) };
            let options: &[u8] = if flags & SYN == 0 { &[] } else { &WINDOW_SCALE };
            let fields = [(20 + options.len() as u8) << 2, flags, 0xff, 0xff, 0, 0, 0, 0];
            let header =
                [&numbers.sent.to_be_bytes(), &acknowledged.to_be_bytes(), &fields[..], options].concat();
            numbers.sent = numbers.sent.wrapping_add(length as u32 + u32::from(flags & (SYN | FIN) != 0));
            packet(&mut file, event, is_from_opener, &header, payload, length);
        };
        match kind {
            TrafficKind::Opened => segment(is_opener, if is_opener { SYN } else { SYN | ACK }, &[], 0),
            TrafficKind::Sent => {
                let mut kept = event.bytes.chunks(LONGEST_SEGMENT);
                for start in (0..length).step_by(LONGEST_SEGMENT) {
                    segment(
                        is_opener,
                        PSH | ACK,
                        kept.next().unwrap_or_default(),
                        LONGEST_SEGMENT.min(length - start),
                    );
                }
            }
            TrafficKind::Received => segment(is_opener, ACK, &[], 0),
            TrafficKind::Closed => segment(is_opener, FIN | ACK, &[], 0),
            TrafficKind::Reset => segment(!is_opener, RST | ACK, &[], 0),
            _ => {}
        }
    }
    file
}
