/** Validates S3 bucket settings and fills in defaults. Errors never include a value that could contain a credential. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { hasCode } from "#lib/base/errors.ts";
import type { Bucket } from "../policy.ts";
import { credentialsInEnvironment, parseCredentials } from "./credentials.ts";

export interface BucketSettings {
  s3Endpoint?: string | undefined;
  s3Region?: string | undefined;
  s3Addressing?: string | undefined;
  s3CredentialsFile?: string | undefined;
  s3CaFile?: string | undefined;
  s3AllowHttp?: boolean | undefined;
}

/** Omitted settings are taken from `current`, unless the endpoint has changed. */
export function resolveBucket(
  url: string,
  settings: BucketSettings,
  current: Bucket | undefined,
  environment: NodeJS.ProcessEnv,
): Bucket {
  const { bucket, prefix } = parseBucketUrl(url);
  const endpoint = parseEndpoint(
    settings.s3Endpoint ?? (environment["AWS_ENDPOINT_URL"] || current?.endpoint),
  );
  const inherited = current?.endpoint === endpoint.origin ? current : undefined;
  if (
    endpoint.protocol === "http:" &&
    !isLoopback(endpoint) &&
    !(settings.s3AllowHttp ?? inherited !== undefined)
  )
    throw new Error(
      "a backup holds the cluster's keys, and http:// sends them in the clear: use https://, or --s3-allow-http",
    );
  const { s3CredentialsFile: credentialsFile, s3CaFile: caFile } = settings;
  const credentials =
    credentialsFile === undefined
      ? (credentialsInEnvironment(environment) ?? inherited?.credentials)
      : parseCredentials(readText(credentialsFile), credentialsFile, environment["AWS_PROFILE"] || undefined);
  if (credentials === undefined)
    throw new Error(
      "the bucket needs credentials: use --s3-credentials-file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
  const ca = caFile === undefined ? inherited?.ca : readCertificates(caFile);
  const regionOfHost = /\.([a-z-]+-\d+)\.amazonaws\.com$/.exec(endpoint.hostname)?.[1];
  const region =
    settings.s3Region ?? inherited?.region ?? regionOfHost ?? (environment["AWS_REGION"] || "us-east-1");
  if (!/^[\w-]+$/.test(region)) throw new Error(`"${region}" is not a valid S3 region`);
  return {
    type: "s3",
    bucket,
    prefix,
    endpoint: endpoint.origin,
    region,
    addressing: resolveAddressing(settings.s3Addressing ?? inherited?.addressing, endpoint, bucket),
    credentials,
    ...(ca === undefined ? {} : { ca }),
  };
}

function isLoopback({ hostname }: URL): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

function parseBucketUrl(url: string): Pick<Bucket, "bucket" | "prefix"> {
  const [bucket = "", ...folders] = url.slice("s3://".length).split("/");
  if (!/^\w[\w.-]*$/.test(bucket) || folders.some((each) => /^\.\.?$|[?\p{Cc}]/u.test(each)))
    throw new Error(
      "the bucket must have the form s3://BUCKET or s3://BUCKET/PREFIX, without host or credentials",
    );
  return { bucket, prefix: folders.map((each) => (each === "" ? "" : `${each}/`)).join("") };
}

function parseEndpoint(text: string | undefined): URL {
  if (text === undefined)
    throw new Error(
      "the bucket needs an endpoint, such as --s3-endpoint https://s3.eu-central-1.amazonaws.com",
    );
  const url = URL.parse(text.includes("://") ? text : `https://${text}`);
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== `${url.origin}/`)
    throw new Error(
      "the S3 endpoint must have the form https://HOST or https://HOST:PORT, without path or credentials",
    );
  return url;
}

function resolveAddressing(
  given: string | undefined,
  { hostname }: URL,
  bucket: string,
): Bucket["addressing"] {
  // Amazon's wildcard certificates do not cover bucket names that contain a dot.
  if (given === undefined)
    return hostname.endsWith(".amazonaws.com") && !bucket.includes(".") ? "virtual" : "path";
  if (given !== "path" && given !== "virtual")
    throw new Error(`S3 addressing must be "path" or "virtual", not "${given}"`);
  if (given === "virtual" && (isIP(hostname) !== 0 || hostname.startsWith("[")))
    throw new Error("virtual-host addressing needs an endpoint with a host name");
  return given;
}

/** Returns only the certificates, because the file may also contain a private key. */
function readCertificates(file: string): string {
  const blocks = readText(file).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks === null) throw new Error(`${file} contains no certificate in PEM format`);
  try {
    return blocks.map((each) => new X509Certificate(each).toString()).join("");
  } catch (cause) {
    throw new Error(`${file} contains an invalid certificate`, { cause });
  }
}

function readText(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch (cause) {
    throw hasCode(cause, "ENOENT", "EISDIR") ? new Error(`file ${file} does not exist`, { cause }) : cause;
  }
}
