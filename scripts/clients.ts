/** Programs built on Go's client for Kubernetes that tests run against Trivet. */
import { programsOf } from "./programs.ts";

export const clients = programsOf("clients-1", [
  "traefik=3.7.1",
  "coredns=1.8.4",
  "prometheus=2.34.0",
  "flux=2.8.8",
]);

/** kubectl of Trivet's level, whichever the machine has, and Helm. */
export const commandLines = programsOf("command-lines-1", [
  "kubernetes-client=1.32.3",
  "kubernetes-helm=3.19.0",
]);

/** An S3 server that checks signatures. */
export const objectStorage = programsOf("object-storage-1", ["minio-server=2025.01.20.14.49.07"]);
