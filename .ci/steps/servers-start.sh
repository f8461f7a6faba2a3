# Starts the default run's tests on real servers. `servers-wait.sh` reports their results.

# With fewer garbage collections, a server takes a fifth less CPU time. These tests store little, so its memory stays small.
GOGC=400 start "real kube-apiserver and tools, tests" ignored_tests --skip ::slow_ --skip live:: "${costly[@]/#/--skip=}"
start "live cluster, upgrades and rollbacks" live_tests previous_release --skip ::slow_
