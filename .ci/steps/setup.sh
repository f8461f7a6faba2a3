# Builds the tests, and installs the tools and the servers that later steps need.

start "tools" install_tools
start "real kube-apiserver, build" checks/peers/apiserver/build
start "live cluster, programs of the previous release" checks/system/released
# In a new clone, the README's commands cost these two and "README: all tests".
step "README: build the main job" cargo build -q -p recovery
step "README: build the tests" cargo test -q --no-run
# That has built the command and the examples too. Of an example with `test = true`, it builds only the tests.
step "README: build the tests, and the example log_agent" cargo build -q --example log_agent
wanted "README: build the tests" && export INFORMER_PROGRAMS_ARE_BUILT=1
step "build the other tests" cargo test -q "${all_tests[@]}" --no-run
optional "tools" result_of "tools"
# After the other tools, because both use apt. Only a machine that cannot run a node skips this, and the tutorial then uses a stand-in.
optional "real node, for the tutorial" checks/peers/node/run install
required "real kube-apiserver, build" result_of "real kube-apiserver, build"

# This also downloads the Go modules whose fixtures the protobuf tests read.
protobuf_tables() {
    { command -v go && command -v python3; } >/dev/null || missing "needs Go and Python" || return
    checks/peers/protobuf/check-types && checks/peers/protobuf/generate --check
}
optional "protobuf tables" protobuf_tables

optional "live cluster, programs of the previous release" result_of "live cluster, programs of the previous release"
wanted "live cluster, programs of the previous release" && INFORMER_RELEASED=$(tail -n 1 "$logs/output") && export INFORMER_RELEASED
