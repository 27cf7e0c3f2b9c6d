# Values for the Helm chart kube-prometheus-stack on Trivet. reference/monitoring.md explains them.

# These components have no pods for the chart to select. The ServiceMonitors below scrape them instead.
kubeControllerManager: &withoutPods
  service: { enabled: false }
  serviceMonitor: { enabled: false }
kubeScheduler: *withoutPods
kubeProxy: *withoutPods
coreDns: *withoutPods

# Trivet's rules and dashboard replace etcd's, which assume gRPC, defragmentation, and one scrape target for each voter.
kubeEtcd: { enabled: false }

defaultRules:
  # This alert watches the API server's own HTTP client, which Trivet does not have.
  disabled: { KubeClientErrors: true }

nodeExporter:
  operatingSystems: { aix: { enabled: false }, darwin: { enabled: false } }

prometheus-node-exporter:
  # Only root can read the mounts of pods. With --data-dir, add that directory.
  extraArgs:
    - --collector.filesystem.mount-points-exclude=^/(dev|proc|sys|run/(containerd|credentials|trivet-[^/]+)/.+|var/lib/(containerd|docker|kubelet|trivet)/.+)($|/)

alertmanager:
  alertmanagerSpec:
    # Fencing would stop Prometheus and Alertmanager before they could report a lost quorum.
    tolerations: &withoutFencing
      - { key: node.kubernetes.io/out-of-service, value: trivet-fencing, effect: NoExecute }

prometheus:
  prometheusSpec:
    tolerations: *withoutFencing
  additionalRulesForClusterRole:
    - { verbs: [get], nonResourceURLs: [/metrics/controllers, /metrics/scheduler] }
  additionalServiceMonitors:
    - name: trivet-control-plane
      namespaceSelector: { matchNames: [default] }
      selector: { matchLabels: { component: apiserver, provider: kubernetes } }
      endpoints:
        - port: https
          path: /metrics/controllers
          relabelings: [{ action: replace, targetLabel: job, replacement: kube-controller-manager }]
          <<: &authenticated
            scheme: https
            tlsConfig: { caFile: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt }
            bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
          # A volume's metrics have the namespace of its PVC.
          honorLabels: true
        - port: https
          path: /metrics/scheduler
          relabelings: [{ action: replace, targetLabel: job, replacement: kube-scheduler }]
          <<: *authenticated
    - name: trivet-nodes
      namespaceSelector: { matchNames: [kube-system] }
      selector: { matchLabels: { app.kubernetes.io/name: kubelet, k8s-app: kubelet } }
      endpoints:
        - port: https-metrics
          path: /metrics/proxy
          relabelings: [{ action: replace, targetLabel: job, replacement: kube-proxy }]
          <<: *authenticated
        - port: https-metrics
          path: /metrics/dns
          relabelings: [{ action: replace, targetLabel: job, replacement: coredns }]
          # These repeat the kubelet's series, and no dashboard shows them for this job.
          metricRelabelings: [{ action: drop, sourceLabels: [__name__], regex: process_.* }]
          <<: *authenticated

additionalPrometheusRulesMap:
  trivet:
    groups:
      - name: trivet.datastore
        rules:
          # Each control-plane node repeats the leader's view of all members, including witnesses. A node that has
          # no contact with a leader knows nothing about the others.
          - record: member:trivet_replica_member_online:max
            expr: max by (member) (trivet_replica_member_online and on (instance) trivet_replica_failures_to_quorum_loss >= 0)
          - alert: TrivetQuorumLost
            # A node that restarts without a quorum cannot authenticate a scrape.
            expr: max(trivet_replica_failures_to_quorum_loss) < 0 or max(up{job=~"(kube-)?apiserver"}) == 0
            for: 1m
            labels: { severity: critical }
            annotations:
              summary: The cluster accepts no writes.
              description: Prometheus reaches no API server that has a quorum. Start the missing nodes, and run "trivet status".
          - alert: TrivetMemberDown
            expr: member:trivet_replica_member_online:max == 0
            for: 5m
            labels: { severity: warning }
            annotations:
              summary: A datastore member is down.
              description: Node {{ $labels.member }} does not respond to the leader. Start it, or run "trivet remove-node".
          - alert: TrivetMemberNotReplicating
            expr: |-
              max by (member) (trivet_replica_member_replicating unless on (instance, id) trivet_replica_member_role{role="spare"}) == 0
              and member:trivet_replica_member_online:max == 1
            for: 5m
            labels: { severity: warning }
            annotations:
              summary: A datastore member does not store writes.
              description: Node {{ $labels.member }} is online but does not replicate. "trivet status" gives the cause.
          - alert: TrivetVotersPartitioned
            # Without a broken link, the tolerance is the number of replicating voters minus the quorum.
            expr: |-
              max(
                (trivet_replica_failures_to_quorum_loss >= 0)
                - on (instance) sum by (instance) (trivet_replica_member_replicating and on (instance, id) trivet_replica_member_role{role="voter"})
                + floor(count by (instance) (trivet_replica_member_role{role="voter"}) / 2) + 1
              ) < 0
            for: 10m
            labels: { severity: warning }
            annotations:
              summary: Some voters cannot connect to each other.
              description: The voters might fail to elect a new leader. "trivet status" names the broken links.
          - alert: TrivetDiskSlow
            expr: max by (member) (trivet_replica_member_flush_seconds) >= 0.25
            for: 10m
            labels: { severity: warning }
            annotations:
              summary: A datastore member has a slow disk.
              description: A flush on node {{ $labels.member }} takes {{ $value | humanizeDuration }}. Reduce the disk's load, or use an SSD.
          - alert: TrivetLeaderUnstable
            expr: max(increase(etcd_server_leader_changes_seen_total[15m]) and on (instance) trivet_replica_term) > 4
            # The leader changes of a rolling restart leave the window before this time has passed.
            for: 20m
            labels: { severity: warning }
            annotations:
              summary: The datastore's leader changes frequently.
              description: Check the voters' disks, their load and the network between them.
          - alert: TrivetDataCorrupt
            expr: increase(trivet_replica_scrub_damage_total[1d]) > 0
            labels: { severity: warning }
            annotations:
              summary: A datastore member has found corrupt data.
              description: Check the disk of {{ $labels.instance }} for hardware errors.
      - name: trivet.backups
        rules:
          - alert: TrivetBackupFailing
            expr: max(trivet_backup_failing) == 1 or trivet_backup_daily_failing == 1
            for: 10m
            labels: { severity: warning }
            annotations:
              summary: A backup has failed or is overdue.
              description: Run "trivet status" on {{ or $labels.instance "a control-plane node" }} for the cause.
      - name: trivet.volumes
        rules:
          - alert: TrivetVolumeDegraded
            expr: max by (namespace, persistentvolumeclaim) (trivet_replicated_volume_phase{phase=~"Degraded|Rebuilding"}) == 1
            for: 5m
            labels: { severity: warning }
            annotations:
              summary: A replicated volume has only one usable copy.
              description: PVC {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} cannot fail over. "trivet status" gives the cause.
          - alert: TrivetVolumeUnavailable
            expr: max by (namespace, persistentvolumeclaim) (trivet_replicated_volume_phase{phase=~"Unavailable|Verifying"}) == 1
            for: 2m
            labels: { severity: critical }
            annotations:
              summary: A replicated volume has no usable copy.
              description: Pods cannot start with PVC {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }}. "trivet status" gives the cause.
          - alert: TrivetVolumeCopiesDiffer
            expr: max by (namespace, persistentvolumeclaim) (trivet_replicated_volume_copies_differ) == 1
            for: 2m
            labels: { severity: critical }
            annotations:
              summary: A replicated volume has a corrupt copy.
              description: The copies of PVC {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} differ. "trivet status" gives the details.
      - name: trivet.ingress
        rules:
          - alert: TrivetCertificateOrderFailing
            expr: max by (namespace, secret) (label_replace(trivet_ingress_acme_failing, "namespace", "$1", "exported_namespace", "(.+)")) == 1
            for: 1h
            labels: { severity: warning }
            annotations:
              summary: An ACME certificate cannot be issued or renewed.
              description: The order for Secret {{ $labels.namespace }}/{{ $labels.secret }} fails. "trivet status" gives the cause.

extraManifests:
  trivet-dashboard: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: trivet-dashboard
      namespace: {{ include "kube-prometheus-stack-grafana.namespace" . }}
      labels:
        {{ tpl .Values.grafana.sidecar.dashboards.label . }}: {{ tpl .Values.grafana.sidecar.dashboards.labelValue . | default 1 | quote }}
    data:
      trivet.json: {{ toJson .Values.trivetDashboard | quote }}

# Grafana's dashboard model. Helm would read an unquoted "y" as a boolean.
trivetDashboard:
  uid: trivet
  title: Trivet
  schemaVersion: 27
  refresh: 30s
  time: { from: now-1h, to: now }
  graphTooltip: 1
  templating:
    list: [{ name: datasource, label: Data source, type: datasource, query: prometheus }]
  panels:
    - id: 1
      title: Voter failures tolerated
      <<: &stat { type: stat, datasource: $datasource }
      gridPos: { x: 0, "y": 0, w: 6, h: 4 }
      fieldConfig:
        defaults:
          thresholds:
            {
              mode: absolute,
              steps: [{ color: red }, { color: yellow, value: 0 }, { color: green, value: 1 }],
            }
      targets:
        - refId: A
          expr: max(trivet_replica_failures_to_quorum_loss)
          instant: true
    - id: 2
      title: Members down
      <<: *stat
      gridPos: { x: 6, "y": 0, w: 6, h: 4 }
      fieldConfig:
        defaults:
          noValue: unknown
          thresholds:
            { mode: absolute, steps: [{ color: blue }, { color: green, value: 0 }, { color: red, value: 1 }] }
      targets:
        - refId: A
          expr: sum(1 - member:trivet_replica_member_online:max)
          instant: true
    - id: 3
      title: Backups failing
      <<: *stat
      gridPos: { x: 12, "y": 0, w: 6, h: 4 }
      fieldConfig:
        defaults:
          noValue: no backups
          thresholds:
            { mode: absolute, steps: [{ color: blue }, { color: green, value: 0 }, { color: red, value: 1 }] }
      targets:
        - refId: A
          expr: max({__name__=~"trivet_backup_(daily_)?failing"})
          instant: true
    - id: 4
      title: Age of the last backup
      <<: *stat
      gridPos: { x: 18, "y": 0, w: 6, h: 4 }
      fieldConfig:
        defaults:
          unit: s
          noValue: no backup
          thresholds: { mode: absolute, steps: [{ color: blue }] }
      targets:
        - refId: A
          expr: time() - (max({__name__=~"trivet_backup_(daily_)?last_success_timestamp_seconds"}) > 0)
          instant: true
    - id: 5
      title: Members by role
      <<: &graph { type: timeseries, datasource: $datasource }
      gridPos: { x: 0, "y": 4, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: short, min: 0 } }
      targets:
        - refId: A
          expr: max by (role) (count by (instance, role) (trivet_replica_member_role))
          legendFormat: "{{role}}"
    - id: 6
      title: Entries behind the leader
      <<: *graph
      gridPos: { x: 8, "y": 4, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: short, min: 0 } }
      targets:
        - refId: A
          expr: max by (member) (trivet_replica_member_lag_entries)
          legendFormat: "{{member}}"
    - id: 7
      title: Raft term
      <<: *graph
      gridPos: { x: 16, "y": 4, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: short, min: 0 } }
      targets:
        - refId: A
          expr: trivet_replica_term
          legendFormat: "{{instance}}"
    - id: 8
      title: Datastore requests
      <<: *graph
      gridPos: { x: 0, "y": 11, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: reqps, min: 0 } }
      targets:
        - refId: A
          expr: sum by (method) (rate(trivet_replica_request_duration_seconds_count[$__rate_interval]))
          legendFormat: "{{method}}"
    - id: 9
      title: Request latency, 99th percentile
      <<: *graph
      gridPos: { x: 8, "y": 11, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: s, min: 0 } }
      targets:
        - refId: A
          expr: histogram_quantile(0.99, sum by (method, le) (rate(trivet_replica_request_duration_seconds_bucket[$__rate_interval])))
          legendFormat: "{{method}}"
    - id: 10
      title: Failed and slow requests
      <<: *graph
      gridPos: { x: 16, "y": 11, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: reqps, min: 0 } }
      targets:
        - refId: A
          expr: sum(rate(trivet_replica_requests_failed_total[$__rate_interval]))
          legendFormat: "failed"
        - refId: B
          expr: sum(rate(trivet_replica_slow_requests_total[$__rate_interval]))
          legendFormat: "slow"
    - id: 11
      title: Log flush latency
      <<: *graph
      gridPos: { x: 0, "y": 18, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: s, min: 0 } }
      targets:
        - refId: A
          expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[$__rate_interval])))
          legendFormat: "{{instance}} 99th percentile"
        - refId: B
          expr: max by (member) (trivet_replica_member_flush_seconds)
          legendFormat: "{{member}} median"
    - id: 12
      title: Store commit latency, 99th percentile
      <<: *graph
      gridPos: { x: 8, "y": 18, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: s, min: 0 } }
      targets:
        - refId: A
          expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket[$__rate_interval])))
          legendFormat: "{{instance}}"
    - id: 13
      title: Size on disk
      <<: *graph
      gridPos: { x: 16, "y": 18, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: bytes, min: 0 } }
      targets:
        - refId: A
          expr: etcd_mvcc_db_total_size_in_bytes
          legendFormat: "{{instance}} store"
        - refId: B
          expr: trivet_replica_log_bytes
          legendFormat: "{{instance}} log"
    - id: 14
      title: Peer round trip and thread delay, 99th percentile
      <<: *graph
      gridPos: { x: 0, "y": 25, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: s, min: 0 } }
      targets:
        - refId: A
          expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket[$__rate_interval])))
          legendFormat: "{{instance}} round trip"
        - refId: B
          expr: histogram_quantile(0.99, sum by (instance, le) (rate(trivet_replica_thread_delay_seconds_bucket[$__rate_interval])))
          legendFormat: "{{instance}} thread"
    - id: 15
      title: Replica thread utilization
      <<: *graph
      gridPos: { x: 8, "y": 25, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: percentunit, min: 0 } }
      targets:
        - refId: A
          expr: rate(trivet_replica_thread_active_seconds_total[$__rate_interval])
          legendFormat: "{{instance}}"
    - id: 16
      title: Corrupt rows and log segments found
      <<: *graph
      gridPos: { x: 16, "y": 25, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: short, min: 0 } }
      targets:
        - refId: A
          expr: trivet_replica_scrub_damage_total
          legendFormat: "{{instance}}"
    - id: 17
      title: Memory of the Trivet process
      <<: *graph
      gridPos: { x: 0, "y": 32, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: bytes, min: 0 } }
      targets:
        - refId: A
          expr: process_resident_memory_bytes{job="kubelet"}
          legendFormat: "{{instance}}"
    - id: 18
      title: CPU cores used by the Trivet process
      <<: *graph
      gridPos: { x: 8, "y": 32, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: short, min: 0 } }
      targets:
        - refId: A
          expr: rate(process_cpu_seconds_total{job="kubelet"}[$__rate_interval])
          legendFormat: "{{instance}}"
    - id: 19
      title: Replicated volumes by phase
      <<: *graph
      gridPos: { x: 16, "y": 32, w: 8, h: 7 }
      fieldConfig: { defaults: { unit: short, min: 0 } }
      targets:
        - refId: A
          expr: max by (phase) (trivet_replicated_volumes)
          legendFormat: "{{phase}}"
