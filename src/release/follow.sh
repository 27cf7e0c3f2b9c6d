# Sourced by the launcher in $root. Forwards the command to the release that the node runs (see release-store.ts).
# TRIVET_COMMAND remains the installed launcher, and TRIVET_FOLLOWED stops the next launcher from forwarding again.

# Sets $data to the data directory that the arguments select.
find_data_dir() {
  data=${TRIVET_DATA_DIR:-/var/lib/trivet}
  while [ $# -gt 0 ] && [ "$1" != -- ]; do
    case $1 in
      --data-dir) data=${2:-} ;;
      --data-dir=*) data=${1#*=} ;;
    esac
    shift
  done
  case $data in /*) ;; *) data=$PWD/$data ;; esac
}

# Sets $tree to the release that should run this command. Fails if this launcher should run it.
find_tree() {
  tree=$data/release
  case $1 in
    serve)
      # A trial is valid only while its monitoring process runs. After a crash or power loss, the old release starts.
      read -r boot </proc/sys/kernel/random/boot_id
      for trial in "$data/releases/trial-$boot-"*; do
        [ ! -e "/proc/${trial##*-}/exe" ] || tree=$trial
      done
      ;;
    --compile | stop-pods | stand-down) ;;
    # These commands empty the data directory, or act on the host.
    reset | leave | join | restore | lab | link-commands) return 1 ;;
    # These commands pass their arguments to another binary.
    kubectl | helm | test-cluster | __complete) return 1 ;;
    *)
      [ -s "$data/releases/superseded" ] && read -r superseded <"$data/releases/superseded" &&
        grep -qF "\"version\": \"$superseded\"" "$root/package.json"
      ;;
  esac
}

find_data_dir "$@"
export TRIVET_COMMAND="${TRIVET_FOLLOWED:-$root/trivet}"
unset TRIVET_RELEASE_LINK
# Never run code from a directory that another user owns.
if [ -O "$data" ] && [ -O "$data/releases" ]; then
  if [ -z "${TRIVET_FOLLOWED:-}" ] && find_tree "${1:-}" && [ -f "$tree/trivet" ] && [ -f "$tree/src/trivet-release" ]; then
    TRIVET_FOLLOWED=$TRIVET_COMMAND exec /bin/sh "$tree/trivet" "$@"
  fi
  [ -z "${TRIVET_FOLLOWED:-}" ] || [ ! -d "$data/release" ] || export TRIVET_RELEASE_LINK="$data/release"
fi
unset TRIVET_FOLLOWED
