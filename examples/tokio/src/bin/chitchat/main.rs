//! chitchat, a library for gossip, on a `TokioNode`. `docs/protocols/tokio.md` explains this file.

mod gossip;

use chitchat::transport::{Socket, Transport};
use chitchat::{ChitchatHandle, ChitchatId, ChitchatMessage, Deserializable, Serializable};
use seedfast::prelude::*;
use seedfast::{TokioHandle, TokioNode, TokioProcess};
use std::cell::OnceCell;
use std::error::Error;
use std::net::SocketAddr;

/// chitchat names its peers by addresses. No socket is bound to them.
fn address(node: NodeId) -> SocketAddr {
    ([127, 0, 0, 1], u16::from(node.0)).into()
}

struct GossipSocket(TokioHandle<GossipMember>);

#[async_trait::async_trait]
impl Transport for GossipSocket {
    async fn open(&self, _: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(GossipSocket(self.0.clone())))
    }
}

#[async_trait::async_trait]
impl Socket for GossipSocket {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        self.0.send(NodeId(to.port().try_into()?), message.serialize_to_vec());
        Ok(())
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        let (from, bytes) = self.0.recv().await;
        Ok((address(from), ChitchatMessage::deserialize(&mut &bytes[..])?))
    }
}

#[derive(Default)]
struct GossipMember(OnceCell<ChitchatHandle>);

impl TokioProcess for GossipMember {
    type Message = Vec<u8>;
    type Request = ();
    type Response = ();

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        let id = ChitchatId::new(node.id().to_string(), node.incarnation().0.into(), address(node.id()));
        let seeds = node.members().iter().map(address);
        let socket = GossipSocket(node.clone());
        let handle = gossip::start(id, seeds, &socket, move || node.random()).await?;
        self.0.get_or_init(|| handle);
        Ok(())
    }

    fn message_kind(bytes: &Vec<u8>) -> Option<u8> {
        bytes.get(3).copied()
    }

    fn describe_message(bytes: &Vec<u8>) -> Option<String> {
        Some(format!("{:?}", ChitchatMessage::deserialize(&mut &bytes[..]).ok()?))
    }

    fn describe_state(&self) -> Option<String> {
        Some(gossip::view(&*self.0.get()?.chitchat().try_lock().ok()?))
    }
}

fn main() -> ExitCode {
    let tick = Duration::from_millis(50);
    Protocol::without_clients("chitchat", 4, move |_| TokioNode::new(GossipMember::default()).tick(tick))
        .converges("equal views", |nodes: &[&TokioNode<GossipMember>]| {
            let views: Option<Vec<String>> = nodes.iter().map(|node| node.state().describe_state()).collect();
            views.is_some_and(|views| gossip::agree(&views))
        })
        .main()
}
