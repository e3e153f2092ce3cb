//! Uploads and deletes modules.
//!
//! A module is written as pieces followed by a completion record. It exists only once that record is written. A
//! repeated upload of an incomplete module starts from the beginning.

use bytes::Bytes;
use plugin::deployment::{ModuleRecord, PIECE_BYTES_MAX, PluginsKey, encode_value};
use plugin::running::DeploymentError;
use plugin::{Digest, ModuleInfo};

use super::{Stored, Writer};
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;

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
            write_module(&mut writer, info.digest, file).await?;
            Stored::New
        };
        Ok((stored, info.clone()))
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
        // Delete the completion record first. Without it, leftover chunks are not a module.
        let pieces = info.size_bytes.div_ceil(PIECE_BYTES_MAX as u64);
        let pieces = u32::try_from(pieces).unwrap_or(u32::MAX);
        let mut tombstones = vec![(PluginsKey::Module(digest).encode(), None)];
        tombstones.extend((0..pieces).map(|piece| (PluginsKey::Piece(digest, piece).encode(), None)));
        writer.write_modules(tombstones).await?;
        Ok(())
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
