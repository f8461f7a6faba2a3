# Long tests on a live cluster or a real node, and those of the webhooks.

long live required "live cluster, other tests" live_tests live:: --skip ::slow_ --skip previous_release
long live required "tutorial, upgrade and rollback" on_live_cluster .ci/tutorial-upgrade
example_tests() {
    local assets
    assets=$(checks/peers/apiserver/build --where) && KUBEBUILDER_ASSETS=${assets#bin } cargo test --example router --example scheduler -- --ignored
}
long live required "real kube-apiserver, examples router and scheduler" example_tests
gateway_api_tests() {
    local assets module=sigs.k8s.io/gateway-api@v1.4.0
    assets=$(checks/peers/apiserver/build --where) && go mod download $module || return
    KUBEBUILDER_ASSETS=${assets#bin } GATEWAY_API=$(go env GOMODCACHE)/$module \
        cargo test --test controllers -- --ignored cel::gateway_api
}
long live required "CEL rules of Gateway API" gateway_api_tests
long node optional "real node, tests" checks/peers/node/test
long node optional "real node, webhooks with Helm and cert-manager" checks/peers/node/test-webhooks
vet_cert_manager() { # its module exists only where it is built
    local folder
    folder=$(checks/peers/node/add-ons) && GOGC=400 CGO_ENABLED=0 go vet -C "$folder/source" -trimpath .
}
long node optional "go vet, cert-manager" vet_cert_manager
long live required "real kube-apiserver, slow tests of webhooks" real_server_webhooks slow_
webhooks_with_helm() { # HELM-VERSION
    local built helm=$cache/helm-$1 folder=$PWD/target/assets/helm
    built=$(checks/peers/apiserver/build --where) && install_kubernetes 1.34.3 || return
    [ -x "$helm/bin/helm" ] || micromamba create -q -y -p "$helm" -c conda-forge "kubernetes-helm=$1" ||
        missing "cannot install Helm $1" || return
    # Without `--test`, cargo also builds the example that prints the manifests.
    link_assets "$folder" "${built#bin }"/{etcd,kube-apiserver} "$cache/kubernetes-1.34.3/bin/kube-controller-manager" &&
        PATH=$helm/bin:$PATH KUBEBUILDER_ASSETS=$folder cargo test -q "${kube[@]}" -- --ignored helm::
}
for version in 3 4; do
    long live required "live cluster, webhooks leave a chart of Helm $version" webhooks_with_helm $version
done
long packages step "webhooks and main on aws-lc-rs" operator/webhook/aws-lc/test
