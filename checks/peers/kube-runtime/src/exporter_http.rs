//! Just enough HTTP for the runner: one request at a time, and the same page for every path.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_REQUEST_BYTES: u64 = 16 * 1024;
const HEAD: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\n\
                    Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8";

pub(crate) fn serve(address: &str, page: impl Fn() -> String) -> io::Result<()> {
    let listener = TcpListener::bind(address)?;
    println!("listening on {}", listener.local_addr()?);
    for stream in listener.incoming() {
        if let Err(error) = stream.and_then(|stream| respond(&stream, &page)) {
            eprintln!("a scrape has failed: {error}");
        }
    }
    Ok(())
}

fn respond(mut stream: &TcpStream, page: impl Fn() -> String) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    for line in BufReader::new(stream.take(MAX_REQUEST_BYTES)).lines() {
        if line?.is_empty() {
            let page = page();
            return write!(stream, "{HEAD}\r\nContent-Length: {}\r\n\r\n{page}", page.len());
        }
    }
    Ok(())
}
