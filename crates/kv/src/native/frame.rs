//! The framing of requests and responses on a stream.
//!
//! ```text
//! request: length u32 | session u64 | sequence u64 | request as in `seedfast_core::client`
//! answer:  length u32 | response as in `seedfast_core::client`
//! ```
//! The length is the number of bytes after it. Integers are little-endian.

use crate::{Limits, resp};

#[doc(inline)]
pub use seedfast_runtime::frame::{
    FramedRequest, InvalidFrame, LONGEST_ANSWER, LONGEST_REQUEST, find_request, put_answer, put_request,
    take_answer,
};

const _: () = assert!(LONGEST_REQUEST == resp::Limits::DEFAULT.request);
// A transaction can contain small replies after large ones that reach the store's limit; each of them is less than three
// times as long as its command.
const _: () = assert!(LONGEST_ANSWER == Limits::DEFAULT.reply + 3 * LONGEST_REQUEST);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Blocks, Command, Store};
    use alloc::vec;
    use alloc::vec::Vec;

    #[test]
    fn the_longest_reply_to_a_transaction_is_accepted() {
        let mut store = Store::new();
        // Sixteen replies with this value are just within the limit of the store.
        let value = vec![b'v'; (1 << 20) - 16];
        store.execute(&Command::set(b"a", &value), &mut Vec::new());
        let (mut get, mut count) = (Vec::new(), Vec::new());
        Command::Get { key: b"a" }.encode(&mut get);
        Command::Count.encode(&mut count);
        let counts = LONGEST_REQUEST / (size_of::<u32>() + count.len());
        let commands = [vec![get.as_slice(); 16], vec![count.as_slice(); counts]].concat();
        let (watched, commands) = (Blocks::from(&commands[..0]), Blocks::from(&commands[..]));
        let (mut reply, mut answer) = (Vec::new(), Vec::new());
        store.execute(&Command::Transaction { watched, commands }, &mut reply);
        assert!(reply.len() > Limits::DEFAULT.reply + 2 * LONGEST_REQUEST);
        put_answer(&mut answer, &reply);
        assert!(take_answer(&mut answer).is_ok_and(|answer| answer.is_some()));
    }
}
