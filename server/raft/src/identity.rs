//! What a node remembers beside its log and `quorum-state`: the founding that it belongs to, and its claim to a vote.
//!
//! The cluster id comes from the configuration, so controllers on empty disks found a new cluster with the old id. A
//! [`Mark`] tells the two apart. Nodes send theirs in a tagged field, which Kafka and earlier releases ignore.

use std::fmt;

use model::checksum::crc32c;
use model::{ControllerEpoch, DirectoryId, Offset, Uuid};

use crate::{KRaftVersion, Log, LogEnd};

/// The state that survives the loss of the metadata log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Identity {
    pub mark: Option<Mark>,
    /// Takes the place of the directory id after the log was lost, so that the node counts as a new replica.
    pub directory: Option<DirectoryId>,
    /// Whether the node has begun to replace the voter that had its id, and is not a voter yet.
    pub is_reclaiming_vote: bool,
    /// Whether the node has stopped because the leader lacked committed records, and has not caught up with a leader since.
    pub has_met_fork: bool,
}

/// Identifies one founding or recovery of a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mark {
    pub id: Uuid,
    pub recovery: Option<Recovery>,
}

/// How a surviving node became the only voter.
///
/// ```text
///  ──── common history ────▶ kept ─┬─▶ epoch: the recovered quorum
///                                  └─▶ lower epochs: records that only the old voters had
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Recovery {
    /// The id of the survivor's mark, or zero if it had none.
    pub replaces: Uuid,
    /// The end of the survivor's log.
    pub kept: LogEnd,
    /// The epoch of the records that made it the only voter.
    pub epoch: ControllerEpoch,
    /// The old quorum had two histories. Both used the same leader epochs, so their replicas cannot tell that they differ.
    pub follows_fork: bool,
}

/// The mark on a message, and the directory id of its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stamp {
    pub(crate) sender: DirectoryId,
    pub(crate) mark: Mark,
}

/// What the sender of a message is to this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Relation {
    /// It has the same history, as far as this node can tell.
    Same,
    /// It belongs to the quorum that replaced this node's, and that quorum has all of this node's records.
    Successor,
    /// Likewise, but this node has records that the new quorum lacks.
    SuccessorWithLoss,
    /// Likewise, and this node may belong to the history that the new quorum has left behind.
    SuccessorOfFork,
    /// It still belongs to the quorum that this node's has replaced.
    Predecessor,
    Foreign,
}

impl Identity {
    /// Whether the log may take part in elections. It must not while it still names the voters before a recovery.
    pub(crate) fn may_vote(&self, log: &dyn Log) -> bool {
        let recovery = self.mark.and_then(|mark| mark.recovery);
        // A static quorum knows no directory ids, so it cannot tell a new replica from the one that lost its log.
        let is_mistaken = self.directory.is_some() && log.history().kraft_version() == KRaftVersion::Static;
        !is_mistaken && recovery.is_none_or(|recovery| log.end().epoch >= recovery.epoch)
    }

    pub(crate) fn relation(&self, stamp: Option<Stamp>, log: &dyn Log) -> Relation {
        let Some(Stamp { sender, mark }) = stamp.filter(|stamp| Some(stamp.mark) != self.mark) else {
            return Relation::Same;
        };
        let own_recovery = self.mark.and_then(|own| own.recovery);
        // A new founding has new directory ids, so a voter that this log names has the same origin.
        let is_known = log.voters().iter().any(|voter| voter.key.directory == sender);
        let is_replaced_by = |recovery: Recovery| {
            let was_unmarked = recovery.replaces.is_zero() && is_known && own_recovery.is_none();
            was_unmarked || self.mark.is_none_or(|own| own.id == recovery.replaces)
        };
        match mark.recovery {
            _ if own_recovery.is_some_and(|it| it.replaces == mark.id) => Relation::Predecessor,
            Some(recovery) if is_replaced_by(recovery) => {
                let has_more = log.end() > recovery.kept && log.end().epoch < recovery.epoch;
                let has_lost_log = self.mark.is_some() && log.end().offset == Offset::ZERO;
                match has_more {
                    _ if recovery.follows_fork && (has_more || has_lost_log) => Relation::SuccessorOfFork,
                    true => Relation::SuccessorWithLoss,
                    false => Relation::Successor,
                }
            }
            // During an upgrade, two leaders may each mark the same quorum.
            None if self.mark.is_none() || is_known => Relation::Same,
            _ => Relation::Foreign,
        }
    }

    /// The text of the file: one line for each field that is set, and a checksum of these lines.
    #[must_use]
    pub fn render(&self) -> String {
        let lines = [
            self.mark.map(|mark| format!("mark={mark}\n")),
            self.directory.map(|id| format!("directory={id}\n")),
            self.is_reclaiming_vote.then(|| "reclaiming=true\n".to_owned()),
            self.has_met_fork.then(|| "forked=true\n".to_owned()),
        ];
        let text: String = lines.into_iter().flatten().collect();
        format!("{text}checksum={}\n", crc32c(text.as_bytes()))
    }

    /// Returns `None` if the text is corrupt.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (text, checksum) = text.rsplit_once("checksum=")?;
        if checksum.trim_end().parse() != Ok(crc32c(text.as_bytes())) {
            return None;
        }
        let mut identity = Identity::default();
        for line in text.lines() {
            match line.split_once('=')? {
                ("mark", value) => identity.mark = Some(Mark::parse(value)?),
                ("directory", value) => identity.directory = Some(value.parse().ok()?),
                ("reclaiming", _) => identity.is_reclaiming_vote = true,
                ("forked", _) => identity.has_met_fork = true,
                _ => {}
            }
        }
        Some(identity)
    }
}

/// `ID`, or `ID REPLACES KEPT_EPOCH KEPT_OFFSET EPOCH [forked]` after a recovery.
impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        self.recovery.map_or(
            Ok(()),
            |Recovery {
                 replaces,
                 kept,
                 epoch,
                 follows_fork,
             }| {
                let suffix = if follows_fork { " forked" } else { "" };
                write!(f, " {replaces} {} {} {epoch}{suffix}", kept.epoch, kept.offset)
            },
        )
    }
}

impl Mark {
    fn parse(text: &str) -> Option<Self> {
        let epoch = |word: &str| ControllerEpoch::from_wire(word.parse().ok()?);
        let mut words = text.split(' ');
        let id = words.next()?.parse().ok()?;
        let recovery = match words.next() {
            None => None,
            Some(replaces) => Some(Recovery {
                replaces: replaces.parse().ok()?,
                kept: LogEnd {
                    epoch: epoch(words.next()?)?,
                    offset: Offset::from_wire(words.next()?.parse().ok()?)?,
                },
                epoch: epoch(words.next()?)?,
                follows_fork: words.next() == Some("forked"),
            }),
        };
        Some(Mark { id, recovery })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sender, self.mark)
    }
}

impl Stamp {
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let (sender, mark) = str::from_utf8(bytes).ok()?.split_once(' ')?;
        Some(Stamp {
            sender: sender.parse().ok()?,
            mark: Mark::parse(mark)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_survives_its_file_and_a_flipped_bit_is_noticed() {
        let recovery = Recovery {
            replaces: Uuid::ZERO,
            kept: LogEnd {
                epoch: ControllerEpoch::new(3),
                offset: Offset::new(70),
            },
            epoch: ControllerEpoch::new(1003),
            follows_fork: true,
        };
        let full = Identity {
            mark: Some(Mark {
                id: Uuid::from_bytes([1; 16]),
                recovery: Some(recovery),
            }),
            directory: Some(Uuid::from_bytes([2; 16])),
            is_reclaiming_vote: true,
            has_met_fork: true,
        };
        for identity in [Identity::default(), full] {
            let text = identity.render();
            assert_eq!(Identity::parse(&text), Some(identity));
            for position in 0..text.len() - 1 {
                let mut bytes = text.clone().into_bytes();
                bytes[position] ^= 1;
                assert_eq!(Identity::parse(&String::from_utf8_lossy(&bytes)), None);
            }
        }
    }
}
