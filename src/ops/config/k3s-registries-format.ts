/** Decodes the registries.yaml of k3s. Errors name the line, and never quote a value, which may be a password. */
import { dirname, resolve } from "node:path";
import { isObject } from "#lib/base/json.ts";
import { openDocument } from "#kube/config-file/config-file.ts";
import { didYouMean } from "#kube/config-file/did-you-mean.ts";
import type { ConfigFile } from "#kube/config-file/input-file.ts";
import { array, dictionary, readAt, record, scalar, ShapeError } from "#kube/config-file/shapes.ts";
import type { Shape } from "#kube/config-file/shapes.ts";
import { readYaml } from "#kube/config-file/yaml-text.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { text, yesOrNo } from "#cluster/state/settings/values.ts";

interface K3sRegistries {
  /** The keys of both maps are "*", or HOST[:PORT] as in image names. */
  mirrors?: Record<string, K3sMirror>;
  configs?: Record<string, K3sConfig>;
}

export interface K3sMirror {
  endpoint?: URL[];
  /** The path that the rewrite rule puts before every repository, such as "/dockerhub". */
  rewrite?: string;
}

export interface K3sConfig {
  /** The inner `auth` is decoded to USER:PASSWORD. */
  auth?: { username?: string; password?: string; auth?: string; identity_token?: string };
  tls?: { ca_file?: string; cert_file?: string; key_file?: string; insecure_skip_verify?: boolean };
}

/** Opens no other file. Like k3s, it accepts an empty file and unknown keys; it warns about the keys. */
export function parseK3sRegistries(file: ConfigFile, warn: (text: string) => void): K3sRegistries {
  const yaml = readYaml(file.text, file.path);
  if (yaml.value === null) return {};
  function section<T>(shapes: { [Key in keyof T]-?: Shape<T[Key]> }): Shape<T> {
    const keys = Object.keys(shapes);
    const fields = Object.entries<Shape<unknown>>(shapes).map(([key, shape]) => [
      key,
      { shape, description: "" },
    ]);
    const strict = record(Object.fromEntries(fields)) as Shape<T>;
    return {
      ...strict,
      read(raw, context) {
        if (!isObject(raw)) return strict.read(raw ?? {}, context);
        for (const key of Object.keys(raw).filter((each) => !keys.includes(each))) {
          const line = yaml.lineOf([...context.path, key]);
          warn(`${file.path}:${line}: ignoring an unknown key${didYouMean(key, keys)}`);
        }
        // Templates write "" for a value that is not set.
        return strict.read(Object.fromEntries(keys.map((key) => [key, raw[key] || null])), context);
      },
    };
  }
  const shape = section<K3sRegistries>({
    mirrors: byRegistry(section<K3sMirror>({ endpoint: array(endpoint), rewrite })),
    configs: byRegistry(
      section<K3sConfig>({
        auth: section<NonNullable<K3sConfig["auth"]>>({
          username: text,
          password: text,
          auth: encodedLogin,
          identity_token: text,
        }),
        tls: section<NonNullable<K3sConfig["tls"]>>({
          ca_file: path,
          cert_file: path,
          key_file: path,
          insecure_skip_verify: yesOrNo,
        }),
      }),
    ),
  });
  const { fields, check } = openDocument(file);
  const errors: FieldError[] = [];
  const registries = readAt(shape, fields, { path: [], field: "", directory: dirname(file.path), errors });
  check(errors);
  return registries;
}

/** Without a scheme, k3s uses HTTPS, except for the loopback address with a port other than 443. */
export function endpointUrl(input: string): URL | undefined {
  const scheme = /^(localhost|127(\.\d+){3}|\[::1\]):(?!443\b)/.test(input) ? "http" : "https";
  const url = URL.parse(input.includes("://") ? input : `${scheme}://${input}`);
  if (url === null || !/^https?:$/.test(url.protocol) || url.username || url.password) return undefined;
  if (url.host === "docker.io") url.host = "registry-1.docker.io";
  return url;
}

/** Returns the HOST[:PORT] of a host or URL. Docker Hub has three names. */
export function registryNameOf(input: string): string {
  return input.replaceAll(/^https?:\/\/|\/.*/g, "").replace(/^(index|registry-1)\.docker\.io$/, "docker.io");
}

const endpoint = scalar("an HTTP or HTTPS URL without a login", text.schema, endpointUrl);

const path = scalar("a path", text.schema, (input, { directory }) => resolve(directory, input));

const encodedLogin = scalar("USER:PASSWORD in base64", text.schema, (input) => {
  const login = Buffer.from(input, "base64").toString();
  return /^[\w\s+/=-]+$/.test(input) && login.includes(":") ? login : undefined;
});

/**
 * Only k3s' fork of containerd rewrites names. A rule that gives every repository the same prefix is equivalent to a
 * path in the mirror's URL. Any other rule is rejected: without it, pods would run images from another repository.
 */
const rewrite: Shape<string> = {
  schema: { type: "object" },
  read(raw, context) {
    const [rule, ...others] = Object.entries(dictionary(text).read(raw, context));
    if (rule === undefined) return "";
    const [pattern, replacement] = rule;
    const prefix = /^((?:\w[\w.-]*\/)*)\$(?:1|\{1\})$/.exec(replacement)?.[1];
    const matchesAll = /^\^?\(\^?\.[*+]\$?\)\$?$/.test(pattern);
    if (matchesAll && prefix !== undefined && others.length === 0) return `/${prefix}`.slice(0, -1);
    const message = `containerd can only add one prefix to all names, as in "^(.*)": "project/$1"; remove this rewrite, and use the mirror's image names in your manifests`;
    throw new ShapeError(context, message, message);
  },
};

/** A key becomes the name of a directory, so it must be a host. */
function byRegistry<T>(entry: Shape<T>): Shape<Record<string, T>> {
  const entries = dictionary<T>({
    ...entry,
    read(raw, context) {
      const name = registryNameOf(String(context.path.at(-1)));
      const isHost = /^([a-z\d][\w.-]*|\[[\da-f:]+\])(:\d+)?$/i.test(name) && endpointUrl(name) !== undefined;
      if (isHost || name === "*") return entry.read(raw, context);
      throw new ShapeError(context, "is not a registry", `the key must be a registry's HOST[:PORT], or "*"`);
    },
  });
  return {
    ...entries,
    read: (raw, context) =>
      Object.fromEntries(
        Object.entries(entries.read(raw, context)).map(([key, each]) => [registryNameOf(key), each]),
      ),
  };
}
