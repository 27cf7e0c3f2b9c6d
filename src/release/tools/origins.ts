/** The download sources of kubectl and Helm. This file lists every public URL that Trivet downloads from by default. */

export const tools = ["kubectl", "helm"] as const;
export type Tool = (typeof tools)[number];

/** The keys are the environment variables that override the URLs. The value "off" disables a source. */
const defaultMirrors = {
  TRIVET_KUBERNETES_MIRROR: "https://dl.k8s.io",
  TRIVET_HELM_MIRROR: "https://get.helm.sh",
  TRIVET_CONDA_MIRROR: "https://conda.anaconda.org/conda-forge",
};

/** kubectl supports a server that is one minor version newer. Changing this makes every node download both tools again. */
export const kubernetesRelease = "v1.36.3";
/** Built for Kubernetes 1.36. */
const helmRelease = "v4.2.0";

/** A release published by the tool's own project. */
export interface OfficialOrigin {
  version: string;
  url: string;
  checksumUrl: string;
  /** The path of the binary in the archive, if the download is a .tar.gz. */
  member?: string;
}

export interface CondaOrigin {
  /** The channel's directory for this architecture. */
  directoryUrl: string;
  name: string;
}

export function officialOrigin(
  tool: Tool,
  environment: NodeJS.ProcessEnv,
  architecture = process.arch,
): OfficialOrigin | undefined {
  const base = mirrorUrl(tool === "kubectl" ? "TRIVET_KUBERNETES_MIRROR" : "TRIVET_HELM_MIRROR", environment);
  if (base === undefined) return undefined;
  const goArchitecture = architecture === "x64" ? "amd64" : architecture;
  if (tool === "kubectl") {
    const url = `${base}/release/${kubernetesRelease}/bin/linux/${goArchitecture}/kubectl`;
    return { version: kubernetesRelease, url, checksumUrl: `${url}.sha256` };
  }
  const url = `${base}/helm-${helmRelease}-linux-${goArchitecture}.tar.gz`;
  return {
    version: helmRelease,
    url,
    checksumUrl: `${url}.sha256sum`,
    member: `linux-${goArchitecture}/helm`,
  };
}

export function condaOrigin(
  tool: Tool,
  environment: NodeJS.ProcessEnv,
  architecture = process.arch,
): CondaOrigin | undefined {
  const base = mirrorUrl("TRIVET_CONDA_MIRROR", environment);
  if (base === undefined) return undefined;
  return {
    directoryUrl: `${base}/${architecture === "x64" ? "linux-64" : "linux-aarch64"}`,
    name: tool === "kubectl" ? "kubernetes-client" : "kubernetes-helm",
  };
}

function mirrorUrl(
  variable: keyof typeof defaultMirrors,
  environment: NodeJS.ProcessEnv,
): string | undefined {
  const configured = environment[variable] || defaultMirrors[variable];
  return configured === "off" ? undefined : configured.replace(/\/+$/, "");
}
