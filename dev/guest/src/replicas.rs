//! Three replicas in a guest. Replica `n` has the directory `/mnt/n/replica` and the log `/tmp/log-n`.

use crate::machine::{Guest, PATIENCE};
use crate::{GuestResult, GuestStop, require};
use seedfast_server::launcher::{LoopbackReplica, ReplicaInfo};
use seedfast_torture::RespConnection;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

pub(crate) const REPLICAS: [usize; 3] = [1, 2, 3];
/// Maximum time for one request.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(10);

/// Describes a replica to the launcher. It has no native clients and no metrics.
fn described(replica: usize) -> LoopbackReplica {
    let ports = [7100 + replica as u16, 7000 + replica as u16, 0, 0];
    LoopbackReplica::new(replica as u8, &ports, format!("/mnt/{replica}/replica").as_ref())
}

/// Returns the value of `--cluster` on the address `host`.
pub(crate) fn list(host: &str) -> String {
    REPLICAS.map(|replica| described(replica).entry()).join(",").replace("127.0.0.1", host)
}

/// Returns a command of the launcher as a line of the guest's shell. None of its words needs quotes.
fn line(command: &Command) -> String {
    let words = [command.get_program()].into_iter().chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

impl Guest {
    /// Asks a replica for its `INFO`. There are no fields if it does not respond.
    pub(crate) fn info(&self, replica: usize) -> ReplicaInfo {
        let deadline = Instant::now() + ATTEMPT;
        let connection = RespConnection::open(self.ports[replica - 1], deadline).ok();
        connection.and_then(|mut to| ReplicaInfo::ask(&mut to, "all", deadline)).unwrap_or_default()
    }

    pub(crate) fn format(&mut self, replica: usize, host: &str, options: &str) -> GuestResult {
        let mut format = described(replica).format_command(Command::new("kv"), &list(host), "16MiB");
        self.run(&line(format.arg(options))).map(drop)
    }

    pub(crate) fn serve(&mut self, replica: usize, options: &str) -> GuestResult {
        let mut serve = described(replica).serve_command(Command::new("kv"), "");
        let serve = line(serve.args(["--insecure", "--listen", &format!("0.0.0.0:700{replica}"), options]));
        self.run(&format!("{serve} >>/tmp/log-{replica} 2>&1 & pid{replica}=$!")).map(drop)
    }

    pub(crate) fn kill(&mut self, replica: usize) -> GuestResult {
        self.shell(&format!("kill -9 $pid{replica}; wait $pid{replica}; unset pid{replica}")).map(drop)
    }

    /// Repeats `attempt` until it returns a value. It is a violation if that takes too long or a replica ends meanwhile.
    pub(crate) fn eventually<T>(
        &mut self,
        what: &str,
        mut attempt: impl FnMut(&mut Guest) -> GuestResult<Option<T>>,
    ) -> GuestResult<T> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(value) = attempt(self)? {
                return Ok(value);
            }
            thread::sleep(Duration::from_millis(200));
            let has_ended = self.shell("kill -0 $$ $pid1 $pid2 $pid3 2>/dev/null")?.0 != 0;
            if has_ended || Instant::now() > deadline {
                let why = if has_ended { "a replica has ended" } else { "the time is over" };
                let logs = self.run("tail -n 3 /tmp/log-*")?;
                return Err(GuestStop::Violation(format!("{why} while waiting until {what}:\n{logs}")));
            }
        }
    }

    /// Waits until all replicas have applied the same slots, and compares their states.
    pub(crate) fn check_equal(&mut self) -> GuestResult<[ReplicaInfo; 3]> {
        let same =
            |infos: &[ReplicaInfo; 3], name| infos.iter().all(|info| info.text(name) == infos[0].text(name));
        let infos = self.eventually("all replicas have applied the same slots", |guest| {
            let infos = REPLICAS.map(|replica| guest.info(replica));
            Ok(Some(infos)
                .filter(|infos| same(infos, "paxos_applied") && infos[0].number("paxos_applied") > 0))
        })?;
        let digest = "paxos_state_digest";
        require(same(&infos, digest) && infos[0].text(digest).is_some(), || {
            format!(
                "replicas that applied the same slots differ: {:?}",
                infos.each_ref().map(|info| info.text(digest))
            )
        })?;
        Ok(infos)
    }
}
