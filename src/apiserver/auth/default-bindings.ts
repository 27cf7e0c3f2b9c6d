/** Kubernetes' default role bindings. Subjects are written as "user:NAME", "group:NAME" or "sa:NAMESPACE/NAME". */
import { controllerRules } from "./controller-roles.ts";

export interface DefaultBinding {
  name: string;
  /** The ClusterRole or Role to bind. Defaults to the binding's name. */
  role?: string;
  subjects: readonly string[];
}

export const defaultClusterRoleBindings: readonly DefaultBinding[] = [
  {
    name: "cluster-admin",
    subjects: ["group:system:masters"],
  },
  {
    name: "system:basic-user",
    subjects: ["group:system:authenticated"],
  },
  {
    name: "system:cluster-trust-bundle-discovery",
    subjects: ["group:system:serviceaccounts"],
  },
  ...Object.keys(controllerRules).map((name) => ({
    name: `system:controller:${name}`,
    subjects: [`sa:kube-system/${name}`],
  })),
  {
    name: "system:discovery",
    subjects: ["group:system:authenticated"],
  },
  {
    name: "system:kube-controller-manager",
    subjects: ["user:system:kube-controller-manager"],
  },
  {
    name: "system:kube-dns",
    subjects: ["sa:kube-system/kube-dns"],
  },
  {
    name: "system:kube-scheduler",
    subjects: ["user:system:kube-scheduler"],
  },
  {
    name: "system:monitoring",
    subjects: ["group:system:monitoring"],
  },
  {
    name: "system:node",
    subjects: [],
  },
  {
    name: "system:node-proxier",
    subjects: ["user:system:kube-proxy"],
  },
  {
    name: "system:public-info-viewer",
    subjects: ["group:system:authenticated", "group:system:unauthenticated"],
  },
  {
    name: "system:service-account-issuer-discovery",
    subjects: ["group:system:serviceaccounts"],
  },
  {
    name: "system:volume-scheduler",
    subjects: ["user:system:kube-scheduler"],
  },
];

export const defaultRoleBindings: readonly (DefaultBinding & { namespace: string })[] = [
  {
    name: "system:controller:bootstrap-signer",
    namespace: "kube-public",
    subjects: ["sa:kube-system/bootstrap-signer"],
  },
  {
    name: "system::extension-apiserver-authentication-reader",
    namespace: "kube-system",
    role: "extension-apiserver-authentication-reader",
    subjects: ["user:system:kube-controller-manager", "user:system:kube-scheduler"],
  },
  {
    name: "system::leader-locking-kube-controller-manager",
    namespace: "kube-system",
    subjects: [
      "user:system:kube-controller-manager",
      "sa:kube-system/kube-controller-manager",
      "sa:kube-system/leader-election-controller",
    ],
  },
  {
    name: "system::leader-locking-kube-scheduler",
    namespace: "kube-system",
    subjects: ["user:system:kube-scheduler", "sa:kube-system/kube-scheduler"],
  },
  {
    name: "system:controller:bootstrap-signer",
    namespace: "kube-system",
    subjects: ["sa:kube-system/bootstrap-signer"],
  },
  {
    name: "system:controller:cloud-provider",
    namespace: "kube-system",
    subjects: ["sa:kube-system/cloud-provider"],
  },
  {
    name: "system:controller:token-cleaner",
    namespace: "kube-system",
    subjects: ["sa:kube-system/token-cleaner"],
  },
];
