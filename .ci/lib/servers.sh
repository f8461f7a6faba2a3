# The commands with which steps run tests on a real kube-apiserver.

# Runs the ignored tests. Those whose tool is missing are left out by name, and listed in the summary.
ignored_tests() { # LIBTEST-ARGUMENT…
    local assets skips=(--skip soak:: --skip node:: --skip heavy_ --skip as_root:: --skip cel::gateway_api)
    assets=$(checks/peers/apiserver/build --where) || return
    needs() { # WHAT TEST-NAME-PART CHECK…
        "${@:3}" >/dev/null 2>&1 || { skips+=(--skip "$2") && echo "skipped  -   tests that need $1" >>"$left_out"; }
    }
    needs kubectl kubectl_ command -v kubectl
    needs promtool promtool command -v promtool
    needs Chromium chromium command -v chromium
    needs "the previous release" previous_release test -d "${INFORMER_RELEASED-}"
    needs Go client_go_ command -v go
    needs "the Go modules" protobuf::tests::fixtures:: checks/peers/protobuf/generate --check
    needs "a mount namespace" mount_namespace unshare --map-root-user --mount true
    needs IPv6 ipv6 python3 -c 'import socket; socket.socket(socket.AF_INET6).bind(("::1", 0))'
    KUBEBUILDER_ASSETS=${test_kit_assets:-${assets#bin }} \
        cargo test "${all_tests[@]}" --no-fail-fast -- --ignored --nocapture --test-threads 1 "${skips[@]}" "$@"
}

# The test kit starts a controller manager if its assets folder has one, so each step links only the programs that it wants.
link_assets() { # FOLDER PROGRAM…
    rm -rf "$1" && mkdir -p "$1" && ln -s "${@:2}" "$1"
}

on_kubernetes() { # VERSION COMMAND…: a version that starts with `v` is built from source
    local built server=$cache/kubernetes-$1/bin/kube-apiserver folder=$PWD/target/assets/$1
    built=$(checks/peers/apiserver/build --where) || return
    if [[ $1 = v* ]]; then server=$(checks/peers/apiserver/build-version "$1"); else install_kubernetes "$1"; fi || return
    link_assets "$folder" "${built#bin }/etcd" "$server" &&
        test_kit_assets=$folder INFORMER_APISERVER_BINARY=$server "${@:2}"
}

on_live_cluster() { # COMMAND…
    local built version=1.34.3 folder=$PWD/target/assets/live
    built=$(checks/peers/apiserver/build --where) || return
    install_kubernetes $version || return
    link_assets "$folder" "${built#bin }"/{etcd,kube-apiserver} "$cache/kubernetes-$version/bin/kube-controller-manager" &&
        test_kit_assets=$folder "$@"
}

live_tests() { on_live_cluster ignored_tests "$@"; } # LIBTEST-ARGUMENT…

real_server_webhooks() { # LIBTEST-ARGUMENT…
    local built
    built=$(checks/peers/apiserver/build --where) || return
    # The tests run examples, which `--test` does not build.
    cargo test -q "${kube[@]}" --no-run || return
    KUBEBUILDER_ASSETS=${test_kit_assets:-${built#bin }} cargo test -q "${kube[@]}" --test webhooks -- --ignored --skip helm:: "$@"
}

# shellcheck disable=SC2207 # The names have no spaces, and bash 3.2 lacks mapfile.
costly=($(grep -v '^#' .ci/costly-tests))
