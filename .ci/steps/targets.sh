# Other targets, and the minimum Rust version.

# Other targets are only type-checked; the C code of dependencies is not compiled for them.
check_target() { # TARGET CARGO-FLAG…
    command -v rustup >/dev/null || missing "no rustup" || return
    rustup target add "$1" >/dev/null 2>&1 || { echo "rustup cannot add $1"; return 1; }
    env "CC_${1//-/_}=true" "AR_${1//-/_}=$PWD/.ci/no-archive" cargo check -q --target "$@"
}
long builds optional "target: core for wasm32" check_target wasm32-unknown-unknown -p informer-core -p informer-operator
long builds optional "target: core without std" check_target x86_64-unknown-none -p informer-core -p informer-operator --features protobuf
long builds optional "target: adapters for Windows" check_target x86_64-pc-windows-msvc "${adapters[@]}" --features http-server
long builds optional "target: adapters for macOS" check_target aarch64-apple-darwin "${adapters[@]}"

check_rust() { # VERSION CARGO-FLAG…
    rustup toolchain install "$1" --profile minimal >/dev/null 2>&1 || missing "rustup cannot install the toolchain" || return
    CARGO_TARGET_DIR=target/msrv cargo "+$1" check -q "${@:2}"
}
long builds optional "minimum Rust" check_rust 1.100.0 --workspace --features http-server,extra-ecdsa,cel
