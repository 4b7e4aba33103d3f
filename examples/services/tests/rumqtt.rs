//! rumqttd, a published broker for MQTT, with clients on rumqttc. Its sessions are in memory, so it never crashes.

use rumqttc::{AsyncClient, Event, MqttOptions, Packet, QoS};
use seedfast_host::prelude::{seedfast, *};
use std::collections::BTreeSet;

type Fallible = Result<(), Box<dyn std::error::Error + Send + Sync>>;

const MESSAGES: usize = 20;
const CONFIG: &str = r#"
id = 0
router = { max_connections = 100, max_outgoing_packet_count = 200, max_segment_size = 1048576, max_segment_count = 10 }

[v4.1]
name = "v4"
listen = "0.0.0.0:1883"
next_connection_delay_ms = 1
connections = { connection_timeout_ms = 60000, max_payload_size = 20480, max_inflight_count = 100 }
"#;

fn broker() -> Fallible {
    Ok(rumqttd::Broker::new(toml::from_str(CONFIG)?).start()?)
}

/// Publishes to a topic to which its persistent session has subscribed, and ends when all those messages have arrived.
#[tokio::main(flavor = "current_thread")]
async fn device() -> Fallible {
    let name = std::env::var("HOSTNAME")?;
    let mut options = MqttOptions::new(&name, "broker", 1883);
    options.set_clean_session(false).set_keep_alive(Duration::from_secs(5));
    let (client, mut events) = AsyncClient::new(options, 100);
    let (mut is_subscribed, mut received) = (false, BTreeSet::new());
    while received.len() < MESSAGES {
        match events.poll().await {
            Ok(Event::Incoming(Packet::ConnAck(ack))) => {
                println!("connected, session present: {}", ack.session_present);
                if !is_subscribed {
                    client.subscribe(&name, QoS::AtLeastOnce).await?;
                } else if !ack.session_present {
                    println!("the session is lost");
                }
            }
            Ok(Event::Incoming(Packet::SubAck(_))) if !is_subscribed => {
                is_subscribed = true;
                tokio::spawn(publish(client.clone(), name.clone()));
            }
            Ok(Event::Incoming(Packet::Publish(message))) => {
                println!("received {}", message.payload.escape_ascii());
                received.insert(message.payload.to_vec());
            }
            Ok(_) => {}
            Err(error) => {
                println!("disconnected: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    Ok(())
}

async fn publish(client: AsyncClient, topic: String) -> Fallible {
    for number in 0..MESSAGES {
        client.publish(&topic, QoS::AtLeastOnce, false, number.to_string()).await?;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

#[seedfast::test(seeds = 50)]
fn a_persistent_session_gets_every_message() -> impl Scenario {
    Cluster::new()
        .without(FaultFamily::Crashes)
        .without(FaultFamily::PowerLosses)
        .programs("broker", 1, broker)
        .clients("device", 2, device)
        .never("sessions persist", |line| line.contains("the session is lost"))
}
