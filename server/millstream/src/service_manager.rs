//! Reports the node's state to systemd through `NOTIFY_SOCKET` (see `sd_notify(3)`).

use std::ffi::OsStr;
use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use tracing::warn;

const SEND_WAIT_MAX: Duration = Duration::from_secs(5);

/// Sends a state such as `READY=1`. Does nothing if no service manager started the node.
pub(crate) fn notify(state: &str) {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty())
        && let Err(error) = send(&socket, state)
    {
        warn!(socket = %socket.display(), state, %error, "cannot notify the service manager");
    }
}

fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        #[cfg(target_os = "linux")]
        Some(name) => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_WAIT_MAX))?;
    sender.send_to_addr(state.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_reaches_path_and_abstract_sockets() {
        let directory = tempfile::tempdir().unwrap();
        let path = format!("{}/notify", directory.path().display());
        for (name, address) in [
            (path.clone(), SocketAddr::from_pathname(&path)),
            #[cfg(target_os = "linux")]
            (format!("@{path}"), SocketAddr::from_abstract_name(&path)),
        ] {
            let receiver = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
            send(name.as_ref(), "READY=1").unwrap();
            let mut buffer = [0; 16];
            let size = receiver.recv(&mut buffer).unwrap();
            assert_eq!(&buffer[..size], b"READY=1");
        }
    }
}
