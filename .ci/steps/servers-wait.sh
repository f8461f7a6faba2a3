# Waits for the tests of `servers-start.sh`.

for name in "real kube-apiserver and tools, tests" "live cluster, upgrades and rollbacks"; do
    required "$name" result_of "$name"
done
