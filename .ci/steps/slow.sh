# Tests that are too slow or too costly for the default run.

long slow required "real kube-apiserver, costly tests" ignored_tests --skip ::slow_ --skip live:: "${costly[@]}"
long slow optional "slow tests" ignored_tests ::slow_ --skip live:: --skip model:: --skip explorer::
long large step "large models" \
    cargo test -q --config operator/core/src/reconcile/model/optimized.toml -p informer-operator --lib -- --ignored model::rollouts::slow_
long large step "slow exploration" cargo test -q --test controllers -- --ignored explorer::slow_
# The archive has the manifests of other projects, one folder each. It is not part of this repository.
releases_as_children() {
    local archive=${INFORMER_RELEASES_ARCHIVE-} folder=$PWD/target/releases
    [ -f "$archive" ] || missing "set INFORMER_RELEASES_ARCHIVE to a tar file of manifests" || return
    rm -rf "$folder" && mkdir -p "$folder" && tar -xf "$archive" -C "$folder" &&
        INFORMER_RELEASES=$folder live_tests slow_releases
}
long slow optional "releases of other projects as children" releases_as_children
