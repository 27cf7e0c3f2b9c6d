#!/bin/sh
# Makes docs/survives.svg from a real drill, and prints its transcript: the leader of three nodes loses power.
# Needs root and a machine without a lab. A drill that fails leaves the picture as it is.
set -eu
cd "$(dirname "$0")/.."

./trivet lab up --nodes 3 >/dev/null
transcript=$(mktemp)
trap 'cat "$transcript"; rm -f "$transcript"; ./trivet lab down' EXIT
trap 'exit 130' INT TERM
./trivet lab exec n1 -- "$PWD/trivet" enable fencing >&2
{
  echo "# a lab of three nodes, with fencing enabled"
  echo "\$ sudo ./trivet lab drill --samples"
  ./trivet lab drill --samples
} >"$transcript" 2>&1
node_modules/.bin/node scripts/terminal-svg.ts "the leading node loses power" <"$transcript" >docs/survives.svg
