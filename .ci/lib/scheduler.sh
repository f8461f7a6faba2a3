# Selects, runs and times the steps, and prints their summary. `.ci/run` sets `mode`, `part` and `only`.

summary=()
failed=0
started=$SECONDS
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

wanted() { [[ $1 =~ $only ]]; }

listed_part=default
list_step() { [ "$mode" != --list ] || printf '%-26s %s\n' "$listed_part" "$1"; }

niceness=0
timed() ( # NAME COMMAND…: also writes the elapsed and the CPU time to a file
    # macOS has bash 3.2, which lacks BASHPID.
    renice -n "$niceness" -p "${BASHPID:-$(exec sh -c 'echo $PPID')}" >/dev/null 2>&1
    TIMEFORMAT='%0R %0U %0S'
    { time "${@:2}" 2>&1; } 2>"$logs/$1.time"
)

record() { # NAME EXIT-CODE
    local elapsed user system result=passed
    read -r elapsed user system < <(cat "$logs/$1.background.time" "$logs/$1.time" 2>/dev/null)
    [ "$2" = 0 ] || { result=FAILED && failed=1; }
    summary+=("$(printf '%s %5d s %5d s CPU   %s' $result "$elapsed" $((user + system)) "$1")")
}

step() { # NAME COMMAND…
    list_step "$1"
    wanted "$1" || return 0
    printf '\n=== %s: %s\n' "$1" "${*:2}"
    timed "$@" | tee "$logs/output"
    local code=${PIPESTATUS[0]}
    [ "$code" = 0 ] || note_failed_tests "$logs/output"
    record "$1" "$code"
}

note_failed_tests() { # LOG: keeps their panic messages for the summary
    sed -n '/^failures:/,/^test result/s/^    \([a-z_0-9:]*\)$/\1/p' "$1" | while read -r name; do
        grep -A3 -F "thread '$name'" "$1" || echo "$name has failed"
    done | cut -c1-400 >>"$logs/failed-tests"
}

optional() { # NAME COMMAND…: exit code 3 says that something is missing here, and its last line what
    list_step "$1"
    wanted "$1" || return 0
    printf '\n=== %s: %s\n' "$1" "${*:2}"
    timed "$@" | tee "$logs/output"
    local code=${PIPESTATUS[0]}
    if [ "$code" = 3 ]; then summary+=("skipped  -   $1: $(tail -n 1 "$logs/output")"); else record "$1" "$code"; fi
}

start() { # NAME COMMAND…: runs it in the background. A later step of the same name calls `result_of`
    wanted "$1" || return 0
    (
        timed "$1.background" "${@:2}" >"$logs/$1"
        echo $? >"$logs/$1.code"
    ) &
    echo $! >"$logs/$1.pid"
}

result_of() { # NAME
    [ -e "$logs/$1.pid" ] || { echo "\"$1\" was never started; it needs an earlier \`start\` in the same part"; return 1; }
    while [ ! -s "$logs/$1.code" ] && kill -0 "$(<"$logs/$1.pid")" 2>/dev/null; do sleep 1; done
    cat "$logs/$1"
    [ -s "$logs/$1.code" ] || { echo "\"$1\" has ended without an exit code"; return 1; }
    return "$(<"$logs/$1.code")"
}

needs_of() { # PART: prints its second column in .ci/parts
    local name needs
    while read -r name needs; do
        [ "$name" != "$1" ] || echo "$needs"
    done <.ci/parts
}

long() { # PART STEP…
    local listed_part=$1
    [ -n "$(needs_of "$1")" ] || { echo "the part $1 of \"$3\" is not in .ci/parts" >&2; exit 2; }
    if [ "$1" = "$part" ]; then only=. "${@:2}"; elif [ -n "$mode" ]; then "${@:2}"; fi
}

released=$(sed -n 's/^released=//p' .ci/semver)

# True if a file has new code since the last release, or if this clone lacks that release. A move does not count, and neither
# does an edit of only comments, or of only lines with a path in the repository.
has_changed() { # PATHSPEC…
    if [ -z "${edited+set}" ]; then
        git cat-file -e "$released^{commit}" 2>/dev/null || return 0
        edited=$(git diff -M25% -U0 -I '^[[:space:]]*//' -I '(peers|conformance)/|"\.\.[/"]' "$released" | sed -n 's|^+++ b/||p')
    fi
    grep -qFx -f <(git ls-files -- "$@") <<<"$edited"
}

# For linters of code that the workspace does not build. The default run needs them only if that code has changed since the last release.
if_changed() { # PATHSPEC STEP…
    if [ "$mode" = --list ]; then
        listed_part="peers, default if changed" "${@:2}"
    elif [ -n "$part" ] || ! has_changed "$1"; then
        long peers "${@:2}"
    else
        "${@:2}"
    fi
}

# The default run lints only the packages of `peers` that have changed, because each has costly dependencies of its own.
needs_lint() { # PATHSPEC…
    [ -n "$mode" ] || has_changed "$@"
}

# In CI, a missing tool fails these steps instead of skipping them.
required() { if [ "${CI-}" = true ]; then step "$@"; else optional "$@"; fi; }

missing() { echo "$1"; return 3; }

# A step runs in a subshell, so it reports the tests that it has skipped in this file.
left_out=$logs/left-out
touch "$left_out"

exit_with_summary() {
    local line passed broken skipped
    while read -r line; do summary+=("$line"); done < <(sort -u "$left_out")
    [ ${#summary[@]} -gt 0 ] || { echo "no step matches $only"; exit 2; }
    printf '\n=== summary, %d s\n' "$((SECONDS - started))"
    printf '%s\n' "${summary[@]}"
    # The output of the failed steps is far above.
    head -n 24 "$logs/failed-tests" 2>/dev/null
    passed=$(printf '%s\n' "${summary[@]}" | grep -c '^passed')
    broken=$(printf '%s\n' "${summary[@]}" | grep -c '^FAILED')
    skipped=$(printf '%s\n' "${summary[@]}" | grep -c '^skipped')
    printf '%d passed, %d failed, %d skipped\n' "$passed" "$broken" "$skipped"
    exit "$failed"
}
