/** Implements the kubelet plugin registration handshake: GetInfo, then NotifyRegistrationStatus. */
import { join } from "node:path";
import { callOnce, methodOf } from "#lib/grpc/channel.ts";
import { errorMessage } from "#lib/base/errors.ts";

export interface Plugin {
  /** For example "CSIPlugin" or "DRAPlugin". */
  type: string;
  name: string;
  /** The socket on which the plugin serves. It may be the registration socket. */
  endpoint: string;
  supportedVersions: string[];
}

/** Handles the plugins of one type. Several plugins can have the same name during a rolling update. */
export interface PluginHandler {
  /** Throws if the plugin is not supported. */
  validate(plugin: Plugin): void;
  /** If this rejects, `deregister` is called and registration is retried later. */
  register(plugin: Plugin): Promise<void>;
  /**
   * Called when the plugin's socket is removed or replaced, but not when the node stops. `plugin` is the object that
   * was passed to `register`.
   */
  deregister(plugin: Plugin): Promise<void>;
}

/** Handler loaders by plugin type. Each is called only when a plugin of its type appears. */
export type PluginHandlers = Readonly<Record<string, () => Promise<PluginHandler>>>;

export const registrationService = {
  file: join(import.meta.dirname, "registration.proto"),
  name: "pluginregistration.Registration",
};

const timeoutMs = 5_000;

/**
 * `onRegister` receives a function that undoes the registration, even a partial one. Error messages match upstream's.
 */
export async function registerPlugin(
  socketPath: string,
  handlers: PluginHandlers,
  onRegister: (undo: () => Promise<void>) => void,
  signal: AbortSignal,
): Promise<Plugin> {
  const call = <T>(method: string, request: object) =>
    callOnce<T>(socketPath, methodOf(registrationService, method), request, { timeoutMs, signal });
  const reject = async (reason: string): Promise<never> => {
    const error = `RegisterPlugin error -- ${reason}`;
    // A registrar exits when it receives a failure, often before it responds.
    await call("NotifyRegistrationStatus", { pluginRegistered: false, error }).catch(() => undefined);
    throw new Error(error);
  };
  const info = await call<Plugin>("GetInfo", {});
  const plugin = { ...info, endpoint: info.endpoint || socketPath };
  if (!Object.hasOwn(handlers, plugin.type))
    return reject(`no handler registered for plugin type: ${plugin.type} at socket ${socketPath}`);
  const handler = await handlers[plugin.type]!();
  try {
    handler.validate(plugin);
  } catch (error) {
    return reject(`plugin validation failed with err: ${errorMessage(error)}`);
  }
  onRegister(() => handler.deregister(plugin));
  try {
    await handler.register(plugin);
  } catch (error) {
    return reject(`plugin registration failed with err: ${errorMessage(error)}`);
  }
  await call("NotifyRegistrationStatus", { pluginRegistered: true });
  return plugin;
}
