//! Streams and listeners of either transport. The address selects it.

use crate::listener::SocketListener;
use crate::rdma::{RdmaListener, RdmaStream};
use crate::stream::SocketStream;
use seedfast_runtime::runtime::{Ends, Error, Listener, Stream};
use std::task::{Context, Poll};

pub(crate) enum TcpOrRdma<T, R> {
    Tcp(T),
    Rdma(R),
}

/// A stream over TCP or RDMA. Dropping it sends what was written, for a bounded time, and closes it.
pub struct RealStream(pub(crate) TcpOrRdma<SocketStream, RdmaStream>);

/// A listener on a port of TCP or RDMA.
pub struct RealListener(pub(crate) TcpOrRdma<SocketListener, RdmaListener>);

macro_rules! either {
    ($value:expr, $stream:ident => $call:expr) => {
        match $value {
            TcpOrRdma::Tcp($stream) => $call,
            TcpOrRdma::Rdma($stream) => $call,
        }
    };
}

impl Stream for RealStream {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        either!(&mut self.0, stream => stream.poll_read(cx, into, most))
    }

    fn unread(&self) -> usize {
        either!(&self.0, stream => stream.unread())
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        either!(&mut self.0, stream => stream.write(bytes));
    }

    fn backlog(&self) -> usize {
        either!(&self.0, stream => stream.backlog())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        either!(&mut self.0, stream => stream.poll_flush(cx))
    }

    fn close(&mut self) {
        either!(&mut self.0, stream => stream.close());
    }

    fn abort(&mut self) {
        either!(&mut self.0, stream => stream.abort());
    }

    fn abort_for_memory(&mut self) {
        either!(&mut self.0, stream => stream.abort_for_memory());
    }

    fn ends(&self) -> Option<Ends> {
        either!(&self.0, stream => stream.ends())
    }
}

impl Listener for RealListener {
    type Stream = RealStream;

    fn address(&self) -> String {
        match &self.0 {
            TcpOrRdma::Tcp(listener) => listener.address(),
            TcpOrRdma::Rdma(listener) => listener.address.clone(),
        }
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<Result<RealStream, Error>> {
        match &mut self.0 {
            TcpOrRdma::Tcp(listener) => listener.poll_accept(cx).map_ok(TcpOrRdma::Tcp),
            TcpOrRdma::Rdma(listener) => listener.poll_accept(cx).map(TcpOrRdma::Rdma).map(Ok),
        }
        .map_ok(RealStream)
    }
}
