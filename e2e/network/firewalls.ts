/**
 * A strict host firewall, in both languages. Its administrator has opened port 9999 and TCP outwards, and has forbidden
 * UDP to port 8080 by name.
 */
export const iptablesFirewall = `*filter
:INPUT DROP
:FORWARD DROP
:OUTPUT DROP
:DOCKER-USER -
-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
-A INPUT -p tcp --dport 9999 -j ACCEPT
-A INPUT -p tcp -j REJECT --reject-with tcp-reset
-A FORWARD -j DOCKER-USER
-A DOCKER-USER -p udp --dport 8080 -j DROP
-A DOCKER-USER -j RETURN
-A OUTPUT -p tcp -j ACCEPT
COMMIT
`;

export const nftablesFirewall = `flush ruleset
table inet filter {
  chain input {
    type filter hook input priority 0; policy accept;
    ct state vmap { established : accept, related : accept, invalid : drop }
    iif lo accept
    tcp dport 9999 accept
    ct state new counter reject
  }
  chain output {
    type filter hook output priority 0; policy drop;
    meta l4proto tcp accept
  }
}
table ip filter {
  chain forward {
    type filter hook forward priority -50; policy drop;
    udp dport 8080 drop
  }
}
`;
