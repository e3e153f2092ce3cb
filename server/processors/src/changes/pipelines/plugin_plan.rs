//! Decides whether a pipeline applies the serdes and partitioners of its topics. Only one that an earlier release stored does not.

use plugin::pipeline::DeployedPipeline;

use super::candidate::Candidate;
use super::plan::Planner;

/// What it means for a stored pipeline to begin applying them.
#[derive(Default)]
pub(super) struct PluginChanges {
    pub(super) changes: Vec<String>,
    pub(super) loses_state: Vec<String>,
}

impl Planner<'_> {
    /// A replay has no plan that could name the change, so it makes none. Neither does a pipeline whose topics have no plugins,
    /// so that its unchanged file restarts nothing.
    pub(super) fn plan_topic_plugins(
        &self,
        candidate: &mut Candidate,
        current: Option<&DeployedPipeline>,
        is_replay: bool,
    ) -> PluginChanges {
        let stored = current.map_or(&[][..], |pipeline| &pipeline.stages[..]);
        let applies_already = stored.iter().all(|stage| stage.deployment.topic_plugins.is_some());

        let mut found = PluginChanges::default();
        if !applies_already && !is_replay {
            found = self.plugin_changes(candidate);
        }

        if applies_already || !found.changes.is_empty() {
            for (_, stage) in &mut candidate.compiled.stages {
                stage.topic_plugins = Some(true);
            }
        }
        found
    }

    fn plugin_changes(&self, candidate: &Candidate) -> PluginChanges {
        let mut found = PluginChanges::default();
        for (_, deployment) in &candidate.compiled.stages {
            let stage = deployment.stage.as_ref();
            let feeds_state = stage.is_some_and(|stage| stage.state.is_some() || stage.writes_as.is_some());

            for topic in self.plugins.topics_with_plugins(deployment) {
                if feeds_state && topic == deployment.input {
                    found.loses_state.push(format!(
                        "the state comes from the stored bytes of topic {topic}, which its serdes now decode"
                    ));
                }

                let change = format!("the plugins of topic {topic} now apply, as they do over HTTP");
                if !found.changes.contains(&change) {
                    found.changes.push(change);
                }
            }
        }
        found
    }
}
