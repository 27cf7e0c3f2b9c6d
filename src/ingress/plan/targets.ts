/**
 * Builds targets, the weighted destinations of a rule in the ingress routing table. It also derives each target's
 * profile: the settings that nginx cannot change per request, which need their own nginx location.
 */
import type { Filter, Profile, Target, Transport } from "./model.ts";
import type { View } from "./view.ts";

export interface Backend {
  key: string;
  transport: Transport;
}

interface TargetOptions {
  retryCodes?: number[] | undefined;
  headerBytesMax?: number | undefined;
}

/** Targets are reused when the table is recomputed, and carry only the name of their profile into the table. */
const profiles = new WeakMap<Target, Profile>();
const plain: Profile = { transport: { isHttp2: false } };

export type TargetParts = [weight: number, backend: Backend, filters: Filter[], options: TargetOptions];

export function targetOf(view: Pick<View, "digest">, ...parts: TargetParts): Target {
  const [weight, { key, transport }, filters, { retryCodes = [], headerBytesMax }] = parts;
  const isPlain = filters.length + retryCodes.length === 0 && !headerBytesMax && !transport.isHttp2;
  if (isPlain && transport.tls === undefined) return { weight, backend: key };
  const profile: Profile = { transport, ...(headerBytesMax && { headerBytesMax }) };
  if (retryCodes.length > 0) profile.retryCodes = retryCodes.toSorted((a, b) => a - b);
  for (const filter of filters) {
    if (filter.type === "mirror") (profile.mirrors ??= []).push(filter.transport);
    if (filter.type === "externalAuth") profile.externalAuth = filter.transport;
    if (filter.type === "basicAuth") profile.basicAuth = true;
    if (filter.type === "bodyLimit") profile.bodyBytesMax = filter.bytes;
  }
  const target = { weight, backend: key, filters, profile: profileName(view, profile) };
  profiles.set(target, profile);
  return target;
}

export function fixedResponseTarget(weight: number, status: number, before: Filter[] = []): Target {
  return { weight, filters: [...before, { type: "answer", status }] };
}

export function profileOf(target: Target): Profile {
  return profiles.get(target) ?? plain;
}

export function profileName(view: Pick<View, "digest">, profile: Profile): string {
  const text = JSON.stringify(profile);
  // `exchange.lua` refers to the default profile as "http".
  return text === JSON.stringify(plain) ? "http" : view.digest(text);
}
