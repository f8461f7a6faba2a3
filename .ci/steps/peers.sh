# The fuzz targets, and the comparisons with other libraries. Measuring is not part of CI.

long peers step "fuzz, replay of the corpus" env CARGO_TARGET_DIR=target cargo test -q --manifest-path checks/fuzz/Cargo.toml
long peers optional "fuzz, 5 s each" checks/fuzz/run 5
long peers step "peers, tests of the runner" env CARGO_TARGET_DIR=target cargo test -q --locked --manifest-path checks/peers/Cargo.toml -p informer-peers

client_go() {
    local outcomes=$PWD/target/client-go
    rm -rf "$outcomes"
    timeout 900 checks/peers/client-go/play --into "$outcomes" &&
        INFORMER_CLIENT_GO_OUTCOMES=$outcomes cargo test -q --test scenarios what_client_go_did
}
long peers optional "client-go plays the scenarios" client_go
