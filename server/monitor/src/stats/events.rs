//! What happened recently: broker starts, departures from groups and new faults.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Each kind has its own bound, so that busy groups cannot push out a broker's restart.
const EVENTS_PER_CODE_MAX: usize = 50;

/// Something that happened.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterEvent {
    /// When it happened last.
    pub time: i64,
    #[schema(inline)]
    pub code: EventCode,
    pub subject: Subject,
    pub message: String,
    /// How often it happened.
    pub count: u32,
}

/// `log`: a warning or error in a broker's server log. `fault`: a fault began.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EventCode {
    Log,
    BrokerStarted,
    MembersLeft,
    Fault,
}

/// What an event or a fault is about.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Subject {
    #[schema(inline)]
    pub kind: SubjectKind,
    /// The name, or a broker's id. Empty for the cluster.
    pub name: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubjectKind {
    Cluster,
    Broker,
    Topic,
    Group,
    Processor,
    Sink,
}

impl SubjectKind {
    pub fn named(self, name: impl ToString) -> Subject {
        Subject {
            kind: self,
            name: name.to_string(),
        }
    }
}

/// The latest events, oldest first.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Events(Vec<ClusterEvent>);

impl Events {
    pub fn iter(&self) -> impl Iterator<Item = &ClusterEvent> {
        self.0.iter()
    }

    /// A repeated event replaces the earlier one. Starts are all kept, because charts mark each of them.
    pub(super) fn add(&mut self, time: i64, code: EventCode, subject: Subject, message: String) {
        let earlier = self
            .0
            .iter()
            .position(|it| it.subject == subject && it.message == message);
        let earlier = earlier.filter(|_| code != EventCode::BrokerStarted);
        let count = earlier.map_or(1, |index| self.0.remove(index).count.saturating_add(1));
        self.0.push(ClusterEvent {
            time,
            code,
            subject,
            message,
            count,
        });
        let mut alike = self.0.iter().enumerate().filter(|(_, it)| it.code == code);
        if let Some((index, _)) = alike.nth_back(EVENTS_PER_CODE_MAX) {
            self.0.remove(index);
        }
    }
}

/// `1 member` or `2 members`.
pub(super) fn counted(count: impl ToString, noun: &str) -> String {
    match count.to_string().as_str() {
        "1" => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}
