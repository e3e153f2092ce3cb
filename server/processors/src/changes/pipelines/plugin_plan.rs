//! Decides whether a pipeline applies the serdes and partitioners of its topics. Only one that an earlier release stored does not.

use deployment::pipeline::DeployedPipeline;
use deployment::running::Deployed;
use deployment::stage::Stage;
use deployment::{Deployment, typed_keys};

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

        let kept = if is_replay { &[][..] } else { stored };
        self.plan_key_form(candidate, kept, &mut found);
        found
    }

    /// State with typed keys keeps them after the last key serde is gone. `kept` are the stages whose state could go on.
    fn plan_key_form(&self, candidate: &mut Candidate, kept: &[Deployed], found: &mut PluginChanges) {
        let stages: Vec<&Deployment> = candidate.compiled.stages.iter().map(|(_, stage)| stage).collect();
        let are_needed = typed_keys::are_needed(&stages, &|topic| {
            self.plugins
                .topic_plugins(topic)
                .is_some_and(|bound| bound.key_serde.is_some())
        });

        let earlier = kept.first().and_then(|first| first.deployment.stage.as_ref());
        let are_stored = earlier.is_some_and(|stage| stage.stores_typed_keys);
        if are_needed && !are_stored && earlier.is_some_and(Stage::feeds_state) {
            let reason = "the key serde of an output must know whether a key is a string or a number, and the state was built \
                          without that";
            found.loses_state.push(reason.to_owned());
        }

        for (_, deployment) in &mut candidate.compiled.stages {
            if let Some(stage) = &mut deployment.stage {
                stage.stores_typed_keys = (are_needed || are_stored) && stage.feeds_state();
            }
        }
    }

    /// The warning for results that have a schema, in a topic whose readers expect the bytes of its serde.
    pub(super) fn bypassed_serde(&self, candidate: &Candidate) -> Option<String> {
        let to = &candidate.record.to;
        let mut stages = candidate.compiled.stages.iter();
        let has_schema = stages.any(|(_, stage)| stage.output_schema.is_some());
        let has_serde = self.plugins.topic_plugins(to)?.value_serde.is_some();

        (has_schema && has_serde).then(|| {
            format!(
                "`output_subject` bypasses the value serde of topic {to}, so readers that use the serde, such as pipelines, cannot \
                 decode the results; remove one of the two"
            )
        })
    }

    fn plugin_changes(&self, candidate: &Candidate) -> PluginChanges {
        let mut found = PluginChanges::default();
        for (_, deployment) in &candidate.compiled.stages {
            let stage = deployment.stage.as_ref();
            let feeds_state = stage.is_some_and(Stage::feeds_state);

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
