# The tests of the kube and webhook crates.

step "kube and webhooks: tests" cargo test -q "${kube[@]}" --no-fail-fast
required "real kube-apiserver, webhooks" real_server_webhooks --skip slow_
# Unlike the newest server, 1.34 turns a map into null when an apply takes its last key.
withdrawals_on_1_34() {
    local built folder=$PWD/target/assets/live-1.34
    built=$(checks/peers/apiserver/build --where) && install_kubernetes 1.34.3 || return
    link_assets "$folder" "${built#bin }/etcd" "$cache"/kubernetes-1.34.3/bin/kube-{apiserver,controller-manager} &&
        test_kit_assets=$folder ignored_tests live::withdrawals::only_key
}
required "shared fields on Kubernetes 1.34" withdrawals_on_1_34
long models step "core: tests, with sorted maps and all cases" env INFORMER_ALL_CASES=1 cargo test -q -p informer-core -p informer-operator --no-fail-fast
long builds step "kube: example" cargo run -q --example kube_operator
long builds step "kube 4: tests" env CARGO_TARGET_DIR=target GOMODCACHE="$(go env GOMODCACHE 2>/dev/null)" \
    cargo test -q --manifest-path operator/kube/kube4/Cargo.toml -- --include-ignored
