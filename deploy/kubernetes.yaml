# Made from the Helm chart by tools/manifests.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: miruvor
  namespace: "miruvor"
  labels:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
    app.kubernetes.io/version: "0.5.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: "miruvor-0.5.0-dev"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: miruvor
      app.kubernetes.io/instance: miruvor
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: client
    - ports:
        - port: metrics
    - ports:
        - port: client
        - port: peer
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: miruvor
              app.kubernetes.io/instance: miruvor
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: miruvor
  namespace: "miruvor"
  labels:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
    app.kubernetes.io/version: "0.5.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: "miruvor-0.5.0-dev"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: miruvor
      app.kubernetes.io/instance: miruvor
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: miruvor-state
  namespace: "miruvor"
  labels:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
    app.kubernetes.io/version: "0.5.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: "miruvor-0.5.0-dev"
data:
  state: new
---
# For clients: any ready node answers for all.
apiVersion: v1
kind: Service
metadata:
  name: miruvor
  namespace: "miruvor"
  labels:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
    app.kubernetes.io/version: "0.5.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: "miruvor-0.5.0-dev"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
  ports:
    - name: client
      port: 2379
      targetPort: client
---
# For the nodes, which find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: miruvor-peers
  namespace: "miruvor"
  labels:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
    app.kubernetes.io/version: "0.5.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: "miruvor-0.5.0-dev"
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
  ports:
    - name: client
      port: 2379
      targetPort: client
    - name: peer
      port: 2380
      targetPort: peer
    - name: metrics
      port: 2381
      targetPort: metrics
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: miruvor
  namespace: "miruvor"
  labels:
    app.kubernetes.io/name: miruvor
    app.kubernetes.io/instance: miruvor
    app.kubernetes.io/version: "0.5.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: "miruvor-0.5.0-dev"
spec:
  serviceName: miruvor-peers
  replicas: 3
  # The first start needs all nodes at once. Kubernetes then restarts a pod even while another is
  # down, so the node itself waits: see --stop-wait.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: miruvor
      app.kubernetes.io/instance: miruvor
  template:
    metadata:
      labels:
        app.kubernetes.io/name: miruvor
        app.kubernetes.io/instance: miruvor
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 86460
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: miruvor
              app.kubernetes.io/instance: miruvor
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: miruvor
              app.kubernetes.io/instance: miruvor
      containers:
        - name: miruvor
          image: "miruvor:0.5.0-dev"
          imagePullPolicy: IfNotPresent
          args:
            - start
            - --name=$(POD)
            - --data=/var/lib/miruvor
            - --client=:2379
            - --peer=:2380
            - --metrics=:2381
            - --advertise-client=$(POD).miruvor-peers.miruvor.svc:2379
            - --advertise-peer=$(POD).miruvor-peers.miruvor.svc:2380
            - --initial-cluster-token=miruvor-miruvor
            # The same for all: nodes that the first list does not name join the others.
            - --initial-cluster=miruvor-0=miruvor-0.miruvor-peers.miruvor.svc:2380,miruvor-1=miruvor-1.miruvor-peers.miruvor.svc:2380,miruvor-2=miruvor-2.miruvor-peers.miruvor.svc:2380
            - --join=miruvor-0.miruvor-peers.miruvor.svc:2380,miruvor-1.miruvor-peers.miruvor.svc:2380,miruvor-2.miruvor-peers.miruvor.svc:2380
            - --stop-wait=86400s
            - --label=zone=$(ZONE)
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # For commands that are run in the container.
            - name: MIRUVOR_ENDPOINTS
              value: localhost:2379
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: MIRUVOR_INITIAL_CLUSTER_STATE
              valueFrom:
                configMapKeyRef: {name: miruvor-state, key: state}
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          startupProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/miruvor
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
