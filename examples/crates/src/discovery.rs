//! Discovery by multicast DNS with mdns-sd, which also lists the interfaces.

use crate::Result;
use mdns_sd::{ServiceDaemon, ServiceEvent, ServiceInfo};
use seedfast_host::prelude::*;
use std::collections::BTreeSet;
use std::net::ToSocketAddrs;

const SERVICE: &str = "_printer._tcp.local.";
const PRINTERS: u8 = 2;

fn printer() -> Result {
    let (daemon, name) = (ServiceDaemon::new()?, std::env::var("HOSTNAME")?);
    daemon.register(
        ServiceInfo::new(SERVICE, &name, &format!("{name}.local."), (), 631, None)?.enable_addr_auto(),
    )?;
    loop {
        std::thread::park();
    }
}

fn browser() -> Result {
    let mut missing: BTreeSet<_> = "printer:631".to_socket_addrs()?.map(|address| address.ip()).collect();
    let daemon = ServiceDaemon::new()?;
    let events = daemon.browse(SERVICE)?;
    while !missing.is_empty() {
        if let ServiceEvent::ServiceResolved(service) = events.recv()? {
            missing.retain(|address| !service.get_addresses().contains(address));
        }
    }
    Ok(())
}

pub(crate) fn cluster() -> Cluster {
    Cluster::new()
        .programs("printer", PRINTERS, printer)
        .clients("browser", 1, browser)
        .faults_for(Duration::from_secs(2))
        // Its timers use the wall clock, so each step back, of up to 100 s, delays them by as much.
        .settle(Duration::from_secs(1_200))
}
