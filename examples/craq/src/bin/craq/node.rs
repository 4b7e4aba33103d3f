//! Connects the process of one node to a real disk, to its peers and to its clients.

use crate::CraqResult;
use crate::deployment::CraqDeployment;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::drive::{self, DriveEnd, Ports, Stop};
use seedfast_core::runtime::{Runtime, accept};
use seedfast_core::{Duration, Geometry, GroupId, NodeId};
use seedfast_kv::native::{self, Connections};
use seedfast_runtime_real::{Options, device};
use std::fs::File;
use std::os::unix::fs::FileExt;

/// Maximum number of requests without a response on one connection.
const MAX_IN_FLIGHT: usize = 64;

pub(crate) fn format(deployment: &CraqDeployment, node: NodeId, capacity: u64) -> CraqResult {
    let path = deployment.disk(node)?;
    if path.exists() {
        return Err(format!("{} exists already: run `craq serve {}`", path.display(), node.0).into());
    }
    // A journal of whole pages works on disks with either size of sector.
    let geometry = Geometry { alignment: 4096, atomic: 4096, ..Geometry::disk(capacity) };
    let contents = deployment.config().format(deployment.cluster(), node, &geometry)?;
    device::create(&path, capacity)?;
    let file = File::options().write(true).open(&path)?;
    for (offset, bytes) in contents {
        file.write_all_at(&bytes, offset)?;
    }
    Ok(file.sync_all()?)
}

pub(crate) fn serve(deployment: CraqDeployment, node: NodeId) -> CraqResult {
    let path = deployment.disk(node)?;
    if !path.exists() {
        return Err(format!("{} does not exist: run `craq format {}`", path.display(), node.0).into());
    }
    seedfast_runtime_real::run(Options::new(), async move |runtime| {
        let devices = vec![runtime.device(&path.to_string_lossy()).await?];
        let endpoint = runtime.endpoint(deployment.membership(node)).await?;
        let clients = Clients::new(MAX_IN_FLIGHT);
        if let Some(address) = deployment.client_address(node) {
            runtime.spawn(accept_clients(runtime.clone(), runtime.listen(address).await?, clients.clone()));
        }

        let mut process = deployment.config().process(node);
        let start = drive::start(&runtime, deployment.cluster(), node, &endpoint, &devices);
        let mut ports = Ports { endpoint, devices, clients, stop: Stop::default() };
        match drive::drive(&runtime, &mut process, start, &mut ports, &mut ()).await {
            DriveEnd::Halted(why) => Err(why.into()),
            DriveEnd::Stopped => Ok(()),
        }
    })?
}

async fn accept_clients<R: Runtime>(runtime: R, mut listener: R::Listener, clients: Clients) {
    loop {
        let Ok(stream) = accept(&mut listener).await else {
            // The process may be out of descriptors until a client disconnects.
            runtime.sleep(runtime.now().monotonic + Duration::from_millis(100)).await;
            continue;
        };
        let connection = clients.connect();
        runtime.spawn(native::serve(runtime.clone(), stream, connection, GroupId(0), Connections::default()));
    }
}
