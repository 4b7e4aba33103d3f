//! The parts of a recording that its tools handle separately: the header, and the state of the recorder.

use super::{MAGIC, Recorder, RecordingHeader, RecordingReader, RecordingSource, Sink, Unreadable};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::convert::Infallible;
use seedfast_runtime::recording::ProtocolHeader;

/// Whether the turn that was just read was still running when its block was written.
pub fn was_running<S: RecordingSource>(reader: &RecordingReader<S>) -> bool {
    reader.turns.was_running()
}

/// Passes the turns so far to the sink, and marks the last one if it is still running.
pub fn rescue<S: Sink>(recorder: &mut Recorder<S>) {
    recorder.0.rescue();
}

/// Returns the content of a recording's first block.
pub fn encode_header(header: &RecordingHeader) -> Vec<u8> {
    let mut bytes = Vec::new();
    header.encode(&mut bytes);
    bytes
}

/// Decodes the content of a recording's first block.
///
/// # Errors
/// Why it is not the header of a replica, and what can replay it.
pub fn decode_header(content: &[u8]) -> Result<RecordingHeader, String> {
    if let Some(ProtocolHeader { protocol, .. }) = ProtocolHeader::decode(content)? {
        return Err(format!("it is a recording of the protocol `{protocol}`: replay it with that program"));
    }
    RecordingHeader::decode(content).map_err(|_| Unreadable::<Infallible>::Version(MAGIC[7]).to_string())
}
