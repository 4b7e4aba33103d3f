//! viewstamped-replication, which has no disk. It uses `thread_rng`, random UUIDs and `HashMap`, which follow the seed.

use adapters::{MapRequest, MapResponse, ReplicatedMap, registers, to_bytes};
use seedfast::{decode, prelude::*};
use viewstamped_replication::buffer::{BufferedMailbox, ProtocolPayload as Payload};
use viewstamped_replication::{Client, ClientIdentifier, Replica};

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct MapService(ReplicatedMap);

impl viewstamped_replication::Protocol for MapService {
    type Request = MapRequest;
    type Prediction = ();
    type Reply = MapResponse;
    type Checkpoint = Self;
}

impl viewstamped_replication::Service for MapService {
    fn predict(&self, _: &MapRequest) {}

    fn checkpoint(&self) -> Self {
        self.clone()
    }

    fn invoke(&mut self, request: &MapRequest, _: &()) -> MapResponse {
        self.0.apply(*request)
    }
}

// The library's enum lacks serde, and the types of its variants have it but cannot be named.
macro_rules! messages {
    ($($kind:ident $handler:ident),*) => {
        #[derive(Debug, serde::Serialize, serde::Deserialize)]
        enum Packed { $($kind(Vec<u8>)),* }

        fn pack(payload: Payload<MapService>) -> Packed {
            match payload { $(Payload::$kind(body) => Packed::$kind(to_bytes(&body))),* }
        }

        fn unpack(message: &Packed) -> Payload<MapService> {
            match message { $(Packed::$kind(body) => Payload::$kind(decode(body).expect("it was packed"))),* }
        }

        fn handle(node: &mut Viewstamped, payload: Payload<MapService>) {
            match payload { $(Payload::$kind(body) => node.replica.$handler(body, &mut node.mailbox)),* }
        }
    };
}
messages!(Prepare handle_prepare, PrepareOk handle_prepare_ok, Commit handle_commit, GetState handle_get_state,
    NewState handle_new_state, StartViewChange handle_start_view_change, DoViewChange handle_do_view_change,
    StartView handle_start_view, Recovery handle_recovery, RecoveryResponse handle_recovery_response);

struct Viewstamped {
    replica: Replica<MapService>,
    mailbox: BufferedMailbox<MapService>,
    waiting: Vec<(ClientIdentifier, ReplyTo)>,
}

impl Viewstamped {
    fn flush(&mut self, restarts_timer: bool, cx: &mut Context<Self>) {
        // The rest of the mailbox has messages that the library asks to get again. They count as lost.
        let mut mailbox = std::mem::take(&mut self.mailbox);
        mailbox.drain_broadcast().for_each(|payload| cx.broadcast(&pack(payload)));
        mailbox.drain_send().for_each(|mail| cx.send(NodeId(mail.destination as u8), &pack(mail.payload)));
        for mail in mailbox.drain_replies() {
            let waiting = self.waiting.extract_if(.., |(client, _)| *client == mail.destination);
            waiting.for_each(|(_, reply)| cx.respond(reply, &mail.payload.payload));
        }
        if restarts_timer {
            cx.set_timer(TimerId(0), Duration::from_millis(if self.replica.is_primary() { 30 } else { 150 }));
        }
    }
}

impl TypedProcess for Viewstamped {
    type Message = Packed;

    fn start(&mut self, start: &Start, cx: &mut Context<Self>) {
        if start.incarnation.0 > 1 {
            let (group, empty) = (self.replica.configuration(), self.replica.checkpoint());
            self.replica = Replica::recovering(group, cx.node.0.into(), empty, &mut self.mailbox);
        }
        self.flush(true, cx);
    }

    fn receive(&mut self, _: NodeId, message: Packed, cx: &mut Context<Self>) {
        // Only progress, or a heartbeat that finds this replica up to date, postpones a view change.
        let before = (self.replica.view(), self.replica.checkpoint().committed);
        let is_current = matches!(unpack(&message), Payload::Commit(at) if (at.view, at.committed) == before);
        handle(self, unpack(&message));
        self.flush(is_current || before != (self.replica.view(), self.replica.checkpoint().committed), cx);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<Self>) {
        self.replica.idle(&mut self.mailbox);
        self.flush(true, cx);
    }

    fn describe_message(message: &Packed) -> Option<String> {
        Some(format!("{:?}", unpack(message)))
    }
}

impl TypedService for Viewstamped {
    type Request = MapRequest;
    type Response = MapResponse;

    fn request(&mut self, request: MapRequest, reply: ReplyTo, cx: &mut Context<Self>) {
        if self.replica.is_backup() {
            return cx.respond(reply, &MapResponse::NotLeader);
        }
        let request = Client::new(self.replica.configuration()).new_request(request);
        self.waiting.push((request.client, reply));
        self.replica.handle_request(request, &mut self.mailbox);
        self.flush(false, cx);
    }

    fn disposition(response: &MapResponse) -> Disposition {
        response.disposition()
    }
}

fn main() -> ExitCode {
    let protocol = Protocol::new("viewstamped", 3, |config| {
        let replica = Replica::new(config.nodes.len().into(), config.node.0.into(), MapService::default());
        Viewstamped { replica, mailbox: BufferedMailbox::default(), waiting: Vec::new() }
    });
    // The status is private, but a replica that has committed something has ended its recovery.
    let may_be_recovering = |node: &Viewstamped| node.replica.checkpoint().committed == Default::default();
    protocol.clients(3, registers()).max_down(NodeLimit::AtMost(1), may_be_recovering).main()
}
