#cloud-config
# A Trivet node on Debian or Ubuntu; see install/unattended.md. Replace the address, the token and the repository.
write_files:
  - path: /etc/trivet/config.yaml
    content: |
      # On the first node, leave out this line:
      join: [10.0.0.11]
      token-file: token
      labels:
        topology.kubernetes.io/zone: west
  - path: /etc/trivet/token
    permissions: "0600"
    content: the output of "trivet token generate"
package_update: true
packages: [ca-certificates, curl]
runcmd:
  - |
    set -e
    curl --fail --location --retry 10 --output /run/install.sh https://forge.example/OWNER/trivet/releases/download/v0.6.0/install.sh
    sh /run/install.sh up
