//! The simulated client and operator. It sends the commands of every version before, during and after the upgrade, and
//! compares each reply with that of a store of its own, which gets only the commands that were not refused.

use crate::{TaskResult, cannot, failed};
use seedfast_core::NodeId;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::mix;
use seedfast_kv::{Command, Condition, Error, Expiry, Reply, Store};
use seedfast_server::client::{Client, Failed, FailureReason};
use std::io::Write;
use std::net::{TcpStream, ToSocketAddrs};
use std::thread::sleep;
use std::time::Duration;
use std::{env, process};

const KEYS: [&[u8]; 4] = [b"a", b"b", b"c", b"d"];
/// Longer than any run, so that no outcome stays unknown.
const PATIENCE: Duration = Duration::from_secs(3_600);
const PAUSE: Duration = Duration::from_millis(150);

fn encoded(command: Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

struct UpgradeClient {
    client: Client,
    expected: Store,
    choices: u64,
    /// The newest version of groups that the new build supports.
    newest: u8,
    is_upgraded: bool,
}

pub(super) fn run(newest: u8) -> TaskResult {
    let Some(choices) = env::var("CHOICES").ok().and_then(|number| number.parse().ok()) else {
        return cannot("--client is for the simulated cluster: leave it out");
    };
    let client = Client::new((0..3).map(|node| (NodeId(node), format!("kv-{node}:6479"))).collect());
    let mut client = UpgradeClient { client, expected: Store::new(), choices, newest, is_upgraded: false };
    (0..40).try_for_each(|_| client.step())?;
    client.upgrade();
    (0..15).try_for_each(|_| client.step())
}

impl UpgradeClient {
    fn below(&mut self, count: u64) -> u64 {
        self.choices += 1;
        mix(self.choices) % count
    }

    fn draw(&mut self) -> Vec<u8> {
        let key = KEYS[self.below(4) as usize];
        let increment = encoded(Command::IncrementBy { key, by: 1 });
        let transaction = |first: Command<'_>| {
            let (parts, watched): ([&[u8]; 2], &[&[u8]]) = ([&encoded(first), &increment], &[]);
            encoded(Command::Transaction { watched: watched.into(), commands: parts.as_slice().into() })
        };
        // No step of a clock lets such a key expire.
        let (condition, expiry) = (Condition::Always, Expiry::After(1 << 42));
        let other = Condition::IfNotEqual(b"2");
        match self.below(18) {
            0 => encoded(Command::Flush),
            1 => transaction(Command::Flush),
            2 => transaction(Command::Count),
            3 => encoded(Command::Take { key }),
            4 => encoded(Command::Set { key, value: b"100", condition, return_old: false, expiry }),
            5 => vec![u8::MAX],
            6 => encoded(Command::DeleteIf { key, condition: other }),
            7 => transaction(Command::DeleteIf { key, condition: Condition::IfEqual(b"1") }),
            8 => encoded(Command::Set { key, value: b"200", condition: other, return_old: true, expiry }),
            9 => transaction(Command::Digest { key }),
            _ => increment,
        }
    }

    /// Sends one command, and reads all keys.
    fn step(&mut self) -> TaskResult {
        let command = self.draw();
        let result = self.client.command(&command, PATIENCE);
        let is_refused = match &result {
            Ok(reply) => matches!(Reply::decode(reply), Ok(Reply::Error(Error::Malformed))),
            // An earlier attempt that is in doubt had the same version, and the next command makes a late copy stale.
            Err(Failed::Refused(why) | Failed::Unknown(why)) => *why == FailureReason::Unsupported,
        };
        let is_known_to_all = matches!(Command::decode(&command), Ok(Command::IncrementBy { .. }));
        let is_supported = self.is_upgraded && self.expected.version_of(&command) <= self.newest;
        if is_refused && !is_known_to_all && !is_supported {
            println!("refused: {:?}", Command::decode(&command));
        } else {
            self.compare(&command, result)?;
        }
        // As a command, the read also acknowledges the one before it.
        let read = encoded(Command::MultiGet { keys: KEYS.as_slice().into() });
        let result = self.client.command(&read, PATIENCE);
        self.compare(&read, result)?;
        if self.below(16) == 0 {
            self.request_snapshot();
        }
        sleep(PAUSE);
        Ok(())
    }

    fn compare(&mut self, command: &[u8], found: Result<Vec<u8>, Failed>) -> TaskResult {
        let mut expected = Vec::new();
        match Command::decode(command) {
            Ok(command) => self.expected.execute(&command, &mut expected),
            Err(_) => self.expected.refusal(&mut expected),
        }
        if found.as_ref() == Ok(&expected) {
            return Ok(());
        }
        failed(format!("wrong reply to {:?}: {found:?} instead of {expected:?}", Command::decode(command)))
    }

    /// Lets one replica take a snapshot if it can be reached, so that the new builds replay different parts of the log.
    fn request_snapshot(&mut self) -> Option<()> {
        let address = format!("kv-{}:6379", self.below(3)).to_socket_addrs().ok()?.next()?;
        let mut stream = TcpStream::connect_timeout(&address, PAUSE).ok()?;
        stream.write_all(b"SEEDFAST SNAPSHOT\r\n").ok()?;
        sleep(PAUSE);
        Some(())
    }

    /// Repeats the operator's `upgrade` until the cluster has the newest version.
    fn upgrade(&mut self) {
        let done = format!("the version is {}", self.newest);
        while !self.is_upgraded {
            sleep(Duration::from_secs(1));
            let server = format!("kv-{}:6379", self.below(3));
            let ran =
                process::Command::new("/opt/builds/new").args(["upgrade", "--server", &server]).output();
            self.is_upgraded = ran.is_ok_and(|ran| String::from_utf8_lossy(&ran.stdout).contains(&done));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TaskError;

    #[test]
    fn a_wrong_reply_is_reported_in_the_words_that_the_judge_forbids() {
        // Comparing replies opens no connection, so the client needs no real address.
        let client = Client::new(vec![(NodeId(0), String::new())]);
        let mut client =
            UpgradeClient { client, expected: Store::new(), choices: 0, newest: 1, is_upgraded: false };
        let increment = Command::IncrementBy { key: b"a", by: 1 };
        let mut first = Vec::new();
        Store::new().execute(&increment, &mut first);
        let increment = encoded(increment);
        assert!(client.compare(&increment, Ok(first.clone())).is_ok());

        let Err(TaskError::Failed(message)) = client.compare(&increment, Ok(first)) else {
            panic!("a lost increment was accepted");
        };
        let cluster: toml::Table = include_str!("cluster.toml").parse().unwrap();
        let forbidden = cluster["judges"]["commands keep their meaning"]["never"].as_str().unwrap();
        assert!(message.contains(forbidden), "{message}");
    }
}
