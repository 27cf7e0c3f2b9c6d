/** Implements POST serviceaccounts/token (TokenRequest), which issues a signed, expiring and optionally bound token. */
import { dropGated } from "#kube/kinds/feature-gates.ts";
import { invalid, invalidError } from "#kube/kinds/field-error.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { updateManagedFields } from "#kube/patch/apply/managed-fields.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type {
  BoundObject,
  ServiceAccountTokens,
  TokenClaims,
} from "#apiserver/auth/service-account-tokens.ts";
import { cachedObject, storageLocation } from "#apiserver/registry/stored.ts";
import { ensureNamespace } from "../rest/write.ts";
import { managerOf, readWriteOptions } from "../rest/write-options.ts";
import { badRequest, conflictError, notFoundError } from "#lib/base/status.ts";
import { decodeObject } from "#apiserver/codec/body.ts";
import { admitPosted } from "./admit.ts";
import type { VerbHandlers } from "../routing/endpoints.ts";

const schemaName = "io.k8s.api.authentication.v1.TokenRequest";
const defaultExpirationSeconds = 3600;
const minExpirationSeconds = 600;
const maxExpirationSeconds = 2 ** 32;

interface TokenRequestSpec {
  audiences?: string[] | null;
  expirationSeconds?: number;
  boundObjectRef?: { kind?: string; apiVersion?: string; name?: string; uid?: string } | null;
}

export function tokenHandlers(tokens: ServiceAccountTokens): VerbHandlers {
  return {
    async create(core, request) {
      const options = readWriteOptions("CreateOptions", request.http, request.query);
      const expected = { group: "authentication.k8s.io", version: "v1", kind: "TokenRequest", schemaName };
      const object = decodeObject(request.http, expected, options.fieldValidation, request.warnings);
      request.audit?.recordRequestObject(object);
      const name = request.info.name;
      ensureNamespace(request, object);
      if (object.metadata.name !== undefined && object.metadata.name !== name)
        throw invalidError({ group: "authentication.k8s.io", kind: "TokenRequest", name }, [
          invalid("metadata.name", object.metadata.name, "must match the service account name if specified"),
        ]);
      await admitPosted(core, request, { name, object, bodyKind: expected, options });
      const account = await readObject(core, request, "serviceaccounts", name);
      const { uid = "" } = account.metadata;
      if (object.metadata.uid && object.metadata.uid !== uid)
        throw conflictError(
          { group: expected.group, resource: expected.kind },
          name,
          `the UID in the token request (${object.metadata.uid}) does not match the UID of the service account (${uid})`,
        );
      const spec = (object["spec"] as TokenRequestSpec | undefined) ?? {};
      spec.expirationSeconds ??= defaultExpirationSeconds;
      checkExpiration(spec.expirationSeconds);
      const requestedAudiences = spec.audiences ?? [];
      if (requestedAudiences.length === 0) spec.audiences = [...tokens.defaultAudiences];
      object["spec"] = spec;
      object.metadata = { ...object.metadata, name, namespace: request.namespace, uid };
      object.metadata.creationTimestamp = request.now;
      updateManagedFields({
        live: undefined,
        updated: object,
        manager: managerOf(options, request.http),
        subresource: "token",
        apiVersion: "authentication.k8s.io/v1",
        schema: findSchema(schemaName),
        now: request.now,
        resetFields: requestedAudiences.length === 0 ? ["status", "spec.audiences"] : ["status"],
      });
      dropGated("APIServerWebhookAuthenticationToken", spec);
      const bound = await boundObject(core, request, spec, account);
      const { token, id, expiresMs } = await tokens.issue({
        namespace: request.namespace,
        serviceAccount: { name, uid },
        bound: bound?.object,
        node: bound?.node,
        audiences: spec.audiences ?? [],
        expirationSeconds: spec.expirationSeconds,
      });
      request.audit?.annotate("authentication.kubernetes.io/issued-credential-id", `JTI=${id}`);
      spec.boundObjectRef ??= null;
      object["status"] = { token, expirationTimestamp: timestamp(expiresMs) };
      return { type: "object", status: 201, resource: undefined, object };
    },
  };
}

function checkExpiration(seconds: number): void {
  const problem =
    seconds < minExpirationSeconds
      ? "may not specify a duration less than 10 minutes"
      : seconds > maxExpirationSeconds
        ? "may not specify a duration larger than 2^32 seconds"
        : undefined;
  if (problem === undefined) return;
  throw invalidError({ group: "authentication.k8s.io", kind: "TokenRequest", name: "" }, [
    invalid("spec.expirationSeconds", seconds, problem),
  ]);
}

async function readObject(
  core: ApiCore,
  request: ResourceRequest,
  plural: string,
  name: string,
): Promise<KubeObject> {
  const resource = core.registry.builtIn("", plural);
  const location = storageLocation(resource, resource.namespaced ? request.namespace : "", name);
  const entry = core.store.cached(location) ?? (await core.store.readNewest(location));
  if (entry === undefined) throw notFoundError(location.groupResource, name);
  return entry.decode();
}

async function boundObject(
  core: ApiCore,
  request: ResourceRequest,
  spec: TokenRequestSpec,
  account: KubeObject,
): Promise<{ object: BoundObject; node: TokenClaims["node"] } | undefined> {
  const reference = spec.boundObjectRef;
  if (reference === undefined || reference === null) return undefined;
  const { kind, name = "", apiVersion = "" } = reference;
  if ((kind !== "Pod" && kind !== "Secret" && kind !== "Node") || apiVersion.includes("/")) {
    const type = apiVersion.includes("/") ? apiVersion : `/${apiVersion}`;
    throw badRequest(`cannot bind token to object of type ${type}, Kind=${kind ?? ""}`);
  }
  if (name === "") throw badRequest("Name parameter required.");
  const plural = `${kind.toLowerCase()}s`;
  const object = await readObject(core, request, plural, name);
  const uid = object.metadata.uid ?? "";
  if (reference.uid !== undefined && reference.uid !== "" && reference.uid !== uid) {
    throw conflictError(
      { group: "", resource: kind },
      name,
      `the UID in the bound object reference (${reference.uid}) does not match the UID in record. The object might have been deleted and then recreated`,
    );
  }
  let node: TokenClaims["node"];
  if (kind === "Pod") {
    const podSpec = object["spec"] as { serviceAccountName?: string; nodeName?: string };
    if (podSpec.serviceAccountName !== account.metadata.name) {
      throw badRequest(
        `cannot bind token for serviceaccount ${JSON.stringify(account.metadata.name)} to pod running with different serviceaccount name.`,
      );
    }
    if (podSpec.nodeName) {
      const nodeUid = cachedObject(core.registry, "", "nodes", "", podSpec.nodeName)?.metadata.uid;
      node = { name: podSpec.nodeName, ...(nodeUid && { uid: nodeUid }) };
    }
  }
  return { object: { kind, name, uid }, node };
}
