//! Sorts the frames that one side has sent into its streams.

use crate::wire::WireCursor;
use crate::wire::fields::HttpFields;
use crate::wire::text::escaped;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use compcol::hpack::{HeaderField, HpackDecoder};
use seedfast_campaign::mask_data;
use seedfast_sim::BTreeMap;
use std::ops::Range;

/// Types of frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;

/// Flags.
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

const STREAM_BITS: usize = 0x7fff_ffff;
/// Maximum number of bytes of the fields of one message.
const LONGEST_FIELDS: usize = 256 << 10;
/// Maximum number of bytes of all fields that one side sends. One byte of HPACK can stand for a whole field.
const MOST_FIELD_BYTES: usize = 64 << 20;
/// What HPACK counts for a field besides its name and value.
const FIELD_OVERHEAD: usize = 32;
/// The instruction of HPACK that gives the table its initial size of 4,096 bytes.
const INITIAL_TABLE: [u8; 3] = [0x3f, 0xe1, 0x1f];

/// One direction of a stream.
#[derive(Default)]
pub(super) struct HalfStream {
    pub(super) fields: HttpFields,
    pub(super) body: Vec<u8>,
    /// Its frames in the connection, each with the length of the body after it.
    pub(super) frames: Vec<(Range<usize>, usize)>,
    pub(super) is_ended: bool,
    /// The first `RST_STREAM`, and its code.
    pub(super) reset: Option<(Range<usize>, usize)>,
}

impl HalfStream {
    /// Returns the bytes from its first frame to its last, which may include frames of other streams.
    pub(super) fn range(&self) -> Option<Range<usize>> {
        Some(self.frames.first()?.0.start..self.frames.last()?.0.end)
    }

    /// Returns the frame that has a byte of the body.
    pub(super) fn frame_of(&self, offset: usize) -> &Range<usize> {
        &self.frames[self.frames.partition_point(|(_, end)| *end <= offset)].0
    }
}

pub(super) struct GoAway {
    pub(super) range: Range<usize>,
    pub(super) last_stream: usize,
    pub(super) code: usize,
    pub(super) reason: String,
}

#[derive(Default)]
pub(super) struct HalfConnection {
    pub(super) streams: BTreeMap<usize, HalfStream>,
    pub(super) go_away: Option<GoAway>,
}

struct Http2Frame<'a> {
    kind: u8,
    flags: u8,
    stream: usize,
    payload: WireCursor<'a>,
}

/// Reads a frame without its padding. Of `DATA` that was cut, it returns the part that was sent.
fn frame<'a>(from: &mut WireCursor<'a>) -> Option<Http2Frame<'a>> {
    let length = from.big_endian(3)?;
    let kind = from.byte()?;
    let mut flags = from.byte()?;
    let stream = from.big_endian(4)? & STREAM_BITS;
    let mut payload =
        WireCursor::new(if kind == DATA { from.take_up_to(length) } else { from.take(length)? });
    if payload.rest.len() < length {
        flags &= !END_STREAM;
    }
    if flags & PADDED != 0 && matches!(kind, DATA | HEADERS | PUSH_PROMISE) {
        let padding = usize::from(payload.byte()?);
        payload = WireCursor::new(payload.take_up_to(length.checked_sub(padding + 1)?));
    }
    Some(Http2Frame { kind, flags, stream, payload })
}

/// Returns the `SETTINGS` with which a server begins.
pub(super) fn server_preface(mut server: WireCursor<'_>) -> Option<Range<usize>> {
    let start = server.at;
    frame(&mut server).filter(|first| first.kind == SETTINGS && first.stream == 0).map(|_| start..server.at)
}

/// Joins the compressed fields of a frame and of its continuations.
fn field_block<'a>(mut part: Http2Frame<'a>, from: &mut WireCursor<'a>) -> Option<Vec<u8>> {
    if part.kind == PUSH_PROMISE {
        part.payload.take(4)?;
    } else if part.flags & PRIORITY != 0 {
        part.payload.take(5)?;
    }
    let mut block = part.payload.rest.to_vec();
    while part.flags & END_HEADERS == 0 {
        part = frame(from).filter(|next| next.kind == CONTINUATION)?;
        block.extend(part.payload.rest);
    }
    Some(block)
}

fn printable_field(field: &HeaderField) -> (String, String) {
    let name = escaped(&field.name);
    // The sender's own mark of a secret is honoured, except on the fields that give a message its meaning.
    let is_structural = [":", "content-", "grpc-"].iter().any(|start| name.starts_with(start));
    let text = escaped(&field.value);
    let value = match &field.value[..] {
        _ if field.sensitive && !is_structural => "***".into(),
        _ if !name.ends_with("-bin") => text,
        // A secret that is known in base64 would not be recognised once it is decoded.
        _ if mask_data(&text) != text => "***".into(),
        // Binary metadata is in base64, except between peers that both use gRPC's core library.
        [0, bytes @ ..] => escaped(bytes),
        _ => STANDARD_NO_PAD.decode(text.trim_end_matches('=')).map_or(text, |bytes| escaped(&bytes)),
    };
    (name, value)
}

impl HalfConnection {
    /// Returns `None` if fields cannot be decompressed, because all later ones depend on them.
    pub(super) fn read(mut from: WireCursor<'_>) -> Option<Self> {
        // The peer may allow a table of any size, which the sender then announces in a block.
        let mut hpack = HpackDecoder::with_limits(u32::MAX as usize, LONGEST_FIELDS);
        hpack.decode(&INITIAL_TABLE).ok()?;
        let mut half = HalfConnection::default();
        let mut allowance = MOST_FIELD_BYTES;
        loop {
            let start = from.at;
            let Some(frame) = frame(&mut from) else { return Some(half) };
            let Http2Frame { kind, flags, stream, mut payload } = frame;
            let stream = half.streams.entry(stream).or_default();
            match kind {
                DATA => stream.body.extend(payload.rest),
                HEADERS | PUSH_PROMISE => {
                    let Some(block) = field_block(frame, &mut from) else { return Some(half) };
                    let fields = hpack.decode(&block).ok()?;
                    let size = |field: &HeaderField| field.name.len() + field.value.len() + FIELD_OVERHEAD;
                    allowance = allowance.checked_sub(fields.iter().map(size).sum())?;
                    let is_interim = fields
                        .first()
                        .is_some_and(|first| first.name == b":status" && first.value.starts_with(b"1"));
                    // Only headers and trailers belong to the message.
                    if kind == PUSH_PROMISE || is_interim {
                        continue;
                    }
                    stream.fields.0.extend(fields.iter().map(printable_field));
                }
                RST_STREAM => _ = stream.reset.get_or_insert((start..from.at, payload.big_endian(4)?)),
                GOAWAY => {
                    half.go_away = Some(GoAway {
                        range: start..from.at,
                        last_stream: payload.big_endian(4)? & STREAM_BITS,
                        code: payload.big_endian(4)?,
                        reason: escaped(payload.rest),
                    });
                }
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) {
                stream.frames.push((start..from.at, stream.body.len()));
                stream.is_ended |= flags & END_STREAM != 0;
            }
        }
    }
}
