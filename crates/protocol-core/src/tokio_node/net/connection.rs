//! One end of a connection. Its link orders and resends the segments, which leaves flow control and the ways to end.

use super::StreamSegment;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::task::{Context, Poll, Waker};
use tokio::io::ReadBuf;

/// Maximum number of bytes that one end has written and the other has not reported as read.
const WINDOW: usize = 256 << 10;
/// A reader reports after this many bytes, so that short exchanges need no further segments.
const REPORT_THRESHOLD: usize = WINDOW / 4;

/// The segments that wait for room on one link, oldest first.
pub(super) type SegmentQueue = VecDeque<StreamSegment>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamPhase {
    Connecting,
    Open,
    /// The other end is gone. As with TCP, only a write reveals that.
    HalfOpen,
    Failed(ErrorKind),
}

pub(super) struct StreamConnection {
    number: u64,
    phase: StreamPhase,
    unread: VecDeque<u8>,
    /// Number of bytes that tasks have read since the last report.
    unreported: usize,
    /// Number of bytes that the window still takes.
    send_room: usize,
    has_sent_shutdown: bool,
    has_received_shutdown: bool,
    reader: Option<Waker>,
    /// The task that waits to write, or for the connection to open.
    writer: Option<Waker>,
}

impl StreamConnection {
    pub(super) fn new(number: u64, phase: StreamPhase) -> Self {
        StreamConnection {
            number,
            phase,
            unread: VecDeque::new(),
            unreported: 0,
            send_room: WINDOW,
            has_sent_shutdown: false,
            has_received_shutdown: false,
            reader: None,
            writer: None,
        }
    }

    pub(super) fn receive(&mut self, segment: StreamSegment, outgoing: &mut SegmentQueue) {
        use StreamPhase::{Connecting, Failed, HalfOpen, Open};
        use StreamSegment::{Accept, Consumed, Data, Reset, Shutdown};
        match (self.phase, segment) {
            (HalfOpen | Failed(_), _) => {}
            (Connecting, Accept(_)) => self.phase = Open,
            (Connecting, Reset(_)) => self.phase = Failed(ErrorKind::ConnectionRefused),
            (Open, Data(_, bytes)) if bytes.len() <= self.receive_room() => self.unread.extend(bytes),
            (Open, Consumed(_, length)) if length as usize <= WINDOW - self.send_room => {
                self.send_room += length as usize;
            }
            (Open, Shutdown(_)) => self.has_received_shutdown = true,
            (Open, Reset(_)) => self.phase = Failed(ErrorKind::ConnectionReset),
            // No correct peer sends anything else.
            (Connecting | Open, _) => {
                self.phase = Failed(ErrorKind::ConnectionReset);
                outgoing.push_back(Reset(self.number));
            }
        }
        self.wake();
    }

    fn receive_room(&self) -> usize {
        if self.has_received_shutdown { 0 } else { WINDOW - self.unread.len() - self.unreported }
    }

    /// Ends the connection because its link has broken.
    pub(super) fn lose_link(&mut self, is_silent: bool) {
        self.phase = match self.phase {
            // TCP probes a full window, so a writer that waits for room always learns of the break.
            StreamPhase::Open if is_silent && self.send_room > 0 => StreamPhase::HalfOpen,
            StreamPhase::Open | StreamPhase::Connecting => StreamPhase::Failed(ErrorKind::ConnectionReset),
            ended @ (StreamPhase::HalfOpen | StreamPhase::Failed(_)) => ended,
        };
        self.wake();
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    /// Queues a segment of a write or a shutdown. As with TCP, that call succeeds on a half-open connection, and causes a reset.
    fn send(&mut self, segment: StreamSegment, outgoing: &mut SegmentQueue) {
        if self.phase == StreamPhase::Open {
            outgoing.push_back(segment);
        } else {
            self.phase = StreamPhase::Failed(ErrorKind::ConnectionReset);
            self.wake();
        }
    }

    pub(super) fn poll_open(&mut self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        match self.phase {
            StreamPhase::Connecting => {
                self.writer = Some(cx.waker().clone());
                Poll::Pending
            }
            StreamPhase::Open | StreamPhase::HalfOpen => Poll::Ready(Ok(())),
            StreamPhase::Failed(kind) => Poll::Ready(Err(kind.into())),
        }
    }

    /// `shorten` chooses how many of the available bytes the read returns.
    pub(super) fn poll_read(
        &mut self,
        cx: &Context<'_>,
        buffer: &mut ReadBuf<'_>,
        shorten: impl FnOnce(usize) -> usize,
        outgoing: &mut SegmentQueue,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() && !self.has_received_shutdown && buffer.remaining() > 0 {
            if let StreamPhase::Failed(kind) = self.phase {
                return Poll::Ready(Err(kind.into()));
            }
            self.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let (available, _) = self.unread.as_slices();
        let length = shorten(available.len().min(buffer.remaining()));
        buffer.put_slice(&available[..length]);
        self.unread.drain(..length);
        self.unreported += length;
        if self.unreported >= REPORT_THRESHOLD && self.phase == StreamPhase::Open {
            outgoing.push_back(StreamSegment::Consumed(self.number, self.unreported as u32));
            self.unreported = 0;
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_write(
        &mut self,
        cx: &Context<'_>,
        bytes: &[u8],
        outgoing: &mut SegmentQueue,
    ) -> Poll<io::Result<usize>> {
        if self.has_sent_shutdown || matches!(self.phase, StreamPhase::Failed(_)) {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        if self.send_room == 0 {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let length = bytes.len().min(self.send_room);
        self.send_room -= length;
        self.send(StreamSegment::Data(self.number, bytes[..length].to_vec()), outgoing);
        Poll::Ready(Ok(length))
    }

    pub(super) fn shutdown(&mut self, outgoing: &mut SegmentQueue) {
        if !self.has_sent_shutdown {
            self.has_sent_shutdown = true;
            self.send(StreamSegment::Shutdown(self.number), outgoing);
        }
    }

    /// Notifies the other end that the stream has been dropped. As with TCP, unread bytes turn that into a reset.
    pub(super) fn close(mut self, outgoing: &mut SegmentQueue) {
        match self.phase {
            StreamPhase::Open if self.unread.is_empty() => self.shutdown(outgoing),
            StreamPhase::Open => outgoing.push_back(StreamSegment::Reset(self.number)),
            StreamPhase::Connecting => {
                // The attempts of a long outage would otherwise pile up, and all arrive after it.
                let is_own = |segment: &_| matches!(segment, StreamSegment::Connect(number, _) if *number == self.number);
                match outgoing.iter().position(is_own) {
                    Some(unsent) => _ = outgoing.remove(unsent),
                    None => outgoing.push_back(StreamSegment::Reset(self.number)),
                }
            }
            StreamPhase::HalfOpen | StreamPhase::Failed(_) => {}
        }
    }
}
