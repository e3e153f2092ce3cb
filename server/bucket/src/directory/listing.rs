//! Lists the files below a folder, one folder at a time. Drafts, locks and symbolic links are no objects.

use std::io;
use std::path::Path;

use rustix::fs::{AtFlags, Dir, FileType, statat};

use super::{Directory, if_there, open_folder};
use crate::{Error, ObjectName};

#[derive(Default)]
struct Entries {
    /// With their sizes.
    files: Vec<(ObjectName, u64)>,
    folders: Vec<ObjectName>,
}

impl Directory {
    pub(crate) async fn list(
        &self,
        folder: &ObjectName,
        found: &mut (dyn FnMut(&str, u64) + Send),
    ) -> Result<(), Error> {
        // The length of a name bounds the depth.
        let mut unread = vec![folder.clone()];

        while let Some(folder) = unread.pop() {
            let root = self.root.clone();
            let reading = move || {
                let entries = if_there(&root, entries_of(&root, &folder));
                entries.map_err(|error| Error::of_file("list", &root.join(folder.as_str()), &error))
            };
            let entries = self.on_thread(reading).await?.unwrap_or_default();

            for (name, size_bytes) in &entries.files {
                found(name.as_str(), *size_bytes);
            }
            unread.extend(entries.folders);
        }
        Ok(())
    }
}

fn entries_of(root: &Path, folder: &ObjectName) -> io::Result<Entries> {
    let directory = open_folder(root, folder.as_str(), false)?;
    let mut entries = Entries::default();

    for entry in Dir::read_from(&directory)? {
        let entry = entry?;
        let Some(name) = ObjectName::new(&format!("{folder}/{}", entry.file_name().to_string_lossy())) else {
            continue;
        };
        let status = statat(&directory, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW);
        let Some(status) = if_there(root, status.map_err(io::Error::from))? else {
            continue;
        };

        match FileType::from_raw_mode(status.st_mode) {
            FileType::RegularFile => entries.files.push((name, u64::try_from(status.st_size).unwrap_or(0))),
            FileType::Directory => entries.folders.push(name),
            _ => {}
        }
    }
    Ok(entries)
}
