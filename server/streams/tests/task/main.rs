//! Tests tasks with naive models, worked examples and misbehaving plugins.

#[cfg(test)]
mod busy_keys;
#[cfg(test)]
mod clocks;
#[cfg(test)]
mod disk_store;
#[cfg(test)]
mod doubles;
#[cfg(test)]
mod event_times;
#[cfg(test)]
mod intervals;
#[cfg(test)]
mod light_traffic;
#[cfg(test)]
mod models;
#[cfg(test)]
mod operators;
#[cfg(test)]
mod oracle;
#[cfg(test)]
mod pace;
#[cfg(test)]
mod plugin_trouble;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod rejecting;
#[cfg(test)]
mod restoring;
#[cfg(test)]
mod stage_doubles;
#[cfg(test)]
mod stage_examples;
#[cfg(test)]
mod stage_models;
#[cfg(test)]
mod stage_properties;
#[cfg(test)]
mod taken_back;
#[cfg(test)]
mod upstream;
#[cfg(test)]
mod worked_examples;
