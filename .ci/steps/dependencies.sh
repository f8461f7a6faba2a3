# The crates that a build must not depend on.

lacks() { # REGEX CARGO-TREE-FLAG…
    local tree
    tree=$(cargo tree -e normal --prefix none -f '{p} [{f}]' "${@:2}") && ! grep -E "$1" <<<"$tree"
}
step "dependencies: no async code under informer-blocking" \
    lacks '^(tokio|async-|futures|smol|mio|hyper|event-listener|informer-runtime .*\[async)' -p informer-blocking --features http-server
step "dependencies: no tokio under informer-smol" lacks '^tokio' -p informer-smol --all-features
step "dependencies: no rustls provider feature" lacks '^rustls v.*(ring|aws)' --workspace --exclude example-kube-operator --all-features
step "dependencies: no kube in the default build" lacks '^(kube(-core|-client)? |tower|hyper|axum)' -e dev
step "dependencies: no CEL under the first example or the command" lacks '^(kube-)?cel ' -p recovery -p informer
step "dependencies: no kube under informer-kube without kube5" lacks '^(kube|k8s-openapi)' -p informer-kube --no-default-features
step "dependencies: no operator under kube or metrics" lacks '^informer-operator' "${adapters[@]}" --features kube,metrics
