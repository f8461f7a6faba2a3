# Lints the packages and workspaces that the default build leaves out.

long builds step "kube: docs" env RUSTDOCFLAGS="-D warnings" cargo doc -q --no-deps --lib "${kube[@]}"
step "kube 4: format" cargo fmt --manifest-path operator/kube/kube4/Cargo.toml --check
long builds step "kube 4: clippy" env CARGO_TARGET_DIR=target cargo clippy -q --manifest-path operator/kube/kube4/Cargo.toml --tests -- -D warnings
step "fuzz, format" cargo fmt --manifest-path checks/fuzz/Cargo.toml --check
if_changed 'checks/fuzz/*.rs' step "fuzz, clippy" \
    env CARGO_TARGET_DIR=target cargo clippy -q --manifest-path checks/fuzz/Cargo.toml --all-targets -- -D warnings
step "peers, format" cargo fmt --manifest-path checks/peers/Cargo.toml --all --check
peers_clippy() {
    local manifest packages=()
    for manifest in checks/peers/*/Cargo.toml; do
        needs_lint "$manifest" "$(dirname "$manifest")/*.rs" && packages+=(-p "$(cargo pkgid --manifest-path "$manifest")")
    done
    [ ${#packages[@]} = 0 ] ||
        CARGO_TARGET_DIR=target cargo clippy -q --locked --manifest-path checks/peers/Cargo.toml "${packages[@]}" --all-targets -- -D warnings
}
if_changed 'checks/peers/*.rs' step "peers, clippy" peers_clippy
