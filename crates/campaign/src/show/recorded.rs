//! The picture of events that no simulated run has produced: those of the recordings of real nodes.

use super::picture::{Picture, PictureBuilder};
use super::{columns, messages, page, record};
use crate::base::text::clipped;
use crate::run::events::Descriptions;
use seedfast_sim::trace::{Actor, Event, EventKind};
use serde_json::json;

/// Maximum number of characters of a description. Real values may have megabytes.
const WIDTH: usize = 1000;

/// An event in the words of its protocol.
pub struct DescribedEvent<'a> {
    /// The event.
    pub event: Event<'a>,
    /// Describes its message or its write, or why the node is down.
    pub description: Option<String>,
}

/// Returns the page of `events`, in which each send precedes its receive. The texts make up its heading.
pub fn recorded_page(
    protocol: &str,
    recordings: &str,
    about: &str,
    nodes: u8,
    events: &[DescribedEvent<'_>],
) -> String {
    let words = Descriptions::none();
    let mut builder = PictureBuilder::new(&words, nodes);
    let mut picture = Picture { nodes, ..Picture::default() };
    for (DescribedEvent { event, description }, number) in events.iter().zip(0..) {
        builder.add_event(number, event, &mut picture);
        let shown = &mut picture.records[number as usize];
        if let Actor::Client(client) = event.who {
            picture.clients = picture.clients.max(client + 1);
            // The turn in which a real client sent its request is unknown.
            shown.head = number;
        }
        let Some(description) = description.as_deref().map(|text| clipped(text, WIDTH)) else { continue };
        shown.text = match event.what {
            EventKind::Down { .. } => description,
            _ => record::without_columns(event, &event.described(Some(&description)).to_string()),
        };
    }
    builder.finish(&mut picture);
    for message in &mut picture.messages {
        message.due[0] = message.received[0].map(|record| picture.records[record as usize].at);
        if let Some(description) = &events[message.sent as usize].description {
            message.words = clipped(description, WIDTH);
            message.slots = messages::slots(&message.words);
        }
    }
    let head = json!({
        "scenario": protocol,
        "recordings": recordings,
        "about": about,
        "names": [],
        "events": events.len(),
    });
    let mut data = columns::encode(&picture, &head);
    data["actions"] = json!([]);
    data["programs"] = json!([]);
    page::page(protocol, &data)
}
