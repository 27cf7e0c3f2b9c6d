/** Reads the environment variables that configure the host's proxies and mirrors. */
import { readEnvironmentFile } from "#lib/host/environment-file.ts";

/** Merges the process's environment over /etc/default/trivet. The file is needed because sudo drops proxy variables. */
export function hostEnvironment(): NodeJS.ProcessEnv {
  const { variables } = readEnvironmentFile();
  // The file's HTTPS_PROXY would take precedence over the process's https_proxy.
  for (const name of ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"])
    if (process.env[name.toLowerCase()] !== undefined) delete variables[name];
  return { ...variables, ...process.env };
}
