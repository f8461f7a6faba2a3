//! A socket under any number of TLS layers. There are two when an https proxy leads to an https server.
//!
//! Unlike `rustls::StreamOwned`, a read never waits to write and a write never reads. HTTP/1.1 needs that for a server that
//! responds before it has read the whole request.

use super::socket::Socket;
use rustls::ClientConnection;
use std::io::{self, ErrorKind, Read, Write};

/// A plain socket, or a TLS session over another stream.
pub(super) enum Stream {
    Plain(Socket),
    Tls(Box<ClientConnection>, Box<Stream>),
}

impl Stream {
    pub(super) fn socket(&mut self) -> &mut Socket {
        match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(_, inner) => inner.socket(),
        }
    }

    /// Whether an idle stream can be reused. False if the peer has closed it or sent unsolicited data, which is then
    /// lost.
    pub(super) fn is_quiet(&mut self) -> bool {
        let read = self.socket().set_nonblocking(true).and_then(|()| self.read(&mut [0]));
        self.socket().set_nonblocking(false).is_ok() && read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// True if a TLS layer has bytes to flush.
    pub(super) fn has_unflushed(&self) -> bool {
        match self {
            Stream::Plain(_) => false,
            Stream::Tls(tls, inner) => tls.wants_write() || inner.has_unflushed(),
        }
    }

    /// Sends pending TLS alerts and `close_notify` if that needs no waiting, and shuts the socket down.
    pub(super) fn close(&mut self) {
        match self {
            Stream::Plain(socket) => socket.handle().shut(),
            Stream::Tls(tls, inner) => {
                tls.send_close_notify();
                let _ = inner.socket().set_nonblocking(true).and_then(|()| flush_tls(tls, inner));
                inner.close();
            }
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(socket) => uninterrupted(|| socket.read(buffer)),
            Stream::Tls(tls, inner) => loop {
                match tls.reader().read(buffer) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    read => return read,
                }
                tls.read_tls(inner)?;
                tls.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            },
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = match self {
            Stream::Plain(socket) => uninterrupted(|| socket.write(bytes))?,
            // Flush first, because rustls buffers only a limited amount.
            Stream::Tls(tls, inner) => flush_tls(tls, inner).and_then(|()| tls.writer().write(bytes))?,
        };
        if written == 0 && !bytes.is_empty() { Err(ErrorKind::WriteZero.into()) } else { Ok(written) }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Plain(_) => Ok(()),
            Stream::Tls(tls, inner) => flush_tls(tls, inner),
        }
    }
}

fn flush_tls(tls: &mut ClientConnection, inner: &mut Stream) -> io::Result<()> {
    while tls.wants_write() {
        tls.write_tls(inner)?;
    }
    inner.flush()
}

fn uninterrupted(mut call: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        match call() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}
