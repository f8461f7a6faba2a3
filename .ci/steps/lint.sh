# Formatting, linters and rustdoc. Commands without -p share one build, because cargo then resolves the same features.

step "format" cargo fmt --all --check
step "file names" .ci/file-names
step "clippy" cargo clippy -q --locked --workspace --all-targets --keep-going -- -D warnings
step "clippy, real_apiserver" cargo clippy -q --locked --workspace --test real_apiserver -- -D warnings
if_changed 'testing/sim/*' step "clippy, simulator without cel" cargo clippy -q --locked -p informer-sim -- -D warnings
long builds step "simulator without cel" cargo test -q --locked -p informer-sim --test contract cel_rules
step "clippy, adapters without features" cargo clippy -q "${adapters[@]}" -- -D warnings
long builds step "clippy, metrics without the operator" cargo clippy -q "${adapters[@]}" --features metrics -- -D warnings
long builds step "clippy, adapters without kube or main" env K8S_OPENAPI_ENABLED_VERSION=1.36 \
    cargo clippy -q "${adapters[@]}" --features operator,metrics,k8s-openapi -- -D warnings
if_changed 'runtime/*schedules*' step "clippy, schedules" cargo clippy -q -p informer-runtime --features async,operator --lib --profile test -- --cfg shuttle -D warnings
# Naming an example turns on the features of the dev-dependencies, so this reuses all of clippy's dependencies.
step "docs" env RUSTDOCFLAGS="-D warnings" cargo doc -q --no-deps --workspace --lib --bin informer --example recovery
long builds step "clippy, an operator without async code" cargo clippy -q -p informer-blocking --features operator -- -D warnings
long builds step "docs, without kube" env RUSTDOCFLAGS="-D warnings" cargo doc -q --no-deps
long builds step "docs, without async code" env RUSTDOCFLAGS="-D warnings" cargo doc -q --no-deps -p informer-runtime -p informer-blocking --features operator
long builds step "docs, as on docs.rs" .ci/docs-rs

licences_and_duplicates() { install_deny && "$deny" --workspace --locked check licenses bans sources; }
optional "cargo-deny" licences_and_duplicates

advisories() {
    install_deny || return
    timeout 60 "$deny" fetch db || missing "cannot fetch the advisory database" || return
    "$deny" --workspace --locked check --disable-fetch advisories
}
optional "advisories" advisories

python_checks() {
    local scripts=(checks/peers/protobuf/{generate,check-types} testing/sim/tools/builtin-types checks/peers/{build-time/measure,graph/compare} .ci/{docs-rs,file-names,prepare-publish,tutorial,tutorial-upgrade} checks/{system/compare-requests,differential/runner,control-planes/planes})
    local bin=$cache/python/bin
    [ -x "$bin/mypy" ] || { python3 -m venv "$cache/python" && "$bin/pip" install -q --no-compile ruff mypy; } ||
        missing "cannot install ruff and mypy" || return
    "$bin/ruff" check --no-cache --select E4,E7,E9,F "${scripts[@]}" &&
        "$bin/mypy" --cache-dir target/mypy --scripts-are-modules --disallow-untyped-defs "${scripts[@]}"
}
optional "Python lint and types" python_checks

alert_rules() {
    command -v promtool >/dev/null || missing "needs promtool" || return
    promtool check rules examples/deploy/prometheus/alerts.yaml &&
        promtool test rules {examples/deploy/prometheus,operator/webhook/tests}/alerts.test.yaml
}
optional "alert rules" alert_rules
