# Other people's machines, as far as Linux can stand in for them.

long platforms optional "platforms: all targets for macOS" .ci/platforms macos
long platforms optional "platforms: all targets for Windows" .ci/platforms windows-build
long platforms optional "platforms: examples under Wine" .ci/platforms windows-examples
long platforms optional "platforms: tests under Wine" .ci/platforms windows-tests
long platforms step "platforms: tests with few descriptors and many threads" .ci/platforms laptop

vanishing_packets() {
    local PATH=$PATH:/usr/sbin
    unshare --net --mount true || missing "needs root" || return
    { command -v nft && command -v ip; } || { apt-get update -qq && apt-get install -qq -y nftables iproute2; } ||
        missing "cannot install nftables and iproute2" || return
    cargo test -q --no-fail-fast --test cluster --test threads -- --ignored --test-threads 4 as_root::
}
long platforms optional "platforms: packets that vanish" vanishing_packets
