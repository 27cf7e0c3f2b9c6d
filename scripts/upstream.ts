/**
 * Runs upstream Kubernetes components, for comparisons and as clients of Trivet: kube-apiserver,
 * kube-controller-manager, kube-scheduler and kubelet 1.34 (the newest version on conda-forge), and etcd. Needs
 * micromamba.
 *
 *   node scripts/upstream.ts [--dir D] [--port P] [--controllers]
 */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { createAdminKubeconfig } from "./kubeconfig.ts";
import { isLoopbackOnly, enterLoopbackNamespace } from "./loopback.ts";
import { condaEnvironment, startProgram } from "./test-programs/conda.ts";
import type { RunningProgram } from "./test-programs/conda.ts";
import { servingFlags, servingOptions, waitForReadyz } from "./serving.ts";

const version = "1.34.3";
/** The download is about 150 MB. */
export const upstreamPrograms = condaEnvironment(`kubernetes-${version}`, [
  `kubernetes-server=${version}`,
  "etcd",
]);
export const hasUpstream = upstreamPrograms.isInstalled;

/** These gates are off in 1.34 and on by default in Trivet's Kubernetes version. With them, mostly wording differs. */
const featureGates = [
  "ClearingNominatedNodeNameAfterBinding",
  "ComponentFlagz",
  "ComponentStatusz",
  "ContainerRestartRules",
  "DeploymentReplicaSetTerminatingReplicas",
  "DRAConsumableCapacity",
  "DRADeviceBindingConditions",
  "DRADeviceTaints",
  "DRAExtendedResource",
  "DRAPartitionableDevices",
  "EnvFiles",
  "HostnameOverride",
  "HPAConfigurableTolerance",
  "HPAScaleToZero",
  "ImageVolume",
  "MaxUnavailableStatefulSet",
  "MutableCSINodeAllocatableCount",
  "PodTopologyLabelsAdmission",
  "RelaxedServiceNameValidation",
  "ResourceHealthStatus",
  "StrictIPCIDRValidation",
  "UserNamespacesPodSecurityStandards",
  "WatchCacheInitializationPostStartHook",
].map((gate) => `${gate}=true`);

type Program =
  | "etcd"
  | "kube-apiserver"
  | "kube-controller-manager"
  | "kube-scheduler"
  | "kube-proxy"
  | "kubelet";

export interface Upstream {
  url: string;
  kubeconfigPath: string;
  pids: readonly number[];
  close(): Promise<void>;
}

/** Starts an upstream binary. See `startProgram`. */
export function startUpstreamProgram(
  program: Program,
  directory: string,
  flags: Readonly<Record<string, string>>,
  launcher: readonly string[] = [],
): RunningProgram {
  return startProgram(upstreamPrograms.path(program), directory, flags, { launcher });
}

/**
 * Returns a command for a lab host. The kubelet would set some sysctls for the whole machine, so the command mounts
 * regular files from `directory` over them.
 */
export function maskKubeletSysctls(directory: string): string[] {
  const sysctls = [
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
  ];
  const script = `for each; do copy=${directory}/\${each##*/}; cat /proc/sys/$each > $copy; mount --bind $copy /proc/sys/$each; done`;
  return ["sh", "-ec", script, "sh", ...sysctls];
}

/** Starts kube-controller-manager and kube-scheduler against any API server. */
export function startUpstreamControllers(options: {
  directory: string;
  kubeconfigPath: string;
  authority: KeyAndCertificate;
  /** The private key that signs ServiceAccount tokens, in PEM format. */
  tokenKey: string;
  clientQps?: number | undefined;
}): RunningProgram[] {
  const { directory, kubeconfigPath, authority, tokenKey, clientQps = 300 } = options;
  const ca = write(directory, "ca.crt", authority.certificate);
  const common = {
    kubeconfig: kubeconfigPath,
    "kube-api-qps": String(clientQps),
    "kube-api-burst": String(2 * clientQps),
    // These gates are on by default in Trivet's Kubernetes version.
    "feature-gates":
      "DeploymentReplicaSetTerminatingReplicas=true,HPAConfigurableTolerance=true,NominatedNodeNameForExpectation=true",
    "leader-elect": "false",
    "secure-port": "0",
  };
  return [
    startUpstreamProgram("kube-controller-manager", directory, {
      ...common,
      "root-ca-file": ca,
      "service-account-private-key-file": write(directory, "tokens.key", tokenKey),
      "cluster-signing-cert-file": ca,
      "cluster-signing-key-file": write(directory, "ca.key", authority.key),
      "use-service-account-credentials": "true",
    }),
    startUpstreamProgram("kube-scheduler", directory, common),
  ];
}

/**
 * Starts kube-apiserver on loopback, optionally with controllers and scheduler. Call `enterLoopbackNamespace` first.
 */
export async function startUpstream(options: {
  directory: string;
  port: number;
  serviceCidr: string;
  controllers: boolean;
  /** The rate limit of the controllers' and the scheduler's clients. */
  clientQps?: number;
  /** Additional kube-apiserver flags. */
  flags?: Readonly<Record<string, string>>;
  /** The etcd flags of kube-apiserver. By default, a dedicated etcd is started. */
  datastore?: Readonly<Record<string, string>>;
  /** Enables MutatingAdmissionPolicies, which are v1beta1 and behind a feature gate in 1.34. */
  mutatingPolicies?: boolean | undefined;
}): Promise<Upstream> {
  assert.ok(
    isLoopbackOnly(),
    "kube-apiserver opens outgoing connections: call enterLoopbackNamespace() first",
  );
  const { directory } = options;
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const file = (name: string, content: string): string => write(directory, name, content);
  const authority = await createAuthority("upstream-test", 2);
  const server = await issueCertificate(authority, {
    commonName: "kube-apiserver",
    hosts: ["127.0.0.1", "localhost"],
    usages: ["server"],
    validDays: 1,
  });
  const tokens = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "sec1", format: "pem" },
  });
  const ca = file("ca.crt", authority.certificate);
  const tokenKey = file("tokens.key", tokens.privateKey);
  const port = options.port === 0 ? await freePort() : options.port;
  const url = `https://127.0.0.1:${port}`;
  const kubeconfigPath = file("kubeconfig.json", JSON.stringify(await createAdminKubeconfig(authority, url)));
  const running: RunningProgram[] = [];
  const datastore = options.datastore ?? (await startEtcd(directory, running));
  // The dedicated etcd (3.4) does not support watch progress requests. Streaming lists need them, and would fail
  // whenever the latest write was to another resource.
  const gates = [...featureGates, `WatchList=${options.datastore !== undefined}`];
  running.push(
    startUpstreamProgram("kube-apiserver", directory, {
      ...datastore,
      "feature-gates": gates.join(","),
      "bind-address": "127.0.0.1",
      "advertise-address": "127.0.0.1",
      "secure-port": String(port),
      "tls-cert-file": file("server.crt", server.certificate),
      "tls-private-key-file": file("server.key", server.key),
      "client-ca-file": ca,
      "authorization-mode": "Node,RBAC",
      "enable-admission-plugins": "NodeRestriction",
      "service-cluster-ip-range": options.serviceCidr,
      ...options.flags,
      "service-account-issuer": "https://kubernetes.default.svc.cluster.local",
      "service-account-key-file": file("tokens.pub", tokens.publicKey),
      "service-account-signing-key-file": tokenKey,
      "allow-privileged": "true",
      ...(options.mutatingPolicies === true && {
        "feature-gates": `${datastore["feature-gates"] ?? ""},MutatingAdmissionPolicy=true`,
        "runtime-config": "admissionregistration.k8s.io/v1beta1=true",
      }),
    }),
  );
  const close = async (): Promise<void> => {
    await Promise.all(running.map((each) => each.close()));
  };
  try {
    await waitForReadyz(url);
    // Start these only now, because kube-controller-manager exits after waiting 10 s for the API server.
    if (options.controllers)
      running.push(
        ...startUpstreamControllers({ ...options, kubeconfigPath, authority, tokenKey: tokens.privateKey }),
      );
  } catch (error) {
    await close();
    throw error;
  }
  return { url, kubeconfigPath, pids: running.map(({ pid }) => pid), close };
}

async function startEtcd(directory: string, running: RunningProgram[]): Promise<Record<string, string>> {
  const [clientPort, peerPort] = [await freePort(), await freePort()];
  const clientUrl = `http://127.0.0.1:${clientPort}`;
  const peerUrl = `http://127.0.0.1:${peerPort}`;
  running.push(
    startUpstreamProgram("etcd", directory, {
      "data-dir": join(directory, "etcd"),
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": peerUrl,
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": `default=${peerUrl}`,
    }),
  );
  return { "etcd-servers": clientUrl };
}

function write(directory: string, name: string, content: string): string {
  const path = join(directory, name);
  writeFileSync(path, content, { mode: 0o600 });
  return path;
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: {
      ...servingFlags,
      controllers: { type: "boolean", default: false },
    },
  });
  if (!hasUpstream) await upstreamPrograms.install();
  enterLoopbackNamespace();
  console.error(`run clients with: nsenter --net --target ${process.pid}`);
  const upstream = await startUpstream({
    ...servingOptions(values, "upstream"),
    controllers: values.controllers,
  });
  process.stdout.write(`${JSON.stringify({ url: upstream.url, kubeconfig: upstream.kubeconfigPath })}\n`);
  const shutDown = (): void => void upstream.close().then(() => process.exit(0));
  process.once("SIGTERM", shutDown);
  process.once("SIGINT", shutDown);
}
