//! What an export has to know about the encodings of a protocol, beyond the descriptions of its processes.

use seedfast_boundary::ObservationKind;

/// What a response repeats of its request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestKey {
    /// The session. It only decides between equal sequence numbers, because a response may name a new one.
    pub session: u64,
    /// The sequence number.
    pub sequence: u64,
}

/// The bytes of a stream between a client and a node that are not decoded yet.
#[derive(Clone, Copy, Debug)]
pub struct StreamBytes<'a> {
    /// The port of the node.
    pub port: u16,
    /// Whether the client has sent them.
    pub is_from_client: bool,
    /// The number of values before them.
    pub position: u64,
    /// The bytes.
    pub bytes: &'a [u8],
}

/// The first value in a stream.
#[derive(Clone, Debug)]
pub struct StreamValue {
    /// Its length in bytes, with its framing.
    pub length: usize,
    /// It is `None` for what is neither a request nor a response, such as a greeting.
    pub key: Option<RequestKey>,
    /// Its description, if the processes have none.
    pub description: Option<String>,
}

/// Decodes the requests, the responses and the steps of a protocol.
pub trait ExportDecoder {
    /// Returns the key of the request to which a response belongs.
    fn response_key(&self, response: &[u8]) -> Option<RequestKey>;

    /// Describes an observation that is a step of the algorithm.
    fn describe_step(&self, kind: ObservationKind, bytes: &[u8]) -> Option<String>;

    /// Describes a request, if the processes do not.
    fn describe_request(&self, _request: &[u8]) -> Option<String> {
        None
    }

    /// Describes a response, if the processes do not.
    fn describe_response(&self, _response: &[u8]) -> Option<String> {
        None
    }

    /// Whether the first word of a description is a name from the code. Otherwise it may be a client's data.
    fn is_name(&self, word: &str) -> bool;

    /// Whether all messages of the world are [chunks of streams](crate::stream::StreamChunk).
    fn has_streams(&self) -> bool;

    /// Decodes the first value in a client's stream, if it is complete.
    fn first_value(&self, stream: StreamBytes<'_>) -> Option<StreamValue>;
}
