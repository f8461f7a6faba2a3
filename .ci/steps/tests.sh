# Tests, models, examples and scenarios that need no real server, and the checks that run while they wait.

go_vet() { # MODULE
    command -v go >/dev/null || missing "no Go on this machine" || return
    export CGO_ENABLED=0 GOGC=400 GOTOOLCHAIN=auto
    local folders folder packages=()
    folders=$(go list -C "checks/peers/$1" -find -f '{{.Dir}}' ./...) || return
    while read -r folder; do
        needs_lint ":(glob)$folder/*.go" || continue
        # Compiling another version of client-go takes five minutes, so the default run uses the API server's where it can.
        if [ -z "$mode" ] && ! grep -qE 'informer.test/|controller-runtime/' "$folder"/*.go; then
            go vet -C checks/peers/apiserver -mod=readonly -trimpath "$folder"/*.go || return
        else
            packages+=("$folder")
        fi
    done <<<"$folders"
    [ ${#packages[@]} = 0 ] || go vet -C "checks/peers/$1" -trimpath "${packages[@]}"
}
# It uses the time in which the tests below wait.
for module in client-go controller-runtime; do
    niceness=19 if_changed "checks/peers/$module/*.go" start "go vet, $module" go_vet $module
done
# These two mostly wait.
for example in operator operator_threads; do
    start "example $example, with a late crash" cargo run -q --example $example -- --late-crash
done
niceness=19 start "model, 1,000 histories of the reflector" env MODEL_SEEDS=0..1000 cargo test -q --lib reflector::tests::model::random -- --nocapture
niceness=19 start "models, all cases" env INFORMER_ALL_CASES=1 cargo test -q --lib -- reflector:: reconcile::model::
step "model, a fleet of 20" cargo test -q --lib -- --ignored heavy_harm_is_bounded
long models step "heavy tests" cargo test -q "${all_tests[@]}" --no-fail-fast -- --ignored heavy_
long models step "model, 600 random histories" env MODEL_SEEDS=0..100 cargo test -q --lib reconcile::model::random::
step "real_apiserver, tests without a server" cargo test -q --test real_apiserver
for example in operator operator_threads; do
    step "example $example, with a late crash" result_of "example $example, with a late crash"
done
# Without the server and the tools that were installed above, so that a test that needs one fails unless it is ignored.
step "README: all tests" env -u KUBEBUILDER_ASSETS PATH="$user_path" INFORMER_APISERVER_CACHE="$cache/none" cargo test --no-fail-fast
step "model, 1,000 histories of the reflector" result_of "model, 1,000 histories of the reflector"
step "models, all cases" result_of "models, all cases"
step "README: the main job" cargo run -q -p recovery
for example in recovery examples/*.rs; do
    example=$(basename "$example" .rs)
    [ "$example" = find_bugs ] || step "example $example" cargo run -q --example "$example"
done
long large step "example find_bugs" cargo run -q --example find_bugs
for module in client-go controller-runtime; do
    if_changed "checks/peers/$module/*.go" optional "go vet, $module" result_of "go vet, $module"
done
[ "$mode" = --long ] || step "packages" result_of "packages"
case $mode in --long | --list) long packages required "packages" on_live_cluster .ci/package --long ;; esac
# `cargo test` has played the scenarios in virtual time. These use a real clock, so they wait until the node has stopped.
for runtime in tokio smol blocking; do
    start "scenarios on $runtime" cargo run -q --example conformance -- --runtime $runtime
done
for runtime in tokio smol blocking; do
    step "scenarios on $runtime" result_of "scenarios on $runtime"
done
