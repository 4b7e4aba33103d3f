//! Child processes and free ports of loopback.

mod process;

pub use process::{ChildProcess, run_to_success, signal};

use std::io;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// Maximum time to wait for an event, which normally occurs much earlier.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// The usual pause between two attempts of [`poll`].
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Ten thousand ports of loopback. They are below the range from which the kernel chooses ports for outgoing
/// connections, because one of those could take the port of a replica while it is down.
#[derive(Clone, Copy, Debug)]
pub struct PortPool {
    lowest: u16,
    /// Number of consecutive ports that are reserved together.
    width: u16,
}

impl PortPool {
    /// The ports of the server's tests, which no tool uses.
    pub const TESTS: PortPool = PortPool { lowest: 22_000, width: 1 }.with_groups();
    /// The ports of the torture and of the tasks.
    pub const TOOLS: PortPool = PortPool { lowest: 11_000, width: 1 };

    /// Leaves the three ports after each one for the native clients of further groups.
    pub const fn with_groups(self) -> PortPool {
        PortPool { width: 4, ..self }
    }

    /// Binds the next free port. Each process begins at another place, and returns to a port only after all others.
    pub fn listener(self) -> io::Result<TcpListener> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let (places, bind) = (10_000 / self.width, |port| TcpListener::bind(loopback(port)).ok());
        let attempt = |_| {
            let number =
                std::process::id().wrapping_mul(97).wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
            let first = self.lowest + (number % u32::from(places)) as u16 * self.width;
            bind(first).filter(|_| (first + 1..first + self.width).all(|port| bind(port).is_some()))
        };
        (0..places)
            .find_map(attempt)
            .ok_or_else(|| io::Error::other("no port of the loopback interface is free"))
    }

    /// Returns `count` ports that were free a moment ago.
    pub fn free_ports(self, count: usize) -> io::Result<Vec<u16>> {
        (0..count).map(|_| Ok(self.listener()?.local_addr()?.port())).collect()
    }
}

/// Returns the address of a port of loopback.
pub fn loopback(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Repeats `attempt` until it returns a value; `None` if that takes longer than `timeout`.
pub fn poll<T>(timeout: Duration, interval: Duration, mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt() {
            None if Instant::now() < deadline => std::thread::sleep(interval),
            outcome => return outcome,
        }
    }
}
