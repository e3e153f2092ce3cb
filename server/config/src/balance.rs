//! The settings of healing and balancing.

use std::time::Duration;

use crate::error::ConfigError;
use crate::layers::BrokerValues;

pub(crate) const BALANCE_MODE_KEY: &str = "millstream.balance.mode";

/// A new cluster stores its default mode under this key, which tells it from an upgraded one. Under the mode's own key, the value
/// would override the configuration files. No description lists it, and replacing all cluster-wide values keeps it.
pub const FOUNDING_BALANCE_MODE_KEY: &str = "millstream.balance.founding.mode";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BalanceMode {
    Off,
    Heal,
    Even,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BalanceSettings {
    pub mode: BalanceMode,
    pub dead_after: Duration,
    pub moves_max: usize,
    pub disk_percent_max: u8,
    /// The limit for moves without a throttle of their own. `None` unless the cluster is healing or evening out.
    pub throttle_bytes_per_second: Option<u64>,
}

impl BalanceSettings {
    pub(crate) fn read(values: &BrokerValues) -> Result<Self, ConfigError> {
        let mode = match values.text(BALANCE_MODE_KEY)?.as_deref() {
            Some("heal") => BalanceMode::Heal,
            Some("even") => BalanceMode::Even,
            _ => BalanceMode::Off,
        };
        let rate = values.count("millstream.balance.bytes.per.second")?;

        Ok(BalanceSettings {
            mode,
            dead_after: Duration::from_millis(values.count("millstream.balance.dead.after.ms")?),
            moves_max: values.count("millstream.balance.max.moves")?,
            disk_percent_max: values.count("millstream.balance.max.disk.percent")?,
            throttle_bytes_per_second: values.boolean("millstream.balance.throttled")?.then_some(rate),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BrokerConfigs, Configs, Described, describe};

    fn one(name: &str, value: &str) -> Configs {
        Configs::from([(name.to_owned(), value.to_owned())])
    }

    #[test]
    fn the_mode_of_the_founding_is_a_default_that_the_file_overrides() {
        let founded = one(FOUNDING_BALANCE_MODE_KEY, "heal");
        for (static_values, dynamic_default, mode, shown) in [
            (Configs::new(), Configs::new(), BalanceMode::Off, "off"),
            (Configs::new(), founded.clone(), BalanceMode::Heal, "heal"),
            (one(BALANCE_MODE_KEY, "off"), founded.clone(), BalanceMode::Off, "off"),
            (one(BALANCE_MODE_KEY, "even"), founded, BalanceMode::Even, "even"),
        ] {
            let layers = BrokerConfigs {
                dynamic_default,
                ..BrokerConfigs::from_static(static_values)
            };
            assert_eq!(BalanceSettings::read(&layers.values()).unwrap().mode, mode);

            let entries = describe(
                Described::Broker,
                &layers,
                Some(&[BALANCE_MODE_KEY, FOUNDING_BALANCE_MODE_KEY]),
            );
            assert_eq!(entries.len(), 1);
            assert_eq!(entries[0].value.as_deref(), Some(shown));
            assert_eq!(entries[0].synonyms[0].value.as_deref(), Some(shown));
            assert_eq!(describe(Described::BrokerDefaults, &layers, None), []);
        }
    }
}
