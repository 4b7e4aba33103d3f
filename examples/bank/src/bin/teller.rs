//! A client of the bank: `teller 1=HOST:PORT,2=HOST:PORT,... transfer 0 1 30` prints the reply.

use seedfast_core::NodeId;
use seedfast_server::client::Client;
use std::process::ExitCode;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

fn replica(entry: &str) -> Option<(NodeId, String)> {
    let (id, address) = entry.split_once('=')?;
    Some((NodeId(id.parse().ok()?), address.into()))
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let Some(replicas) = arguments.next().and_then(|list| list.split(',').map(replica).collect()) else {
        eprintln!("usage: teller 1=HOST:PORT,2=HOST:PORT,... (transfer FROM TO AMOUNT | balance ACCOUNT)");
        return ExitCode::from(2);
    };
    let (mut client, request) = (Client::new(replicas), arguments.collect::<Vec<_>>().join(" "));
    let result = match request.starts_with("balance") {
        true => client.query(request.as_bytes(), TIMEOUT),
        false => client.command(request.as_bytes(), TIMEOUT),
    };
    match result {
        Ok(reply) => println!("{}", reply.escape_ascii()),
        Err(why) => {
            eprintln!("teller: {why}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
