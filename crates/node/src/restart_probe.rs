//! Checks in the background what the next start of a node needs of its machine. A running node has its files open and
//! its ports bound, so it would not notice that they are gone.

use crate::cluster::HostPort;
use crate::directory::journal;
use crate::identity;
use std::io::ErrorKind;
use std::net::{ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct RestartProbe {
    obstacle: Arc<Mutex<Option<String>>>,
    /// Dropping it ends the thread.
    _running: Sender<()>,
}

impl RestartProbe {
    /// Starts a thread, because a disk or a resolver may block. At the system's limit of threads, nothing is checked.
    pub(crate) fn start(data: &Path, addresses: Vec<HostPort>) -> Self {
        // The application of an embedded node may change its working directory.
        let data: PathBuf = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
        let obstacle = Arc::new(Mutex::new(None));
        let shared = obstacle.clone();
        let (running, stopped) = channel();
        let _ = thread::Builder::new().name("restart probe".into()).spawn(move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let found = missing_file(&data).or_else(|| addresses.iter().find_map(unusable_address));
                *shared.lock().expect("no holder panics") = found;
            }
        });
        RestartProbe { obstacle, _running: running }
    }

    /// Returns why a restart would have failed at the last check.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.obstacle.lock().expect("no holder panics").clone()
    }
}

fn missing_file(data: &Path) -> Option<String> {
    [data.join(identity::FILE), journal(data)].iter().find_map(|file| {
        let why = file.metadata().err()?;
        Some(format!(
            "{} is not accessible ({why}): put it back, or replace this node while it runs",
            file.display()
        ))
    })
}

fn unusable_address(address: &HostPort) -> Option<String> {
    let host = address.host.as_str();
    let resolved: Vec<_> = match (host, 0).to_socket_addrs() {
        Ok(resolved) => resolved.collect(),
        Err(why) => {
            return Some(format!("its host {host} does not resolve ({why}): correct DNS or /etc/hosts"));
        }
    };
    // Any free port shows whether the machine still has the address. Other errors, such as a lack of files, may pass.
    let why = UdpSocket::bind(&resolved[..]).err()?;
    (why.kind() == ErrorKind::AddrNotAvailable)
        .then(|| format!("{host} is no address of this machine any more: correct the name, or move the node"))
}
