/** Lab hosts on which an ordinary user types the commands of MicroK8s' documentation. */
import { readFileSync, writeFileSync } from "node:fs";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { dockerArchive } from "#node/kubelet/images/docker-archive.ts";
import { demoEntries } from "#node/kubelet/images/demo.ts";
import { hostArchitecture } from "#node/kubelet/images/images.ts";
import { sharedLibraries } from "#node/kubelet/images/shared-libraries.ts";
import type { CommandResult } from "#lab/host.ts";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { cliTools } from "../../../scripts/test-programs/clients.ts";
import { root, skipUnlessRoot } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";

export const skipUnlessHosts =
  skipUnlessRoot ||
  (findExecutable("sudo") === undefined && needs.debianPackages) ||
  (!cliTools.isInstalled && needs.condaForge);

/** Gives a host its own /etc, /var and /usr/local, with Trivet on PATH, and the user "dev", who may use sudo. */
const setupScript = `
cp -a /etc /var/lib/etc
mount --bind /var/lib/etc /etc
mkdir -p /run/var/lib /run/var/log /run/var/tmp /var/lib/local/bin /var/lib/checkout
for tool in "$2" "$3"; do
  touch /var/lib/local/bin/\${tool##*/}
  mount --bind "$tool" /var/lib/local/bin/\${tool##*/}
done
mount --rbind /var/lib/local /usr/local
for name in lib log tmp; do mount --rbind /var/$name /run/var/$name; done
ln -s /run /run/var/run
mount --rbind /run/var /var
useradd --create-home --home-dir /var/lib/dev --shell /bin/bash dev
echo 'dev ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/dev
mkdir /var/lib/root
sed -i '/^root:/s|:/root:|:/var/lib/root:|' /etc/passwd
checkout=$1
runuser -u dev -- test -x "$1/trivet" || { checkout=/var/lib/checkout; mount --rbind "$1" $checkout; }
ln -s "$checkout/trivet" /usr/local/bin/trivet`;

export interface Host {
  address: string;
  /** Runs a script in a new session of the user. Rejects if any command fails. */
  sh(script: string): Promise<string>;
  run(script: string): Promise<CommandResult>;
  /** Writes a file into the user's home directory. */
  put(name: string, content: string | Uint8Array): void;
}

export async function createHosts(
  stack: AsyncDisposableStack,
  count: number,
): Promise<{ lab: Lab; hosts: Host[] }> {
  await TestLab.down();
  stack.defer(() => TestLab.down());
  const lab = await createLab({ nodes: count });
  const options = { timeoutMs: 400_000 };
  const session = (script: string): string[] => [
    ..."runuser -u dev -- env -i -C /var/lib/dev HOME=/var/lib/dev USER=dev PATH=/usr/local/bin:/usr/bin:/bin bash -eo pipefail -c".split(
      " ",
    ),
    script,
  ];
  for (const { name } of lab.hosts)
    await lab.mustRun(name, [
      "sh",
      "-ec",
      setupScript,
      "sh",
      root,
      cliTools.path("kubectl"),
      cliTools.path("helm"),
    ]);
  const hosts = lab.hosts.map(({ name, address }): Host => ({
    address,
    sh: async (script) => (await lab.mustRun(name, session(script), options)).trimEnd(),
    run: (script) => lab.run(name, session(script), options),
    put: (file, content) => writeFileSync(lab.pathOf(name, `/var/lib/dev/${file}`), content, { mode: 0o644 }),
  }));
  return { lab, hosts };
}

/** Builds a stand-in for the web servers that the tutorials deploy. It serves "ok" at /healthz on port 80. */
export async function webImage(name: string): Promise<Buffer> {
  const busybox = findExecutable("busybox")!;
  const libraries = (await sharedLibraries(busybox)).map((path) => ({
    path: path.slice(1),
    type: "file" as const,
    mode: 0o755,
    data: readFileSync(path),
  }));
  return dockerArchive({
    name,
    architecture: hostArchitecture(),
    entries: [...demoEntries(readFileSync(busybox), ["sh", "mkdir", "cat", "httpd"]), ...libraries],
    config: { Entrypoint: ["/bin/demo"], Env: ["PATH=/bin", "PORT=80"] },
  });
}

/** Returns a script that starts a pod with a volume at /data. Both have this name. */
export const podWithVolume = (name: string): string => `microk8s kubectl apply -f - <<END
{kind: PersistentVolumeClaim, apiVersion: v1, metadata: {name: ${name}},
 spec: {storageClassName: microk8s-hostpath, accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}}
---
{kind: Pod, apiVersion: v1, metadata: {name: ${name}}, spec: {
 terminationGracePeriodSeconds: 1,
 containers: [{name: main, image: "trivet.local/demo:0.1", volumeMounts: [{name: data, mountPath: /data}]}],
 volumes: [{name: data, persistentVolumeClaim: {claimName: ${name}}}]}}
END
microk8s kubectl wait --for=condition=Ready pod/${name} --timeout=180s`;
