//! The broker: serves client requests and runs replicas and coordinators.
//!
//! The lower-level crates make the decisions. This crate unpacks requests, executes effects and waits for their
//! results. It reaches the controller only through [`ControllerChannel`] and learns about the cluster only from
//! metadata images.

mod assignments;
mod background;
mod budget;
mod cleaner;
mod clock;
mod controller_client;
mod coordinators;
mod directory_watch;
mod dispatch;
mod errors;
#[cfg(test)]
mod fixture;
mod handlers;
mod housekeeping;
mod lifecycle;
mod metadata_listener;
mod mover;
mod node;
mod partitions;
mod plugins;
mod producer_ids;
mod recovered;
mod running;
mod scrubber;
mod settings;
mod stream_tasks;
mod validation;

pub use cleaner::{CleanerFigures, CompactionProgress, CompactionRound, CompactionState};
pub use clock::Clock;
pub use controller_client::{ControllerChannel, ControllerClient, ControllerError, ControllerFuture};
pub use dispatch::BrokerDispatch;
pub use lifecycle::{Advertised, Registration, RegistrationError};
pub use node::{Broker, BrokerParts, View};
pub use partitions::{DirectoryFigures, LogDirectories, LogDirectoriesError, LogDisk};
pub use plugins::{Plugins, PluginsParts};
pub use running::{MetadataUpdate, RunningBroker, StartError, start};
pub use scrubber::DamageFigures;
