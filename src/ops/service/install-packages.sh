#!/bin/sh
# Installs Debian packages and never removes one. Used by the CLI, and by the launcher before Node is installed.
# Progress goes to standard output. A failure is one line on standard error.
#
#     install-packages.sh PACKAGE...
set -u
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
# Ubuntu's needrestart would otherwise restart the host's services, including a running node.
export NEEDRESTART_SUSPEND=1
log=$(mktemp) || exit 1
waits=0

# A new host often runs unattended upgrades at first. apt's DPkg::Lock::Timeout covers only one of its three locks.
apt_get() {
  until apt-get "$@" >"$log" 2>&1 </dev/null; do
    lock=$(grep -m 1 '^E: Could not get lock' "$log") && [ "$waits" -lt 900 ] || return 1
    [ "$waits" != 0 ] || echo "waiting for apt's lock ${lock#E: Could not get lock }"
    waits=$((waits + 1))
    sleep 1
  done
}

# One broken source fails the update, but the other sources may provide all the packages.
apt_get update
sources=$(grep -E -m 1 '^(E: |W: Failed)' "$log")
# dpkg would prompt about an existing configuration file, and fail with the package half installed.
if apt_get install -y --no-install-recommends --no-remove "$@" -o Dpkg::Options::=--force-confold; then
  rm -f "$log"
  exit 0
fi
reason=$(grep -m 1 '^E: ' "$log" || tail -n 1 "$log")
echo "apt-get failed to install $*: ${reason#E: }${sources:+; apt-get update: ${sources#?: }} (full log: $log)" >&2
exit 1
