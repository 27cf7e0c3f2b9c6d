/**
 * Parses the flags that envtest and its users pass to kube-apiserver. A flag that Trivet cannot honor is an error,
 * because a test could otherwise pass without the behavior that it has asked for.
 */
import { apiServerSettings } from "#cluster/state/settings/api-server.ts";
import * as value from "#cluster/state/settings/values.ts";
import { checked, list, oneOf, readNamed, scalar } from "#kube/config-file/shapes.ts";
import type { Shape } from "#kube/config-file/shapes.ts";
import { admissionSwitches } from "#kube/contracts/admission-plugins.ts";
import { groupByName } from "./arguments.ts";

const loopbackAddress = checked(value.ipAddress, (address) =>
  address === "::1" || address.startsWith("127.") ? undefined : "must be a loopback address",
);
const portRange = scalar("a range such as 30000-32767", {}, (text) => {
  const [, first = 0, last = 0] = /^(\d+)-(\d+)$/.exec(text)?.map(Number) ?? [];
  return first > 0 && first <= last && last <= 65_535 ? { first, last } : undefined;
});
const alwaysTrue = checked(value.yesOrNo, (isOn) => (isOn ? undefined : "cannot be turned off"));

const shapes = {
  "allow-privileged": alwaysTrue,
  "anonymous-auth": alwaysTrue,
  "api-audiences": list(value.text),
  "audit-log-path": value.pathOrOutput,
  "audit-policy-file": value.path,
  "authentication-config": value.path,
  "authorization-mode": list(oneOf("AlwaysAllow", "Node", "RBAC")),
  "bind-address": loopbackAddress,
  "cert-dir": value.path,
  "client-ca-file": value.path,
  // A plugin that Trivet lacks is off already.
  "disable-admission-plugins": list(value.text),
  "enable-admission-plugins": apiServerSettings["enable-admission-plugins"].shape,
  "enable-bootstrap-token-auth": value.yesOrNo,
  "enable-priority-and-fairness": value.yesOrNo,
  "etcd-servers": list(value.httpUrl),
  "secure-port": value.port,
  "service-account-issuer": list(value.text),
  "service-account-key-file": list(value.path),
  "service-account-signing-key-file": value.path,
  "service-cluster-ip-range": value.serviceRanges,
  "service-node-port-range": portRange,
  "tls-cert-file": value.path,
  "tls-private-key-file": value.path,
} satisfies Record<string, Shape<unknown>>;

/** These flags tune logging, or parts of kube-apiserver that Trivet does not have. */
const withoutEffect =
  /^(v|vmodule|logging-format|profiling|advertise-address|endpoint-reconciler-type|enable-aggregator-routing|watch-cache|max-(mutating-)?requests-inflight|shutdown-.*|audit-log-max.*|etcd-compaction-interval)$/;
/** Suites often enable what has since become the default. A test that needs a missing API fails when it uses it. */
const ignoredWithWarning = ["feature-gates", "runtime-config"];
/** Suites that set all arguments themselves may still pass this one. */
const disabledPort = "--insecure-port=0";

type Name = keyof typeof shapes;
export type Flags = { [Key in Name]?: ReturnType<(typeof shapes)[Key]["read"]> };

/** Relative paths are resolved against `directory`. A repeated list accumulates; otherwise the last value wins. */
export function parseFlags(args: readonly string[], directory: string): { flags: Flags; warnings: string[] } {
  const flags: Record<string, unknown> = {};
  const warnings: string[] = [];
  for (const [name, texts] of groupByName(args.filter((each) => each !== disabledPort))) {
    if (Object.hasOwn(shapes, name)) {
      const shape: Shape<unknown> = shapes[name as Name];
      const text = shape.isCollection || name === "service-cluster-ip-range" ? texts.join() : texts.at(-1);
      flags[name] = readNamed(shape, text, directory, () => `--${name}`);
    } else if (ignoredWithWarning.includes(name))
      warnings.push(`--${name}=${texts.join()} is ignored: Trivet has Kubernetes' default features and APIs`);
    else if (!withoutEffect.test(name)) throw new Error(`--${name} is not supported`);
  }
  return { flags, warnings };
}

/** Unlike a Trivet node, kube-apiserver runs NodeRestriction only on request. Trivet's own plugins always run. */
export function disabledPlugins(flags: Flags): string[] {
  const enabled = flags["enable-admission-plugins"] ?? [];
  const disabled = flags["disable-admission-plugins"] ?? [];
  const both = enabled.filter((each) => disabled.includes(each));
  if (both.length > 0)
    throw new Error(
      `--enable-admission-plugins and --disable-admission-plugins both list ${both.join(", ")}`,
    );
  return Object.keys(admissionSwitches).filter(
    (name) => disabled.includes(name) || (name === "NodeRestriction" && !enabled.includes(name)),
  );
}
