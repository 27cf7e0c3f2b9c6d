/** Installs the datastores that Trivet is compared with, from Debian's packages. */
import { findExecutable, installPackages } from "#ops/service/preflight.ts";

const peers = {
  etcd: { program: "etcd", debianPackage: "etcd-server" },
  dqlite: { program: "dqlite-demo", debianPackage: "go-dqlite" },
};

/** Returns false, and prints what to do, if the peer is missing and only root could install it. */
export async function installPeer(name: keyof typeof peers): Promise<boolean> {
  const { program, debianPackage } = peers[name];
  if (findExecutable(program) !== undefined) return true;
  if (process.getuid?.() !== 0) {
    console.log(`${name} is missing: install Debian's ${debianPackage}, or run this as root`);
    return false;
  }
  console.log(`installing ${debianPackage} ...`);
  await installPackages([debianPackage]);
  return true;
}
