#!/bin/bash
# Usage: watchdog.sh PID COMMAND...
# Each input line sets a timeout in seconds, or disarms the watchdog ("V"). When a timeout expires, the script kills
# the host's init process PID and runs COMMAND to reboot the host. It exits when its input is closed.
timeout=()
while :; do
  read -r "${timeout[@]}" line || { (($? > 128)) && break; exit 0; }
  if [[ $line =~ ^[1-9][0-9]*$ ]]; then timeout=(-t "$line"); else timeout=(); fi
done
kill -KILL "$1"
exec "${@:2}" </dev/null
