/** Watches and updates the Secret that holds the backup policy and each node's latest outcome, both encrypted. */
import * as v from "valibot";
import { hasReason } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Schema } from "#lib/base/validate.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { Client } from "#kube/client/types.ts";
import { secrets } from "#kube/kinds/resources.ts";
import type { Secret } from "#kube/kinds/types/core-v1.d.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { stateSecret } from "./addresses.ts";
import { needsHold } from "./hold.ts";
import { seal, unseal } from "./seal.ts";
import type { Outcome, ActivePolicy } from "./state.ts";
import { outcomeSchema, activePolicySchema } from "./state.ts";

export interface SharedStateOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  trust(): Trust;
}

const { namespace, name } = stateSecret;
export const policyEntry = "policy";

/** An outcome's `error` is stored as `trouble`, because nodes of the previous release share the Secret. */
const { error: errorSchema, ...outcomeEntries } = outcomeSchema.entries;
const storedOutcomeSchema = v.object({ ...outcomeEntries, trouble: errorSchema });

export class SharedState {
  readonly #options: SharedStateOptions;
  readonly #informer: IndexedInformer<Secret>;

  constructor(options: SharedStateOptions, onChange: () => void) {
    const { client, clock, logger } = (this.#options = options);
    const fieldSelector = `metadata.name=${name}`;
    this.#informer = createInformer({ client, clock, logger, resource: secrets, namespace, fieldSelector });
    this.#informer.onChange(onChange);
  }

  /** Returns undefined if there is no policy, or if it was not sealed by this cluster. */
  get policy(): ActivePolicy | undefined {
    const found = this.#read(activePolicySchema, policyEntry);
    if (found === undefined) return undefined;
    const { value, key } = found;
    return needsHold(value, key, this.#options.trust()) ? { ...value, isHeld: true } : value;
  }

  get exists(): boolean {
    return this.#secret !== undefined;
  }

  get outcomes(): Outcome[] {
    const entries = Object.keys(this.#secret?.data ?? {}).filter((entry) => entry !== policyEntry);
    return entries
      .flatMap((entry) => this.#read(storedOutcomeSchema, entry)?.value ?? [])
      .map(({ trouble, ...outcome }) => ({ ...outcome, error: trouble }));
  }

  /** Updates the cache, so that it includes every write that any node acknowledged before the call. */
  async refresh(): Promise<void> {
    const { items } = await this.#options.client.list(secrets, {
      namespace,
      fieldSelector: `metadata.name=${name}`,
    });
    for (const secret of items) this.#informer.apply(secret);
  }

  async setPolicy(policy: ActivePolicy): Promise<void> {
    const { client } = this.#options;
    const data = this.#seal(policyEntry, policy);
    const secret: Secret = { apiVersion: "v1", kind: "Secret", metadata: { namespace, name }, data };
    try {
      this.#informer.apply(await client.create<Secret>(secrets, secret));
    } catch (error) {
      if (!hasReason(error, "AlreadyExists")) throw error;
      await this.#write(policyEntry, policy);
    }
  }

  record({ error, ...outcome }: Outcome): Promise<void> {
    return this.#write(`node.${outcome.node}`, { ...outcome, trouble: error });
  }

  close(): void {
    this.#informer.stop();
  }

  get #secret(): Secret | undefined {
    return this.#informer.get(`${namespace}/${name}`);
  }

  #read<T>(schema: Schema<T>, entry: string): { value: T; key: string } | undefined {
    return unsealEntry(schema, this.#secret, entry, this.#options.trust());
  }

  #seal(entry: string, value: unknown): Record<string, string> {
    return { [entry]: seal(this.#options.trust().sealingKeys[0]!, entry, value) };
  }

  async #write(entry: string, value: unknown): Promise<void> {
    const { client } = this.#options;
    const data = this.#seal(entry, value);
    this.#informer.apply(await client.patch(secrets, namespace, name, "merge", { data }));
  }
}

/** Returns the entry's value with the key that sealed it, or undefined if no trusted key did. */
export function unsealEntry<T>(
  schema: Schema<T>,
  secret: Pick<Secret, "data"> | undefined,
  entry: string,
  { sealingKeys }: Trust,
): { value: T; key: string } | undefined {
  for (const key of sealingKeys) {
    const json = unseal(key, entry, secret?.data?.[entry] ?? "");
    const value = json && tryParseJson(schema, json);
    if (value !== undefined) return { value, key };
  }
  return undefined;
}
