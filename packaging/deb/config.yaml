# yaml-language-server: $schema=/usr/lib/trivet/docs/config.schema.json
#
# The set-up of this node. "trivet up" says what a change does, and applies it.
# All keys: /usr/share/doc/trivet/docs/configuration.md

# name: node-1
# address: 192.0.2.10
# labels: { topology.kubernetes.io/zone: rack-1 }
# taints: [dedicated=database:NoSchedule]
# addons: [dashboard]

# To join a cluster instead of creating one:
# join: [192.0.2.11]
# token-file: /etc/trivet/token
