/** Resolves image pull policies and parses image references. */

/** Returns the given policy, or upstream's default for the tag. The API server normally sets the default. */
export function pullPolicy(image: string, policy: string | undefined): "Always" | "IfNotPresent" | "Never" {
  if (policy === "Always" || policy === "IfNotPresent" || policy === "Never") return policy;
  if (image.includes("@")) return "IfNotPresent";
  const tag = /:([^/:]+)$/.exec(image)?.[1];
  return tag === undefined || tag === "latest" ? "Always" : "IfNotPresent";
}

/** Checks the syntax of an image reference. */
export function isValidImageName(image: string): boolean {
  const host = "(?:(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\\[[0-9a-fA-F:]+\\])(?::[0-9]+)?/)?";
  const part = "[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*";
  return new RegExp(
    `^${host}${part}(?:/${part})*(?::[\\w][\\w.-]{0,127})?(?:@[a-zA-Z0-9+._-]+:[0-9a-fA-F]{32,})?$`,
  ).test(image);
}

/** Whether the reference is an image's ID instead of a name. */
export function isImageId(image: string): boolean {
  return /^(sha256:)?[0-9a-f]{64}$/.test(image);
}

/** Returns the registry host of a reference, which selects the credentials. Only a host can have uppercase letters. */
export function registryOf(image: string): string {
  const first = image.split("/")[0]!;
  return image.includes("/") && (/[.:A-Z]/.test(first) || first === "localhost") ? first : "docker.io";
}

/** Returns the full name without tag and digest: "docker.io/library/busybox" for "busybox:1". */
export function repositoryOf(image: string): string {
  const registry = registryOf(image);
  const name = image.replace(/@.*/, "").replace(/:[^/:]*$/, "");
  if (registry !== "docker.io" && registry !== "index.docker.io") return name;
  const path = name.startsWith(`${registry}/`) ? name.slice(registry.length + 1) : name;
  return `docker.io/${path.includes("/") ? "" : "library/"}${path}`;
}

/**
 * Returns the name that containerd uses: "docker.io/library/busybox:latest" for "busybox". A digest overrides a tag.
 */
export function fullImageName(image: string): string {
  return repositoryOf(image) + ((/@.*/.exec(image) ?? /:[^/:]*$/.exec(image))?.[0] ?? ":latest");
}
