/** Builds the CustomResourceDefinitions that add-ons install. */
import type { KubeObject, Resource } from "../object.ts";
import { customResourceDefinitions } from "../resources.ts";

export interface Shape {
  shortNames: string[];
  schema: object;
  /** The printer columns, as [name, JSONPath, type]. */
  columns: [string, string, string?][];
  hasStatus?: boolean;
}

export function crdOf(resource: Resource, { shortNames, schema, columns, hasStatus }: Shape): KubeObject {
  const { group, version, plural, kind, namespaced } = resource;
  const age = ["Age", ".metadata.creationTimestamp", "date"];
  return {
    apiVersion: `${customResourceDefinitions.group}/v1`,
    kind: customResourceDefinitions.kind,
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: namespaced ? "Namespaced" : "Cluster",
      names: { kind, listKind: `${kind}List`, plural, singular: kind.toLowerCase(), shortNames },
      versions: [
        {
          name: version,
          served: true,
          storage: true,
          schema: { openAPIV3Schema: schema },
          subresources: hasStatus ? { status: {} } : {},
          additionalPrinterColumns: [...columns, age].map(([name, jsonPath, type = "string"]) => ({
            name,
            jsonPath,
            type,
          })),
        },
      ],
    },
  };
}

export function stringField(description: string): object {
  return { description, type: "string" };
}

export function object(description: string, properties: object, required?: string[]): object {
  return { description, type: "object", properties, ...(required && { required }) };
}
