# Installs the tools that several steps use. `cargo test` ignores the tests that need one.

install_tools() {
    rustup component add rustfmt clippy >/dev/null 2>&1
    command -v kubectl || micromamba create -q -y -p "$cache/tools" -c conda-forge kubernetes-client
    if ! { command -v chromium && command -v promtool; } && [ "$(id -u)" = 0 ] && apt-get update -qq; then
        command -v chromium || apt-get install -qq -y chromium
        # Only unpacked, because installing the package would start a Prometheus server.
        mkdir -p "$cache/debian" &&
            (cd "$cache/debian" && apt-get download -qq prometheus && dpkg -x prometheus_*.deb . && rm prometheus_*.deb)
    fi
    for tool in kubectl promtool chromium; do
        command -v $tool >/dev/null || missing "cannot install $tool" || return
    done
}

install_kubernetes() { # VERSION
    local prefix=$cache/kubernetes-$1
    [ -x "$prefix/bin/kube-apiserver" ] || micromamba create -q -y -p "$prefix" -c conda-forge "kubernetes-server=$1" ||
        missing "cannot install kubernetes-server $1"
}

deny=$cache/deny/bin/cargo-deny
install_deny() {
    [ -x "$deny" ] || micromamba create -q -y -p "$cache/deny" -c conda-forge cargo-deny || missing "cannot install cargo-deny"
}
