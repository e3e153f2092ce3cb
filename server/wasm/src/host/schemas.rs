//! The `schemas` import. A call traps if the registry cannot be read, because its functions have no way to say so.

use plugin::schemas::{Inquiry, Registered, Reply};
use wasmtime::Result;
use wasmtime::error::Error;

use super::HostState;
use crate::bindings::millstream::plugin::schemas;
use crate::trap::RegistryOutage;

/// Waiting for the registry does not count as the call's CPU time, so the different inquiries of a call have a bound of their own.
const INQUIRIES_MAX: usize = 64;
/// Of the texts of an inquiry. The registry has lower limits, and names them.
const INQUIRY_BYTES_MAX: usize = 2 << 20;

impl HostState {
    fn ask(&mut self, inquiry: Inquiry, bytes: usize) -> Result<Reply> {
        let Some(catalog) = &self.settings.schemas else {
            return Ok(Err("there is no schema registry here".to_owned()));
        };
        if bytes > INQUIRY_BYTES_MAX {
            return Ok(Err("the subject or the schema is too large".to_owned()));
        }
        if let Some(known) = self.call.replies.get(&inquiry) {
            return Ok(known.clone());
        }
        if self.call.replies.len() >= INQUIRIES_MAX {
            return Err(Error::msg(format!(
                "one call can ask for at most {INQUIRIES_MAX} different schemas"
            )));
        }
        let reply = catalog
            .ask(&inquiry)
            .map_err(|reason| Error::new(RegistryOutage { reason }))?;
        if let (Inquiry::Register { subject, .. }, Ok(_)) = (&inquiry, &reply) {
            let latest = Inquiry::Latest(subject.clone());
            self.call
                .replies
                .retain(|asked, reply| *asked != latest && (reply.is_ok() || !matches!(asked, Inquiry::Id(_))));
        }
        self.call.replies.insert(inquiry, reply.clone());
        Ok(reply)
    }
}

impl schemas::Host for HostState {
    fn by_id(&mut self, id: u32) -> Result<Option<schemas::Schema>> {
        Ok(self.ask(Inquiry::Id(id), 0)?.ok().map(shown))
    }

    fn latest(&mut self, subject: String) -> Result<Option<schemas::Schema>> {
        let bytes = subject.len();
        Ok(self.ask(Inquiry::Latest(subject), bytes)?.ok().map(shown))
    }

    fn register(&mut self, subject: String, format: String, text: String) -> Result<std::result::Result<u32, String>> {
        let bytes = subject.len() + format.len() + text.len();
        Ok(self
            .ask(Inquiry::Register { subject, format, text }, bytes)?
            .map(|it| it.id))
    }
}

fn shown(
    Registered {
        id,
        subject,
        version,
        format,
        text,
    }: Registered,
) -> schemas::Schema {
    schemas::Schema {
        id,
        subject,
        version,
        format,
        text,
    }
}
