//! The program behind `checks/peers/apiserver/run`, whose README has the commands. It is an example, so that it shares the tests' build.
//!
//! The launcher's servers end with the process that started them. So `start` leaves a supervisor in the background, and the
//! other commands send it their request over a Unix socket in the cluster's folder.

#[cfg(unix)]
mod request;
#[cfg(unix)]
mod supervisor;

#[cfg(unix)]
fn main() -> std::process::ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let reply = match arguments[..] {
        [supervisor::SUPERVISE, folder, start] => return supervisor::supervise(folder.as_ref(), start),
        // The script has changed to the checkout to build this program, and passes the caller's directory.
        [directory, command, folder, ref rest @ ..] => std::env::set_current_dir(directory)
            .map_err(request::Failure::from)
            .and_then(|()| supervisor::send(folder.as_ref(), &request::Request::parse(command, rest)?)),
        _ => Err(request::Failure::usage()),
    };
    match reply {
        Ok(lines) => print!("{lines}"),
        Err(failure) => {
            eprintln!("apiserver/run: {}", failure.message);
            return failure.code.into();
        }
    }
    std::process::ExitCode::SUCCESS
}

#[cfg(not(unix))]
fn main() {
    panic!("a real API server needs a Unix system");
}
