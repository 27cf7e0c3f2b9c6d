/** Describes the environment variables that are not settings. A test compares these lists with the source. */
import { defaultSlowRequests } from "#datastore/replica/metrics/measured-backend.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { defaultConfigPath } from "#ops/config/settings.ts";

export const publicVariables = {
  TRIVET_DATA_DIR: `the node's data directory, like --data-dir (default: ${defaultDataDir})`,
  TRIVET_CONFIG: `the configuration file, like --config (default: ${defaultConfigPath})`,
  TRIVET_LAB: "the lab on which `trivet lab` acts, like --name",
  TRIVET_LOG_LEVEL: "the node's log level: debug, info (default), warn, error or silent",
  TRIVET_DEBUG: "if set, a failed command also prints its stack trace",
  TRIVET_SLOW_REQUEST_MS: `the duration above which a datastore request is logged as slow (default: ${defaultSlowRequests.slowMs})`,
  TRIVET_CONTAINERD: `"host" moves an existing node to the host's containerd at the next reboot`,
  TRIVET_COMMANDS_PREFIX:
    "the prefix under which commands such as kubectl are installed (default: /usr/local)",
  TRIVET_KUBERNETES_MIRROR: 'the URL from which kubectl is downloaded, or "off"',
  TRIVET_HELM_MIRROR: 'the URL from which Helm is downloaded, or "off"',
  TRIVET_CONDA_MIRROR: 'the conda-forge mirror that is used if those downloads fail, or "off"',
};

/** Trivet sets these for its own child processes. */
export const internalVariables = [
  "TRIVET_CHECKS_GUARDS",
  "TRIVET_CLUSTER_NO_PROXY",
  "TRIVET_COMMAND",
  "TRIVET_FOLLOWED",
  "TRIVET_LAB_CLOCK",
  "TRIVET_LAB_MACHINE_ADDRESS",
  "TRIVET_LAB_SHARED_ETC",
  "TRIVET_LAB_SHARED_HOME",
  "TRIVET_PARENT_PID",
  "TRIVET_RELEASE_LINK",
  "TRIVET_ROOT",
  "TRIVET_UNIT",
];
