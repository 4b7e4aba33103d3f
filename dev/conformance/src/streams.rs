//! Conformance of byte streams: order, chunks of any size, half-closed streams, back-pressure.

use super::kit::{pattern, pause, reach, read_exact, read_to_end, until, write, yield_now};
use super::{Case, CaseResult, Site, case, claim, machine};
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Listener, Runtime, Stream, accept};
use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;

pub(super) fn cases<R: Runtime>() -> Vec<Case<R>> {
    vec![
        case!(echoed_bytes_are_unchanged).served_by(machine!(serve_echo_once)),
        case!(large_transfers_in_both_directions_arrive_intact).served_by(machine!(send_and_receive_much)),
        case!(a_read_returns_at_least_one_byte_and_at_most_the_limit).served_by(machine!(serve_echo_once)),
        case!(closing_one_half_leaves_the_other_half_open).served_by(machine!(respond_after_the_end)),
        case!(all_bytes_written_before_close_are_delivered).served_by(machine!(confirm_all_bytes)),
        case!(reads_after_the_end_return_nothing).served_by(machine!(write_once_and_close)),
        case!(a_writer_waits_while_the_other_end_does_not_read).served_by(machine!(read_late)),
        case!(write_empties_the_vector_and_flush_the_backlog).served_by(machine!(serve_echo_once)),
        case!(concurrent_streams_are_independent).served_by(machine!(echo_concurrently)),
    ]
}

pub(super) const SERVER: usize = 0;

pub(super) async fn listen<R: Runtime>(runtime: &R, site: &Site) -> Result<R::Listener, String> {
    let address = &site.services[usize::from(site.me.0)];
    runtime.listen(address).await.map_err(|error| format!("listening at {address}: {error}"))
}

pub(super) async fn accepted<L: Listener>(listener: &mut L) -> Result<L::Stream, String> {
    accept(listener).await.map_err(|error| format!("accepting: {error}"))
}

/// Echoes the bytes of one stream after the other, until a stream that carried any bytes has ended.
pub(super) async fn serve_echo_once<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let (mut any, mut bytes) = (false, Vec::new());
    while !any {
        let mut stream = accepted(&mut listener).await?;
        while poll_fn(|cx| stream.poll_read(cx, &mut bytes, 1 << 16)).await.is_ok_and(|count| count > 0) {
            any = true;
            stream.write(&mut bytes);
            bytes.clear();
        }
        stream.close();
    }
    Ok(())
}

pub(super) async fn wait_for_the_client<R: Runtime>(runtime: R, _: Site) -> CaseResult {
    pause(&runtime, 50).await;
    Ok(())
}

/// Short messages are echoed unchanged, many times.
async fn echoed_bytes_are_unchanged<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    for round in 0..100 {
        let bytes = pattern(round, 1 + round as usize);
        write(&mut stream, &bytes).await?;
        claim!(read_exact(&mut stream, bytes.len()).await? == bytes, "the echo of round {round} differs");
    }
    stream.close();
    claim!(read_to_end(&mut stream, 64).await?.is_empty(), "the echo is longer than what was sent");
    Ok(())
}

/// Length of a large transfer in bytes.
const MUCH: usize = 3 << 20;

/// Writes `out` in chunks of uneven sizes, reads at the same time until the other end closes, and returns what was
/// read.
async fn exchange<R: Runtime>(runtime: &R, stream: &mut R::Stream, out: &[u8]) -> Result<Vec<u8>, String> {
    let (mut came, mut written, mut ended) = (Vec::new(), 0, false);
    while !ended || written < out.len() || stream.backlog() > 0 {
        if stream.backlog() == 0 && written < out.len() {
            let piece = (1 + runtime.choose(5) * 7919).min(out.len() - written);
            stream.write(&mut out[written..written + piece].to_vec());
            written += piece;
            if written == out.len() {
                stream.close();
            }
        }
        let most = 1 + came.len() % 40_009;
        let progress = poll_fn(|cx| {
            let read = if ended { std::task::Poll::Pending } else { stream.poll_read(cx, &mut came, most) };
            match read {
                std::task::Poll::Ready(read) => std::task::Poll::Ready(read.map(Some)),
                std::task::Poll::Pending => stream.poll_flush(cx).map(|flushed| flushed.map(|()| None)),
            }
        });
        match progress.await.map_err(|error| format!("after {} bytes: {error}", written))? {
            Some(0) => ended = true,
            Some(_) => {}
            // Everything was flushed, so only reading remains.
            None if written == out.len() && !ended => {
                let count = poll_fn(|cx| stream.poll_read(cx, &mut came, most)).await;
                ended = count.map_err(|error| format!("reading: {error}"))? == 0;
            }
            None => {}
        }
    }
    Ok(came)
}

async fn send_and_receive_much<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let mut stream = accepted(&mut listener).await?;
    let came = exchange(&runtime, &mut stream, &pattern(1, MUCH)).await?;
    claim!(came == pattern(2, MUCH), "{} bytes arrived, which differ from those that were sent", came.len());
    Ok(())
}

/// Megabytes in both directions at the same time, written and read in odd pieces, arrive intact and in order.
async fn large_transfers_in_both_directions_arrive_intact<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    let came = exchange(&runtime, &mut stream, &pattern(2, MUCH)).await?;
    claim!(came == pattern(1, MUCH), "{} bytes arrived, which differ from those that were sent", came.len());
    Ok(())
}

/// `poll_read` appends to the vector, and never more than `most` bytes.
async fn a_read_returns_at_least_one_byte_and_at_most_the_limit<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    let sent = pattern(3, 10_000);
    write(&mut stream, &sent).await?;
    let mut all = b"before".to_vec();
    while all.len() < sent.len() + 6 {
        let (before, most) = (all.len(), 1 + all.len() % 9);
        let count = poll_fn(|cx| stream.poll_read(cx, &mut all, most)).await;
        let count = count.map_err(|error| format!("reading: {error}"))?;
        claim!(
            all.len() == before + count,
            "a read returned {count} and appended {} bytes",
            all.len() - before
        );
        claim!((1..=most).contains(&count), "a read of at most {most} bytes returned {count}");
    }
    claim!(all[..6] == *b"before" && all[6..] == sent, "the bytes are not those that were sent");
    Ok(())
}

async fn respond_after_the_end<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let mut stream = accepted(&mut listener).await?;
    let asked = read_to_end(&mut stream, 1000).await?;
    claim!(asked == pattern(4, 5000), "the request was changed");
    pause(&runtime, 5).await;
    write(&mut stream, &pattern(5, 200_000)).await?;
    stream.close();
    Ok(())
}

/// An end that has closed its half still reads, and the other end still writes.
async fn closing_one_half_leaves_the_other_half_open<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    write(&mut stream, &pattern(4, 5000)).await?;
    stream.close();
    let answer = read_to_end(&mut stream, 999).await?;
    claim!(answer == pattern(5, 200_000), "the response has {} bytes or was changed", answer.len());
    Ok(())
}

async fn confirm_all_bytes<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let mut stream = accepted(&mut listener).await?;
    let came = read_to_end(&mut stream, 5003).await?;
    claim!(
        came == pattern(6, MUCH),
        "{} of {MUCH} bytes arrived before the end, or they were changed",
        came.len()
    );
    write(&mut stream, b"whole").await
}

/// `close` takes effect after everything written, flushed or not.
async fn all_bytes_written_before_close_are_delivered<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    for piece in pattern(6, MUCH).chunks(70_001) {
        stream.write(&mut piece.to_vec());
    }
    stream.close();
    claim!(
        read_exact(&mut stream, 5).await? == b"whole",
        "the server did not confirm that all bytes arrived"
    );
    Ok(())
}

async fn write_once_and_close<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let mut stream = accepted(&mut listener).await?;
    write(&mut stream, b"once").await?;
    stream.close();
    read_to_end(&mut stream, 8).await.map(drop)
}

/// Each read after the end of a stream returns no bytes.
async fn reads_after_the_end_return_nothing<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    claim!(read_to_end(&mut stream, 8).await? == b"once", "the bytes before the end were changed");
    for _ in 0..3 {
        claim!(read_to_end(&mut stream, 8).await?.is_empty(), "a read after the end returned bytes");
        pause(&runtime, 1).await;
    }
    stream.close();
    Ok(())
}

/// More bytes than any kernel buffers for one stream.
const FLOOD: usize = 64 << 20;

async fn read_late<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let mut stream = accepted(&mut listener).await?;
    // The other end reports on a second stream that its writer had to wait.
    let mut word = accepted(&mut listener).await?;
    read_exact(&mut word, 1).await?;
    let piece = pattern(7, 1 << 20);
    let (mut bytes, mut all) = (Vec::new(), 0);
    while all < FLOOD {
        bytes.clear();
        while bytes.len() < piece.len() {
            let most = piece.len() - bytes.len();
            let count = poll_fn(|cx| stream.poll_read(cx, &mut bytes, most)).await;
            let count = count.map_err(|error| format!("after {all} bytes: {error}"))?;
            claim!(count > 0, "the stream ended after {} of {FLOOD} bytes", all + bytes.len());
        }
        claim!(bytes == piece, "bytes behind offset {all} are not those that were sent");
        all += bytes.len();
    }
    Ok(())
}

/// `poll_flush` stays pending while the other end does not read, and all bytes arrive once it does.
async fn a_writer_waits_while_the_other_end_does_not_read<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    let mut word = reach(&runtime, &site.services[SERVER]).await?;
    let piece = pattern(7, 1 << 20);
    (0..FLOOD / piece.len()).for_each(|_| stream.write(&mut piece.clone()));
    let flushed = race(&runtime, poll_fn(|cx| stream.poll_flush(cx)), pause(&runtime, 200)).await;
    claim!(
        flushed == Either::Second(()),
        "{FLOOD} bytes were flushed ({flushed:?}) although the other end does not read"
    );
    claim!(stream.backlog() > 0, "the flush is pending, but the backlog is empty");
    write(&mut word, b"!").await?;
    poll_fn(|cx| stream.poll_flush(cx)).await.map_err(|error| format!("flushing: {error}"))?;
    claim!(stream.backlog() == 0, "the backlog after a flush is {}", stream.backlog());
    stream.close();
    read_to_end(&mut stream, 8).await.map(drop)
}

/// `write` empties the vector, an empty one has no effect, and after a flush the backlog is zero.
async fn write_empties_the_vector_and_flush_the_backlog<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut stream = reach(&runtime, &site.services[SERVER]).await?;
    let mut bytes = Vec::new();
    stream.write(&mut bytes);
    poll_fn(|cx| stream.poll_flush(cx)).await.map_err(|error| format!("flushing nothing: {error}"))?;
    bytes.extend_from_slice(b"taken");
    stream.write(&mut bytes);
    claim!(bytes.is_empty(), "`write` left {} bytes in the vector", bytes.len());
    poll_fn(|cx| stream.poll_flush(cx)).await.map_err(|error| format!("flushing: {error}"))?;
    claim!(stream.backlog() == 0, "the backlog after a flush is {}", stream.backlog());
    claim!(read_exact(&mut stream, 5).await? == b"taken", "the echo differs");
    Ok(())
}

const STREAMS: u64 = 30;

async fn echo_concurrently<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut listener = listen(&runtime, &site).await?;
    let ended = Rc::new(Cell::new(0));
    for _ in 0..STREAMS {
        let mut stream = accepted(&mut listener).await?;
        let ended = ended.clone();
        runtime.spawn(async move {
            let mut bytes = Vec::new();
            while poll_fn(|cx| stream.poll_read(cx, &mut bytes, 700)).await.is_ok_and(|count| count > 0) {
                stream.write(&mut bytes);
                yield_now().await;
            }
            stream.close();
            ended.set(ended.get() + 1);
        });
    }
    until(&runtime, || ended.get() == STREAMS).await;
    Ok(())
}

/// Each of thirty concurrent streams carries its own bytes.
async fn concurrent_streams_are_independent<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (right, ended) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(0)));
    for number in 0..STREAMS {
        let mut stream = reach(&runtime, &site.services[SERVER]).await?;
        let (right, ended) = (right.clone(), ended.clone());
        runtime.spawn(async move {
            let sent = pattern(100 + number, 20_000);
            stream.write(&mut sent.clone());
            stream.close();
            let came = read_to_end(&mut stream, 4096).await;
            right.set(right.get() + u64::from(came.is_ok_and(|came| came == sent)));
            ended.set(ended.get() + 1);
        });
    }
    until(&runtime, || ended.get() == STREAMS).await;
    claim!(right.get() == STREAMS, "{} of {STREAMS} streams returned their own bytes", right.get());
    Ok(())
}
