//! Readers that hash, decompress and show progress.

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use sha2::{Digest, Sha256};
use std::fmt;
use std::io::{self, BufRead, BufReader, Error, IsTerminal, Read, Write};

/// A SHA-256 in hexadecimal, which is safe as the name of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ContentDigest(String);

impl ContentDigest {
    pub(super) fn parse(text: &str) -> io::Result<Self> {
        let is_hex =
            |hex: &&str| hex.len() == 64 && hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let hex = text.strip_prefix("sha256:").filter(is_hex);
        let hex = hex.ok_or_else(|| {
            Error::other(format!("`{text:.80}` is not `sha256:` with 64 hexadecimal digits"))
        })?;
        Ok(ContentDigest(hex.to_owned()))
    }

    pub(super) fn of(bytes: &[u8]) -> Self {
        Self::from_hash(&Sha256::digest(bytes))
    }

    fn from_hash(hash: &[u8]) -> Self {
        ContentDigest(hash.iter().map(|byte| format!("{byte:02x}")).collect())
    }

    pub(super) fn hex(&self) -> &str {
        &self.0
    }

    /// Checks that this digest of a member is the stated one.
    pub(super) fn verify(&self, stated: &Self, member: &str) -> io::Result<()> {
        if self == stated {
            return Ok(());
        }
        Err(super::damaged(format_args!("{member} has the digest {self:.19} instead of {stated:.19}")))
    }
}

impl fmt::Display for ContentDigest {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.pad(&format!("sha256:{}", self.0))
    }
}

pub(super) struct HashingReader<'a> {
    from: &'a mut dyn Read,
    hasher: Sha256,
}

impl<'a> HashingReader<'a> {
    pub(super) fn new(from: &'a mut dyn Read) -> Self {
        HashingReader { from, hasher: Sha256::new() }
    }

    /// Reads the rest, and returns the digest of all.
    pub(super) fn finish(mut self) -> io::Result<ContentDigest> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(ContentDigest::from_hash(&self.hasher.finalize()))
    }
}

impl Read for HashingReader<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let length = self.from.read(to)?;
        self.hasher.update(&to[..length]);
        Ok(length)
    }
}

/// Prints a line of progress. A closed standard error is no reason to stop.
pub(super) fn announce(step: fmt::Arguments<'_>) {
    let _ = writeln!(io::stderr(), "{step}");
}

/// Shows on a terminal how much of a file was read.
pub(super) struct ProgressReader {
    from: io::Take<std::fs::File>,
    length: u64,
    /// The percentage on the terminal, if there is one.
    shown: Option<u64>,
}

impl ProgressReader {
    pub(super) fn new(from: io::Take<std::fs::File>, step: &str) -> Self {
        let length = from.limit().max(1);
        announce(format_args!("{step} ({} MB)", length.div_ceil(1_000_000)));
        ProgressReader { from, length, shown: io::stderr().is_terminal().then_some(0) }
    }
}

impl Read for ProgressReader {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let percent = (self.length - self.from.limit()) * 100 / self.length;
        if self.shown.is_some_and(|shown| shown != percent) {
            self.shown = Some(percent);
            let _ = write!(io::stderr(), "{percent:3} %\r");
        }
        self.from.read(to)
    }
}

impl Drop for ProgressReader {
    fn drop(&mut self) {
        if self.shown.is_some() {
            let _ = write!(io::stderr(), "     \r");
        }
    }
}

pub(super) enum StreamFormat {
    Plain,
    Gzip,
    Zstd,
}

impl StreamFormat {
    /// Recognises the format by its first bytes, because `docker save` states no media types.
    pub(super) fn of(start: &[u8]) -> io::Result<Self> {
        match start {
            [0x1f, 0x8b, ..] => Ok(Self::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Ok(Self::Zstd),
            [0xfd, b'7', b'z', b'X', b'Z', ..] | [b'B', b'Z', b'h', _, b'1', b'A', ..] => {
                Err(Error::other("the compression is xz or bzip2; use gzip, zstd or none"))
            }
            _ => Ok(Self::Plain),
        }
    }
}

pub(super) fn decompressed<'a>(from: &'a mut dyn Read) -> io::Result<Box<dyn Read + 'a>> {
    let mut from = BufReader::with_capacity(1 << 16, from);
    Ok(match StreamFormat::of(from.fill_buf()?)? {
        StreamFormat::Plain => Box::new(from),
        StreamFormat::Gzip => Box::new(MultiGzDecoder::new(from)),
        StreamFormat::Zstd => Box::new(ZstdFrames { from, decoder: FrameDecoder::new() }),
    })
}

/// Decodes any number of frames. Podman's `zstd:chunked` writes one for each file, and an index in skippable ones.
struct ZstdFrames<'a> {
    from: BufReader<&'a mut dyn Read>,
    decoder: FrameDecoder,
}

impl Read for ZstdFrames<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 {
            if !self.decoder.is_finished() {
                self.decoder
                    .decode_blocks(&mut self.from, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(Error::other)?;
                continue;
            }
            if self.from.fill_buf()?.is_empty() {
                return Ok(0);
            }
            match self.decoder.reset(&mut self.from) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut (&mut self.from).take(length.into()), &mut io::sink())?;
                }
                result => result.map_err(Error::other)?,
            }
        }
        self.decoder.read(to)
    }
}
