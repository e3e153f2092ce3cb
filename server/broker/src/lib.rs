//! The broker: serves client requests and runs replicas and coordinators.
//!
//! The lower-level crates make the decisions. This crate unpacks requests, executes effects and waits for their
//! results. It reaches the controller only through [`ControllerChannel`] and learns about the cluster only from
//! metadata images.
//!
//! `Broker` holds the identity, the settings, the view of the metadata and the partitions. `Components` holds what works on them,
//! such as the coordinators and the log cleaner. They know the `Broker`, and it does not know them.

mod acl_lease;
mod archiver;
mod assignments;
mod background;
mod balancing;
mod budget;
mod cleaner;
mod cleaning_state;
mod clock;
mod components;
mod consumer_sessions;
mod controller_client;
mod coordinators;
mod directory_watch;
mod dispatch;
mod election_reports;
mod errors;
mod faults;
mod file_watch;
#[cfg(test)]
mod fixture;
mod follower_sessions;
mod full_followers;
mod handlers;
mod housekeeping;
mod in_sync_changes;
mod internal_topics;
mod leader_hints;
mod lifecycle;
mod metadata_listener;
mod mover;
mod node;
mod partitions;
mod peers;
mod placement;
mod producer_ids;
mod producer_order;
mod queues;
mod refusals;
mod repairer;
mod replica_fetchers;
mod response_memory;
mod running;
mod scrubber;
mod settings;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod throttles;
mod topic_creation;
mod validation;
mod validators;
mod view;
mod withdrawal;

pub use archiver::{BackupFigures, BackupParts, Backups};
pub use balancing::keep_balanced;
pub use cleaner::CleanerFigures;
pub use cleaning_state::{CompactionProgress, CompactionRound, CompactionState};
pub use clock::Clock;
pub use components::{Components, ReplicationFigures};
pub use controller_client::{ControllerChannel, ControllerClient, ControllerError, ControllerFuture};
pub use dispatch::BrokerDispatch;
pub use handlers::loggers::{Loggers, ROOT_LOGGER};
pub use lifecycle::{Advertised, Registration, RegistrationError};
pub use node::{Broker, BrokerParts};
pub use partitions::{DirectoryFigures, LogDirectories, LogDirectoriesError, LogDisk, TopicFigures};
pub use peers::is_node_at;
pub use placement::LeaderPlacement;
pub use running::{MetadataUpdate, RunningBroker, StartError, start};
pub use scrubber::DamageFigures;
pub use settings::replica_log_options;
pub use view::View;
