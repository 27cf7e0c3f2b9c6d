/**
 * Sorts the settings of MicroK8s or k3s into those that a new node on the same machine gets, and those that are lost.
 * Only their names are reported, because a value can be a credential.
 */
import * as v from "valibot";
import { tryParseJson, validate } from "#lib/base/validate.ts";
import { readYaml } from "#kube/config-file/yaml-text.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Distribution, Problem } from "./plan.ts";

interface ImportedSettings {
  /** Flags of `trivet up`. */
  flags: Record<string, string[]>;
  /** Fields of a KubeletConfiguration. */
  kubelet: Record<string, number | string[]>;
}

export interface SettingsSource {
  distribution: Distribution;
  /** The files that match `settingsPatterns`, by path. */
  files: ReadonlyMap<string, string>;
  nodes: readonly KubeObject[];
  isSameMachine: boolean;
  /** Trivet's own environment. */
  environment: Readonly<Record<string, string | undefined>>;
}

interface Flag {
  /** "k3s", or a Kubernetes component such as "kubelet". */
  component: string;
  name: string;
  value: string;
}

const [args, defaultArgs] = ["/var/snap/microk8s/current/args", "/snap/microk8s/current/default-args"];
const snapFiles = ["kubelet", "kube-*", "containerd-env", "containerd-template.toml", "certs.d/*/*"];
export const settingsPatterns: Record<Distribution, string[]> = {
  k3s: [
    "/etc/rancher/k3s/config.yaml",
    "/etc/rancher/k3s/config.yaml.d/*.y*ml",
    "/etc/systemd/system/k3s*.service.env",
    "/var/lib/rancher/k3s/agent/etc/containerd/*.tmpl",
  ],
  microk8s: [args, defaultArgs].flatMap((directory) => snapFiles.map((name) => `${directory}/${name}`)),
  kubernetes: [],
};

/** These set up the distribution itself, or their effect shows in the objects that the migration reads. */
const neutralFlags = {
  k3s: /^((agent-)?token(-file)?|server|cluster-(init|dns)|service-cidr|config|data-dir|write-kubeconfig.*|node-(name|label|taint)|with-node-id|disable(-(helm|cloud)-controller)?|datastore-.*|secrets-encryption|debug|v|log)$/,
  components:
    /^((authentication-|authorization-)?kubeconfig|etcd-.*|storage-.*|client-ca-file|cluster-(dns|cidr)|service-cluster-ip-range|node-labels|hostname-override|resolv-conf|(kubelet|runtime)-cgroups|container-runtime.*|conntrack-max-per-core|allow-privileged|v)$/,
};
/** With these, kube-proxy may not serve NodePorts on 127.0.0.1. */
const loopbackFlags = /^(proxy-mode|nodeport-addresses|iptables-localhost-nodeports|disable-kube-proxy)$/;

export function sortSettings(source: SettingsSource): { imported: ImportedSettings; problems: Problem[] } {
  const problems: Problem[] = [];
  const report = (names: readonly string[], cause: string, remedy: string): void => {
    if (names.length > 0)
      problems.push({ objects: [], cause: `${cause}: ${[...new Set(names)].join(", ")}.`, remedy });
  };
  const unreadable: string[] = [];
  const flags = source.distribution === "k3s" ? k3sFlags(source, unreadable) : microk8sFlags(source.files);
  const imported: ImportedSettings = { flags: {}, kubelet: {} };
  if (source.isSameMachine && !flags.some(({ name }) => loopbackFlags.test(name)))
    imported.flags["localhost-node-ports"] = ["true"];
  const lost = flags.filter(
    (flag) => !isNeutral(flag) && !(source.isSameMachine && importFlag(flag, imported)),
  );
  report(
    lost.map(({ component, name }) => `${component} --${name}`),
    "These settings of the source are lost",
    'Find their equivalents in "trivet up --help" and the kubelet reference, and add them to /etc/trivet/config.yaml first.',
  );
  report(
    unreadable,
    "These settings cannot be read, and are lost",
    "Compare them with Trivet's settings yourself.",
  );
  report(
    customRuntimeFiles(source.files),
    "The registry mirrors, CAs and runtimes in these files are lost",
    'Set "registries" and "runtimes" in /etc/trivet/config.yaml first, or copy certs.d to /etc/containerd.',
  );
  const { HTTPS_PROXY, https_proxy } = source.environment;
  report(
    HTTPS_PROXY || https_proxy ? [] : filesWithProxy(source.files),
    "Trivet does not use the HTTP proxy that is set in",
    "Set HTTP_PROXY, HTTPS_PROXY and NO_PROXY in /etc/default/trivet first.",
  );
  return { imported, problems };
}

function isNeutral({ component, name, value }: Flag): boolean {
  if (name === "cluster-domain") return value === "cluster.local";
  if (name === "authorization-mode") return /^((RBAC|Node|AlwaysAllow),?)+$/.test(value);
  return neutralFlags[component === "k3s" ? "k3s" : "components"].test(name);
}

/** Returns false if Trivet cannot take the value over. */
function importFlag({ component, name, value }: Flag, { flags, kubelet }: ImportedSettings): boolean {
  const key = `${component} ${name}`;
  if (key === "k3s tls-san")
    flags["tls-sans"] = [...new Set([...(flags["tls-sans"] ?? []), ...value.split(",")])];
  else if (key === "kubelet max-pods" && /^\d+$/.test(value)) kubelet["maxPods"] = Number(value);
  else if (key === "kubelet allowed-unsafe-sysctls") kubelet["allowedUnsafeSysctls"] = value.split(",");
  else return false;
  return true;
}

/** A node's annotation has the command line with which it last started, and so covers the other machines too. */
function k3sFlags({ files, nodes }: SettingsSource, unreadable: string[]): Flag[] {
  const ofFiles = [...files]
    .filter(([path]) => /\.ya?ml$/.test(path))
    .flatMap(([path, text]) => {
      try {
        const config = validate(v.record(v.string(), v.unknown()), readYaml(text, path).value ?? {}, path);
        return Object.entries(config).flatMap(([key, values]) =>
          [values].flat().map((value) => `--${key.replace(/\+$/, "")}=${String(value)}`),
        );
      } catch {
        // The parser's message can quote a credential.
        unreadable.push(path);
        return [];
      }
    });
  const ofNodes = nodes.flatMap(
    ({ metadata }) =>
      tryParseJson(v.array(v.string()), metadata.annotations?.["k3s.io/node-args"] ?? "[]") ?? [],
  );
  return [...parseFlags("k3s", ofFiles), ...parseFlags("k3s", ofNodes)].flatMap((flag) =>
    flag.name.endsWith("-arg")
      ? parseFlags(flag.name.slice(0, -4), [`--${flag.value.replace(/^-+/, "")}`])
      : flag,
  );
}

function microk8sFlags(files: SettingsSource["files"]): Flag[] {
  const flagsIn = (directory: string, component: string): Flag[] => {
    const text = files.get(`${directory}/${component}`) ?? "";
    return parseFlags(component, text.replaceAll(/#.*|["']/g, "").split(/\s+/));
  };
  return ["kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"].flatMap(
    (component) => {
      const defaults = flagsIn(defaultArgs, component);
      return flagsIn(args, component).filter(
        ({ name, value }) => !defaults.some((each) => each.name === name && each.value === value),
      );
    },
  );
}

/** Accepts both `--name=value` and `--name value`. The value of a flag such as `--kubelet-arg` may begin with dashes. */
function parseFlags(component: string, words: readonly string[]): Flag[] {
  const flags: Flag[] = [];
  for (const word of words) {
    const [, name, value = ""] = /^--?([a-z][\w-]*)(?:=(.*))?$/s.exec(word) ?? [];
    const previous = flags.at(-1);
    if (previous?.value === "" && (name === undefined || previous.name.endsWith("-arg")))
      previous.value = word;
    else if (name !== undefined) flags.push({ component, name, value });
  }
  return flags;
}

/** The snap ships the directory of a registry with "__" in place of the colon. */
function customRuntimeFiles(files: SettingsSource["files"]): string[] {
  return [...files]
    .filter(([path]) => !path.startsWith(defaultArgs) && /\/certs\.d\/|\.tmpl$|-template\.toml$/.test(path))
    .filter(
      ([path, text]) =>
        !path.startsWith(args) || files.get(path.replace(args, defaultArgs).replace(":", "__")) !== text,
    )
    .map(([path]) => path);
}

function filesWithProxy(files: SettingsSource["files"]): string[] {
  return [...files].flatMap(([path, text]) =>
    /^\s*(export )?\w*https?_proxy=["']?\w/im.test(text) ? path : [],
  );
}
