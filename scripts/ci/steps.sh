# shellcheck shell=bash
# Named, timed steps for .ci/run and scripts/ci/integration.sh, which source this file.

step_durations=()

# step NAME COMMAND... runs a command and records its duration. If the command fails, the script
# exits with the command's status.
step() {
  local name=$1 start=$SECONDS status
  shift
  printf '\n== %s\n' "$name"
  # Bash ignores errexit inside a function that is called as part of a condition, so the status
  # cannot be taken with "||".
  set +e
  (set -e; "$@")
  status=$?
  set -e
  [ $status = 0 ] || name+=" FAILED"
  step_durations+=("$(printf '%5d s  %s' $((SECONDS - start)) "$name")")
  if [ $status != 0 ]; then
    print_durations
    exit $status
  fi
  printf '== %s passed in %d s\n' "$name" $((SECONDS - start))
}

print_durations() {
  printf '\nDuration of each step:\n'
  printf '%s\n' "${step_durations[@]}"
  printf '%5d s  total\n' "$SECONDS"
}
