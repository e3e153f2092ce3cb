//! The body of a request to `ingest`.
//!
//! These bodies and their records have a memory limit of their own, so that a large file does not hold up other requests.

use std::pin::pin;

use axum::extract::Request;
use bytes::{Bytes, BytesMut};
use ingest::Compression;
use network::within;

use super::encoding::ContentEncoding;
use super::{BodyMemory, announced_bytes, check_announced, gather, timed_out};
use crate::gateway::Gateway;
use crate::problem::Problem;

/// After decompression.
const DATA_BYTES_MAX: usize = 64 << 20;

pub(crate) struct DataBody {
    pub(crate) bytes: Bytes,
    /// The name of the compression that was removed.
    pub(crate) compression: Option<&'static str>,
    memory: BodyMemory,
}

impl DataBody {
    /// Reads the body, and removes its `Content-Encoding`.
    pub(crate) async fn read(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        check_announced(&request, DATA_BYTES_MAX)?;
        let encoding = ContentEncoding::of(request.headers())?;

        let limits = &gateway.limits;
        let announced = announced_bytes(&request).and_then(|length| usize::try_from(length).ok());
        let is_small = announced.is_some_and(|length| length <= limits.body_bytes_max);
        let wait = if is_small {
            limits.body_wait_max
        } else {
            limits.upload_wait_max
        };

        let gathering = gather(
            request.into_body(),
            BytesMut::new(),
            announced.unwrap_or(DATA_BYTES_MAX),
            BodyMemory::for_data(gateway),
        );
        let (bytes, memory) = within(wait, pin!(gathering)).await.map_err(|_| timed_out())??;
        DataBody {
            bytes,
            compression: None,
            memory,
        }
        .decoded(encoding, gateway)
        .await
    }

    /// Decompresses a body that is a gzip or zstd file.
    pub(crate) async fn unpacked(self, gateway: &Gateway) -> Result<Self, Problem> {
        let encoding = Compression::of(&self.bytes).map(|compression| match compression {
            Compression::Gzip => ContentEncoding::Gzip,
            Compression::Zstd => ContentEncoding::Zstd,
        });
        self.decoded(encoding, gateway).await
    }

    /// Charges the body for all records that were made of it so far.
    pub(crate) async fn charge_records(&mut self, records_bytes: usize) -> Result<(), Problem> {
        self.memory.grow_to(self.bytes.len() + records_bytes).await
    }

    async fn decoded(self, encoding: Option<ContentEncoding>, gateway: &Gateway) -> Result<Self, Problem> {
        let Some(encoding) = encoding else {
            return Ok(self);
        };

        let (bytes, memory) =
            Box::pin(encoding.decode(self.bytes, DATA_BYTES_MAX, BodyMemory::for_data(gateway))).await?;
        Ok(DataBody {
            bytes,
            compression: Some(encoding.name()),
            memory,
        })
    }
}
