# Other people's machines, as far as Linux can stand in for them.

long platforms optional "platforms: all targets for macOS" .ci/platforms macos
long platforms optional "platforms: all targets for Windows" .ci/platforms windows-build
long platforms optional "platforms: examples under Wine" .ci/platforms windows-examples
long platforms optional "platforms: tests under Wine" .ci/platforms windows-tests
long platforms step "platforms: tests with few descriptors and many threads" .ci/platforms laptop
