//! The picture of events that no simulated run has produced: those of the recordings of real nodes.

use super::picture::{Picture, PictureBuilder, PictureUse};
use super::{columns, page};
use crate::base::text::clipped;
use crate::model::{Descriptions, ModelEvent};
use seedfast_sim::trace::Actor;
use serde_json::json;

/// Draws the events of recordings.
pub struct RecordedPicture {
    builder: PictureBuilder,
    picture: Picture,
}

impl RecordedPicture {
    /// Maximum number of characters of a description.
    pub const WIDTH: usize = 1000;

    /// Begins a picture with lanes for this many nodes.
    pub fn new(nodes: u8) -> Self {
        RecordedPicture {
            builder: PictureBuilder::new(PictureUse::Page),
            picture: Picture { nodes, ..Picture::default() },
        }
    }

    /// Adds the next event. Each send has to precede its arrival.
    pub fn add(&mut self, event: &ModelEvent<'_>, words: &Descriptions) {
        let picture = &mut self.picture;
        self.builder.add_event(event, words, picture);
        if let Actor::Client(client) = event.who {
            picture.clients = picture.clients.max(client + 1);
            // The turn in which a real client sent its request is unknown.
            let number = picture.number_of(event.index);
            picture.records[number as usize].head = number;
        }
    }

    /// Gives the reason for the last event, which has to be the stop of a node.
    pub fn explain_stop(&mut self, reason: &str) {
        if let Some(stop) = self.picture.records.last_mut() {
            stop.text = clipped(reason, Self::WIDTH);
        }
    }

    /// Returns the page. The texts make up its heading.
    pub fn page(self, protocol: &str, recordings: &str, about: &str) -> String {
        let mut picture = self.picture;
        self.builder.finish(&mut picture);
        for message in &mut picture.messages {
            message.due[0] = message.received[0].map(|record| picture.records[record as usize].at);
        }
        let head = json!({
            "scenario": protocol,
            "recordings": recordings,
            "about": about,
            "names": [],
            "events": picture.records.len(),
        });
        let mut data = columns::encode(&picture, &head);
        data["actions"] = json!([]);
        data["programs"] = json!([]);
        page::page(protocol, &data)
    }
}
