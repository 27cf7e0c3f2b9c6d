/** Parsers and schemas for the config.yaml settings that map names to entries: registries and add-ons. */
import { existsSync } from "node:fs";
import { addonNames, isBuiltInAddon } from "#kube/contracts/addons.ts";
import { didYouMean } from "#kube/config-file/did-you-mean.ts";
import { checked, list, map, matching, orText, record, scalar } from "#kube/config-file/shapes.ts";
import * as value from "#cluster/state/settings/values.ts";

const registryHost = matching(
  "a registry's HOST or HOST:PORT, as in image names",
  /^[a-z0-9]([-a-z0-9.]*[a-z0-9])?(:\d{1,5})?$/,
);

const registry = checked(
  record({
    mirrors: { shape: list(value.httpUrl), description: "mirror URLs to try before the registry itself" },
    "ca-file": { shape: value.path, description: "CA certificate for verifying the registry (PEM)" },
    "cert-file": { shape: value.path, description: "a client certificate (PEM)" },
    "key-file": { shape: value.path, description: "the key of the client certificate (PEM)" },
    "plain-http": { shape: value.yesOrNo, description: "connect without TLS" },
    "skip-verify": { shape: value.yesOrNo, description: "accept any certificate" },
    username: { shape: value.text, description: "user name for all image pulls on this node" },
    "password-file": { shape: value.path, description: "file with the password or token" },
  }),
  (entry) => {
    if ("username" in entry !== "password-file" in entry) return "needs both username and password-file";
    return "cert-file" in entry !== "key-file" in entry ? "needs both cert-file and key-file" : undefined;
  },
);

const addonName = checked({ ...value.text, schema: { enum: addonNames } }, (name) =>
  isBuiltInAddon(name)
    ? undefined
    : `names "${name}", which is not a built-in add-on${didYouMean(name, addonNames)}`,
);

const customName = checked(
  matching('a name of lower-case letters, digits and "-"', /^[a-z0-9]([-a-z0-9]{0,51}[a-z0-9])?$/),
  (name) => (isBuiltInAddon(name) ? "is the name of a built-in add-on: choose another" : undefined),
);

/** Makes paths absolute. "a/b" is a directory if it exists, and otherwise the chart "b" in the Helm repository "a". */
const source = scalar("a path or a chart", { type: "string" }, (input, location) => {
  if (input === "") return undefined;
  const path = value.path.read(input, location);
  const isChart = /:\/\/|^[\w-]*$/.test(input) || (/^\w[\w.-]*\/[\w-]+$/.test(input) && !existsSync(path));
  return isChart ? input : path;
});

const customFields = record({
  source: {
    shape: source,
    description: "./DIRECTORY, a manifest, a chart's archive or URL, oci://..., or a chart's name in repo",
  },
  namespace: { shape: value.text, description: "namespace for objects that specify none" },
  repo: { shape: value.httpUrl, description: "a Helm repository" },
  version: { shape: value.text, description: "chart version" },
  values: { shape: list(value.path), description: "files with the chart's values" },
  set: { shape: list(value.text), description: "individual chart values: KEY=VALUE" },
  hooks: { shape: value.yesOrNo, description: "if false, Helm hooks are not run" },
  "plain-http": { shape: value.yesOrNo, description: "connect to the chart's OCI registry without TLS" },
});

const customAddon = checked(
  orText(customFields, (source) => ({ source })),
  ({ source, repo }) => {
    if (source === undefined) return "needs a source";
    return source.includes("/") || repo !== undefined
      ? undefined
      : `needs a repo for the chart "${source}"; for a directory, use ./${source}`;
  },
);

export const registries = map(registryHost, registry, {});
export const addons = map(addonName, value.yesOrNo, "true");
export const customAddons = map(customName, customAddon, {});
