# Checks that need a build of their own, and do not depend on timing.
# `tests.sh` reports the result of "packages".

long models step "thread interleavings" .ci/schedules
long builds step "lowest direct dependencies" .ci/lowest-versions
long builds step "an operator with arbitrary_precision" checks/arbitrary-precision/test
step "code for each kind" .ci/code-per-kind
long peers step "benchmarks, once each" cargo test -q --no-fail-fast --bench decode --bench fanout --bench lookup --bench queue --bench relist
# Without optimization, each of these takes more than a minute for one iteration.
long peers step "large benchmarks, once each" cargo test -q --bench steady --bench store --bench sync
# The command turns on serde_json's `preserve_order` in the default build. This build has the sorted maps that most users get.
step "dependencies: sorted maps beside kube" lacks '^serde_json .*preserve_order' -e dev "${kube[@]}" -p informer-core -p informer-operator
step "kube and webhooks: build the tests" cargo test -q "${kube[@]}" --no-run
# The tutorial mostly waits for its node, so it starts as soon as no long build holds the lock of target/debug.
# With --long it runs later, because it then replaces a program there that the tests use.
[ "$mode" = --long ] || niceness=0 start "packages" .ci/package
