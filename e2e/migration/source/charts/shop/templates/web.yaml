apiVersion: v1
kind: Secret
metadata: { name: web }
data: { password: {{ b64enc .Values.password }} }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: uploads }
spec:
  storageClassName: {{ .Values.storageClass }}
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 16Mi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      securityContext: {{ toJson .Values.securityContext }}
      containers:
        - name: web
          image: registry.invalid/shop/web:1
          command: [/bin/web]
          env:
            - { name: GREETING, value: {{ quote .Values.greeting }} }
            - { name: PASSWORD, valueFrom: { secretKeyRef: { name: web, key: password } } }
          volumeMounts: [{ name: uploads, mountPath: /uploads }]
      volumes: [{ name: uploads, persistentVolumeClaim: { claimName: uploads } }]
---
# The cluster assigns the node port.
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  type: NodePort
  selector: { app: web }
  ports: [{ port: 80, targetPort: 8080 }]
---
apiVersion: v1
kind: Service
metadata: { name: public }
spec:
  type: LoadBalancer
  selector: { app: web }
  ports: [{ port: 8088, targetPort: 8080 }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  ingressClassName: {{ .Values.ingressClass }}
  rules:
    - host: shop.example.com
      http:
        paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 80 } } } }]
