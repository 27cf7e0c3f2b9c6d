/**
 * Corrects the default AppArmor profile of older containerd releases. containerd generates the profile and passes the file to
 * the apparmor_parser in its PATH, so a wrapper there can add what is missing and keep every restriction of that release:
 * - an ABI, without which Linux 6.17 with AppArmor 4.1 denies Unix sockets (containerd/containerd#12726);
 * - signals from runc and crun, which AppArmor 4 runs under their own profiles (containerd/containerd#10123).
 */
import { shellQuote } from "#lib/base/shell.ts";

/** Returns a shell script that patches the profile and then runs the host's `parser`. */
export function parserWrapper(parser: string, policyDir = "/etc/apparmor.d"): string {
  return String.raw`#!/bin/sh
# Written by Trivet whenever it starts containerd.
set -e
for file; do :; done
if [ -f "$file" ] && grep -q '^profile cri-containerd\.apparmor\.d ' "$file"; then
  for peer in runc crun; do
    grep -q "peer=$peer," "$file" || sed -i "/^profile /a signal (receive) peer=$peer," "$file"
  done
  # AppArmor 2 has no ABIs.
  if [ -e ${shellQuote(policyDir)}/abi/3.0 ] && ! grep -q '^abi ' "$file"; then sed -i '1i abi <abi/3.0>,' "$file"; fi
fi
exec ${shellQuote(parser)} "$@"
`;
}
