# An application that uses what the dashboards show: requests and limits, a PVC, the disk, a Service, and DNS.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: app }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 32Mi } } }
---
apiVersion: v1
kind: Service
metadata: { name: app }
spec: { selector: { app: app }, ports: [{ port: 80 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: app }
spec:
  selector: { matchLabels: { app: app } }
  template:
    metadata: { labels: { app: app } }
    spec:
      volumes: [{ name: data, persistentVolumeClaim: { claimName: app } }]
      containers:
        - name: main
          image: trivet.local/demo:0.1
          resources: { requests: { cpu: 10m, memory: 16Mi }, limits: { cpu: 1, memory: 64Mi } }
          volumeMounts: [{ name: data, mountPath: /data }]
          command: [sh, -c]
          args:
            - |
              while sleep 3; do
                dd if=/dev/zero of=/file bs=4k count=1 conv=fsync
                nslookup app.default.svc.cluster.local
                # A query for the SOA record of cluster.local, over TCP.
                printf '\0\37\0\1\1\0\0\1\0\0\0\0\0\0\7cluster\5local\0\0\6\0\1' |
                  timeout 1 nc "$(sed -n 's/^nameserver //p' /etc/resolv.conf)" 53
              done
