//! Compares the three ways to serve a read under the same load: `kv.get_per_s.WAY.N` with N reads in flight on one
//! connection, and `kv.get_per_s.WAY.N.frames`, the frames that the serving replica sends for a thousand of them.

use super::clusters::Kv;
use super::figures::Figures;
use crate::{TaskError, TaskResult};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// What the names of these figures begin with.
pub(super) const FIGURES: &str = "kv.get_per_s.";
/// Duration of each measurement.
const TIME: Duration = Duration::from_secs(2);

/// Measures each way once. The cluster is stopped before and after.
pub(super) fn measure(kv: &mut Kv, figures: &mut Figures) -> TaskResult {
    let leases = &["--clock-drift", "10000"][..];
    for (way, options) in [("read_index", &[][..]), ("lease", leases), ("follower", leases)] {
        kv.start(options)?;
        let at = if way == "follower" { kv.follower()? } else { kv.leader()? };
        let frames_sent = || kv.counter(&at, "peers_frames_sent").unwrap_or(f64::NAN);
        for depth in [1, 64] {
            let before = frames_sent();
            let count = read(&at, depth).map_err(|why| TaskError::Failed(format!("reads at {at}: {why}")))?;
            figures.add(&format!("{FIGURES}{way}.{depth}"), count / TIME.as_secs_f64());
            figures
                .add(&format!("{FIGURES}{way}.{depth}.frames"), 1_000.0 * (frames_sent() - before) / count);
        }
        kv.stop();
    }
    Ok(())
}

/// Returns the number of reads that were served in [`TIME`]. `redis-benchmark` cannot send `READONLY`.
fn read(at: &str, depth: usize) -> io::Result<f64> {
    let mut stream = TcpStream::connect(at)?;
    stream.set_nodelay(true)?;
    stream.write_all(b"READONLY\r\n")?;
    stream.read_exact(&mut [0; b"+OK\r\n".len()])?;
    let (requests, expected) =
        (b"*2\r\n$3\r\nGET\r\n$6\r\nabsent\r\n".repeat(depth), b"$-1\r\n".repeat(depth));
    let (mut replies, mut count, began) = (expected.clone(), 0, Instant::now());
    while began.elapsed() < TIME {
        stream.write_all(&requests)?;
        stream.read_exact(&mut replies)?;
        if replies != expected {
            return Err(io::Error::other("a read was not served"));
        }
        count += depth;
    }
    Ok(count as f64)
}
