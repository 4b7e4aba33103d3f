//! `call`: sends one request, and prints its response.

use super::options::CallArgs;
use super::{members, notation};
use crate::client::{CallError, Client};
use crate::definition::ProtocolDefinition;
use seedfast_boundary::NodeId;
use seedfast_node::cluster::Cluster;
use seedfast_node::exit_error::ExitError;
use seedfast_node::shell::print_line;
use seedfast_typed::TypedService;
use std::io::{self, Write};

pub(crate) fn call<S: TypedService>(
    definition: &ProtocolDefinition,
    options: &CallArgs,
) -> Result<(), ExitError> {
    if !definition.has_servers() {
        return Err(ExitError::usage(format!(
            "`{}` has no clients, so it takes no requests",
            definition.name
        )));
    }
    let request = notation::parse(&options.request).map_err(ExitError::usage)?;
    let mut client = Client::<S>::of(definition.name, servers(definition, options)?, options.cluster.clone())
        .with_timeout(options.timeout)
        .with_credentials(options.tls_ca.as_deref(), options.password_file.as_deref())
        .map_err(|why| ExitError::usage(why.to_string()))?;
    if let Some(name) = &options.name {
        client = client.with_cluster_name(name);
    }
    if let Some(node) = options.id {
        client = client.with_only_node(node);
    }
    let response = client.call(&request).map_err(|error| match error {
        CallError::NotExecuted(_) if options.id.is_some() => {
            ExitError::wrong(format!("{error}; leave out --id to follow redirects and try the other nodes"))
        }
        CallError::NotExecuted(_) if options.cluster.is_none() => {
            ExitError::wrong(format!("{error}; check that `local` or `serve` is running"))
        }
        CallError::NotExecuted(_) => ExitError::wrong(error.to_string()),
        CallError::Forbidden(_) => ExitError::forbidden(format!(
            "{error}; serve the nodes with such a file, and name it here with --password-file"
        )),
        // Only the kinds above rule out an effect.
        _ => ExitError::in_doubt(error.to_string()),
    })?;
    if options.verbose {
        let _ = writeln!(io::stderr(), "node {} responded", client.node().0);
    }
    let debug = format!("{response:?}");
    if options.json {
        // The request was executed, so a value that JSON cannot express is printed too, as a string.
        print_line(
            serde_json::to_string(&response).unwrap_or_else(|_| serde_json::Value::from(debug).to_string()),
        );
    } else {
        print_line(debug);
    }
    Ok(())
}

/// Returns the nodes to which the request may be sent.
fn servers(definition: &ProtocolDefinition, options: &CallArgs) -> Result<Cluster, ExitError> {
    let mut cluster = members::or_default(definition, options.cluster.as_ref(), options.port)?;
    // With an address book, the other nodes may have to supply the address.
    let has_fixed_address =
        |node: &NodeId| !definition.has_address_book() || !definition.group_of(*node).serves_clients;
    if let Some(node) = options.id.filter(has_fixed_address) {
        let unknown = |_| ExitError::usage(format!("there is no node {} in {cluster}: correct --id", node.0));
        cluster.replicas = vec![cluster.replica(node).map_err(unknown)?.clone()];
    }
    let servers = definition.servers(cluster.voters());
    if servers.is_empty() {
        return Err(ExitError::usage(format!("{cluster} serves no clients: name another node")));
    }
    cluster.replicas.retain(|member| servers.contains(member.node));
    Ok(cluster)
}
