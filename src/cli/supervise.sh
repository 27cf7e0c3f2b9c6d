#!/bin/sh
# When a node that ends by itself is started again: after 1 s, after 2, 4, 8, ... up to 60 s as long as it ends within
# a minute, and never with a broken data directory. DATA/restarts says how often and when.
#
#     supervise.sh LAUNCHER DATA    keeps the node running where no systemd does. Ends with the node when it is asked
#                                   to (SIGTERM goes on to the node), and when the node was asked to itself.
#     supervise.sh --ended DATA     for systemd, after each end
#     supervise.sh --pause DATA     for systemd, before each start (it has growing pauses only from version 254 on)
set -u
data=$2
launcher=$(dirname "$0")/../../trivet
bad_data_dir=73
ends=0
pause=0
at=0

# Counts an end with $code, of a node that has run for $1 seconds.
note_end() {
  [ "$1" -lt 60 ] || ends=0
  ends=$((ends + 1))
  pause=$((ends > 6 ? 60 : 1 << (ends - 1)))
  next="it is started again in $pause s"
  [ "$code" != $bad_data_dir ] || next="it is not started again"
  echo "supervisor: the node ended (exit code $code), $ends in a row; $next"
  # A full disk must not keep the node from being started again.
  echo "{\"ends\":$ends,\"code\":$code,\"atSeconds\":$(date +%s),\"pauseSeconds\":$pause}" >"$data/restarts.new" &&
    mv "$data/restarts.new" "$data/restarts"
  # With fencing, the watchdog would reset the machine before the next start.
  if [ -e "$data/fencing" ] && { [ "$pause" -ge 8 ] || [ "$code" = $bad_data_dir ]; }; then
    /bin/sh "$launcher" stand-down --data-dir "$data"
  fi
}

# Reads the last end, and how long ago the start after it was $due.
recall_end() {
  [ ! -s "$data/restarts" ] || IFS=':,}' read -r _ ends _ _ _ at _ pause _ <"$data/restarts"
  due=$(($(date +%s) - at - pause))
}

after_unit_end() {
  if [ "$SERVICE_RESULT" = success ] || [ -z "${EXIT_STATUS:-}" ]; then exec rm -f "$data/restarts"; fi
  code=$EXIT_STATUS
  if [ "$EXIT_CODE" != exited ]; then
    # systemd gives the signal's name.
    code=129
    while [ $code -lt 192 ] && [ "$(kill -l $code)" != "$EXIT_STATUS" ]; do code=$((code + 1)); done
  fi
  recall_end
  note_end "$due"
}

before_unit_start() {
  recall_end
  # No longer than the pause, also where the clock was set back.
  [ "$due" -ge 0 ] || exec sleep $((-due < pause ? -due : pause))
}

# Runs a command and leaves its exit $code. A signal ends the waiting, not the command.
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
    IFS=. read -r began _ </proc/uptime
    await "$launcher" serve --data-dir "$data" --no-create
    [ -z "$stopping" ] && [ "$code" != 0 ] || break
    IFS=. read -r now _ </proc/uptime
    note_end $((now - began))
    [ "$code" != $bad_data_dir ] || exit "$code"
    await sleep "$pause"
  done
  rm -f "$data/restarts"
}

case $1 in
  --ended) after_unit_end ;;
  --pause) before_unit_start ;;
  *) supervise "$1" ;;
esac
