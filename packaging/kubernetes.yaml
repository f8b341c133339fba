# Hermod nodes in Kubernetes. They connect to each other, and to every pod with the label app=hermod whose node is named hermod@ITS-ADDRESS:
#
#     kubectl create secret generic hermod --from-literal=cookie="$(openssl rand -hex 20)"
#     kubectl apply -f packaging/kubernetes.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hermod
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hermod
rules:
  - apiGroups: ["discovery.k8s.io"]
    resources: ["endpointslices"]
    verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hermod
subjects:
  - kind: ServiceAccount
    name: hermod
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hermod
---
# The service's list of endpoint addresses gets these labels.
apiVersion: v1
kind: Service
metadata:
  name: hermod
  labels:
    app: hermod
spec:
  clusterIP: None
  selector:
    app: hermod
  ports:
    - name: epmd
      port: 4369
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hermod
spec:
  replicas: 2
  selector:
    matchLabels:
      app: hermod
  template:
    metadata:
      labels:
        app: hermod
    spec:
      serviceAccountName: hermod
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: hermod
          image: hermod
          imagePullPolicy: IfNotPresent
          # The default limits don't fit into a small container. These suit 128 MiB (docs/reference/limits.md):
          # args: [start, --pubsub-kept-memory, 32M, --output-max, 64M, --max-message, 16M, --eval-total-memory, 64M]
          # resources:
          #   requests: {memory: 128Mi}
          #   limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: ["ALL"]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: HERMOD_NAME
              value: hermod@$(POD_IP)
            - name: HERMOD_COOKIE
              valueFrom:
                secretKeyRef:
                  name: hermod
                  key: cookie
            - name: HERMOD_DISCOVER
              value: kubernetes:selector=app=hermod,lookup=endpointslices
          ports:
            - containerPort: 4369
          readinessProbe:
            exec:
              command: [node, ping]
            periodSeconds: 10
            timeoutSeconds: 3
          livenessProbe:
            exec:
              command: [node, ping]
            periodSeconds: 30
            timeoutSeconds: 3
