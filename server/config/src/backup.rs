//! The settings of backups. `bucket` reads the other keys of the archive, which begin with [`ARCHIVE_PREFIX`].

use std::time::Duration;

use crate::error::ConfigError;
use crate::layers::BrokerValues;

pub const ARCHIVE_PREFIX: &str = "millstream.archive.";
/// The one key with that prefix which is not about the bucket.
pub const ARCHIVE_RATE_KEY: &str = "millstream.archive.bytes.per.second";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupSettings {
    pub url: Option<String>,
    /// Whether the archive is written, if there is one.
    pub is_enabled: bool,
    pub interval: Duration,
    pub retention: Duration,
    pub sweep_interval: Duration,
    pub bytes_per_second: u64,
}

impl BackupSettings {
    pub(crate) fn read(values: &BrokerValues) -> Result<Self, ConfigError> {
        let millis = |name| values.count(name).map(Duration::from_millis);
        let url = values.text("millstream.archive.url")?;

        Ok(BackupSettings {
            url: url.map(|url| url.trim().to_owned()).filter(|url| !url.is_empty()),
            is_enabled: values.boolean("millstream.backup.enable")?,
            interval: millis("millstream.backup.interval.ms")?,
            retention: millis("millstream.backup.retention.ms")?,
            sweep_interval: millis("millstream.backup.sweep.interval.ms")?,
            bytes_per_second: values.count(ARCHIVE_RATE_KEY)?,
        })
    }
}
