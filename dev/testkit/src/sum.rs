//! The smallest state machine that shows a lost or repeated command.

use seedfast_core::WallTime;
use seedfast_core::codec::{Malformed, Reader};
use seedfast_core::machine::{Chunk, ChunkedMachine};

/// Adds up the first eight bytes of every command.
#[derive(Default)]
pub struct Sum {
    /// The sum so far.
    pub sum: u64,
    /// Number of commands so far.
    pub count: u64,
    frozen: Vec<u8>,
    coming: Vec<u8>,
}

impl ChunkedMachine for Sum {
    fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.sum = self.sum.wrapping_add(u64::from_le_bytes(command[..8].try_into().expect("eight bytes")));
        self.count += 1;
        reply.extend_from_slice(&self.count.to_le_bytes());
    }
    /// Returns the sum, and zeros up to the length of the query or, if it is larger, the number in its first eight
    /// bytes.
    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        let length = query.first_chunk::<8>().map_or(8, |number| u64::from_le_bytes(*number) as usize);
        reply.extend_from_slice(&self.sum.to_le_bytes());
        reply.resize(length.max(query.len()).max(8), 0);
    }
    fn digest(&self) -> u64 {
        self.sum
    }
    fn freeze(&mut self) {
        self.frozen = [self.sum.to_le_bytes(), self.count.to_le_bytes()].concat();
    }
    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        bytes.extend(self.frozen.drain(..most.min(self.frozen.len())));
        if self.frozen.is_empty() { Chunk::Last } else { Chunk::More }
    }
    fn thaw(&mut self) {
        self.frozen.clear();
    }
    fn restore_begin(&mut self) {
        self.coming.clear();
    }
    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.coming.extend_from_slice(bytes);
        Ok(())
    }
    fn restore_check(&self) -> Result<(), Malformed> {
        if self.coming.len() == 16 { Ok(()) } else { Err(Malformed) }
    }
    fn restore_end(&mut self) -> Result<(), Malformed> {
        let coming = std::mem::take(&mut self.coming);
        let mut fields = Reader::new(&coming);
        let (sum, count) = (fields.u64()?, fields.u64()?);
        fields.end()?;
        *self = Sum { sum, count, ..Sum::default() };
        Ok(())
    }
}
