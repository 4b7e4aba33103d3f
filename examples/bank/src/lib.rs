//! A bank as a replicated state machine. Its command is `transfer FROM TO AMOUNT`, and its query `balance ACCOUNT`.

pub mod notebook;

use seedfast_core::WallTime;
use seedfast_core::codec::{Malformed, Reader, Write};
use seedfast_core::machine::StateMachine;
use seedfast_core::random::mix;

/// The balances of eight accounts.
pub struct Bank(pub [u64; 8]);

impl Bank {
    /// The initial state.
    pub const OPENING: Bank = Bank([100; 8]);

    fn transfer(&mut self, command: &[u8]) -> Option<&'static str> {
        let [from, to, amount] = arguments("transfer ", command)?;
        let (balance, _) = (self.0.get(from)?, self.0.get(to)?);
        let Some(rest) = balance.checked_sub(amount as u64) else { return Some("insufficient funds") };
        self.0[from] = rest;
        self.0[to] += amount as u64;
        Some("ok")
    }
}

/// Parses the numbers that follow `verb`.
fn arguments<const N: usize>(verb: &str, request: &[u8]) -> Option<[usize; N]> {
    let words = str::from_utf8(request).ok()?.strip_prefix(verb)?.split(' ');
    words.map(|word| word.parse().ok()).collect::<Option<Vec<_>>>()?.try_into().ok()
}

impl StateMachine for Bank {
    fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        reply.extend(self.transfer(command).unwrap_or("invalid").bytes());
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        let balance = arguments("balance ", query).and_then(|[account]| self.0.get(account));
        reply.extend(balance.map_or("invalid".into(), u64::to_string).bytes());
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        self.0.iter().for_each(|balance| bytes.u64(*balance));
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        let (mut fields, mut bank) = (Reader::new(bytes), Bank::OPENING);
        for balance in &mut bank.0 {
            *balance = fields.u64()?;
        }
        fields.end().map(|()| bank)
    }

    fn digest(&self) -> u64 {
        self.0.iter().fold(0, |digest, balance| mix(digest ^ balance))
    }

    fn snapshot_len(&self) -> Option<u64> {
        Some(size_of_val(&self.0) as u64)
    }

    fn growth(&self, _: &[u8]) -> Option<u64> {
        Some(0)
    }
}
