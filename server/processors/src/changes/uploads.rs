//! Uploads and deletes modules.
//!
//! A module is written as pieces followed by a completion record. It exists only once that record is written. A
//! repeated upload of an incomplete module starts from the beginning.

use bytes::Bytes;
use deployment::pipeline::{PipelineName, StoredPipeline};
use deployment::records::{ModuleRecord, PIECE_BYTES_MAX, PluginsKey, encode_value};
use deployment::running::DeploymentError;
use model::causes::describe;
use pipeline::file::script::SCRIPT_PREFIX;
use plugin::script::Script;
use plugin::{Digest, ModuleInfo};
use tracing::warn;

use super::{Stored, Writer, releases};
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;
use crate::scripts::{NewScript, Scripts};

impl Plugins {
    pub async fn upload(&self, file: &Bytes) -> Result<(Stored, ModuleInfo), Error> {
        let (host, bytes) = (self.host.clone(), file.clone());
        let module = blocking(move || host.load(&bytes))
            .await?
            .map_err(DeploymentError::Module)?;
        let info = module.info();
        let mut writer = Writer::begin(self).await?;
        let stored = if self.module(&info.digest).is_some() {
            Stored::Existing
        } else {
            releases::check_module(self, &*module)?;
            write_module(&mut writer, info.digest, file).await?;
            Stored::New
        };
        Ok((stored, info.clone()))
    }

    pub async fn script_module(&self, script: Script) -> Result<Bytes, Error> {
        let host = self.host.clone();
        blocking(move || host.script_module(&script).into()).await
    }

    /// Fails if a processor or a topic uses the module.
    pub async fn delete_module(&self, digest: Digest) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        let info = self.module(&digest).ok_or_else(|| Error::unknown_module(&digest))?;
        let users: Vec<String> = self.users(&digest).iter().map(ToString::to_string).collect();
        if !users.is_empty() {
            let detail = format!("module {digest} is used by {}", users.join(", "));
            return Err(Error::new(Refusal::ModuleInUse, detail));
        }
        writer.delete_module(&info).await
    }
}

impl Writer<'_> {
    /// The new scripts that no other pipeline has stored.
    pub(super) fn missing_scripts(&self, scripts: &Scripts) -> Vec<NewScript> {
        let mut missing = scripts.new.clone();
        missing.retain(|new| self.plugins.module(&new.module.info().digest).is_none());
        missing
    }

    pub(super) async fn store_scripts(&mut self, scripts: &[NewScript]) -> Result<(), Error> {
        for new in scripts {
            let module = self.plugins.script_module(new.script.clone()).await?;
            write_module(self, new.module.info().digest, &module).await?;
        }
        Ok(())
    }

    /// Deletes what a failed change has stored of its scripts, unless the pipeline's record names them by now.
    pub(super) async fn take_back_scripts(&mut self, name: &PipelineName, scripts: &[NewScript]) -> Result<(), Error> {
        if scripts.is_empty() {
            return Ok(());
        }

        let named = self
            .settle_pipeline(name)
            .await?
            .map(|record| record.modules.clone())
            .unwrap_or_default();
        for new in scripts {
            let info = new.module.info();
            let digest = info.digest.to_string();
            if !named.values().any(|other| *other == digest) {
                self.delete_module(info).await?;
            }
        }
        Ok(())
    }

    /// Each edit of a script makes a module of some megabytes, which nobody has uploaded and so nobody would delete. The change of the
    /// pipeline is already stored, so a failure is only logged.
    pub(super) async fn delete_unused_scripts(&mut self, earlier: &StoredPipeline) {
        let scripts = earlier
            .modules
            .iter()
            .filter(|(name, _)| name.starts_with(SCRIPT_PREFIX));
        let digests: Vec<Digest> = scripts.filter_map(|(_, digest)| digest.parse().ok()).collect();

        for digest in digests {
            if self.plugins.users(&digest).is_empty()
                && let Some(info) = self.plugins.module(&digest)
                && let Err(error) = self.delete_module(&info).await
            {
                warn!(module = %digest, error = describe(&error), "cannot delete the module of a replaced script");
            }
        }
    }

    async fn delete_module(&mut self, info: &ModuleInfo) -> Result<(), Error> {
        let digest = info.digest;
        // Delete the completion record first. Without it, leftover chunks are not a module.
        let pieces = info.size_bytes.div_ceil(PIECE_BYTES_MAX as u64);
        let pieces = u32::try_from(pieces).unwrap_or(u32::MAX);
        let mut tombstones = vec![(PluginsKey::Module(digest).encode(), None)];
        tombstones.extend((0..pieces).map(|piece| (PluginsKey::Piece(digest, piece).encode(), None)));
        self.write_modules(tombstones).await
    }
}

async fn write_module(writer: &mut Writer<'_>, digest: Digest, module: &Bytes) -> Result<(), Error> {
    let mut pieces = Vec::with_capacity(module.len().div_ceil(PIECE_BYTES_MAX));
    let mut rest = module.clone();
    while !rest.is_empty() {
        let piece = rest.split_to(rest.len().min(PIECE_BYTES_MAX));
        let number = u32::try_from(pieces.len()).expect("a module has no more pieces than bytes");
        pieces.push((PluginsKey::Piece(digest, number).encode(), Some(piece)));
    }
    let record = ModuleRecord {
        size_bytes: module.len() as u64,
        pieces: u32::try_from(pieces.len()).expect("a module has no more pieces than bytes"),
    };
    writer.write_modules(pieces).await?;
    let whole = (PluginsKey::Module(digest).encode(), Some(encode_value(&record)));
    writer.write_modules(vec![whole]).await
}
