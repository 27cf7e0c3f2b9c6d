/** Third-party binaries from conda-forge that tests use, mostly client-go applications that run against Trivet. */
import { condaEnvironment } from "./conda.ts";

export const clients = condaEnvironment("clients-1", [
  "traefik=3.7.1",
  "coredns=1.8.4",
  "prometheus=2.34.0",
  "flux=2.8.8",
]);

/** The newest kubectl and Helm on conda-forge. Tests use these regardless of the host's versions. */
export const cliTools = condaEnvironment("command-lines-2", [
  "kubernetes-client=1.34.3",
  "kubernetes-helm=4.2.0",
]);

/** Unlike Helm 4, it does not use server-side apply. */
export const helm3 = condaEnvironment("helm-3", ["kubernetes-helm=3.19.0"]);

/** An S3 server that checks signatures. */
export const objectStorage = condaEnvironment("object-storage-1", ["minio-server=2025.01.20.14.49.07"]);

export const actionlint = condaEnvironment("actionlint-1", ["actionlint=1.7.12"]);

export const dockerCompose = condaEnvironment("compose-1", ["docker-compose=5.5.1"]);

export const postgresPrograms = condaEnvironment("postgresql-17.6", ["postgresql=17.6"]);

/** The restic of Debian 13. Most tests use the host distribution's restic, which may be as old as 0.14. */
export const newerRestic = condaEnvironment("restic-1", ["restic=0.18.1"]);

/** Unlike Debian's package, this one does not start an SSH server on the machine. */
export const openssh = condaEnvironment("openssh-1", ["openssh=10.5p1"]);
