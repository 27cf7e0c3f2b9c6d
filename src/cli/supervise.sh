#!/bin/sh
# Restarts a node that exits unexpectedly. The backoff is 1, 2, 4, 8, ... up to 60 s, and is reset when the node has run
# for a minute. A node with an unusable data directory is not restarted. DATA/restarts records the count and the time.
#
#     supervise.sh LAUNCHER DATA    keeps the node running on hosts without systemd. Forwards SIGTERM to the node, and
#                                   exits when the node has stopped on request.
#     supervise.sh --ended DATA     run by systemd after each exit
#     supervise.sh --pause DATA     run by systemd before each start (systemd has no backoff before version 254)
set -u
data=$2
launcher=$(dirname "$0")/../../trivet
bad_data_dir=73
address_changed=75
exits=0
pause=0
at=0

# Records that the node exited with $code after running for $1 seconds.
record_exit() {
  # A laptop may change networks several times in a minute.
  [ "$1" -lt 60 ] && [ "$code" != $address_changed ] || exits=0
  exits=$((exits + 1))
  pause=$((exits > 6 ? 60 : 1 << (exits - 1)))
  next="restarting in $pause s"
  [ "$code" != $bad_data_dir ] || next="not restarting"
  echo "supervisor: the node exited (exit code $code), $exits in a row; $next"
  # A full disk must not prevent the restart.
  echo "{\"ends\":$exits,\"code\":$code,\"atSeconds\":$(date +%s),\"pauseSeconds\":$pause}" >"$data/restarts.new" &&
    mv "$data/restarts.new" "$data/restarts"
  # With fencing, the watchdog would reset the machine before the next start.
  if [ -e "$data/fencing" ] && { [ "$pause" -ge 8 ] || [ "$code" = $bad_data_dir ]; }; then
    /bin/sh "$launcher" stand-down --data-dir "$data"
  fi
}

# Reads the last exit, and sets $due to the seconds since the restart became due (negative while backing off).
read_last_exit() {
  [ ! -s "$data/restarts" ] || IFS=':,}' read -r _ exits _ _ _ at _ pause _ <"$data/restarts"
  due=$(($(date +%s) - at - pause))
}

after_unit_exit() {
  if [ "$SERVICE_RESULT" = success ] || [ -z "${EXIT_STATUS:-}" ]; then exec rm -f "$data/restarts"; fi
  code=$EXIT_STATUS
  if [ "$EXIT_CODE" != exited ]; then
    # systemd passes the signal's name.
    code=129
    while [ $code -lt 192 ] && [ "$(kill -l $code)" != "$EXIT_STATUS" ]; do code=$((code + 1)); done
  fi
  read_last_exit
  record_exit "$due"
}

before_unit_start() {
  read_last_exit
  # Never sleep longer than the backoff, even if the clock was set back.
  [ "$due" -ge 0 ] || exec sleep $((-due < pause ? -due : pause))
}

# Runs a command and stores its exit status in $code. A signal interrupts "wait" but not the command, hence the loop.
await() {
  "$@" &
  child=$!
  [ -z "$stopping" ] || kill -TERM "$child"
  wait "$child"
  code=$?
  while kill -0 "$child" 2>/dev/null; do
    wait "$child"
    code=$?
  done
  child=
}

supervise() {
  launcher=$1
  child=
  stopping=
  trap 'stopping=1; [ -z "$child" ] || kill -TERM "$child" 2>/dev/null' TERM INT HUP
  while [ -z "$stopping" ]; do
    IFS=. read -r started _ </proc/uptime
    await "$launcher" serve --data-dir "$data" --no-create
    [ -z "$stopping" ] && [ "$code" != 0 ] || break
    IFS=. read -r now _ </proc/uptime
    record_exit $((now - started))
    [ "$code" != $bad_data_dir ] || exit "$code"
    await sleep "$pause"
  done
  rm -f "$data/restarts"
}

case $1 in
  --ended) after_unit_exit ;;
  --pause) before_unit_start ;;
  *) supervise "$1" ;;
esac
