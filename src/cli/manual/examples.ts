/** Usage examples, shared by `--help`, the man page and any other generated reference. */
import type { Command } from "commander";
import { pathOf } from "../run.ts";

export interface Example {
  description: string;
  commandLine: string;
}

/** Returns the examples of a command, or an empty list if it has none. */
export function examplesOf(command: Command): Example[] {
  const path = pathOf(command);
  return Object.entries(examples[path] ?? {}).map(([description, args]) => ({
    description,
    commandLine: ["trivet", path, args].filter(Boolean).join(" "),
  }));
}

/** Formats each example as a shell comment and a command line. */
export function exampleLines(command: Command): string[] {
  return examplesOf(command).flatMap(({ description, commandLine }) => [`# ${description}`, commandLine]);
}

/** For each command path, maps a description to the arguments that follow the command. */
export const examples: Readonly<Record<string, Record<string, string>>> = {
  microk8s: {
    'Take the place of "snap install microk8s"': "install",
    "Print the status in MicroK8s' format": "status --wait-ready",
  },
  "": {
    "Create a cluster on this host (most commands need root)": "up",
    "List its nodes": "kubectl get nodes",
  },
  up: {
    "Create a single-node cluster": "",
    "Enable the dashboard and metrics": "--addons dashboard,metrics",
    "Preview the effect of a configuration file": "--config config.yaml --dry-run",
  },
  "test-cluster": {
    "Run tests against a cluster with your CRDs": "--manifests config/crd -- npm test",
    "Run a cluster with three simulated nodes until Ctrl-C": "--nodes 3",
  },
  demo: { "Deploy the demo and print its URL": "", "Remove the demo": "--remove" },
  status: {
    "Wait until the node is Ready": "--wait-ready --timeout 5m",
    "Print the full report": "--format json",
  },
  check: {
    "Test a host before, or a cluster after, the installation": "",
    "Print the results for a script": "--format json",
  },
  config: { "Print the kubeconfig for use on a workstation": "" },
  "config check": { "Validate a file before deploying it": "config.yaml" },
  "add-node": { "Add a control-plane node": "", "Add a worker within the next hour": "--worker --ttl 1h" },
  join: {
    'Join with the token that "trivet add-node" printed': "192.0.2.10:16443/TOKEN/FINGERPRINT",
    "Join as a worker with a pre-shared token": "192.0.2.10 --worker --token-file /etc/trivet/token",
  },
  users: {
    "Let alice edit one namespace for 30 days": "add alice --role edit --namespace shop --expires 30d",
    "Revoke her kubeconfig": "revoke alice",
  },
  token: { "Generate a token for --token-file": "generate", "Revoke the worker token": "revoke worker" },
  leave: { "Leave the cluster, but keep local volumes on this host": "--keep-volumes" },
  "remove-node": {
    "Remove a node that is permanently offline": "node-3",
    "Lock out a stolen machine": "node-3 --lock-out --yes",
  },
  "rotate-keys": {
    "Replace CAs that expire soon": "--yes",
    "Revoke a leaked backup or administrator kubeconfig": "--immediate --yes",
  },
  settings: {
    "Keep deleted volumes for a week": "set volume-trash=7d",
    "Tolerate two node failures (needs five nodes)": "set voters=5",
    "Serve the API at a virtual IP": "set api-address=192.0.2.100",
  },
  drill: { "Stop the leader's datastore for ten seconds": "--outage 10s" },
  encryption: { "Re-encrypt all Secrets with a new key": "rotate" },
  upgrade: {
    "Upgrade this node to the installed release": "",
    "Check whether all nodes can be upgraded": "--cluster --dry-run",
  },
  reboot: { "Reboot the nodes whose operating system asks for it": "--cluster --required" },
  start: { "Allow more time on a slow host": "--timeout 5m" },
  stop: { 'Stop the node until the next "trivet start"': "" },
  restart: { "Restart with a new address": "--address 192.0.2.20" },
  reset: { "Remove the node, but keep its volumes, backups and images": "--yes --keep-volumes" },
  certs: { "Renew this node's certificates": "--renew" },
  inspect: { "Write a support bundle for a bug report": "--output report.tar.gz" },
  migrate: {
    "See what a move from k3s on this machine would do": "--from k3s --dry-run",
    "Replace MicroK8s on this machine": "--from microk8s",
    "Move a cluster from other machines": "--from old.kubeconfig --ssh-user ubuntu",
    "Put the source back into service": "--abort",
  },
  undelete: {
    "List deleted objects": "",
    "Restore a namespace with its contents": "namespace shop",
    "Restore two objects": "deploy/web svc/web -n shop",
    "Preview a restore by label": "all -l app=web -A --dry-run",
  },
  rollback: {
    "Undo the last change to a ConfigMap": "configmap settings -n shop",
    "Preview rolling a namespace back by two hours": "namespace shop --to 2h --dry-run",
  },
  history: { "Show who changed a Deployment": "deployment web -n shop" },
  sql: { "Count objects by kind": '"SELECT kind, count(*) FROM objects GROUP BY kind"' },
  backup: { "Write a backup": "cluster.backup", "Verify the backup": "cluster.backup --verify" },
  backups: { "Take a labeled backup": "now before-upgrade", "List the backups": "list" },
  "backups schedule": {
    "Back up every night, and keep seven backups": '"0 3 * * *" --to /mnt/backups --keep 7',
  },
  "backups restore-volumes": {
    "Restore a PVC next to the original": "latest --pvc shop/data --as shop/data-copy",
    "Restore every PVC that has no data": "latest --all",
  },
  "backups restore": { "Preview restoring the newest backup": "latest --dry-run" },
  restore: {
    "Preview a restore": "cluster.backup --dry-run",
    "Replace this node's state with the backup": "cluster.backup --yes",
  },
  recover: { "Show the recovery plan without changing anything": "--dry-run" },
  "volumes adopt": { 'Create a PVC for a volume from "trivet volumes list"': "VOLUME --as shop/data" },
  "volumes purge": { "Empty the trash on all nodes": "--all" },
  devices: {
    "List the devices of all nodes": "",
    "Print the HostDevice for a Zigbee stick": "/dev/ttyUSB0 --node pi --name zigbee",
  },
  enable: {
    "Enable built-in add-ons": "dashboard ingress",
    "Assign LoadBalancer addresses from a pool": "loadbalancer 192.0.2.200-192.0.2.220",
    "Install a Helm chart": "web --repo https://charts.example.com -n shop",
  },
  disable: { "Disable the dashboard": "dashboard" },
  addons: { "List the add-ons as JSON": "--format json" },
  images: { "Make an image available on all nodes": "import web.tar", "Check its distribution": "status" },
  "images load": { "Run the image that you have just built": "shop:dev --restart" },
  "images import": { 'Import the output of "docker save"': "web.tar" },
  registry: { "Show how to log in and push": "credentials" },
  completion: { "Print the script for bash": "bash" },
  lab: {
    "Create a three-node cluster": "up",
    "Measure the effect of a power loss": "drill --samples",
    "Remove the lab": "down",
  },
  "lab up": {
    "Create three control-plane nodes and two workers": "--nodes 3 --workers 2",
    "Create a second lab that can pull images, with its ingress on port 8080":
      "--name dev --nodes 1 --internet --publish 8080:80",
  },
  "lab exec": { "Show the addresses of node n1": "n1 -- ip addr" },
};
