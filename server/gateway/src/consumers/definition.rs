//! The name and the settings that a client gives a consumer.

use std::ops::RangeInclusive;
use std::time::Duration;

use client::Isolation;
use model::GroupId;
use security::{CallContext, Principal, Right};

use super::error::Error;
use crate::format::Embedded;

const NAME_BYTES_MAX: usize = 200;
const GROUP_BYTES_MAX: usize = 1024;
const IDLE_TIMEOUT_MS: RangeInclusive<u64> = 1000..=3_600_000;
const IDLE_TIMEOUT_MS_DEFAULT: u64 = 300_000;

/// Each API has its own consumer names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Api {
    Native,
    RestProxy,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConsumerId {
    pub group: GroupId,
    pub(crate) api: Api,
    pub(crate) name: String,
    /// Each user has their own names, so nobody else can use a consumer.
    owner: Principal,
    /// A consumer reads with the rights of its creator, so a token with other rights has other consumers.
    rights: Option<Vec<Right>>,
}

impl ConsumerId {
    pub fn new(caller: &CallContext, api: Api, group: &str, name: &str) -> Result<Self, Error> {
        let group = group_id(group)?;
        // Clients remove `.` and `..` from a path.
        if matches!(name, "" | "." | "..") || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
            return Err(Error::InvalidName(format!(
                "the consumer name must have 1 to {NAME_BYTES_MAX} bytes and no control characters, and cannot be `.` \
                 or `..`"
            )));
        }
        Ok(ConsumerId {
            group,
            api,
            name: name.to_owned(),
            owner: caller.principal.clone(),
            rights: caller.limit.as_ref().map(|it| it.rights().to_vec()),
        })
    }

    /// The `group.instance.id`. The prefix keeps a consumer from replacing a Kafka client that has the same name.
    pub(super) fn instance_id(&self) -> String {
        match self.api {
            Api::Native => format!("http-{}", self.name),
            Api::RestProxy => format!("v2-{}", self.name),
        }
    }

    pub(crate) fn unknown(&self) -> Error {
        Error::Unknown(self.group.clone(), self.name.clone())
    }

    pub fn exists(&self) -> Error {
        Error::Exists(self.group.clone(), self.name.clone())
    }
}

/// The settings that are fixed when a consumer is created.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub delivery: Delivery,
    pub reset: Reset,
    pub isolation: Isolation,
    pub idle_timeout: Duration,
    /// The format, default wait and minimum size of a read. The native API sets them with each request instead.
    pub format: Embedded,
    pub wait: Duration,
    pub bytes_min: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// Each read starts at the last commit.
    UntilCommitted,
    /// Each read continues after the previous one.
    ManualCommit,
    /// The same, and a read allows the previous one to be committed.
    AutoCommit,
}

/// `auto.offset.reset`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reset {
    Earliest,
    Latest,
    Fail,
}

pub fn group_id(name: &str) -> Result<GroupId, Error> {
    let id = GroupId::new(name).filter(|_| name.len() <= GROUP_BYTES_MAX);
    id.ok_or_else(|| Error::InvalidName(format!("the group name must have 1 to {GROUP_BYTES_MAX} bytes")))
}

/// Validates a requested idle timeout.
pub fn idle_timeout(millis: Option<u64>) -> Result<Duration, String> {
    match millis.unwrap_or(IDLE_TIMEOUT_MS_DEFAULT) {
        millis if IDLE_TIMEOUT_MS.contains(&millis) => Ok(Duration::from_millis(millis)),
        _ => Err(format!(
            "must be between {} and {}",
            IDLE_TIMEOUT_MS.start(),
            IDLE_TIMEOUT_MS.end()
        )),
    }
}
