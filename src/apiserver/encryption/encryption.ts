/**
 * Sets up encryption at rest on a control-plane node: the keys, the providers and the encrypting backend for the API
 * server.
 */
import type { ConfigReloader } from "#kube/config-file/reloader.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { FollowedConfig } from "./configured/follow-config.ts";
import { EncryptedBackend } from "./encrypted-backend.ts";
import type { KeyManagerOptions } from "./own/key-manager.ts";
import { KeyManager } from "./own/key-manager.ts";
import { Transformer } from "./transformer.ts";

export interface EncryptionOptions extends Omit<KeyManagerOptions, "transformer"> {
  /** The path of the EncryptionConfiguration, if any. */
  configPath: string | undefined;
  reloader: ConfigReloader;
}

export interface Encryption {
  options: EncryptionOptions;
  /** Accepts and returns plaintext values. Its first read waits for the keys. */
  backend: Backend;
  transformer: Transformer;
  keys: KeyManager;
  config: FollowedConfig | undefined;
  close(): Promise<void>;
}

/** Does not need quorum. Rejects with ConfigFileError if a file is invalid. */
export async function startEncryption(options: EncryptionOptions): Promise<Encryption> {
  const { backend: stored, configPath } = options;
  const transformer = new Transformer();
  const keys = new KeyManager({ ...options, transformer });
  let config: FollowedConfig | undefined;
  if (configPath !== undefined) {
    const { followConfig } = await import("./configured/follow-config.ts");
    config = await followConfig(configPath, { ...options, stored, transformer });
  }
  return {
    options,
    backend: new EncryptedBackend(stored, transformer, keys),
    transformer,
    keys,
    config,
    async close() {
      keys.close();
      config?.close();
    },
  };
}
