//! Three replicas in a guest. Replica `n` has the directory `/mnt/n/replica` and the log `/tmp/log-n`.

use crate::machine::{Guest, PATIENCE};
use crate::{GuestResult, GuestStop, require};
use seedfast_kv::resp::answer::RespValue;
use seedfast_torture::RespConnection;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

pub(crate) const REPLICAS: [usize; 3] = [1, 2, 3];
/// Maximum time for one request.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(10);

/// The fields of a replica's `INFO`.
#[derive(Default)]
pub(crate) struct ReplicaInfo(BTreeMap<String, String>);

impl ReplicaInfo {
    /// Asks a replica. There are no fields if it does not respond.
    pub(crate) fn of(guest: &Guest, replica: usize) -> Self {
        let deadline = Instant::now() + ATTEMPT;
        let connection = RespConnection::open(guest.ports[replica - 1], deadline);
        let Ok(RespValue::Bytes(text)) = connection.and_then(|mut one| one.words(&[b"INFO"], deadline))
        else {
            return ReplicaInfo::default();
        };
        let field = |line: &str| line.split_once(':').map(|(name, value)| (name.into(), value.into()));
        ReplicaInfo(String::from_utf8_lossy(&text).lines().filter_map(field).collect())
    }

    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(crate) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }
}

/// Returns the options that name a replica and its cluster on the address `host`.
pub(crate) fn member(replica: usize, host: &str) -> String {
    format!(
        "--id {replica} --cluster {}",
        REPLICAS.map(|id| format!("{id}={host}:710{id}/700{id}")).join(",")
    )
}

impl Guest {
    pub(crate) fn format(&mut self, replica: usize, host: &str, options: &str) -> GuestResult {
        let member = member(replica, host);
        self.run(&format!("kv format {member} --size 16MiB --data /mnt/{replica}/replica {options}"))
            .map(drop)
    }

    pub(crate) fn serve(&mut self, replica: usize, options: &str) -> GuestResult {
        let serve = format!(
            "kv serve --insecure --data /mnt/{replica}/replica --listen 0.0.0.0:700{replica} {options}"
        );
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
            let infos = REPLICAS.map(|replica| ReplicaInfo::of(guest, replica));
            Ok(Some(infos)
                .filter(|infos| same(infos, "paxos_applied") && infos[0].number("paxos_applied") > 0))
        })?;
        let digest = "paxos_state_digest";
        require(same(&infos, digest) && !infos[0].text(digest).is_empty(), || {
            format!(
                "replicas that applied the same slots differ: {:?}",
                infos.each_ref().map(|info| info.text(digest))
            )
        })?;
        Ok(infos)
    }
}
